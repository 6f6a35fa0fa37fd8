package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/systemd"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/gate"
)

// A guide leads from an empty policy to the phone, or changes earlier answers. It collects all changes, shows them, and only
// then writes.
type guide struct {
	*app

	f       setupFlags
	asks    bool // questions without a flag are asked; otherwise they change nothing
	fresh   bool // the policy has neither people nor roles
	systemd bool // it runs the service

	conf   *config.Config // as on disk
	config *yamledit.Draft
	policy policyDraft

	answers

	// A first setup at a terminal is brief: see summary.go.
	brief        bool
	blank        struct{ config, policy string } // the drafts before the first answer
	changing     string                          // the flag of the summary's line that the user has chosen
	emptyBin     string                          // this and the following are answers that no flag can hold
	keyAnswer    string
	passphrase   *[]byte
	mailPassword []byte

	login      *hostLogin
	addedNodes bool // the configuration has nodes that the running service doesn't know
	reloads    bool // the running service only has to load the policy
	again      bool // setup replaces the requests that the change strands

	service   *apiclient.Client // nil unless setup has started it, or had it load the policy
	portsOpen bool              // doctor has seen that the node's firewall leaves writ's ports open
	warnings  []string
}

// answers holds what the questions have led to, besides the drafts.
type answers struct {
	person       string
	key          string     // the person's public SSH key, as a file or line; may be empty
	newKey       *newKey    // nil unless setup makes that key
	needsPasskey bool       // without one the person has no key, so the policy is written with it
	route        *pageRoute // nil if the page stays as it is
	clicks       clickPlan
	secrets      map[string]string // of notices, by path
	// withoutNotices is the configuration without the answer about notices; empty unless that answer names a recipient.
	withoutNotices string
	untested       []string          // the names of the new recipients
	eventFiles     map[string]string // the event stream's secrets, by path
	details        []string          // that a brief setup only shows on request
}

func noAnswers() answers {
	return answers{secrets: make(map[string]string), eventFiles: make(map[string]string)}
}

func (a *app) guideThrough(ctx context.Context, c *config.Config, f setupFlags, login *hostLogin) (err error) {
	g := &guide{
		app:     a,
		f:       f,
		login:   login,
		conf:    c,
		asks:    f.asks(a.Console),
		systemd: systemd.Runs(ctx, f.config),
		answers: noAnswers(),
	}
	if g.policy, err = openPolicy(ctx, c, f.policy); err != nil {
		return err
	}
	g.policy.WarnAtStandby(a.Console)

	g.fresh = g.policy.isEmpty()
	g.brief = g.fresh && g.asks
	g.f.amends = f.amends && !g.fresh
	if !g.f.amends || f.hasLogin() {
		host, err := login.at(ctx, c)
		if err != nil {
			return err
		}
		if err := a.setupNodes(ctx, f.config, c.Host.Proxmox, host); err != nil {
			return err
		}
	}
	return g.run(ctx)
}

func (g *guide) run(ctx context.Context) (err error) {
	if g.config, err = yamledit.Read(g.f.config); err != nil { // with the addresses of the nodes
		return err
	}
	known := g.conf.Host.Proxmox.Nodes
	if g.conf, err = config.Load(g.f.config, os.Environ()); err != nil {
		return err
	}
	g.addedNodes = !maps.Equal(known, g.conf.Host.Proxmox.Nodes)

	if err := g.findSelf(ctx, g.login.session); err != nil {
		return err
	}

	g.blank.config, g.blank.policy = g.config.Text, g.policy.Text
	if err := g.ask(ctx); err != nil {
		return err
	}

	r := setupResult{Config: g.f.config, Policy: g.policy.Path, Next: []string{}}
	changed, err := g.change(ctx, &r)
	if err != nil {
		return err
	}
	g.login.leave()

	if err := g.putInForce(ctx, &r, changed); err != nil {
		return err
	}

	if g.conf.Serve.ProxmoxListen != "" {
		r.Gateway = g.conf.Host.Proxmox.WebURL
	}
	if g.f.events != "" && g.conf.Serve.EventsListen != "" {
		if r.Events, err = g.connectionString(); err != nil {
			return err
		}
	}

	if g.needsManualStart(ctx, changed) {
		r.Next = startCommands(g.f)
	}
	r.Next = append(r.Next, r.afterStart...)
	if g.again && g.service != nil {
		r.Next = append(r.Next, g.requestAgain(ctx, r.Stranded)...)
	} else if len(r.Stranded) > 0 {
		r.Next = append(r.Next, requestCommand(r.Stranded))
	}
	if r.Gateway == "" && r.Guest != 0 {
		r.Next = append(r.Next, firstRequest(r.Guest, privateKey(g.key))...)
	}

	ignored, err := g.warnOfIgnoredFlags(g.conf, g.f)
	if err != nil {
		return err
	}
	r.Page, r.Warnings = g.conf.Serve.LinkedPage(), slices.Concat(g.warnings, ignored)
	return g.ShowCheck(r, len(g.warnings) == 0, func(w io.Writer) { g.printSummary(w, r, changed) })
}

// putInForce applies the changes, and checks the result.
func (g *guide) putInForce(ctx context.Context, r *setupResult, changed bool) error {
	inForce := g.policy.InForce()
	changesPolicy := inForce != nil && !g.policy.Document().SameAs(inForce.Document())
	if err := g.policy.CheckLeads(); err != nil && changesPolicy {
		g.warn("%v", err)
		if g.reloads {
			return nil // nothing else has changed
		}
	}

	if changed {
		return g.bringUp(ctx, r)
	}
	return g.diagnose(ctx)
}

// needsManualStart reports whether the user has to start or restart the service.
func (g *guide) needsManualStart(ctx context.Context, changed bool) bool {
	if changed {
		return !g.systemd && !g.reloads
	}
	return !isRunning(ctx, g.conf)
}

// ask collects the answers.
func (g *guide) ask(ctx context.Context) error {
	f := g.f
	hasPage := f.certificate != "" || f.pagePort != 0 || f.gatewayPort != 0
	runsHere := f.start == "" // otherwise the service runs elsewhere, such as in a container
	for _, question := range []struct {
		ask     func(context.Context) error
		applies bool
	}{
		{g.askPerson, true},
		{g.askRecycleBin, !f.amends || f.recycleBin != ""},
		{g.askStop, !f.amends || f.approveStop != ""},
		{g.askGaps, !f.amends || f.completePolicy != ""},
		{g.askPage, runsHere && (!f.amends || hasPage)},
		{func(context.Context) error { return g.planEvents() }, f.events != ""},
		{g.askNotices, runsHere && (!f.amends || f.notices != "")},
		{g.planSeals, f.seals != ""},
		{g.askEmptyBin, !f.amends || f.emptyBin != "" || f.recycleBin != ""},
		{g.askKey, true},
	} {
		if !question.applies {
			continue
		}
		if err := question.ask(ctx); err != nil {
			return err
		}
	}

	if g.policy.Changed() && !g.needsPasskey {
		if err := g.policy.Check(); err != nil {
			return err
		}
	}
	return errors.Join(g.policy.Err, g.checkConfig())
}

func (g *guide) checkConfig() error {
	if g.config.Err != nil || !g.config.Changed() {
		return g.config.Err
	}
	if _, err := g.loadDraft(); err != nil {
		return fmt.Errorf("nothing was changed, because these answers don't fit the rest of the configuration: %w", err)
	}
	return nil
}

// loadDraft loads the changed configuration from a file beside the real one, because its paths start there.
func (g *guide) loadDraft() (*config.Config, error) {
	trial := fmt.Sprintf("%s.new-%d", g.f.config, os.Getpid())
	if err := files.Replace(trial, []byte(g.config.Text)); err != nil { // in a container, a killed run had the same process id
		return nil, err
	}
	c, err := config.Load(trial, os.Environ())
	return c, errors.Join(err, os.Remove(trial))
}

// makePlan compares the drafts with the files and the host. It reports whether anything changes.
func (g *guide) makePlan(ctx context.Context) (p plan, changes bool, err error) {
	addsGateway := g.route != nil && g.conf.Serve.ProxmoxListen == ""
	p.makesGuest = !g.f.noGuest && (g.fresh || addsGateway)
	if g.login.session != nil || p.makesGuest || g.touchesHost(ctx) {
		if p.host, err = g.login.at(ctx, g.conf); err != nil {
			return p, false, err
		}
		if p.steps, err = g.hostSteps(ctx, g.conf, p.host, g.policy.Document(), g.f.wipeRights); err != nil {
			return p, false, err
		}
	}
	makesSecret := slices.ContainsFunc(p.steps, func(s access.Step) bool { return s.Token != "" || s.Password != "" })
	changesConfig := g.addedNodes || g.config.Changed() || g.route != nil
	writesFiles := makesSecret || len(g.secrets)+len(g.eventFiles) > 0
	needsRestart := g.fresh || changesConfig || writesFiles

	// Without systemd, setup leaves it to the user to load a draft.
	g.reloads = !needsRestart && g.policy.Service() != nil && (g.systemd || !g.policy.HasDraft())
	p.effect = g.policy.Effect(ctx, g.Now())
	g.previewClicks(ctx)
	awaitsReload := g.reloads && !g.policy.HasDraft() && len(p.effect.Changes) > 0
	return p, needsRestart || g.policy.Changed() || awaitsReload || len(p.steps) > 0 || g.clicks.changes(), nil
}

// agree shows what would change, and returns an error unless the user agrees.
func (g *guide) agree(ctx context.Context) (p plan, changes bool, err error) {
	for agreed := false; !agreed; {
		if p, changes, err = g.makePlan(ctx); err != nil || !changes {
			return p, false, err
		}
		if !g.brief {
			g.showPlan(p)
			break
		}
		if agreed, err = g.review(ctx, p); err != nil {
			return p, false, err
		}
	}

	if g.systemd || g.reloads || g.startsHere() {
		if err := g.policy.AgreeToDraft(ctx, g.Console, g.asks); err != nil {
			return p, false, err
		}
		if g.again, err = g.askRequestAgain(ctx, p.effect.Stranded); err != nil {
			return p, false, err
		}
	}

	if g.f.yes || g.brief {
		return p, true, nil
	}
	agreed, err := g.Confirm(ctx, "\nChange it?")
	if err == nil && !agreed {
		err = g.declined()
	}
	return p, agreed, err
}

// change makes the changes, if the user agrees.
func (g *guide) change(ctx context.Context, r *setupResult) (changed bool, err error) {
	p, changes, err := g.agree(ctx)
	if err != nil {
		return false, err
	}
	g.testNotices(ctx)
	if !changes {
		return false, nil
	}
	r.Effect = p.effect
	// The host first: a policy that is in force before its rights would let people approve what can't run.
	if err := p.host.takeAll(ctx, g.conf.Host.Proxmox, p.steps); err != nil {
		return false, err
	}
	g.sayWhatToCopy(g.conf, p.steps)
	if p.makesGuest {
		if r.Guest, err = g.makeFirstGuest(ctx, p.host); err != nil {
			return false, err
		}
	}
	return true, g.writeFiles()
}

// touchesHost reports whether the service needs other rights on the host than before.
func (g *guide) touchesHost(ctx context.Context) bool {
	file, _ := config.ParsePolicy(g.policy.Path, []byte(g.policy.Before)) // it was parsed when it was opened
	differs := func(before gate.PolicyDocument) bool {
		return !reflect.DeepEqual(checkup.ReachOf(before), checkup.ReachOf(g.policy.Document()))
	}
	inForce := g.policy.InForce()
	needsOthers := differs(file.Document) || (inForce != nil && differs(inForce.Document()))
	return g.f.wipeRights != "" || (needsOthers && !g.hostHasRights(ctx))
}

// hostHasRights reports whether the host already grants what the changed policy needs. The service's own token can read that.
func (g *guide) hostHasRights(ctx context.Context) bool {
	settings, _ := pvehost.Settings(g.conf) // isSetUp has read the secrets
	reader, err := pvehost.New(settings, nil)
	if err != nil {
		return false
	}
	defer reader.Close()
	steps, err := g.hostSteps(ctx, g.conf, &setupSession{reader: reader}, g.policy.Document(), "")
	return err == nil && len(steps) == 0
}

func (g *guide) showFiles(effect policychange.Effect) {
	if g.config.Changed() {
		g.Say("\nThis will be changed in %s:\n%s", g.config.Path, g.config.Difference())
	}
	effect.Print(g.Err)
	g.showClicks()

	if g.needsPasskey {
		g.Say("\nThe passkey of %s will be added once you have made it.", g.person)
	}
	if g.newKey != nil {
		g.Say("\nThe new key of %s will be written to %s.", g.person, g.newKey.path)
	}

	for _, path := range slices.Sorted(maps.Keys(g.secrets)) {
		g.Say("\nThe secret for notices will be written to %s.", path)
	}
	for _, path := range slices.Sorted(maps.Keys(g.eventFiles)) {
		g.Say("\nA new secret for the event stream will be written to %s.", path)
	}

	if r := g.route; r != nil && r.source != nil {
		g.Say("\nThe certificate for %s will be copied to %s.", r.name, filepath.Join(filepath.Dir(g.f.config), pagecert.CopyName))
	}
	if g.systemd && !g.reloads {
		g.Say("\nThe service will be enabled and restarted.")
	}
}

// answerOr is like Answer, but uses the default if setup isn't asking questions.
func (g *guide) answerOr(
	ctx context.Context, flag, given, question, usual string, check func(string) (string, error),
) (string, error) {
	if !g.asks {
		given = cmp.Or(given, usual)
	}
	return g.Answer(ctx, flag, given, question, usual, check)
}
