package notify_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A mailServer is an SMTP server (RFC 5321, 3207 and 4954) that is as strict as Postfix.
type mailServer struct {
	*testing.T

	address  string
	cert     *httptest.Server // has the certificate, which no CA of the system has signed
	got      chan received    // mails that it accepted
	password string           // of the user writ; empty: AUTH isn't offered
	auth     string           // mechanisms
	noTLS    bool             // STARTTLS isn't offered
	tlsFirst bool
	delay    time.Duration     // before it confirms a mail
	replies  map[string]string // to verbs, and to "." after a mail, instead of the usual ones
}

// newMailServer starts a server after set has changed its fields.
func newMailServer(t *testing.T, set func(*mailServer)) *mailServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &mailServer{T: t, address: l.Addr().String(), cert: httptest.NewTLSServer(nil), got: make(chan received, 10), auth: "PLAIN LOGIN"}
	set(s)
	t.Cleanup(s.cert.Close)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				if s.tlsFirst {
					c = tls.Server(c, s.cert.TLS)
				}
				(&mailSession{mailServer: s, conn: c, in: bufio.NewReader(c), encrypted: s.tlsFirst}).run()
			}()
		}
	}()
	return s
}

type mailSession struct {
	*mailServer

	conn                net.Conn
	in                  *bufio.Reader
	encrypted, signedIn bool
	helo, from, to      string
}

var (
	fromForm = regexp.MustCompile(`(?i)^MAIL FROM:<([^<>@ ]+@[^<>@ ]+)>( BODY=8BITMIME)?$`)
	toForm   = regexp.MustCompile(`(?i)^RCPT TO:<([^<>@ ]+@[^<>@ ]+)>$`)
	fullForm = regexp.MustCompile(`^([a-z0-9-]+(\.[a-z0-9-]+)+|\[[0-9.]+\]|\[IPv6:[0-9a-f:]+\])$`)
)

func (s *mailSession) say(reply string) { _, _ = io.WriteString(s.conn, reply+"\r\n") }

// line reads a line, which must end with CRLF and have at most 998 characters.
func (s *mailSession) line() (string, bool) {
	l, err := s.in.ReadString('\n')
	if err != nil {
		return "", false
	}
	text, ok := strings.CutSuffix(l, "\r\n")
	if !ok || strings.Contains(text, "\r") || len(text) > 998 {
		s.Errorf("got line %q", l)
	}
	return text, true
}

func (s *mailSession) run() {
	if s.replies["connect"] != "" {
		s.say(s.replies["connect"])
		return
	}
	s.say("220 mail.example.org ESMTP")
	for {
		line, ok := s.line()
		if !ok {
			return
		}
		verb, rest, _ := strings.Cut(line, " ")
		verb = strings.ToUpper(verb)
		switch reply := s.replies[verb]; {
		case reply != "":
			s.say(reply)
		case verb == "QUIT":
			s.say("221 2.0.0 Bye")
			return
		case verb == "STARTTLS" && !s.encrypted && !s.noTLS:
			s.say("220 2.0.0 Ready to start TLS")
			conn := tls.Server(s.conn, s.cert.TLS)
			*s = mailSession{mailServer: s.mailServer, conn: conn, in: bufio.NewReader(conn), encrypted: true}
		default:
			s.say(s.reply(verb, rest, line))
		}
	}
}

func (s *mailSession) reply(verb, rest, line string) string {
	match := func(form *regexp.Regexp) string {
		if m := form.FindStringSubmatch(line); m != nil {
			return m[1]
		}
		return ""
	}
	switch {
	case verb == "NOOP":
		return "250 2.0.0 Ok"
	case verb == "RSET":
		s.from, s.to = "", ""
		return "250 2.0.0 Ok"
	case verb == "EHLO" && rest != "":
		s.helo = rest
		offers := []string{"mail.example.org", "8BITMIME", "ENHANCEDSTATUSCODES"}
		if !s.encrypted && !s.noTLS {
			offers = append(offers, "STARTTLS")
		}
		if s.password != "" {
			offers = append(offers, "AUTH "+s.auth)
		}
		return "250-" + strings.Join(offers[:len(offers)-1], "\r\n250-") + "\r\n250 " + offers[len(offers)-1]
	case s.helo == "":
		return "503 5.5.1 Error: send HELO/EHLO first"
	case verb == "AUTH" && s.password != "" && !s.signedIn:
		return s.authenticate(rest)
	case s.password != "" && !s.signedIn:
		return "530 5.7.0 Authentication required"
	case verb == "MAIL" && s.from == "":
		if s.from = match(fromForm); s.from == "" {
			return "501 5.1.7 Bad sender address syntax"
		}
		return "250 2.1.0 Ok"
	case verb == "RCPT" && s.from != "":
		switch s.to = match(toForm); {
		case s.to == "":
			return "501 5.1.3 Bad recipient address syntax"
		case !fullForm.MatchString(s.helo): // only now, as Postfix does
			s.to = ""
			return "504 5.5.2 <" + s.helo + ">: Helo command rejected: need fully-qualified hostname"
		}
		return "250 2.1.5 Ok"
	case verb == "DATA" && s.to != "":
		s.say("354 End data with <CR><LF>.<CR><LF>")
		return s.content()
	}
	return "503 5.5.1 Error: " + verb + " out of order"
}

func (s *mailSession) content() string {
	var text strings.Builder
	for {
		line, ok := s.line()
		if !ok {
			return "451 4.3.0 the mail ended early"
		}
		if line == "." {
			break
		}
		text.WriteString(strings.TrimPrefix(line, ".") + "\r\n")
	}
	to := s.to
	s.from, s.to = "", ""
	if s.replies["."] != "" {
		return s.replies["."]
	}
	s.got <- received{path: to, body: text.String()}
	time.Sleep(s.delay)
	return "250 2.0.0 Ok: queued"
}

func (s *mailSession) authenticate(rest string) string {
	mechanism, initial, _ := strings.Cut(rest, " ")
	ask := func(what string) []byte {
		s.say("334 " + base64.StdEncoding.EncodeToString([]byte(what)))
		answer, _ := s.line()
		text, err := base64.StdEncoding.DecodeString(answer)
		if err != nil {
			s.Errorf("got %q, want base64", answer)
		}
		return text
	}
	var given []byte
	switch {
	case !strings.Contains(s.auth, mechanism):
		return "535 5.7.8 Error: authentication failed: Invalid authentication mechanism"
	case mechanism == "PLAIN":
		given, _ = base64.StdEncoding.DecodeString(initial)
	case mechanism == "LOGIN":
		given = bytes.Join([][]byte{nil, ask("Username:"), ask("Password:")}, []byte{0})
	}
	if string(given) != fmt.Sprintf("\x00writ\x00%s", s.password) {
		return "535 5.7.8 Error: authentication failed"
	}
	s.signedIn = true
	return "235 2.7.0 Authentication successful"
}
