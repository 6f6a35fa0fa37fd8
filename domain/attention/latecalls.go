package attention

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/outside"
)

// OfLateCalls lists the calls of the last week that reached the host after their op had ended. That is as long as a bypass is listed.
func OfLateCalls(calls []outside.LateCall, now time.Time) (all []Entry) {
	for _, c := range calls {
		if now.Sub(c.At) > week {
			continue
		}

		e := Entry{
			Kind: LateCall, Subject: c.UPID, Notify: Elsewhere, Text: c.String(),
			Remedy: fmt.Sprintf("Check the target in Proxmox VE, and see writ ops show %.8s. This entry ends after a week", c.NonceShort),
		}
		if c.Nonce != "" {
			e.View = "op/" + string(c.Nonce)
		}
		all = append(all, e)
	}
	return all
}
