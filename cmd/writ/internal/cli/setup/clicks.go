package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// This file lets the recycle bin empty itself: a person who approves alone signs a standing order for their clicks.

// A clickPlan says what happens to the standing order for clicks.
type clickPlan struct {
	terms *standingpreset.Terms // nil unless an order is signed
	order signedop.StandingOrder
	voids []standingpreset.ClickOrder
	note  string // about an order that stays as it is, although the recycle bin changes
	// powers says how signing or voiding changes the powers. It is empty without a running service.
	powers string
}

func (p clickPlan) changes() bool { return p.terms != nil || len(p.voids) > 0 }

// askEmptyBin plans the order for clicks. Scripts only sign one with --empty-bin yes.
func (g *guide) askEmptyBin(ctx context.Context) (err error) {
	var orders []standingpreset.ClickOrder
	service := g.policy.Service()
	if service != nil {
		if orders, err = standingpreset.ForClicks(ctx, service); err != nil {
			return err
		}
	}

	current, hasOrder := g.currentOrder(orders)
	stay, obstacle := g.policy.recycleBin(), g.whyNoOrderForClicks()
	rule, _ := ownerrole.Rule(g.policy.InForce().Document())
	unknown := service == nil && !g.fresh && rule.StandingUndo
	canOffer := g.asks && !obstacle.Exists() && !unknown
	offers := canOffer && (hasOrder || !g.f.amends)

	if g.f.emptyBin == "" && !offers {
		switch {
		case unknown && g.policy.Changed():
			g.clicks.note = "A standing order for clicks ends if the recycle bin gets longer, or is turned off.\n" +
				"To sign it again once the service is running:\n\n  " + g.command("--empty-bin yes")
		case len(orders) > 0 && stay == 0 && g.policy.Changed(): // it would work again with the next recycle bin
			g.clicks.voids = orders
		case hasOrder && stay != current.UndoTime() && g.policy.Changed():
			g.clicks.note = fmt.Sprintf("The standing order for the clicks of %s is for %s. To sign one for %s:\n\n  %s",
				current.Client, text.DurationInWords(current.UndoTime()), text.DurationInWords(stay), g.command("--empty-bin yes"))
		}
		return nil
	}

	question := fmt.Sprintf("Destroy removed guests after %s without asking again", text.DurationInWords(stay))
	wanted, err := g.YesOrNo(ctx, true, "empty-bin", cmp.Or(g.f.emptyBin, g.emptyBin), question, g.fresh || hasOrder)
	g.emptyBin = console.YesOrNoWord(wanted)
	switch {
	case err != nil:
		return err
	case !wanted && service == nil && g.f.emptyBin != "" && !g.fresh:
		return errors.New("--empty-bin no: only the running service can void a standing order: start it")
	case !wanted:
		g.clicks.voids = orders
		return nil
	case obstacle.Exists():
		return console.Usagef("--empty-bin: %s", obstacle)
	}

	terms := standingpreset.Terms{Client: g.adminLogin(), Clicks: true, Undo: stay, PerDay: standingpreset.PerDay}
	terms.Allow(g.policy.Change)
	g.clicks.terms, g.clicks.order = &terms, terms.Order(g.policy.Document())
	if hasOrder { // keep the same guests, so that the order is a renewal and doesn't double the limit
		current.Undo = text.FormatDuration(stay)
		g.clicks.order = current
	}
	return nil
}

// adminLogin returns the login that gave setup its rights.
func (g *guide) adminLogin() string {
	login, _, _ := strings.Cut(cmp.Or(g.f.adminToken, g.f.admin), "!")
	return login
}

// currentOrder returns the order that setup renews. It prefers the administrator's own order. If the administrator has the
// default login, it falls back on any order.
func (g *guide) currentOrder(orders []standingpreset.ClickOrder) (current signedop.StandingOrder, found bool) {
	for _, o := range orders {
		if isOwn := o.Client == g.adminLogin(); !o.Renewed && (isOwn || (!found && g.adminLogin() == usualAdmin)) {
			current, found = o.StandingOrder, true
		}
	}
	return current, found
}

// whyNoOrderForClicks returns why the person can't sign an order for their clicks.
func (g *guide) whyNoOrderForClicks() op.Obstacle {
	role := g.policy.Document().Roles[everydayRole]
	switch {
	case g.policy.recycleBin() == 0:
		return op.Because("there is no recycle bin: add --recycle-bin 14d")
	case g.f.key == passkeyInstead:
		return op.Because("a passkey can't sign a standing order: name an SSH key with --key")
	case g.f.start != "":
		return op.Because("the service must run on this machine")
	case g.route == nil && g.f.gatewayPort == 0 && g.conf.Serve.ProxmoxListen == "":
		return op.Because("the gateway is off, so writ sees no clicks: add --certificate")
	case !role.RequesterCounts || role.Quorum > 1 || !slices.Equal(role.Holders, []string{g.person}):
		return op.Because("this is for a person who approves alone. A team signs its own terms: see Standing orders in docs/gateway.md")
	}
	return op.Obstacle{}
}

// hasSSHKey reports whether the person can sign in the terminal.
func (g *guide) hasSSHKey() bool {
	return slices.ContainsFunc(g.policy.Document().People[g.person].Keys, func(k gate.Key) bool {
		return k.Format == signedop.SSH.String() && !k.HasEnded(g.Now())
	})
}

// command returns a setup command for this configuration.
func (g *guide) command(flags string) string {
	if g.f.config != config.DefaultPath() {
		flags += " --config " + files.ShellQuote(g.f.config)
	}
	return g.program() + " setup " + flags
}

// program returns how the user runs writ. A stock node has no sudo.
func (g *guide) program() string {
	if g.f.config == config.PackagedPath && os.Getenv("SUDO_USER") != "" {
		return "sudo writ"
	}
	return "writ"
}

func (g *guide) previewClicks(ctx context.Context) {
	p, now := &g.clicks, g.Now()
	plan := powerchange.Plan{Void: standingpreset.Nonces(p.voids), Policy: new(g.policy.Document())}
	if p.terms != nil {
		plan.Sign = new(p.order.Renewal("", now, now.Add(standingpreset.Lifetime)))
		plan.Sign.Audience = "" // a restore may have changed it
	}
	var shown strings.Builder
	if service := g.policy.Service(); service != nil && p.changes() {
		plan.Show(ctx, &shown, service, now)
	}
	p.powers = shown.String()
}

func (g *guide) showClicks() {
	if p := g.clicks; p.terms != nil {
		s := p.order.Renewal(p.order.Nonce, g.Now(), g.Now().Add(standingpreset.Lifetime))
		g.Say("\n%s will sign this standing order, which is valid for a year:\n\n  %s.\n"+
			"  Each guest waits in the recycle bin for %s. No one reviews these removals.",
			g.person, writfile.StandingHeadline(s), text.DurationInWords(s.UndoTime()))
	} else if len(p.voids) > 0 {
		g.Say("\nThe standing order for the clicks of %s will be voided.\n%s", standingpreset.Logins(p.voids), standingpreset.StrandsText)
	} else if p.note != "" {
		g.Say("\n%s", p.note)
	}
	fmt.Fprint(g.Err, g.clicks.powers)
}

// applyClicks signs or voids the order, once its policy is in force.
func (g *guide) applyClicks(ctx context.Context, r *setupResult) error {
	if len(g.clicks.voids) > 0 {
		if err := standingpreset.Void(ctx, g.policy.Service(), g.clicks.voids, "the recycle bin no longer empties itself"); err != nil {
			return err
		}
		g.Say("Voided the standing order for clicks.")
	}
	if g.clicks.terms == nil {
		return nil
	}
	if g.service == nil {
		r.afterStart = append(r.afterStart, g.command("--empty-bin yes"))
		return nil
	}
	var err error
	if r.Result, err = g.signClicks(ctx); err != nil && ctx.Err() == nil {
		g.warn("the standing order is not in force, so removals need approval: %v\nTo try again: %s", err, g.command("--empty-bin yes"))
		return nil
	}
	return err
}

func (g *guide) signClicks(ctx context.Context) (standingpreset.Result, error) {
	service, err := apiclient.LocalAs(g.conf, g.person)
	if err != nil {
		return standingpreset.Result{}, err
	}

	key := writfile.KeyFlags{Format: signedop.SSH.String()}
	if _, public, err := writfile.ReadPublicKey(g.key); err == nil {
		if private := strings.TrimSuffix(g.key, ".pub"); writfile.FingerprintOf(private) == public.Fingerprint {
			key.UseFile(private)
		}
	}

	signing, err := standingpreset.Prepare(ctx, service, g.clicks.order, key, g.Now(), standingpreset.Lifetime)
	if err != nil {
		return standingpreset.Result{}, err
	}
	if g.clicks.powers == "" && !g.fresh { // the service has only just started
		powerchange.Plan{Sign: &signing.Order}.Show(ctx, g.Err, service, g.Now())
	}
	if g.newKey != nil { // its passphrase was just typed twice
		if signing.Unlocked, err = g.newKey.signer(); err != nil {
			return standingpreset.Result{}, err
		}
	}

	result, err := signing.Put(ctx, g.Console)
	if locked, ok := errors.AsType[standingpreset.KeyError](err); ok && ctx.Err() == nil {
		g.Say("Your key can't sign here: %v", locked)
		return signing.WriteUnsigned()
	}
	return result, err
}
