package requests_test

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/viewtest"
)

// listOf follows a ledger.
func listOf(t *testing.T, store eventstore.Store) *requests.List {
	t.Helper()
	view := projections.New(store, "memory", viewtest.NewMemory(), requests.View{}, slog.New(slog.DiscardHandler))
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- view.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	if err := view.WaitCaughtUp(ctx); err != nil {
		t.Fatal(err)
	}
	return requests.New(view, store)
}

// all turns the pages.
func all(t *testing.T, l *requests.List, of string, q request.Query) []op.Nonce {
	t.Helper()
	var found []op.Nonce
	for {
		page, next, err := l.List(t.Context(), of, q)
		if err != nil || len(page) > q.Limit {
			t.Fatalf("got %d requests, %v", len(page), err)
		}
		found = append(found, page...)
		if next == "" {
			return found
		}
		q.After = next
	}
}

func signer(t *testing.T) signedop.Signer {
	t.Helper()
	s, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestListOrder(t *testing.T) {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	l := listOf(t, store)
	n := viewtest.Nonce
	made := make(map[uint64]*requesttest.Story)
	for i := range uint64(6) {
		by := []string{"bot", "agent"}[i%2]
		made[i] = requesttest.NewStory(t, store, n(i)).At(requesttest.Start.Add(time.Duration(i) * time.Minute))
		made[i].Made(by, map[string]string{"bot": "alice", "agent": "agent"}[by])
	}
	made[1].Submitted("9c0b5840f14f27942a9b")
	made[2].Withdrawn("bot")
	made[5].Expired()
	made[4].Approved("bob", signer(t))
	made[3].Write("RequestPraised", []byte(`{}`)) // by a newer program: it stays where it was

	for name, x := range map[string]struct {
		of    string
		state request.State
		want  []op.Nonce
	}{
		"all":            {"", "", []op.Nonce{n(4), n(3), n(0), n(5), n(2), n(1)}},
		"those open":     {"", request.StateOpen, []op.Nonce{n(4), n(3), n(0)}},
		"those that ran": {"", request.StateSubmitted, []op.Nonce{n(1)}},
		"taken back":     {"", request.StateWithdrawn, []op.Nonce{n(2)}},
		"expired":        {"", request.StateExpired, []op.Nonce{n(5)}},
		"of a caller":    {"bot", "", []op.Nonce{n(4), n(0), n(2)}},
		"in a name":      {"alice", request.StateOpen, []op.Nonce{n(4), n(0)}},
		"of a stranger":  {"bo", "", nil},
	} {
		for limit := 1; limit < 8; limit++ {
			if got := all(t, l, x.of, request.Query{State: x.state, Limit: limit}); !slices.Equal(got, x.want) {
				t.Errorf("%s, %d a page: got %v, want %v", name, limit, got, x.want)
			}
		}
	}
	if open, err := l.Open(t.Context()); err != nil || len(open) < 3 {
		t.Errorf("open: got %v, %v", open, err)
	}
	for _, cursor := range []string{"x", "o12", "e" + string(make([]byte, 32)), "oZZ", "é"} {
		if _, _, err := l.List(t.Context(), "", request.Query{After: cursor, Limit: 1}); err == nil {
			t.Errorf("the cursor %q was taken", cursor)
		}
	}
}
