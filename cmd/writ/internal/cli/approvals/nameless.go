package approvals

import (
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
)

// isNameless reports whether a request needs a second person, but came from a caller without a token.
func isNameless(r *requests.OpRequest) bool {
	return r != nil && r.UnknownRequester && r.AskedBy == gate.Tokenless
}

// warnOfNameless warns once if the author of any of the requests can approve it. JSON has unknown_requester instead.
func (a *app) warnOfNameless(c *apiclient.Client, all ...*requests.OpRequest) {
	if a.JSON || !slices.ContainsFunc(all, isNameless) {
		return
	}

	fix := "To record who requests, give each person a token: see Callers in docs/installing.md"
	if c.CanActAs() {
		fix = "To record who requests, use writ request --as NAME"
	}
	console.PrintWarnings(a.Err, []string{
		"the role demands a second person, but a request by " + gate.Tokenless + " has no name, so its author can approve it.\n" + fix,
	})
}
