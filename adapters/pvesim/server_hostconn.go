package pvesim

import (
	"bytes"
	"net"
)

// A hostListener accepts connections that behave like those of pveproxy.
type hostListener struct{ net.Listener }

func (l hostListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &hostConn{conn}, nil
}

// A hostConn is a server connection without "100 Continue".
type hostConn struct{ net.Conn }

var goOn = []byte("HTTP/1.1 100 Continue\r\n\r\n")

// Write drops the "100 Continue" of package http, which the host never sends.
func (c *hostConn) Write(p []byte) (int, error) {
	if bytes.Equal(p, goOn) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// net/http finds this method by a type assertion.
var _ interface{ CloseWrite() error } = (*hostConn)(nil)

// CloseWrite lets a client that is still sending read the last answer.
func (c *hostConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
