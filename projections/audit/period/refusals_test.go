package period

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func TestRefusalsOfScopeAreCountedInBoundedMemory(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 11, 23, 9, 0, second, 0, time.UTC) }
	collect := func(s Scope) Refusals {
		p := &replay{Report: &Report{Scope: s}}
		record := func(typ string, e any) {
			data, err := op.Marshal(e)
			if err != nil {
				t.Fatal(err)
			}
			p.gateEvent(&eventstore.Recorded{Stream: "gate-a", Type: typ, Data: data})
		}

		record(op.TypeRefusalsCounted, op.RefusalsCounted{From: at(0), To: at(10), ByReason: map[string]int{"malformed": 50}})
		for i := range 600 {
			intent := op.Intent{Target: op.Target{Guest: &op.Guest{VMID: 100 + i%2}}}
			record(op.TypeRefused, op.Refused{At: at(i), Reason: "expired", SubmittedBy: fmt.Sprint("ci-", i/4), Intent: intent})
		}
		return p.Refusals
	}

	all := collect(Scope{})
	if all.Total != 650 || len(all.groups) != maxRefusalGroups || all.Ungrouped != 204 || all.Incomplete != "" {
		t.Errorf("got %+v", all)
	}
	if len(all.Newest) != audit.NewestRefusals || !all.Newest[0].At.Equal(at(599)) || !all.More {
		t.Errorf("got the newest %+v", all.RefusedWrits)
	}

	guest := collect(Scope{VMID: 101, From: at(2), Until: at(9)})
	if want := []RefusalGroup{{"expired", "ci-1", 2}, {"expired", "ci-0", 1}}; !slices.Equal(guest.Groups(), want) || guest.Incomplete == "" {
		t.Errorf("got %+v, want %v and a note about the count", guest, want)
	}
	if later := collect(Scope{VMID: 101, From: at(11)}); later.Incomplete != "" {
		t.Errorf("after the count, got %q", later.Incomplete)
	}
}
