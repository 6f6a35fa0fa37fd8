package attention_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/standing"
)

func TestFreezeNamesItsCallerInWords(t *testing.T) {
	for caller, want := range map[string]string{"alice": "alice has frozen", gate.Tokenless: "A user of writ's machine has frozen"} {
		got := attention.OfFreeze(standing.Registry{Frozen: &standing.Frozen{Freeze: 1, By: caller}})
		if len(got) != 1 || !strings.HasPrefix(got[0].Text, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
