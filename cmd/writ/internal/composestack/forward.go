package composestack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// forward passes subscribers' connections on to the database, still encrypted. Publishing the database's own port would give it
// access to the Internet, and would also open it in installations that were set up by hand.
func forward(ctx context.Context, listen, database string) (io.Closer, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return nil, fmt.Errorf("listen for subscribers: %w", err)
	}
	go func() {
		for {
			subscriber, err := listener.Accept()
			if err == nil {
				go relay(ctx, subscriber, database)
			} else if errors.Is(err, net.ErrClosed) || (clock.System{}).Wait(ctx, time.Second) != nil {
				return
			}
		}
	}()
	return listener, nil
}

// relay copies in both directions until either side closes. After any error, the subscriber sees a closed connection.
func relay(ctx context.Context, subscriber net.Conn, address string) {
	defer func() { _ = subscriber.Close() }()
	database, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer func() { _ = database.Close() }()
		_, _ = io.Copy(database, subscriber)
	}()
	_, _ = io.Copy(subscriber, database)
}
