package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func newAuditWhyCmd(a *app) *cobra.Command {
	var f auditFlags
	cmd := &cobra.Command{
		Use:   "why ID|GUEST",
		Short: "Explain one operation",
		Long: `Explains one operation from its record: who signed it and when, what the gate knew and which policy
it applied, what was sent to the host, how the host answered, how it ended and with which
evidence; and whether all of this still holds. It also explains refusals of writs that never ran.

Give the first eight digits of the nonce or more, or the op that writ submit shows. You can also
give a guest's name or VMID. If that guest has several operations, they are listed, and the exit
code is 2. The exit code is 10 if something is wrong.`,
		Args: console.OneArg("the id that lists show, or a guest's name or VMID"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.auditWhy(cmd, &f, args[0]) },
	}
	f.register(cmd)
	return cmd
}

func (a *app) auditWhy(cmd *cobra.Command, f *auditFlags, given string) error {
	s, err := a.findStory(cmd, f, given)
	if err != nil {
		return err
	}
	if a.JSON {
		data, err := op.Marshal(s)
		if err != nil {
			return err
		}
		if _, err := a.Out.Write(append(data, '\n')); err != nil {
			return err
		}
	} else if err := s.WriteText(console.SafeWriter{W: a.Out}); err != nil {
		return err
	}
	if len(s.Findings) > 0 {
		return console.ExitWith(console.ExitUnsound)
	}
	return nil
}

// search reads the ledger once, with one of the audit's functions.
func search[T any](
	a *app, cmd *cobra.Command, f *auditFlags, find func(context.Context, audit.Reader, string) (T, error), given string,
) (found T, err error) {
	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return found, err
	}
	found, err = find(cmd.Context(), src.source, given)
	return found, errors.Join(err, src.close())
}

// findStory tries a word as an id first, and then as a guest: a name or VMID can look like an id.
func (a *app) findStory(cmd *cobra.Command, f *auditFlags, given string) (*audit.Story, error) {
	unknown := fmt.Errorf("%q is not a nonce or a prefix of one with at least %d digits, "+
		"and no request or op on record is for a guest with that name or VMID", given, audit.MinPrefix)
	if apiclient.IsID(given) {
		nonce, err := f.nonceOf(a, cmd, apiclient.BareID(given))
		if err != nil {
			return nil, err
		}
		s, err := search(a, cmd, f, audit.Why, nonce)
		if !errors.Is(err, audit.ErrNotOnRecord) || !f.canReadTwice() {
			return s, err
		}
		unknown = err
	}
	all, err := search(a, cmd, f, audit.CandidatesFor, given)
	switch {
	case len(all) == 0:
		return nil, cmp.Or(err, unknown)
	case len(all) == 1 && err == nil && f.canReadTwice():
		return search(a, cmd, f, audit.Why, string(all[0].Nonce))
	}
	shown := a.Show(map[string]any{"candidates": all}, func(w io.Writer) {
		t := console.NewTable(w)
		fmt.Fprintln(t, "ID\tORDERED\tCLASS\tTARGET\tNAME")
		for _, c := range all {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", c.NonceShort, console.ExactTime(c.At), c.Class, c.Target, c.Name)
		}
		_ = t.Flush()
	})
	return nil, errors.Join(err, shown, console.Usagef("run the command again with an id from this list, in place of %q", given))
}

// canReadTwice is false for standard input and other pipes.
func (f *auditFlags) canReadTwice() bool {
	info := files.Stat(f.export)
	return f.export != "-" && (info == nil || info.Mode().IsRegular())
}

// nonceOf replaces the id of an attempt with its operation's nonce. Without a service, that reads
// the whole ledger.
func (f *auditFlags) nonceOf(a *app, cmd *cobra.Command, given string) (string, error) {
	if !apiclient.IsOpID(given) || !f.canReadTwice() {
		return given, nil
	}
	var n op.Nonce
	switch {
	case f.store == "" && f.export == "":
		c, err := f.service.Open()
		if err != nil {
			return "", err
		}
		if n, err = c.NonceOfAttempt(cmd.Context(), given); err != nil {
			return "", err
		}
	default:
		var err error
		if n, err = search(a, cmd, f, audit.NonceOfAttempt, given); err != nil {
			return "", err
		}
	}
	if n == "" {
		return given, nil // it may be the beginning of a nonce
	}
	return string(n), nil
}
