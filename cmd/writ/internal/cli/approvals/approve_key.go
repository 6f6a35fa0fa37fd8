package approvals

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
)

// checkKey returns when a key ends, which is zero if that is never or unknown. It returns a problem if the policy doesn't enrol the
// key, or no longer counts it. If the service doesn't answer, it will check the signature.
func checkKey(ctx context.Context, c *apiclient.Client, fingerprint string) (end time.Time, _ *route.Problem) {
	policy, err := c.Policy(ctx)
	if err != nil || fingerprint == "" {
		return end, nil //nolint:nilerr // as above
	}

	why := "the policy doesn't enrol the key " + fingerprint
	for _, k := range policy.Keys {
		if k.Fingerprint == fingerprint && k.Counts {
			return k.EndsAt, nil
		} else if k.Fingerprint == fingerprint {
			why = "the policy no longer counts the key " + fingerprint + " of " + k.Person
		}
	}
	return end, &route.Problem{Reason: string(gate.UnknownKey), Detail: why + ". Nothing is signed"}
}

// warnOfKeyEnd names the requests that are only due after a key's end. The gate checks the keys again on that day.
func warnOfKeyEnd(w io.Writer, end time.Time, all ...*review) {
	for _, v := range all {
		due := v.order.NotBefore
		if wait := v.said.Wait; wait != nil && wait.Day.After(due) {
			due = wait.Day
		}

		if !end.IsZero() && !end.After(due) {
			fmt.Fprintf(w, "\nWarning: your key ends on %s, but request %s is only due on %s.\n"+
				"Your approval won't count then. Approve it with a key that lasts longer.\n",
				console.Time(end), v.order.Nonce.Short(), console.Time(due))
		}
	}
}
