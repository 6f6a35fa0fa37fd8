//go:build slow || long

package apiclient

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func fromRemoval(reason string) string {
	return ReasonFromRemoval(signedop.Document{RequestedBy: "bob", Reason: reason})
}

func TestCopiedReasonsAreMarked(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{fromRemoval("I have checked the backup"), "no reason given; removed by bob: I have checked the backup"},
		{fromRemoval(request.NoReason), "no reason given; removed by bob"},
		{RepeatedReason("retired"), "Requested again: retired"},
		{RepeatedReason("Requested again: retired"), "Requested again: retired"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestLongCopiedReasonsKeepTheirMark(t *testing.T) {
	longest := strings.Repeat("ä", signedop.MaxReasonBytes/2)
	for mark, got := range map[string]string{
		"no reason given; removed by bob: ä": fromRemoval(longest),
		"Requested again: ä":                 RepeatedReason(longest),
	} {
		isValid := len(got) <= signedop.MaxReasonBytes && utf8.ValidString(got)
		if !isValid || !strings.HasPrefix(got, mark) || !strings.HasSuffix(got, "ä…") {
			t.Errorf("got %d bytes: %q", len(got), got)
		}
	}
}
