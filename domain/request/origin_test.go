package request_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/request"
)

// These are the reasons that releases have recorded.
func TestStoredReasonsGiveTheOrigin(t *testing.T) {
	click := request.Origin{Kind: request.FromClick, Person: "ben", Button: "Remove"}
	tool, other := request.Origin{Kind: request.FromTool}, request.Origin{Kind: request.FromOther}

	for reason, want := range map[string]request.Origin{
		"ben clicked Remove in Proxmox VE":                                 click,
		"ben clicked Remove in Proxmox VE, from ::1 via 10.0.0.1":          click,
		"ben clicked Remove in Proxmox VE, from 10.0.0.2. Any words. More": click,
		"ben asked for this in Proxmox VE":                                 {Kind: request.FromClick, Person: "ben"},
		"ben@pve asked Proxmox VE for this, from 10.0.0.2":                 tool,
		"terraform asked Proxmox VE for this":                              other,
		"I think that ben clicked Remove in Proxmox VE":                    other,
	} {
		if got := (request.Origin{}).Decoded("ben@pve", reason); got != want {
			t.Errorf("%s: got %+v, want %+v", reason, got, want)
		}
	}
}

func TestReasonDoesntChangeRecordedOrigin(t *testing.T) {
	recorded := request.Origin{Kind: request.FromOther}
	if got := recorded.Decoded("ben@pve", "ben clicked Remove in Proxmox VE"); got != recorded {
		t.Errorf("got %+v", got)
	}
}
