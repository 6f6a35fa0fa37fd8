package signing

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/order"
	"github.com/writ-pve/writ/domain/bin"
)

// binTimeout limits the wait for the service, because people may sign offline.
const binTimeout = 10 * time.Second

// showReleased names the guests that a file releases, if it ends a freeze. configFile may be empty.
func (a *app) showReleased(ctx context.Context, file *order.File, configFile string) {
	if file.Unfreeze == nil {
		return
	}
	w := console.SafeWriter{W: a.Err}
	list, err := readBin(ctx, configFile, file.Unfreeze.Unverified().Audience)
	if err != nil {
		fmt.Fprintf(w, "\n  Warning: the guests that this releases can't be listed: %v\n  Check writ bin before you sign.\n", err)
		return
	}
	title := "\n  These guests will be destroyed, unless you keep them with writ keep:\n"
	for i := range list.Guests {
		g := &list.Guests[i]
		when := "on " + console.Time(g.DestroyedAt) + " at the earliest"
		switch state := bin.State(g.Wait.State); {
		case state == bin.StateStranded || state == bin.StateLeaving:
			continue
		case g.Missing != "":
			when = "once it is approved"
		case !g.Wait.Day.After(a.Now()):
			when = "overdue, so within a day. If its request expires first, it is stranded"
		}
		fmt.Fprintf(w, "%s    %s, removed by %s: %s\n", title, apiclient.TargetText(g.Target, g.Name), g.AskedBy, when)
		title = ""
	}
	if list.Partial || list.Unreadable > 0 {
		fmt.Fprintln(w, "\n  Warning: this may also release guests that you can't see. Check sudo writ bin before you sign.")
	}
}

// readBin lists the recycle bin of the service that has an audience.
func readBin(ctx context.Context, configFile, audience string) (none requests.RecycledList, _ error) {
	ctx, cancel := context.WithTimeout(ctx, binTimeout)
	defer cancel()
	var conf *config.Config // nil: the user's usual service
	if configFile != "" {
		conf, _ = config.Load(configFile, os.Environ()) // the audience shows whether the usual service is meant
	}
	service, err := apiclient.Of(conf).Open()
	if err != nil {
		return none, err
	}
	switch session, err := service.Session(ctx); {
	case err != nil:
		return none, err
	case session.Audience != audience:
		return none, fmt.Errorf("the service at %s has another audience: set $%s", service.Base, config.URLVariable)
	}
	return service.Bin(ctx)
}
