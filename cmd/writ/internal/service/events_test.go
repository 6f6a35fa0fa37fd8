//go:build slow || long

package service

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"github.com/google/uuid"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/porttest"
)

// EventStoreDB's official client can read the ledger, but not change it.
func TestServiceServesEvents(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		addr := porttest.Free(t)
		c := testConfig(t)
		c.Serve.EventsListen = addr
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		conf, err := esdb.ParseConnectionString("esdb://" + addr + "?tls=false")
		if err != nil {
			t.Fatal(err)
		}
		client, err := esdb.NewClient(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		stream, err := client.ReadStream(ctx, gate.PolicyStream, esdb.ReadStreamOptions{}, 10)
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Close()
		e, err := stream.Recv()
		if err != nil || e.Event.EventType != gate.TypeLoaded {
			t.Errorf("first event of %s: got %+v, %v; want %s", gate.PolicyStream, e, err, gate.TypeLoaded)
		}
		if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("second event: got %v, want the end", err)
		}
		_, err = client.AppendToStream(ctx, gate.PolicyStream, esdb.AppendToStreamOptions{ExpectedRevision: esdb.Any{}},
			esdb.EventData{EventID: uuid.New(), EventType: "PolicyLoaded", ContentType: esdb.ContentTypeJson, Data: []byte("{}")})
		var refused *esdb.Error
		if !errors.As(err, &refused) || refused.Code() != esdb.ErrorCodeAccessDenied {
			t.Errorf("append: got %v, want access denied", err)
		}
		if p, err := s.policies.Current(ctx); err != nil || p.Serial() != 1 {
			t.Errorf("policy: got serial %d, %v; want 1", p.Serial(), err)
		}
	})
}
