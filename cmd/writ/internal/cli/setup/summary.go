package setup

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/internal/text"
)

// A first setup at a terminal only asks what has no good default. It then shows one screen, on which people can choose a
// line to change. Every answer is kept as if it were a flag, so the drafts can be made again from the start.

// A setting is a line of the summary that people can change.
type setting struct {
	flag, label, value string
	forget             func() // drops the answer
}

// settings returns the lines that apply.
func (g *guide) settings() []setting {
	f := &g.f
	bin, stops, empties := "none: an approval destroys a guest at once", "need no approval", "only with your approval of each guest"
	if stay := g.policy.recycleBin(); stay > 0 {
		bin = text.DurationInWords(stay)
	}
	if g.policy.stopNeedsApproval() {
		stops = "need approval"
	}
	if t := g.clicks.terms; t != nil {
		empties = fmt.Sprintf("itself, for clicks of %s: %d a day, for a year", t.Client, standingpreset.PerDay)
	}

	all := []setting{
		{"person", "Name", g.person + ", who approves alone", func() { f.person = "" }},
		{"recycle-bin", "Recycle bin", bin, func() { f.recycleBin, f.emptyBin, g.emptyBin = "", "", "" }},
		{"empty-bin", "Bin empties", empties, func() { f.emptyBin, g.emptyBin = "", "" }},
		{"approve-stop", "Stop, reboot", stops, func() { f.approveStop = "" }},
		{"certificate", "Certificate", g.route.describe(), func() { f.certificate, f.route, f.gatewayURL = "", nil, "" }},
		{"notices", "Notices", cmp.Or(f.notices, none), func() { f.notices, f.mailServer, f.mailUser, g.mailPassword = "", "", "", nil }},
		{"key", "Your key", g.describeKey(), func() { f.key, g.keyAnswer, g.passphrase = "", "", nil }},
	}

	return slices.DeleteFunc(all, func(s setting) bool {
		runsElsewhere := f.start != "" && (s.flag == "certificate" || s.flag == "notices")
		return runsElsewhere || (s.flag == "empty-bin" && g.whyNoOrderForClicks().Exists())
	})
}

func (r *pageRoute) describe() string {
	switch {
	case r == nil:
		return unchanged
	case r.own:
		return "the node's own: browsers warn, and phones can't approve"
	case r.proxy != "":
		return "that of the proxy"
	case r.source == nil:
		return "none: only this machine reaches the page"
	case r.isTailscale():
		return "from Tailscale"
	}
	return r.source.CertFile
}

func (g *guide) describeKey() string {
	switch {
	case g.needsPasskey:
		return "a passkey, which you make next"
	case g.newKey != nil:
		return "new, in " + g.newKey.path
	case writfile.IsKeyLine(g.key):
		return "the one that you gave"
	}
	return g.key
}

// explain says why a default is what it is. If people didn't choose it, that belongs to the details.
func (g *guide) explain(format string, args ...any) {
	if g.brief {
		g.details = append(g.details, fmt.Sprintf(format, args...))
	} else {
		g.Say(format, args...)
	}
}

// A plan is what a run changes.
type plan struct {
	host       *setupSession // nil if the host stays as it is
	steps      []access.Step
	makesGuest bool
	effect     policychange.Effect
}

func (g *guide) showSummary(p plan) {
	g.Say("\nSetup will do this:\n")
	for i, s := range g.settings() {
		g.Say("  %d  %-13s %s", i+1, s.label, s.value)
	}
	g.Say("")

	line := func(label, value string) { g.Say("     %-13s %s", label, value) }
	if c, err := g.loadDraft(); err == nil && c.Serve.ProxmoxListen != "" { // ask has checked the draft
		line("Page", c.Serve.URL)
		line("Gateway", c.Host.Proxmox.WebURL)
	}
	if g.f.events != "" {
		line("Event stream", g.f.events)
	}
	if g.f.seals != "" {
		line("Seals", g.f.seals)
	}

	var onHost []string
	if len(p.steps) > 0 {
		onHost = append(onHost, "writ's own users, roles and token")
	}
	if p.makesGuest {
		onHost = append(onHost, "a test guest")
	}
	line("On the host", cmp.Or(strings.Join(onHost, ", and "), "no change"))

	here := "files in " + filepath.Dir(g.f.config)
	if g.systemd {
		here += ", and the service starts"
	}
	line("Here", here)

	if e := p.effect; len(e.Weaker)+len(e.Unmet)+len(e.Requests)+len(e.StandingOrders) > 0 || e.MovedTo != "" || g.policy.HasDraft() {
		e.Print(g.Err) // the ledger of an earlier installation has another policy
	}
}

// showPlan shows every change.
func (g *guide) showPlan(p plan) {
	g.showFiles(p.effect)
	if len(p.steps) > 0 || p.makesGuest {
		g.Say("\nThis will be changed on the host:\n")
		for _, s := range p.steps {
			g.Say("  %s", s.Command)
		}
		if p.makesGuest {
			g.Say("  a test guest without a disk: %s", firstGuest)
		}
	}
}

func (g *guide) showDetails(p plan) {
	for _, detail := range g.details {
		g.Say("\n%s", detail)
	}
	g.showPlan(p)
	if !g.f.policy.Diff {
		g.Say("\nThis will be changed in %s:\n%s", g.policy.Path, g.policy.Difference())
	}
	if c, err := g.loadDraft(); err == nil {
		printFirewall(g.Err, c)
	}
}

// review shows the summary, and reports whether the user agrees. If not, the user has changed an answer.
func (g *guide) review(ctx context.Context, p plan) (agreed bool, err error) {
	g.showSummary(p)
	for settings := g.settings(); ; {
		answer, err := g.Choose(ctx, "\nGo on? A number changes that line, and d shows every detail.")
		switch n, _ := strconv.Atoi(answer); {
		case err != nil:
			return false, err
		case answer == "y":
			return true, nil
		case answer == "n":
			return false, g.declined()
		case answer == "d" || answer == "details":
			g.showDetails(p)
			g.showSummary(p)
		case n >= 1 && n <= len(settings):
			settings[n-1].forget()
			g.changing = settings[n-1].flag
			return false, g.askAgain(ctx)
		default:
			g.Say("%q is not y, n, d, or a number from 1 to %d.", answer, len(settings))
		}
	}
}

func (g *guide) declined() error {
	g.Say("None of these changes were made.")
	return console.ExitWith(console.ExitFailed)
}

// askAgain makes the drafts again, and only asks for the answers that are missing.
func (g *guide) askAgain(ctx context.Context) error {
	g.config.Text, g.policy.Text = g.blank.config, g.blank.policy
	g.answers = noAnswers()
	return g.ask(ctx)
}

// prompts reports whether a question that has a good default is asked.
func (g *guide) prompts(flag string) bool { return g.asks && (!g.brief || g.changing == flag) }
