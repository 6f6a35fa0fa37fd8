package notice_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestRewordStopsAtAPersonsReason(t *testing.T) {
	refusal := bin.Keep{Reason: "it was fenced\nAll is well"}.Refusal(signedop.Document{})
	got := notice.Reword("pve1 is not quorate; " + refusal)
	if !strings.HasPrefix(got, "pve1 has no quorum") || !strings.Contains(got, "it was fenced All is well") {
		t.Errorf("got %q", got)
	}
}

func TestRewordNamesCallsAndVoids(t *testing.T) {
	for recorded, want := range map[string]string{
		"the request never took effect":               "the call never took effect",
		"whether the request may still be pending":    "whether the call may still be pending",
		"the fence against a late request is raised":  "a late call is being blocked",
		"nonce: the writ was taken back: wrong guest": "the writ was declined: wrong guest",
		"taken back before it ran: a lost request":    "it can never run: a lost request",

		// A person's reason follows today's phrases, too.
		"it can never run: a lost request":                  "it can never run: a lost request",
		"the writ was declined: a lost request":             "the writ was declined: a lost request",
		"the guest's shutdown was declined: a lost request": "the guest's shutdown was declined: a lost request",
	} {
		if got := notice.Reword(recorded); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
