// Package rehearse has the command writ rehearse, which tries the running service on test guests.
//
// The command never touches a guest that it didn't make. Three rules ensure that:
//
//   - It records a guest's number, random name and random MAC address before it makes the guest. Only a guest that has all
//     three is its own. A clone gets another number and another address.
//   - Each change names the guest by more than its number, so the host or the service refuses it if another guest has taken
//     the number. See host.go and orders.go.
//   - It destroys nothing itself. It only makes requests, which people approve.
//
// A backup is only its own if its notes have the guest's random name. See backup.go.
package rehearse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

const long = `Tries writ on your own host, in about two minutes. Run it on the service's machine.

It asks for an administrator's password, as writ setup does, and makes a tiny virtual machine on
each storage that you choose. It adds a container if the node has a template. Each guest goes into
the recycle bin, is kept, gets a snapshot, is rolled back, and is destroyed from the recycle bin.
The machines are running when they are rolled back, if the node can start them.
The running service does that under your policy, so people approve twice: all rollbacks together,
and all destroys together. A step that the policy doesn't allow is skipped.

With --backups, one more machine is backed up to that storage and restored, and its backup is
deleted. If the storage keeps at most ten backups, one more container boots, fills that retention,
and is backed up by the service. The same two approvals cover all that. Nothing is pruned, and no
other backup is touched.

Each step is judged by the host's own state. The table at the end has no names or addresses, so
you can paste it into a bug report.

It only touches guests that it has made. If it is interrupted, the next run removes them.

Exit codes:
  0  no step has failed
  1  a step has failed, or the rehearsal could not begin
  2  the command line is wrong
  3  interrupted
  5  people declined a step or didn't approve it in time, or the policy allows none`

type flags struct {
	login       setup.Login
	client      apiclient.Flags
	config      string
	node, pool  string
	storages    []string
	backups     string
	noContainer bool
	wait        time.Duration
}

const (
	// maxWait lets both approvals fit into the lifetime of the administrator's token.
	maxWait = 20 * time.Minute
	// defaultStepTimeout is how long the service or the host may take for one step.
	defaultStepTimeout = 3 * time.Minute
)

// NewCommand returns the command. version is the program's version.
func NewCommand(c *console.Console, version string) *cobra.Command {
	return newCommand(c, version, defaultStepTimeout)
}

func newCommand(c *console.Console, version string, stepTimeout time.Duration) *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "rehearse", Short: "Try writ on test guests, to prove that it works on your host", Long: long,
		Example: "  sudo writ rehearse\n  sudo writ rehearse --storage local-lvm,local-zfs --node pve2",
		Args:    console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}

			d := &drill{Console: c, flags: f, stepTimeout: stepTimeout}
			err := d.run(cmd.Context(), version)
			if err != nil && cmd.Context().Err() != nil {
				d.say("Interrupted. If test guests remain, the next writ rehearse removes them.")
				return console.ExitWith(console.ExitInFlight)
			}
			return err
		},
	}

	f.login.Register(cmd)
	f.client.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.config, "config", config.DefaultPath(),
		"configuration file of the service; $"+config.PathVariable+" changes the default")
	fl.StringSliceVar(&f.storages, "storage", nil, "storages to try, or all (default: ask, or one of each type without a terminal)")
	fl.StringVar(&f.backups, "backups", "", "also try backups to this storage, and a restore")
	fl.StringVar(&f.node, "node", "", "node for the test guests (default: the one whose address writ uses)")
	fl.StringVar(&f.pool, "pool", "", "resource pool for the test guests, if the policy grants guests by pool")
	fl.BoolVar(&f.noContainer, "no-container", false, "make no container")
	fl.DurationVar(&f.wait, "wait", 15*time.Minute, "how long people have for each approval, at most 20m")
	return cmd
}

func (f *flags) check(cmd *cobra.Command) error {
	if f.wait < time.Second || f.wait > maxWait {
		return console.Usagef("--wait: %s is not between 1s and 20m", f.wait)
	}
	if cmd.Flags().Changed("storage") && len(f.storages) == 0 {
		return console.Usagef("--storage is empty: name a storage, or leave the flag out")
	}
	if err := console.NotEmpty(cmd, "node", "pool", "backups"); err != nil {
		return err
	}
	return f.login.Check(cmd)
}

// run checks the service before it asks for a password, and plans everything before it makes a guest.
func (d *drill) run(ctx context.Context, version string) error {
	conf, err := config.Load(d.flags.config, os.Environ())
	if err != nil {
		return err
	}
	if err := d.connect(ctx, conf); err != nil {
		return err
	}
	if d.record, err = openRecord(conf); err != nil {
		return err
	}
	defer d.record.close()

	session, leave, err := d.flags.login.SignIn(ctx, d.Console, conf)
	if err != nil {
		return err
	}
	defer leave()
	d.host = newHost(session)
	hostVersion, err := session.Reader.Version(ctx)
	if err != nil {
		return err
	}

	if err := d.plan(ctx); err != nil {
		return err
	}
	began := d.Now()
	if err := d.play(ctx); err != nil {
		return err
	}

	r := d.report(version, hostVersion.Version, d.Now().Sub(began))
	if r.Passed {
		d.reportToService(ctx, hostVersion.Version)
	}
	if err := d.Show(r, r.text); err != nil || r.Passed {
		return err
	}
	if r.count(failed) > 0 {
		return console.ExitWith(console.ExitFailed)
	}
	return console.ExitWith(console.ExitRefused)
}

// connect makes sure that the service will accept this caller's requests.
func (d *drill) connect(ctx context.Context, conf *config.Config) (err error) {
	if d.service, err = d.flags.client.At(conf).Open(); err != nil {
		return err
	}

	session, err := d.service.Session(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(session.Scopes, route.ScopeRequest) || !slices.Contains(session.Scopes, route.ScopeRead) {
		return errors.New("your token needs the scopes read and request: run the command with sudo, and without a token")
	}
	if session.By == route.BySocket && session.Person == "" {
		return console.Usagef("your login name is not a person of the policy: say who you are with --as NAME")
	}

	ready, err := d.service.Readiness(ctx)
	if err != nil {
		return err
	}
	if !ready.Ready {
		return errors.New("the service isn't ready: see writ status")
	}

	if d.policy, err = readPolicy(ctx, d.service, conf.Policy.Path, session); err != nil {
		return fmt.Errorf("read the policy: %w", err)
	}
	return nil
}
