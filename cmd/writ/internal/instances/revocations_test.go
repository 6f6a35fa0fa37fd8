//go:build slow || long

package instances_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func TestLaterRevocationLeavesEarlierOneInForce(t *testing.T) {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	created := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	revokeAndRead := func(known instances.Revocations, name string) instances.Revocations {
		t.Helper()
		event := func(uint64) ([]byte, error) { return op.Marshal(op.CallerRevoked{Name: name, Created: created}) }
		if _, err := journal.NewAppender(store, op.RevocationsStream).Append(t.Context(), name, op.TypeCallerRevoked, event); err != nil {
			t.Fatal(err)
		}

		newer, err := known.Read(t.Context(), store)
		if err != nil {
			t.Fatal(err)
		}
		return newer
	}

	first := revokeAndRead(instances.Revocations{}, "ci")
	second := revokeAndRead(first, "backup")

	if !second.HasToken("ci", created) || !second.HasToken("backup", created) {
		t.Errorf("got %+v, want both tokens", second)
	}
	if first.HasToken("backup", created) {
		t.Error("the second read has changed the result of the first")
	}
}
