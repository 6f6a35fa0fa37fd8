package audit_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// wantWhyFailsWithAnyRead makes each read of a story fail in turn.
func wantWhyFailsWithAnyRead(t *testing.T, memory eventstore.Store, n op.Nonce) {
	t.Helper()
	for failing := 1; ; failing++ {
		var injected error
		store := storetest.NewFaulty(memory)
		store.OnRead = func(c storetest.ReadCall) (int, error) {
			if c.N != failing {
				return 0, nil
			}
			injected = errors.New("the store is down")
			return 0, injected
		}

		if _, err := audit.Why(t.Context(), audit.NewStoreReader(store), string(n)); !errors.Is(err, injected) {
			t.Errorf("read %d: got error %v, want %v", failing, err, injected)
		}
		if injected == nil {
			return
		}
	}
}

func TestWhyReturnsReadErrors(t *testing.T) {
	r := recycled(t, 14, func(*op.SetAside, *op.Observed) {})
	wantWhyFailsWithAnyRead(t, r.memory, nonce("recycled"))
}

func TestWhyReportsDamageAsFindings(t *testing.T) {
	r := recycled(t, 14, func(*op.SetAside, *op.Observed) {})
	n := nonce("recycled")
	store := storetest.NewFaulty(r.memory)
	store.OnRead = func(c storetest.ReadCall) (int, error) {
		switch {
		case string(c.Stream) == n.Stream():
			return 2, &eventstore.CorruptError{Why: "in the op"}
		case c.Method == "ReadAll":
			return 0, &eventstore.CorruptError{Why: "elsewhere"}
		}
		return 0, nil
	}

	s, err := audit.Why(t.Context(), audit.NewStoreReader(store), string(n))
	if err != nil {
		t.Fatal(err)
	}

	for where, revision := range map[string]uint64{"in the op": 2, "elsewhere": 0} {
		if !slices.ContainsFunc(s.Findings, func(f audit.Finding) bool {
			return f.Kind == audit.Unreadable && f.Revision == revision && strings.Contains(f.Found, where)
		}) {
			t.Errorf("got %+v, want damage %s", s.Findings, where)
		}
	}
}
