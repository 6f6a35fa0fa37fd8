// Package asof adds --as-of and --export to the commands that list or show what is on record.
package asof

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pastapi"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/text"
)

// NotRecorded names the facts in a command's answer that only a running service knows.
type NotRecorded string

// What the ledger lacks about each topic.
const (
	Nothing  NotRecorded = ""
	Ops      NotRecorded = "whether recovery could determine the outcome of an op in flight"
	Recovery NotRecorded = "what recovery had found on the host, which ops it left to people, and whether launching was halted"
	Guests   NotRecorded = "what the host showed since the last recorded check, such as a guest's node, backups and obstacles"
	People   NotRecorded = "which passkeys could sign in"
)

type replay struct {
	*console.Console

	asOf, export string
	notRecorded  NotRecorded
	release      func()
	changesOf    ChangesOf // nil unless the command needs changes
	listsChanges bool
}

// ChangesOf returns a function that copies the gateway's changes that belong to an export.
type ChangesOf func(export string) (func(context.Context, io.Writer) error, error)

// Register adds the service's flags, --as-of and --export to a command whose RunE is set. With one of those two,
// service.Open returns a client that gets its answers from a replay of the ledger.
func Register(c *console.Console, cmd *cobra.Command, service *apiclient.Flags, notRecorded NotRecorded) {
	register(&replay{Console: c, notRecorded: notRecorded}, cmd, service)
}

// RegisterWithRenames is like Register, but --guest and --search follow renames, which only the gateway's changes have.
func RegisterWithRenames(c *console.Console, cmd *cobra.Command, service *apiclient.Flags, notRecorded NotRecorded, changesOf ChangesOf) {
	register(&replay{Console: c, notRecorded: notRecorded, changesOf: changesOf}, cmd, service)
}

// RegisterWithChanges is like Register, but the command also lists the changes that passed the gateway.
func RegisterWithChanges(c *console.Console, cmd *cobra.Command, service *apiclient.Flags, notRecorded NotRecorded, changesOf ChangesOf) {
	register(&replay{Console: c, notRecorded: notRecorded, changesOf: changesOf, listsChanges: true}, cmd, service)
}

func register(r *replay, cmd *cobra.Command, service *apiclient.Flags) {
	c := r.Console
	r.release = func() {}
	service.Register(cmd)
	cmd.Flags().StringVar(&r.asOf, "as-of", "",
		"answer for an earlier moment: a time such as '2026-11-30 09:00' (UTC, or add +01:00), 7d for a week ago, or position:N")
	cmd.Flags().StringVar(&r.export, "export", "", "answer from a file that writ audit export wrote; - is standard input")

	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if len(console.Given(cmd, "as-of", "export")) == 0 {
			return run(cmd, args)
		}

		wanted, err := parseMoment(r.asOf, c.Now())
		if err := errors.Join(err, console.NotEmpty(cmd, "as-of", "export"), console.OneOf(cmd, "export", "url")); err != nil {
			return err
		}

		if !r.listsChanges && len(console.Given(cmd, "guest", "search")) == 0 {
			r.changesOf = nil
		}

		meters := *c // with the real clock
		if !wanted.Time.IsZero() {
			c.Now = func() time.Time { return wanted.Time } // for filters such as --from 24h
		}
		service.Replay = func(live apiclient.Flags) (*apiclient.Client, error) {
			return r.open(cmd.Context(), live, wanted, &meters)
		}

		// A closed pipe ends the process at once, so nothing is written to one until the temporary files are gone.
		var held bytes.Buffer
		out := c.Out
		if !console.IsTerminal(out) {
			c.Out = &held
		}
		defer func() {
			r.release()
			c.Out = out
			_, unwritten := held.WriteTo(out)
			if err == nil {
				err = unwritten
			}
		}()

		if err = run(cmd, args); errors.Is(err, pastapi.ErrUnsound) {
			c.PrintError(err)
			return console.ExitWith(console.ExitUnsound)
		}
		return err
	}
}

var (
	positionForm = regexp.MustCompile(`^\s*position(?:: ?| )(\d+)\s*$`)
	cursorForm   = regexp.MustCompile(`^\s*([0-9a-f]{16}):[^:]+:(\d+)\s*$`)
)

func parseMoment(typed string, now time.Time) (pastapi.Moment, error) {
	if typed == "" {
		return pastapi.Moment{}, nil
	}
	for _, form := range []*regexp.Regexp{positionForm, cursorForm} {
		if m := form.FindStringSubmatch(typed); m != nil {
			if p, err := strconv.ParseUint(m[len(m)-1], 10, 64); err == nil && p > 0 {
				return pastapi.Moment{Position: eventstore.Position(p)}, nil
			}
		}
	}
	t, err := text.ParseTime(typed, now.Local())
	switch {
	case err != nil && !errors.Is(err, text.ErrNoTime):
		return pastapi.Moment{}, console.Usagef("--as-of: %w", err)
	case t.At.IsZero():
		return pastapi.Moment{}, console.Usagef("--as-of: %q is not a time such as '2026-11-30 09:00' or '2026-11-30 09:00+01:00', "+
			"a span such as 7d, or a position such as position:120", typed)
	case t.At.After(now):
		return pastapi.Moment{}, console.Usagef("--as-of: %q is in the future. A time is in UTC unless it has an offset such as +01:00", typed)
	}
	return pastapi.Moment{Time: t.At, Unit: t.Unit}, nil
}

func (r *replay) open(ctx context.Context, live apiclient.Flags, wanted pastapi.Moment, meters *console.Console) (*apiclient.Client, error) {
	src, err := live.OpenExport(ctx, r.export, r.In)
	if err != nil {
		return nil, err
	}
	defer src.Close()
	if m := cursorForm.FindStringSubmatch(r.asOf); m != nil && m[1] != string(src.LedgerID()) {
		return nil, console.Usagef("--as-of: this cursor belongs to ledger %s, but this is ledger %s", m[1], src.LedgerID())
	}
	ledger, release, err := pastapi.Load(ctx, src, wanted, meters.NewProgressMeter)
	if err != nil {
		return nil, err
	}
	r.release = release
	if r.changesOf != nil {
		if err := r.addChanges(ctx, ledger, src.Service); err != nil {
			return nil, err
		}
	}
	r.Now = func() time.Time { return ledger.Time }
	r.announce(ledger, src.LedgerID())
	return &apiclient.Client{Base: "http://localhost", HTTP: &http.Client{Transport: ledger}}, nil
}

// addChanges reads the changes of a service, or else those beside the export.
func (r *replay) addChanges(ctx context.Context, l *pastapi.Ledger, service *apiclient.Client) (err error) {
	var write func(context.Context, io.Writer) error
	if service != nil {
		write = service.ExportChanges
	} else if write, err = r.changesOf(r.export); err != nil {
		return err
	}
	var until time.Time // changes can be newer than the ledger's last event
	if r.asOf != "" {
		until = l.Time
	}
	found, err := l.AddChanges(ctx, write, until)
	if !found && r.listsChanges {
		l.Warnings = append(l.Warnings, "no changes of the gateway are included. If it is on, an export has them in FILE-changes")
	}
	return err
}

// announce puts the moment before the command's answer.
func (r *replay) announce(l *pastapi.Ledger, id eventstore.LedgerID) {
	warnings := l.Warnings
	if r.export != "" && l.IsEnd && l.Time.After(l.LastEvent) {
		warnings = append(warnings, "the export ends at "+l.LastEvent.Format(time.RFC3339)+", and may lack later events")
	}

	if r.JSON {
		r.Moment = struct {
			pastapi.Moment
			Ledger      eventstore.LedgerID `json:"ledger"`
			NotRecorded NotRecorded         `json:"not_recorded,omitempty"`
			Warnings    []string            `json:"warnings,omitempty"`
		}{l.Moment, id, r.notRecorded, warnings}
		return
	}

	when := l.Time.Format("2006-01-02 15:04:05 MST")
	if local := console.ExactTime(l.Time); local != when {
		when += " (" + local + ")"
	}

	w := console.SafeWriter{W: r.Out}
	fmt.Fprintf(w, "As of %s: position %d of ledger %s.\n", when, l.Position, console.OneLine(string(id)))
	fmt.Fprintln(w, "The hash chains hold. To check signatures and seals, run writ audit verify.")
	if r.notRecorded != Nothing {
		console.Paragraph(w, "Only the running service knew "+string(r.notRecorded)+".")
	}
	console.PrintWarnings(w, warnings)
	fmt.Fprintln(w)
}
