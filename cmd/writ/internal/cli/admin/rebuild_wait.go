package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

const (
	rebuildPoll = time.Second
	// failingTimeout is twice a view's longest backoff. A view that was failing only begins its rebuild at its next retry.
	failingTimeout = time.Minute
)

// awaitRebuild shows the progress of views until they are built. The service reports a view as building from the moment of
// the request, so the old view is never mistaken for the new one.
func (a *app) awaitRebuild(ctx context.Context, c *apiclient.Client, names []string) error {
	var shown string
	lastProgress := a.Now()
	for {
		list, err := c.Projections(ctx)
		if err != nil {
			return fmt.Errorf("the rebuild was requested, but its progress is unknown: %w", err)
		}

		progress, isFailing := unbuiltViews(list, names)
		switch {
		case progress == "":
			return nil
		case !isFailing:
			lastProgress = a.Now()
		case a.Now().Sub(lastProgress) > failingTimeout:
			return fmt.Errorf("the rebuild hasn't ended: %s. The service keeps trying: see writ projections", progress)
		}

		if progress != shown && !a.JSON {
			fmt.Fprintln(console.SafeWriter{W: a.Err}, "Building:", progress)
			shown = progress
		}
		if err := (clock.System{}).Wait(ctx, rebuildPoll); err != nil {
			return fmt.Errorf("stopped waiting, but the rebuild continues: %w", err)
		}
	}
}

// unbuiltViews describes those of the named views that aren't built yet.
func unbuiltViews(list record.ProjectionList, names []string) (progress string, isFailing bool) {
	var parts []string
	for _, p := range list.Projections {
		switch {
		case !slices.Contains(names, p.Name):
		case p.State == record.ViewFailing:
			parts = append(parts, fmt.Sprintf("%s is failing (%s)", p.Name, p.LastError))
			isFailing = true
		case p.Percent != nil:
			parts = append(parts, fmt.Sprintf("%s %d%%", p.Name, *p.Percent))
		}
	}
	return strings.Join(parts, ", "), isFailing
}
