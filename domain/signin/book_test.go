package signin_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

var (
	link   = op.DigestOf([]byte("the link's secret"))
	cookie = op.DigestOf([]byte("the cookie's secret"))
)

func TestLinkWorksOnceAmongInstances(t *testing.T) {
	memory := storetest.NewMemory("3f9c2ab41d6e4a70")
	var signedIn, used atomic.Int32
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			b := signin.NewBook(memory, clocktest.Clock{}, "i")
			switch _, err := b.SignIn(context.Background(), "alice", link, op.DigestOf([]byte{byte(i)})); {
			case err == nil:
				signedIn.Add(1)
			case errors.Is(err, signin.ErrUsed):
				used.Add(1)
			default:
				t.Error(err)
			}
		})
	}
	all.Wait()
	if signedIn.Load() != 1 || used.Load() != 19 {
		t.Errorf("%d signed in and %d got ErrUsed, want 1 and 19", signedIn.Load(), used.Load())
	}
}

func TestInstancesShareSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, memory := t.Context(), storetest.NewMemory("3f9c2ab41d6e4a70")
		here, there := signin.NewBook(memory, clocktest.Clock{}, "here"), signin.NewBook(memory, clocktest.Clock{}, "there")
		if _, err := there.Find(ctx, link, cookie); !errors.Is(err, signin.ErrNotSignedIn) {
			t.Errorf("before: %v", err)
		}

		before := clocktest.Clock{}.Now()
		until, err := here.SignIn(ctx, "alice", link, cookie)
		after := clocktest.Clock{}.Now()
		if began := until.Add(-signin.Lifetime); err != nil || began.Before(before) || began.After(after) {
			t.Fatalf("until %s, %v", until, err)
		}
		if in, err := there.Find(ctx, link, cookie); err != nil || in.Caller != "alice" || !in.ExpiresAt.Equal(until) {
			t.Errorf("with the cookie: got %+v, %v", in, err)
		}
		if _, err := there.Find(ctx, link, link); !errors.Is(err, signin.ErrNotSignedIn) {
			t.Errorf("with another cookie: %v", err)
		}
		time.Sleep(signin.Lifetime)
		if _, err := there.Find(ctx, link, cookie); !errors.Is(err, signin.ErrNotSignedIn) {
			t.Errorf("after its lifetime: %v", err)
		}

		other := op.DigestOf([]byte("another link"))
		if _, err := here.SignIn(ctx, "alice", other, cookie); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := there.SignOut(ctx, "alice", other); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := here.Find(ctx, other, cookie); !errors.Is(err, signin.ErrNotSignedIn) {
			t.Errorf("after signing out: %v", err)
		}
		if _, err := here.SignIn(ctx, "alice", other, link); !errors.Is(err, signin.ErrUsed) {
			t.Errorf("the link after signing out: %v", err)
		}
		if err := here.SignOut(ctx, "alice", op.DigestOf([]byte("never used"))); err != nil {
			t.Errorf("signing out with an unused link: %v", err)
		}
	})
}

func TestUnreachableLedgerSaysNothingAboutALink(t *testing.T) {
	store := storetest.NewFaulty(storetest.NewMemory("3f9c2ab41d6e4a70"))
	store.Cut()
	b := signin.NewBook(store, clocktest.Clock{}, "i")
	if _, err := b.Find(t.Context(), link, cookie); err == nil || errors.Is(err, signin.ErrNotSignedIn) {
		t.Errorf("Find: got %v, want another error", err)
	}
	if _, err := b.SignIn(t.Context(), "alice", link, cookie); err == nil || errors.Is(err, signin.ErrUsed) {
		t.Errorf("SignIn: got %v, want another error", err)
	}
}
