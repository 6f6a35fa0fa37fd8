package orders

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/client"
)

func TestLongReasonStaysValidWhereverItIsCut(t *testing.T) {
	var call opCall
	for call.by.Client = "t"; len(call.by.Client) < 5; call.by.Client += "t" {
		got := reason(call, client.Meaning{}, strings.Repeat("… ", maxReason)+"end")
		if len(got) > maxReason+len("…") || !utf8.ValidString(got) || got != strings.TrimSpace(got) {
			t.Errorf("client %s: a document can't have a reason of %d bytes that ends in %q", call.by.Client, len(got), got[len(got)-8:])
		}
	}
}
