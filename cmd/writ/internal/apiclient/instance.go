package apiclient

import (
	"cmp"
	"context"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// OwnInstance returns the name of this machine's instance. It prefers the running service's answer, because the service's
// environment may give it another name than a command sees.
func OwnInstance(ctx context.Context, c *config.Config) string {
	if !c.Store.Remote() {
		return c.Instance // it has no others to be confused with
	}

	ctx, cancel := context.WithTimeout(ctx, 2*route.BriefRead)
	defer cancel()
	service, err := Local(c)
	if err != nil {
		return c.Instance
	}

	session, _ := service.Session(ctx) // the service may be off
	return cmp.Or(session.Instance, c.Instance)
}
