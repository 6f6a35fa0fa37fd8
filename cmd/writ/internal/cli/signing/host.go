package signing

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// policyOfHost returns the policy of the configuration, or nil if this user can't read it.
func policyOfHost(f pvehost.Flags) *gate.Policy {
	if f.Config == "" {
		return nil
	}
	c, err := config.Load(f.Config, os.Environ())
	if err != nil {
		return nil
	}
	return config.PolicyOrNil(c.Policy.Path)
}

// whyRefused returns why a policy would refuse a writ, however many people sign it; empty if nothing shows that. Both may be nil.
func (a *app) whyRefused(ctx context.Context, from pvehost.Flags, policy *gate.Policy, writ *signedop.Unverified) string {
	if policy == nil || writ == nil {
		return ""
	}

	doc := writ.UnverifiedDocument()
	day := a.Now()
	if day.Before(doc.NotBefore) {
		day = doc.NotBefore
	}
	return gate.Foresee(day, policy, writ, gate.StandingRecord{}, factsOf(ctx, from, doc.Target)).Detail
}

// factsOf returns the facts by which a policy decides about a target. It returns none unless the signer can read them all.
func factsOf(ctx context.Context, from pvehost.Flags, target op.Target) op.Facts {
	if !from.Given() {
		return op.Facts{}
	}
	pve, err := from.Open()
	if err != nil {
		return op.Facts{}
	}
	defer pve.Close()

	facts, err := pve.Facts(ctx, target)
	if err != nil || facts.StoragesUnclear != "" {
		return op.Facts{}
	}
	return facts
}

// fillFromHost reads the target and adds its node and description to the document. It returns what
// currently prevents the operation.
func (a *app) fillFromHost(ctx context.Context, f signFlags, d *signedop.Document) ([]string, error) {
	pve, err := f.host.Open()
	if err != nil {
		return nil, err
	}
	defer pve.Close()

	if d.Target.Guest != nil {
		if d.Target.Node, err = pvehost.FindNode(ctx, pve, *d.Target.Guest, f.what.Node); err != nil {
			return nil, err
		}
	}
	if err := d.Intent().Check(); err != nil {
		field, cause := op.FieldOf(err)
		return nil, a.explainMalformed(f, &signedop.MalformedError{Field: field, Why: cause.Error()})
	}

	seen, err := request.ReadTarget(ctx, pve, d.Intent())
	var cannot *request.RefusedError
	switch {
	case errors.Is(err, host.ErrNoExecutor):
		return nil, fmt.Errorf(
			"%w. To sign it anyway, omit --config and --url, and describe the target with the --expect flags", err)
	case errors.As(err, &cannot) && strings.HasPrefix(cannot.Field, "params."):
		return nil, fmt.Errorf("--%s %s", strings.TrimPrefix(cannot.Field, "params."), cannot.Why)
	case err != nil:
		return nil, err
	case seen.Template:
		fmt.Fprintf(a.Err, "Note: %s %d is a template.\n", seen.Type, seen.VMID)
	}

	d.Target.Node = seen.Node
	d.Expect = signedop.ExpectSeen(d.Intent(), seen, f.strict)
	writfile.NameGuest(a.Err, *d)
	if f.plan {
		err = a.expectPlan(ctx, pve, d)
		seen.Plan = d.Expect.Plan
	} else {
		a.showBackups(ctx, pve, d.Intent())
		writfile.PlanGaps(console.SafeWriter{W: a.Err},
			append(pve.Signer.Hidden(), proxmox.NotSeen(pve.Cluster, seen.Skipped)...))
	}

	obstacles := host.Unmet(d.Intent(), *d, seen)
	if postDated := !d.SignedAt.IsZero(); postDated { // a file can't prove which unread guests its signers were shown
		obstacles = append(obstacles, host.UnshownUnread(*d, seen, nil)...)
	}
	return obstacles.Strings(), err
}

// findGuest makes the guest that the argument names the target, if there is an argument.
func findGuest(ctx context.Context, from pvehost.Flags, what *writfile.Flags, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if !from.Given() {
		return console.Usagef("%q can't be looked up without the host: name the guest with --qemu VMID or --lxc VMID", args[0])
	}

	pve, err := from.Open()
	if err != nil {
		return err
	}
	defer pve.Close()

	listed, err := pve.NamedGuests(ctx)
	if err != nil {
		return from.Explain(err)
	}
	all := make([]writfile.NamedGuest, len(listed))
	for i, g := range listed {
		all[i] = writfile.NamedGuest{Guest: g.Guest, Name: g.Name}
	}

	g, err := writfile.FindGuestOnHost(all, args[0], func(vmid int) (string, error) {
		now, _, err := pve.DescribeGuest(ctx, vmid)
		return now.Seen.Name, err
	})
	if err == nil {
		what.SetGuests(g)
	}
	return err
}
