package ops_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
)

func TestAnswerWithoutOriginNamesItsTool(t *testing.T) {
	const reason = "nightly asked Proxmox VE for this"
	for kind, want := range map[string]string{"": "nightly", "tool": "nightly", "other": "terraform"} {
		if got := ops.ShownRequester(ops.RequestOrigin{Kind: kind}, "terraform", "nightly", reason); got != want {
			t.Errorf("origin %q: got %s, want %s", kind, got, want)
		}
	}
}

func TestAnswerWithoutKindsShowsUnreadGuests(t *testing.T) {
	answer := ops.Plan{Unknown: []ops.PlanGap{{Why: "not seen, as their nodes are off: qemu/302 on node b"}}}

	// The second pass has the members, and no text.
	for range 2 {
		plan := answer.Op()
		if got := plan.UnreadGuests(); len(got) != 1 || got[0].String() != "qemu/302 on node b" {
			t.Fatalf("%+v: got %v", answer.Unknown, got)
		}

		answer = ops.PlanOf(plan)
		answer.Unknown[0].Why = ""
	}
}
