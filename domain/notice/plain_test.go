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
