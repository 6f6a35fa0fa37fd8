package approvals

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
)

// Otherwise people believe that it is protected.
func TestBinSaysWhyGuestIsNotThereYet(t *testing.T) {
	guest := requests.RecycledGuest{State: "open", Missing: "1 more person must sign", Why: "web-1 can't be put into the recycle bin yet: it is locked"}
	var text strings.Builder
	binText(&text, requests.RecycledList{Guests: []requests.RecycledGuest{guest}}, time.Time{})
	if !strings.Contains(text.String(), guest.Why) {
		t.Errorf("got %q, want the reason", text.String())
	}
}

func TestBinDoesNotAnnounceDestroyOfChangedGuest(t *testing.T) {
	guest := requests.RecycledGuest{State: "open", Why: "web-1 has changed: request it again, or keep it"}
	var text strings.Builder
	binText(&text, requests.RecycledList{Guests: []requests.RecycledGuest{guest}}, time.Now())
	if got := text.String(); !strings.Contains(got, "not yet") || !strings.Contains(got, guest.Why) {
		t.Errorf("got %q, want that it isn't destroyed, and why", got)
	}
}
