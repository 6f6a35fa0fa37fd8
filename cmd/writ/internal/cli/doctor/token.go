package doctor

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// checkTokenTerm reports when the API token expires, if it does.
func (dr *doctor) checkTokenTerm(ctx context.Context) {
	const check = "API token"
	term, err := dr.host.Access.TokenTerm(ctx)
	until := console.Time(term.Expires)
	switch {
	case err != nil:
		dr.diagnosis.add(Warn, check, "run the commands below", "can't read when it expires: %v", err)
	case term.Due(dr.now()):
		dr.diagnosis.add(Warn, check, "run writ setup, which renews it", "%s expires on %s", dr.host.Credential(), until)
	case !term.Expires.IsZero():
		dr.diagnosis.ok(check, "%s is valid until %s; a notice reminds you to renew it", dr.host.Credential(), until)
	}
}
