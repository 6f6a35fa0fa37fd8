package signing

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

type inspectFlags struct{ policy, at, audience string }

// An inspection is the output of inspect.
type inspection struct {
	File     string `json:"file"`
	Verified bool   `json:"verified"` // by a policy, without the host and the op's events
	// One of these four.
	Document      *signedop.Document      `json:"document,omitempty"`
	Resolution    *signedop.Resolution    `json:"resolution,omitempty"`
	StandingOrder *signedop.StandingOrder `json:"standing_order,omitempty"`
	Unfreeze      *signedop.Unfreeze      `json:"unfreeze,omitempty"`
	SHA256        op.Digest               `json:"document_sha256"`
	Bytes         int                     `json:"bytes"`
	Warning       string                  `json:"warning,omitempty"`
	Warnings      []string                `json:"warnings,omitempty"` // from the policy

	Signatures []writfile.Signature `json:"signatures"`
	Decision   *decisionView        `json:"decision,omitempty"`

	of *writfile.File
}

// A decisionView is the gate's decision without the host's facts.
type decisionView struct {
	At       time.Time   `json:"at"`
	Policy   string      `json:"policy_file"`
	Accepted bool        `json:"accepted"`
	Reason   gate.Reason `json:"reason,omitempty"` // of a refusal
	Detail   string      `json:"detail,omitempty"`
	Audience string      `json:"audience_checked,omitempty"` // empty if it was not compared
}

const notVerified = "NOT VERIFIED: anyone can have written this. Check it with --policy FILE before you rely on it."

func newInspectCmd(a *app) *cobra.Command {
	var f inspectFlags
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Show what a writ orders, or a resolution claims, and who signed it",
		Long: `Shows the contents of a writ or a resolution, with the complete nonce. Until a writ has run, show
its nonce only to people who may submit it.

Without --policy nothing is verified. With it, the signatures are checked and the gate decides as
in the service, except for what only the host knows: whether the target is in scope and
unchanged. For a resolution only the service knows whether the operation is still in the state
that its signers saw. The exit code is 1 if the gate refuses.`,
		Args: console.OneArg("the file of a writ or a resolution"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if with := console.Given(cmd, "at", "audience"); len(with) > 0 && f.policy == "" {
				return console.Usagef("%s goes with --policy only: without it nothing is verified", with[0])
			}
			return a.inspect(args[0], f)
		},
	}

	fl := cmd.Flags()
	fl.StringVar(&f.policy, "policy", "", "policy file to verify it by")
	fl.StringVar(&f.at, "at", "", "with --policy: decide as of this time, such as 2026-11-23T09:00:00Z (default: now)")
	fl.StringVar(&f.audience, "audience", "", "with --policy: agent/ledger it must be for (default: whatever it says)")
	return cmd
}

func (a *app) inspect(path string, f inspectFlags) error {
	now := a.Now().UTC()
	if f.at != "" {
		var err error
		if now, err = writfile.ParseTime("--at", f.at, now); err != nil {
			return err
		}
	}

	file, err := writfile.ReadFile(path)
	if err != nil {
		return err
	}

	v := inspection{
		File: path, SHA256: file.Digest(), Bytes: len(file.Raw), Warning: notVerified, Signatures: []writfile.Signature{}, of: file,
	}
	switch {
	case file.Order != nil:
		v.Document = new(file.Order.UnverifiedDocument())
	case file.Resolution != nil:
		v.Resolution = new(file.Resolution.UnverifiedResolution())
	case file.Standing != nil:
		v.StandingOrder = new(file.Standing.Unverified())
	default:
		v.Unfreeze = new(file.Unfreeze.Unverified())
	}
	for _, s := range file.Signatures() {
		v.Signatures = append(v.Signatures, writfile.Signature{Key: s.KeyID})
	}

	if f.policy != "" {
		if err := v.verify(now, f); err != nil {
			return err
		}
	}
	return a.ShowCheck(v, v.Decision == nil || v.Decision.Accepted, func(w io.Writer) { v.text(console.SafeWriter{W: w}, now) })
}

// verify adds the gate's decision and the state of each signature.
func (v *inspection) verify(now time.Time, f inspectFlags) error {
	policy, err := config.CompilePolicy(f.policy)
	if err != nil {
		return err
	}

	audience := cmp.Or(f.audience, v.of.Terms().Audience)
	agent, ledger, ok := strings.Cut(audience, "/")
	if !ok {
		return console.Usagef("--audience: %q is not agent/ledger, as writ init printed it", audience)
	}
	site := gate.Site{Agent: agent, Ledger: ledger}

	v.Decision = &decisionView{At: now, Policy: f.policy, Audience: f.audience}
	said := func(accepted bool, r gate.Reason, detail string) {
		v.Verified = accepted
		if !accepted {
			v.Decision.Reason, v.Decision.Detail = r, detail
		}
	}
	switch {
	case v.of.Order != nil:
		authentic, refusal := gate.Authenticate(now, policy, site, gate.Submission{Intent: v.Document.Intent(), Envelope: v.of.Raw})
		said(authentic != nil, refusal.Reason, refusal.Detail)
	case v.of.Resolution != nil:
		d := gate.Resolve(now, policy, site, v.of.Raw)
		said(d.Allowed(), d.Reason, d.Detail)
	case v.of.Standing != nil:
		d := gate.AcceptStandingOrder(now, policy, site, v.of.Standing)
		said(d.Accepted(), d.Reason, d.Detail)
	default:
		d := gate.EndFreeze(now, policy, site, v.of.Unfreeze)
		said(d.Accepted(), d.Reason, d.Detail)
	}

	v.Decision.Accepted = v.Verified
	if v.Verified {
		v.Warning = ""
	}

	v.Signatures = writfile.CheckSignatures(now, policy, v.of)
	if warning := policy.Document().WarnAboutRequester(v.of.Terms().RequestedBy); warning != nil {
		v.Warnings = []string{warning.Error()}
	}
	return nil
}

func (v inspection) text(w io.Writer, now time.Time) {
	if v.Warning != "" && v.Decision == nil {
		fmt.Fprintf(w, "%s\n\n", v.Warning)
	}
	fmt.Fprintf(w, "%s %s:\n\n", v.File, v.of.Verb())
	v.of.Describe(w, now)
	fmt.Fprintf(w, "  %-13s %s\n  %-13s %s\n", "Nonce", string(v.of.Nonce()), "SHA-256", v.SHA256)

	if len(v.Signatures) == 0 {
		fmt.Fprint(w, "\nSignatures: none\n")
	} else {
		fmt.Fprint(w, "\nSignatures:\n")
	}
	for _, s := range v.Signatures {
		switch {
		case s.Counts == nil:
			fmt.Fprintf(w, "  - %s (claimed)\n", s.Key)
		case *s.Counts:
			fmt.Fprintf(w, "  - %s: %s, counts\n", s.Key, s.Person)
		default:
			fmt.Fprintf(w, "  - %s: does not count: %s\n", s.Key, s.Note)
		}
	}

	d := v.Decision
	defer console.PrintWarnings(w, v.Warnings)
	switch {
	case d == nil:
	case d.Accepted:
		provided := "the host shows the target in the role's scope and as expected above"
		switch {
		case v.StandingOrder != nil:
			provided = "it was not voided"
		case v.Unfreeze != nil:
			provided = fmt.Sprintf("freeze %d is the one that lasts", v.Unfreeze.Freeze)
		case v.Resolution != nil:
			provided = fmt.Sprintf("the op is still in attempt %d, and event %d its newest",
				v.Resolution.Attempt, v.Resolution.Revision)
		}
		fmt.Fprintf(w, "\nVerified by %s as of %s: ACCEPTED, provided that %s.\n", d.Policy, console.ExactTime(d.At), provided)
		if d.Audience == "" {
			fmt.Fprintf(w, "Not compared: the audience; give --audience to be sure it is for your ledger.\n")
		}
	default:
		fmt.Fprintf(w, "\nBy %s as of %s: REFUSED, %s\n  %s\n", d.Policy, console.ExactTime(d.At), d.Reason, d.Detail)
	}
}
