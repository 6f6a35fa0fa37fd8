package ops

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/catalog"
)

type tailFlags struct {
	apiclient.Flags

	from    string
	follow  bool
	types   []string
	streams []string
}

func newEventsTailCmd(a *app) *cobra.Command {
	var f tailFlags
	cmd := &cobra.Command{
		Use:   "tail",
		Short: "Show the ledger's events, and follow new ones",
		Long: `Shows the events of the ledger, one per line. With --follow it continues with new events as soon
as they are durable. After a lost connection it resumes after the last event shown.

With --json each line is an event as the service sends it, with its data byte for byte as
recorded; to resume, give its member cursor to --from. The service withholds envelopes that can
still be submitted.`,
		Example: `  writ events tail --follow --from now
  writ --json events tail --types OpSucceeded,OpFailed
  writ events tail --streams gate- --follow`,
		Args: console.NoArgs,
		Annotations: console.FlagHints{
			"--export": "To see an op's events in an export, run writ ops show ID --export FILE",
			"--n":      "For the last events, pipe it into tail -n. For new ones, use --from now --follow",
		},
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, _ []string) error { return a.tail(ctx, c, f) }),
	}

	f.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.from, "from", "start", "where to begin: start, now, or after a cursor")
	fl.BoolVarP(&f.follow, "follow", "f", false, "continue with new events")
	fl.StringSliceVar(&f.types, "types", nil, "only events of these types")
	fl.StringSliceVar(&f.streams, "streams", nil, "only events of streams whose names begin with one of these")
	console.Complete(cmd, "from", []string{"start", "now"})
	console.Complete(cmd, "types", catalog.Types())
	return cmd
}

func (a *app) tail(ctx context.Context, c *apiclient.Client, f tailFlags) error {
	for _, prefix := range f.streams {
		if !beginsStream(prefix) { // a newer service may have more streams, so this is no error
			fmt.Fprintf(a.Err, "Warning: --streams: no stream of writ begins with %q. Those of operations begin with op-, "+
				"and docs/events.md lists the others.\n", prefix)
		}
	}

	t := &tailer{app: a, flags: f}
	api := c.API()
	api.OnRetry = t.onRetry
	for e, err := range api.Events(ctx, client.EventQuery{After: f.from, Types: f.types, Streams: f.streams}) {
		switch {
		case f.follow && ctx.Err() != nil, e.CaughtUp && !f.follow:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted before all was shown%s", t.resumeHint())
		case err != nil:
			return err
		case !e.CaughtUp:
			if err := t.show(e); err != nil {
				return err
			}
		}
	}
	return nil
}

func beginsStream(prefix string) bool {
	for _, row := range catalog.Rows() {
		if strings.HasPrefix(row.Stream, prefix) || strings.HasPrefix(prefix, row.Stream) {
			return true
		}
	}
	return false
}

// A tailer shows events and remembers the position.
type tailer struct {
	*app

	flags     tailFlags
	cursor    string // of the last event shown
	retriedAt string // the cursor at the last lost connection
}

// resumeHint returns how to see the rest, if anything was shown.
func (t *tailer) resumeHint() string {
	if t.cursor == "" {
		return ""
	}
	return "; the rest comes with --from " + t.cursor
}

// onRetry decides whether to connect again.
func (t *tailer) onRetry(err error, pause time.Duration) error {
	switch {
	case apiclient.ExitCodeOfError(err) != console.ExitTryAgain:
		return err
	case t.flags.follow:
		t.PrintError(fmt.Errorf("%w; going on in %s", err, pause))
	case t.cursor == t.retriedAt:
		// A slow reader, such as a pager, is disconnected repeatedly but makes progress.
		return fmt.Errorf("%w%s", err, t.resumeHint())
	}
	t.retriedAt = t.cursor
	return nil
}

// show prints one event and moves the cursor.
func (t *tailer) show(e client.Event) error {
	line := e.JSON
	if !t.JSON {
		line = console.Safe(console.OneLine(eventLine(e.LedgerEvent)))
	}
	t.cursor = e.Cursor
	_, err := io.WriteString(t.Out, line+"\n")
	return err
}
