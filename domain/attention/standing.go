package attention

import (
	"fmt"

	"github.com/writ-pve/writ/domain/standing"
)

// OfFreeze lists a freeze of standing orders and the recycle bin.
func OfFreeze(r standing.Registry) []Entry {
	if !r.IsFrozen() {
		return nil
	}
	return []Entry{{
		Kind: Frozen, Edition: fmt.Sprint(r.Frozen.Freeze, " ", r.Frozen.At.Unix()), View: "freeze",
		Text:   r.Frozen.By + " has frozen standing orders and the recycle bin",
		Remedy: "When the danger is over, end the freeze on the web page, or see writ freeze --help",
	}}
}
