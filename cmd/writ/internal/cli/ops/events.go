package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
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
		Args:        console.NoArgs,
		Annotations: console.FlagHints{"--export": "To see an op's events in an export, run writ ops show ID --export FILE"},
		RunE:        func(cmd *cobra.Command, _ []string) error { return a.tail(cmd.Context(), f) },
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

// Between two tries to connect again.
const (
	tailPause    = 500 * time.Millisecond
	tailMaxPause = 15 * time.Second
)

func (a *app) tail(ctx context.Context, f tailFlags) error {
	c, err := f.Open()
	if err != nil {
		return err
	}
	t := &tailer{app: a, flags: f}
	for pause := tailPause; ; pause = min(2*pause, tailMaxPause) {
		before := t.cursor
		err := c.Stream(ctx, t.path(), t.cursor, t.take)
		var p *route.Problem
		var lost *apiclient.DisconnectedError
		switch {
		case errors.Is(err, errAllShown), f.follow && ctx.Err() != nil:
			return nil //nolint:nilerr // everything was shown, or the user stopped
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted before all was shown%s", t.resumeHint())
		case errors.As(err, &p) && p.Status != 503 && p.Status != 429:
			return err
		case p == nil && !errors.As(err, &lost):
			return err
		case !f.follow && t.cursor == before:
			// A slow reader, such as a pager, is disconnected repeatedly but makes progress.
			return fmt.Errorf("%w%s", err, t.resumeHint())
		}
		if t.cursor != before {
			pause = tailPause
		}
		if f.follow {
			a.PrintError(fmt.Errorf("%w; going on in %s", err, pause))
		}
		_ = (clock.System{}).Wait(ctx, pause) // if ctx ends, the next try fails
	}
}

// errAllShown ends a stream once everything was shown.
var errAllShown = errors.New("all was shown")

// A tailer shows events and remembers the position.
type tailer struct {
	*app

	flags  tailFlags
	cursor string // of the last event shown
}

// resumeHint returns how to see the rest, if anything was shown.
func (t *tailer) resumeHint() string {
	if t.cursor == "" {
		return ""
	}
	return "; the rest comes with --from " + t.cursor
}

// path returns the request's path. A cursor in the header overrides from.
func (t *tailer) path() string {
	q := url.Values{"from": {t.flags.from}}
	if len(t.flags.types) > 0 {
		q.Set("types", strings.Join(t.flags.types, ","))
	}
	if len(t.flags.streams) > 0 {
		q.Set("streams", strings.Join(t.flags.streams, ","))
	}
	return "/v1/events?" + q.Encode()
}

// take shows one server-sent event and moves the cursor.
func (t *tailer) take(m apiclient.Message) error {
	switch m.Name {
	case "":
		if m.Data == "" {
			break // a heartbeat
		}
		var e record.LedgerEvent
		if err := apiclient.DecodeEvent(m.Data, &e); err != nil {
			return err
		}
		if t.JSON {
			if _, err := io.WriteString(t.Out, m.Data+"\n"); err != nil {
				return err
			}
		} else if _, err := io.WriteString(t.Out, console.Safe(console.OneLine(eventLine(e)))+"\n"); err != nil {
			return err
		}
	case "caught-up":
		if !t.flags.follow {
			return errAllShown
		}
	case "end":
		p := new(route.Problem)
		if err := apiclient.DecodeEvent(m.Data, p); err != nil {
			return err
		}
		return p
	}
	if m.ID != "" {
		t.cursor = m.ID
	}
	return nil
}
