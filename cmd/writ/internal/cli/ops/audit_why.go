package ops

import (
	"cmp"
	"errors"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func newAuditWhyCmd(a *app) *cobra.Command {
	var f auditFlags
	cmd := &cobra.Command{
		Use:   "why ID",
		Short: "Explain one operation",
		Long: `Explains one operation from its record: who signed it and when, what the gate knew and which policy
it applied, what was sent to the host, how the host answered, how it ended and with which
evidence; and whether all of this still holds. It also explains refusals of writs that never ran.

Give the first eight digits of the nonce or more, or the op that writ submit shows. The exit code
is 10 if something is wrong.`,
		Args: console.OneArg("the id that lists show"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.auditWhy(cmd, &f, args[0]) },
	}
	f.register(cmd)
	return cmd
}

func (a *app) auditWhy(cmd *cobra.Command, f *auditFlags, nonce string) (err error) {
	if nonce, err = f.nonceOf(a, cmd, nonce); err != nil {
		return err
	}
	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, src.close()) }()
	s, err := audit.Why(cmd.Context(), src.source, nonce)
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

// nonceOf replaces the id of an attempt with its operation's nonce. Without a service, that reads
// the whole ledger.
func (f *auditFlags) nonceOf(a *app, cmd *cobra.Command, given string) (string, error) {
	if !apiclient.IsOpID(given) || f.export == "-" { // standard input can't be read twice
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
		src, err := f.open(cmd.Context(), a, cmd)
		if err != nil {
			return "", err
		}
		n, err = audit.NonceOfAttempt(cmd.Context(), src.source, given)
		if err := cmp.Or(err, src.close()); err != nil {
			return "", err
		}
	}
	if n == "" {
		return given, nil // it may be the beginning of a nonce
	}
	return string(n), nil
}
