package signing

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/request"
)

// serviceTimeout limits the wait for the service, because people may sign offline.
const serviceTimeout = 10 * time.Second

// showEffect asks the service what a standing order or the end of a freeze would change. configFile may be empty.
func (a *app) showEffect(ctx context.Context, file *writfile.File, configFile string) {
	ctx, cancel := context.WithTimeout(ctx, serviceTimeout)
	defer cancel()
	switch {
	case file.Unfreeze != nil:
		a.showReleased(ctx, file, configFile)
	case file.Standing == nil:
	case configFile == "" && !apiclient.KnowsService():
		powerchange.WarnOfUnknown(a.Err, fmt.Errorf("this machine knows no service: run writ login, or set $%s", config.URLVariable))
	default:
		terms := file.Standing.Unverified()
		if service, err := serviceOf(ctx, configFile, terms.Audience); err != nil {
			powerchange.WarnOfUnknown(a.Err, err)
		} else {
			powerchange.Plan{Sign: &terms, InFile: true}.Show(ctx, a.Err, service, a.Now())
		}
	}
}

// showReleased names the freezes that a document ends, and the guests that this releases.
func (a *app) showReleased(ctx context.Context, file *writfile.File, configFile string) {
	w := console.SafeWriter{W: a.Err}
	var list requests.RecycledList
	service, err := serviceOf(ctx, configFile, file.Unfreeze.Unverified().Audience)
	if err == nil {
		showFreezes(ctx, w, service, file.Unfreeze.Unverified().Freeze)
		list, err = service.Bin(ctx)
	}
	if err != nil {
		fmt.Fprintf(w, "\n  Warning: the guests that this releases can't be listed: %v\n  Check writ bin and writ standing ls before you sign.\n", err)
		return
	}

	title := "\n  These guests will be destroyed, unless you keep them with writ keep:\n"
	for i := range list.Guests {
		g := &list.Guests[i]
		s := g.OrderStatus()
		when := "on " + console.Time(s.RunsAt) + " at the earliest"
		switch {
		case s.IsOver():
			continue
		case s.WaitsFor == request.NeedApproval:
			when = "once it is approved"
		case s.Blocked, s.WaitsFor == request.NeedResume, s.AlsoWaitsFor == request.NeedObstacle:
			when = "once nothing else holds it back"
		case !s.RunsAt.After(a.Now()):
			when = "overdue, so within a day. If its request expires first, it is stranded"
		}
		fmt.Fprintf(w, "%s    %s, removed by %s: %s\n", title, apiclient.TargetText(g.Target, g.Name), g.AskedBy, when)
		title = ""
	}

	if list.Partial || list.Unreadable > 0 {
		fmt.Fprintln(w, "\n  Warning: this may also release guests that you can't see. Check sudo writ bin before you sign.")
	}
}

// showFreezes lists the freezes that end together with the one that has a number.
func showFreezes(ctx context.Context, w io.Writer, service *apiclient.Client, number uint64) {
	var list requests.StandingList
	if err := service.Get(ctx, "/v1/standing?recent=true", &list); err != nil {
		fmt.Fprintf(w, "\n  Warning: the freezes that this ends can't be listed: %v\n  Check sudo writ standing ls before you sign.\n", err)
		return
	}
	if !list.Freeze.Frozen || list.Freeze.Freeze != number {
		fmt.Fprintf(w, "\n  Warning: freeze %d isn't the newest one in force, so this ends nothing. See writ standing ls.\n", number)
		return
	}

	title := "\n  These freezes will end:\n"
	for _, f := range list.FreezesInForce {
		fmt.Fprintf(w, "%s    freeze %d, by %s on %s: %s\n", title, f.Freeze, f.By, console.Time(f.At), console.OneLine(f.Reason))
		title = ""
	}
}

// serviceOf returns the service that has an audience.
func serviceOf(ctx context.Context, configFile, audience string) (*apiclient.Client, error) {
	var conf *config.Config // nil: the user's usual service
	if configFile != "" {
		conf, _ = config.Load(configFile, os.Environ()) // the audience shows whether the usual service is meant
	}
	service, err := apiclient.Of(conf).Open()
	if err != nil {
		return nil, err
	}
	switch session, err := service.Session(ctx); {
	case err != nil:
		return nil, err
	case session.Audience != audience:
		return nil, fmt.Errorf("the service at %s has another audience: set $%s", service.Base, config.URLVariable)
	}
	return service, nil
}
