package keyuse_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/keyuse"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

func TestLastUseIsWhenTheKeySigned(t *testing.T) {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	reader := keyuse.NewReader(store)
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	by := func(key string) []op.Signer { return []op.Signer{{Person: "alice", Key: key}} }
	started := func(nonce op.Nonce, attempt, on int, key string) op.Started {
		return op.Started{Header: op.Header{Nonce: nonce, Attempt: attempt, At: day(on)}, Signers: by(key)}
	}
	for i, e := range []struct {
		prefix, typ string
		data        any
	}{
		{request.StreamPrefix, request.TypeApproved, request.Approved{Header: request.Header{Nonce: "a", At: day(1)}, Key: "approves"}},
		{op.StreamPrefix, op.TypeStarted, started("a", 1, 15, "approves")}, // after the recycle bin
		{op.StreamPrefix, op.TypeStarted, started("b", 1, 2, "signs a file")},
		{op.StreamPrefix, op.TypeStarted, started("b", 2, 16, "signs a file")},
		{standing.StreamPrefix, standing.TypeMade, standing.Made{Header: standing.Header{At: day(3)}, Signers: by("permits")}},
		{standing.StreamPrefix, standing.TypeUsed, standing.Used{Nonce: "c"}},
		{op.StreamPrefix, op.TypeStarted, started("c", 1, 17, "permits")},
		{standing.Register, standing.TypeUnfrozen, standing.Unfrozen{Header: standing.Header{At: day(4)}, Signers: by("unfreezes")}},
		{op.StreamPrefix, op.TypeFailed, op.Failed{Header: op.Header{At: day(5)}, Resolution: &op.Resolved{Signers: by("settles")}}},
		{signin.PasskeyPrefix, signin.TypePasskeySignedIn, signin.PasskeySignedIn{At: day(1), Key: "signs in"}},
		{signin.PasskeyPrefix, signin.TypePasskeySignedIn, signin.PasskeySignedIn{At: day(6), Key: "signs in"}},
	} {
		data, err := op.Marshal(e.data)
		if err == nil {
			event := eventstore.Proposed{ID: eventstore.EventID{byte(i + 1)}, Type: e.typ, Data: data, Metadata: []byte("{}")}
			_, err = store.Append(t.Context(), eventstore.StreamID(fmt.Sprint(e.prefix, i)), eventstore.NoStream(), event)
		}
		if err == nil {
			_, err = reader.LastUses(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	want := map[string]time.Time{
		"approves": day(1), "signs a file": day(2), "permits": day(3), "unfreezes": day(4), "settles": day(5), "signs in": day(6),
	}
	for _, r := range []*keyuse.Reader{reader, keyuse.NewReader(store)} {
		if got, err := r.LastUses(t.Context()); err != nil || !maps.EqualFunc(got, want, time.Time.Equal) {
			t.Errorf("got %v, %v", got, err)
		}
	}
}
