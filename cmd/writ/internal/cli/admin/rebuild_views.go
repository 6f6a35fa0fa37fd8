package admin

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
)

// A rebuildViewsResult is the output of store rebuild-views.
type rebuildViewsResult struct {
	Views []string `json:"views"` // that will be rebuilt
}

func newRebuildViewsCmd(a *app) *cobra.Command {
	var (
		f    apiclient.Flags
		path string
		wait bool
	)
	cmd := &cobra.Command{
		Use:   "rebuild-views [VIEW...]",
		Short: "Rebuild the read models from the ledger",
		Long: `Rebuilds views of the ledger from its first event. Use it if a view returns errors, or
if you doubt what it shows. The ledger itself is not touched.

Until a view is rebuilt, lists made from it are incomplete and say so. The command asks
the running service, which takes the scope backup. While the service is stopped, use
--config: the next start rebuilds the views, and launches nothing until
` + strings.Join(service.ViewsNeededToStart, " and ") + ` are complete. Without a VIEW all are rebuilt:
` + strings.Join(service.ViewNames, ", ") + `.
writ projections says what each one holds.

If the disk has damaged the views, a running service refuses, because a rebuild can't
replace their files. Stop it, and use --config, which then deletes all views.`,
		ValidArgs: service.ViewNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, name := range args {
				if !slices.Contains(service.ViewNames, name) {
					return console.Usagef("there is no view %q: they are %s", name, strings.Join(service.ViewNames, ", "))
				}
			}
			if args = slices.Compact(slices.Sorted(slices.Values(args))); len(args) == 0 {
				args = service.ViewNames
			}

			if path == "" {
				return a.requestRebuild(cmd.Context(), f, args, wait)
			}
			if wait {
				return console.Usagef("--wait needs a running service, and can't be combined with --config")
			}

			c, err := config.Load(path, os.Environ())
			if err != nil {
				return err
			}
			if args, err = service.ResetViews(cmd.Context(), c.Store.Views, args); err != nil {
				return err
			}
			return a.Show(rebuildViewsResult{args}, func(w io.Writer) {
				fmt.Fprintf(w, "The next start of the service builds again: %s.\n", strings.Join(args, ", "))
			})
		},
	}

	f.Register(cmd)
	cmd.Flags().StringVar(&path, "config", "", "configuration file of a stopped service: rebuild at its next start")
	cmd.Flags().BoolVar(&wait, "wait", false, "show the progress until the views are rebuilt")
	return cmd
}

// requestRebuild asks a running service. After an error it may rebuild some of them.
func (a *app) requestRebuild(ctx context.Context, f apiclient.Flags, names []string, wait bool) error {
	c, err := f.Open()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := c.Post(ctx, "/v1/store/rebuild-view", map[string]string{"view": name}, nil); err != nil {
			return err
		}
	}

	listed := strings.Join(names, ", ")
	text := "The service builds again: " + listed + ". Until that is done, lists are incomplete and say so."
	if wait {
		if err := a.awaitRebuild(ctx, c, names); err != nil {
			return err
		}
		text = "Rebuilt: " + listed + "."
	}
	return a.Show(rebuildViewsResult{names}, func(w io.Writer) { fmt.Fprintln(w, text) })
}
