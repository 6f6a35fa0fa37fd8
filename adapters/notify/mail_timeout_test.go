package notify_test

import (
	"bufio"
	"cmp"
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/domain/notice"
)

// A localPipe is a connection in memory that seems to lead to this machine.
type localPipe struct{ net.Conn }

func (localPipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv6loopback} }

// slowMailer returns a target whose server confirms mails after a delay. Without a delay, connecting hangs.
func slowMailer(t *testing.T, delay time.Duration) notice.Target {
	t.Helper()
	server := &mailServer{T: t, address: "localhost:25", got: make(chan received, 1), noTLS: true, delay: delay}
	var sessions sync.WaitGroup
	t.Cleanup(sessions.Wait)

	m := mailing(server)
	m.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		if delay == 0 {
			<-ctx.Done()
			return nil, ctx.Err()
		}

		near, far := net.Pipe()
		sessions.Go((&mailSession{mailServer: server, conn: far, in: bufio.NewReader(far)}).run)
		return localPipe{near}, nil
	}
	return must[notice.Target](t)(notify.Mail(m))
}

func TestMailTimeouts(t *testing.T) {
	for name, c := range map[string]struct {
		long, sent               bool
		delay, cancelAfter, want time.Duration
	}{
		"short":               {delay: time.Minute, want: 15 * time.Second},
		"long":                {long: true, delay: 4 * time.Minute, want: 4 * time.Minute, sent: true},
		"long, too slow":      {long: true, delay: time.Hour, want: 5 * time.Minute},
		"long, no connection": {long: true, want: 15 * time.Second},
		"long, canceled":      {long: true, delay: time.Hour, cancelAfter: time.Minute, want: time.Minute},
	} {
		send := func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(cmp.Or(c.cancelAfter, time.Hour), cancel)
			if c.long {
				ctx = notice.WithLongTimeout(ctx)
			}

			began := time.Now()
			err := slowMailer(t, c.delay).Send(ctx, sample())
			if took := time.Since(began); took != c.want || (err == nil) != c.sent {
				t.Errorf("got %v after %s, want sent %t after %s", err, took, c.sent, c.want)
			}
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, send) })
	}
}
