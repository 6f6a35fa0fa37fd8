package signing

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

type signFlags struct {
	writfile.SignFlags

	what                  writfile.Flags
	audience, role, nonce string
	strict, plan          bool
	standing              string // file of terms
	undo                  string
	unfreeze              uint64

	expect writfile.ExpectFlags
	host   pvehost.Flags // from which the target is read
	site   pvehost.Flags // like host, but falls back on the default configuration
}

// A signResult is the output for a writ.
type signResult struct {
	*writfile.SignedFile

	Class     op.Class        `json:"class"`
	Target    op.Target       `json:"target"`
	Expect    signedop.Expect `json:"expect"`
	Audience  string          `json:"audience"`
	ExpiresAt time.Time       `json:"expires_at"`
	Obstacles []string        `json:"obstacles,omitempty"`
}

const signLong = `Makes a writ: a signed file that orders one operation on one guest, volume, pool or disk.
Nothing happens until it is submitted, and everyone who has the file can do that.

VMIDs and the names of volumes, snapshots and devices can be reused within seconds, so the writ
also describes the target. The description is read from the host: that of --config (default:
writ.yaml in this folder, or /etc/writ/writ.yaml), or of --url with a token. Offline, give --node
and the --expect-... flags. If one is missing, the error names it.

To sign elsewhere, such as with a key on a FIDO token or on another machine:

  writ sign --unsigned --out x.writ --pae x.pae ...
  ssh-keygen -Y sign -n writ-op@v1 -f ~/.ssh/id_ed25519_sk x.pae
  writ cosign x.writ --attach x.pae.sig --key-pub ~/.ssh/id_ed25519_sk.pub

With --standing it makes a standing order: a client of the Proxmox VE gateway may then run certain
operations without asking. The terms are in a file:

  client: terraform                       # its name; without one, its user or token
  classes: [guest-destroy, guest-stop]
  only: {own: true}                       # guests that it created through the gateway
  on: {pools: [ci]}                       # optional with own
  guests: [{type: qemu, vmid: 105}]       # older ones that count as its own; --config reads them
  kept: [{type: qemu, vmid: 107}]         # guests that it covers although people have kept them
  undo: 14d                               # guests wait in the recycle bin first
  limits: [{ops: 10, per: 1h}, {ops: 100}]

writ standing add puts it in force.`

func newSignCmd(a *app) *cobra.Command {
	var f signFlags
	cmd := &cobra.Command{
		Use:   "sign [--class CLASS] GUEST|--volume ID|--pool KIND/NAME|--disk DEVICE --reason TEXT --key FILE",
		Short: "Sign a writ for one destructive operation",
		Long:  signLong,
		Example: `  writ sign --config writ.yaml --qemu 105 --requested-by alice \
      --reason "OPS-123: retire web-3" --key ~/.ssh/writ_bob
  writ sign --config writ.yaml --class snapshot-rollback --qemu 105 \
      --snapshot before-upgrade --requested-by alice --reason "OPS-124: undo" --key ~/.ssh/writ_bob
  writ sign --config writ.yaml --standing terms.yaml --valid-for 30d --requested-by alice \
      --reason "nightly CI" --key ~/.ssh/writ_bob
  writ sign --audience lab/3f9c2ab41d6e4a70 --node pve1 --qemu 105 --requested-by alice \
      --expect-name web-3 --expect-smbios-uuid 5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42 \
      --expect-volume local-lvm:vm-105-disk-0 --reason "OPS-123" --agent-key SHA256:...`,
		Args: writfile.GuestArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.takeDefault(cmd)
			if err := findGuest(cmd.Context(), f.host, &f.what, args); err != nil {
				return err
			}
			if f.standing == "" && cmd.Flags().Changed("undo") {
				return console.Usagef("--undo requires --standing. To put one guest into the recycle bin, run writ request")
			}

			check, sign := f.check, a.sign
			if f.isOther() {
				check, sign = f.checkOther, a.signOther
			}
			err := check(cmd)
			if err == nil && f.audience == "" {
				f.audience, err = apiclient.AudienceOf(cmd.Context(), a.Console, f.site.Config)
			}
			if err != nil {
				return err
			}
			return f.site.Explain(sign(cmd.Context(), f))
		},
	}

	f.register(cmd)
	return cmd
}

func (f *signFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	f.what.Register(cmd, op.GuestDestroy)
	fl.StringVar(&f.audience, "audience", "",
		"who may carry it out: agent/ledger, as writ serve prints it (default: the service of --config is asked)")
	fl.StringVar(&f.role, "role", "operator", "the role in which you sign, as named in the policy")
	fl.StringVar(&f.Reason, "reason", "", "why, in one line, for the record (required)")
	fl.StringVar(&f.nonce, "nonce", "", "the op's identity, 32 to 128 hex digits (default: 128 random bits)")
	fl.BoolVar(&f.strict, "strict", false, "expect every detail of a guest that was read, so that any change to it voids the writ")
	fl.BoolVar(&f.plan, "plan", false, "show what would be taken away, as writ plan does, and expect exactly that")
	fl.StringVar(&f.standing, "standing", "",
		"sign a standing order with the terms in this file: what a program may run without approval")
	fl.StringVar(&f.undo, "undo", "", "with --standing: how long each guest waits in the recycle bin, such as 14d (default: as in the file)")
	fl.Uint64Var(&f.unfreeze, "unfreeze", 0, "sign the end of the freeze of this number, as writ standing ls shows it")
	f.SignFlags.Register(cmd, "writ", "CLASS-TARGET-NONCE.writ")
	f.host.Register(cmd)
	new(apiclient.Flags).CompleteGuests(cmd)
	f.expect.Register(cmd)
}

// takeDefault finds the installed configuration unless the command line names a host. What signers have described themselves
// isn't read from its host, because another guest may have that VMID by now.
func (f *signFlags) takeDefault(cmd *cobra.Command) {
	f.site = f.host
	f.site.TakeDefault()
	if !f.isOther() && len(console.Given(cmd, writfile.ExpectFlagNames()...)) == 0 {
		f.host = f.site
	}
}

// checkAudience requires --audience without a configuration.
func (f *signFlags) checkAudience(cmd *cobra.Command) error {
	if f.audience == "" && (f.site.Config == "" || cmd.Flags().Changed("audience")) { // an unset shell variable
		return console.Usagef("--audience is required: agent/ledger, as writ serve prints it when it starts")
	}
	return nil
}

// check validates flags.
func (f *signFlags) check(cmd *cobra.Command) error {
	if expected := console.Given(cmd, writfile.ExpectFlagNames()...); len(expected) > 0 && f.host.Given() {
		return console.Usagef("%s: what is expected is read from the host; "+
			"leave it out, or sign offline without --config and --url", expected[0])
	}
	if _, err := f.what.Intent(); err != nil {
		return err
	}
	if err := f.Check(cmd); err != nil {
		return err
	}

	switch {
	case f.expect.Plan == "" && len(console.Given(cmd, "expect-plan")) > 0: // an unset shell variable
		return console.Usagef("--expect-plan is empty, and nothing would be expected; give the digest that writ plan has shown")
	case !f.host.Given() && f.what.Node == "":
		return console.Usagef("there is no %s here, so the host can't be read: go to its folder, or give --config, or --url and a token. "+
			"To sign offline, --node is required", config.DefaultPath())
	case !f.host.Given() && f.strict:
		return console.Usagef("--strict is about what is read from the host: give --config, or --url and a token")
	case !f.host.Given() && f.plan:
		return console.Usagef("--plan reads the host: give --config, or --url and a token; " +
			"offline, pass the digest from writ plan to --expect-plan")
	}
	return cmp.Or(f.checkAudience(cmd), f.host.Check(cmd))
}

func (a *app) sign(ctx context.Context, f signFlags) error {
	d, err := f.document(a.Now())
	if err != nil {
		return err
	}

	var obstacle []string
	if f.host.Given() {
		obstacle, err = a.fillFromHost(ctx, f, &d)
	} else {
		d.Expect, err = f.expect.Expect(d.Intent())
	}
	if err != nil {
		return err
	}
	if err := d.Check(); err != nil {
		return a.explainMalformed(f, err)
	}

	if f.Out == "" {
		f.Out = fmt.Sprintf("%s-%s-%s.writ", d.Class, targetFileName(d.Target), string(d.Nonce)[:8])
	}
	if err := f.CheckNew(); err != nil {
		return err
	}
	raw, err := signedop.Seal(d)
	if err != nil {
		return err
	}

	policy := policyOfHost(f.site)
	writfile.WarnOfNoUndo(a.Err, policy, d)
	fmt.Fprint(a.Err, "\nRead this before you sign it. Once it has run, the losses can't be undone.\n\n")
	writfile.DescribeUnder(a.Err, policy, d, a.Now())
	for _, o := range obstacle {
		fmt.Fprintf(a.Err, "\n  Note: %s.\n", console.Plain(o))
	}
	fmt.Fprintln(a.Err)

	signed, err := a.signFile(ctx, f, raw)
	if err != nil {
		return err
	}
	return a.Show(signResult{
		SignedFile: signed,
		Class:      d.Class,
		Target:     d.Target,
		Expect:     d.Expect,
		Audience:   d.Audience,
		ExpiresAt:  d.ExpiresAt,
		Obstacles:  obstacle,
	}, signed.Text)
}

// signFile signs and writes a document, and adds the policy's warnings.
func (a *app) signFile(ctx context.Context, f signFlags, raw []byte) (*writfile.SignedFile, error) {
	unsigned, err := writfile.ParseFile(raw)
	if err != nil {
		return nil, err
	}

	policy := policyOfHost(f.site)
	var refusal []string
	if why := a.whyRefused(ctx, f.host, policy, unsigned.Order); why != "" {
		refusal = []string{"the policy would refuse this writ: " + why}
	}
	if !f.Unsigned { // before the signer agrees, and touches a key
		console.PrintWarnings(console.SafeWriter{W: a.Err}, refusal)
	}

	signed, err := f.Sign(ctx, a.Console, raw)
	if err != nil {
		return nil, err
	}
	signed.Warnings = append(writfile.Warnings(policy, a.Now(), signed.Of), refusal...)
	signed.WouldBeRefused = refusal != nil
	return signed, nil
}

// targetFileName returns a target's part of a file name.
func targetFileName(t op.Target) string {
	switch {
	case t.Guest != nil:
		return strconv.Itoa(t.Guest.VMID)
	case t.Pool != nil:
		return t.Pool.Name
	}
	name := t.Volume + t.Disk // one of them
	return name[strings.LastIndexAny(name, ":/")+1:]
}
