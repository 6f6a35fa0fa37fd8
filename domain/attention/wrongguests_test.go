package attention_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

func TestCallsForOtherGuestsAreAdviceForADay(t *testing.T) {
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	refusal := func(name string, vmid, hoursAgo int) client.Refused {
		return client.Refused{
			Header: client.Header{Client: name, At: now.Add(-time.Duration(hoursAgo) * time.Hour)},
			Intent: op.Intent{Class: op.GuestStop, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}},
		}
	}

	got := attention.OfWrongGuests([]client.Refused{
		refusal("lab", 101, 23), refusal("lab", 102, 1), refusal("lab", 103, 24), refusal("ci", 104, 2), refusal("old", 105, 24),
	}, now)
	if len(got) != 2 {
		t.Fatalf("got %+v, want one entry for each client with a refusal in the last day", got)
	}

	lab := got[1]
	advisesLast := strings.HasSuffix(lab.Remedy, "writ request 102 --class guest-stop")
	if lab.Kind.Level() != attention.Suggestion || !strings.HasSuffix(lab.Text, "101, 102") || !advisesLast {
		t.Errorf("got %+v", lab)
	}
}
