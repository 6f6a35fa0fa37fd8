package requests

import (
	"context"
	"encoding/binary"
	"strings"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
)

// A call at the gateway is in its client's stream, and may never get a request or an op. So the view maps its nonce and the type of
// each event to the event's position.
const calls = "c"

// callIn returns the event of a gateway call and its nonce, which is empty for all other events.
func callIn(e eventstore.Recorded) (client.Event, op.Nonce) {
	if e.Type != client.TypeOrdered && e.Type != client.TypeRefused {
		return nil, ""
	}
	switch event, _ := client.Decode(e.Type, e.Data); event := event.(type) { // the audit reports unreadable events
	case *client.Ordered:
		return event, event.Nonce
	case *client.Refused:
		return event, event.Nonce
	}
	return nil, ""
}

func indexCall(view *projections.Changes, e eventstore.Recorded) {
	if _, n := callIn(e); n != "" {
		view.Set(calls+string(n)+"/"+e.Type, binary.BigEndian.AppendUint64(nil, uint64(e.Position)))
	}
}

// lookUp visits the entries under some prefixes, and then the events that the view lacks. A subscriber can learn of an order before
// the view does.
func (l *List) lookUp(
	ctx context.Context, entry func(key string, value []byte) error, event func(eventstore.Recorded), prefixes ...string,
) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	return l.view.ReadCaughtUp(ctx, func(view projections.ViewReader, applied eventstore.Cursor) error {
		for _, prefix := range prefixes {
			for e, err := range view.Scan(ctx, prefix) {
				if err == nil {
					err = entry(e.Key, e.Value)
				}
				if err != nil {
					return err
				}
			}
		}
		for e, err := range l.ledger.ReadAll(ctx, applied, View{}.Filter()) {
			if err != nil {
				return err
			}
			event(e)
		}
		return nil
	})
}

// Call implements [request.Index].
func (l *List) Call(ctx context.Context, n op.Nonce) (found *client.Order, _ error) {
	add := func(e eventstore.Recorded) {
		event, nonce := callIn(e)
		if ordered, ok := event.(*client.Ordered); ok && nonce == n {
			found = &client.Order{Ordered: *ordered}
		} else if refused, ok := event.(*client.Refused); ok && nonce == n && found != nil {
			found.Refused = refused
		}
	}
	err := l.lookUp(ctx, func(_ string, position []byte) error {
		e, err := l.ledger.EventFrom(ctx, eventstore.Position(binary.BigEndian.Uint64(position)))
		add(e)
		return err
	}, add, calls+string(n)+"/")
	return found, err
}

// WithPrefix implements [request.Index]. It may return a nonce more than once.
func (l *List) WithPrefix(ctx context.Context, prefix string) (all []op.Nonce, _ error) {
	err := l.lookUp(ctx, func(key string, _ []byte) error {
		n, _, _ := strings.Cut(key[1:], "/")
		all = append(all, op.Nonce(n))
		return nil
	}, func(e eventstore.Recorded) {
		n, isRequest := request.NonceOfStream(string(e.Stream))
		if !isRequest {
			_, n = callIn(e)
		}
		if strings.HasPrefix(string(n), prefix) {
			all = append(all, n)
		}
	}, rows+prefix, calls+prefix)
	return all, err
}
