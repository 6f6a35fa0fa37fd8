package route_test

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) { return <-p, nil }
func (pipes) Close() error                { return nil }
func (pipes) Addr() net.Addr              { return nil }

func TestWriteTimeoutEndsClientsThatDoNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		accepted := make(pipes, 1)
		accepted <- server
		l := route.LimitListener(accepted, 1)
		l.WriteTimeout = time.Minute
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = client.Read(make([]byte, 1)) }()
		began := time.Now()
		if _, err := conn.Write([]byte("answer")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Minute {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
