package writtest

import (
	"net"
	"net/textproto"
	"strings"
	"testing"
)

// MailServer accepts mail, and returns each one's text after the commands that brought it.
func MailServer(t testing.TB) (address string, mail <-chan string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	got := make(chan string, 100)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			receiveMail(textproto.NewConn(conn), got)
		}
	}()
	return l.Addr().String(), got
}

func receiveMail(c *textproto.Conn, got chan<- string) {
	defer func() { _ = c.Close() }()
	envelope := ""
	for reply := "220 ready"; c.PrintfLine("%s", reply) == nil; {
		line, err := c.ReadLine()
		reply, envelope = "250 ok", envelope+line+"\n"
		if err != nil {
			return
		}
		switch verb, _, _ := strings.Cut(line, " "); verb {
		case "EHLO":
			reply = "250-ok\r\n250 AUTH PLAIN"
		case "AUTH":
			reply = "235 ok"
		case "DATA":
			_ = c.PrintfLine("354 go on")
			text, _ := c.ReadDotBytes()
			got <- envelope + string(text)
		case "QUIT":
			reply = "221 bye"
		}
	}
}
