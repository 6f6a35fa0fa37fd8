package setup

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Answers that several questions share.
const (
	none      = "none"
	unchanged = "unchanged"
)

const usualRecycleBin = 14 * 24 * time.Hour

// askPerson asks for the first person's name. In a policy that has people, it only looks for the user.
func (g *guide) askPerson(ctx context.Context) (err error) {
	if !g.fresh {
		doc := g.policy.Document()
		holders := slices.Concat(doc.Roles[ownerRole].Holders, doc.Roles[everydayRole].Holders)
		for _, name := range append([]string{g.f.person, currentUserName()}, holders...) {
			if _, known := doc.People[name]; known {
				g.person = name
				break
			}
		}
		return nil
	}
	usual := currentUserName()
	if usual == "root" { // many people work as root
		usual = cmp.Or(nameInKey(cmp.Or(g.f.key, usualKey())), usual)
	}
	const question = "Your name (ideally your Proxmox VE user name)"
	g.person, err = g.answerOr(ctx, "person", g.f.person, question, usual, checkName)
	g.f.person = g.person
	g.policy.addRoles(g.person, g.f.vmids)
	return err
}

func checkName(typed string) (string, error) { return typed, signedop.CheckName(typed) }

// canChange reports whether a question about the policy applies. Setup only knows how to change the everyday role.
func (g *guide) canChange(flag, given string) (bool, error) {
	_, found := ownerrole.Rule(g.policy.Document())
	if !found && given != "" {
		return false, console.Usagef(
			"--%s: %s has no role %s that destroys guests: make this change in an editor, as docs/policy.md says",
			flag, g.policy.Path, everydayRole)
	}
	return found, nil
}

func (g *guide) askRecycleBin(ctx context.Context) error {
	if can, err := g.canChange("recycle-bin", g.f.recycleBin); !can {
		return err
	}

	stay := g.policy.recycleBin()
	if g.fresh && g.conf.Host.Proxmox.User != "" {
		stay = usualRecycleBin
	}
	usual := none
	if stay > 0 {
		usual = text.DurationInWords(stay)
	}

	given := g.f.recycleBin
	if !g.prompts("recycle-bin") {
		given = cmp.Or(given, usual)
	}
	typed, err := g.Answer(ctx, "recycle-bin", given,
		"How long do removed guests stay in the recycle bin", usual, func(typed string) (_ string, err error) {
			if typed == usual {
				return typed, nil
			}
			wanted, err := parseStay(typed)
			if err == nil && wanted > 0 && g.conf.Host.Proxmox.User == "" {
				err = fmt.Errorf("the recycle bin needs a service user: set host.proxmox.user in %s", g.f.config)
			}
			if err == nil {
				stay = wanted
			}
			return typed, err
		})
	if err != nil {
		return err
	}

	g.f.recycleBin = typed
	g.policy.setRecycleBin(stay)
	if stay > 0 {
		g.explain("Removed guests can be kept for %s.", text.DurationInWords(stay))
	}
	return nil
}

var stayForm = regexp.MustCompile(`^(\d+) ?(?:(w)eeks?|(d)ays?|(h)ours?|(m)inutes?)?$`)

// parseStay parses a time in the recycle bin: 14d, 2 weeks, a number of days, or none.
func parseStay(typed string) (time.Duration, error) {
	answer := strings.ToLower(strings.TrimSpace(typed))
	if answer == none || answer == "no" || answer == "off" {
		return 0, nil
	}
	if m := stayForm.FindStringSubmatch(answer); m != nil {
		answer = m[1] + cmp.Or(strings.Join(m[2:], ""), "d")
	}
	stay, err := text.ParseDuration(answer)
	tooShort := stay != 0 && stay < time.Second
	if err != nil || tooShort || stay > gate.MaxUndo {
		return 0, fmt.Errorf("%q is not a time of up to %s, such as 14 days or 12h, or none",
			typed, text.DurationInWords(gate.MaxUndo))
	}
	return stay, nil
}

func (g *guide) askStop(ctx context.Context) error {
	if can, err := g.canChange("approve-stop", g.f.approveStop); !can {
		return err
	}
	needs, err := g.YesOrNo(ctx, g.prompts("approve-stop"), "approve-stop", g.f.approveStop,
		"Does stopping or rebooting a guest need approval", !g.fresh && g.policy.stopNeedsApproval())
	if err == nil {
		g.f.approveStop = console.YesOrNoWord(needs)
		g.policy.setStopNeedsApproval(needs)
	}
	return err
}

// askGaps completes a new policy. For an older one it asks first.
func (g *guide) askGaps(ctx context.Context) error {
	gaps := g.policy.gaps()
	if can, err := g.canChange("complete-policy", g.f.completePolicy); !can || len(gaps) == 0 {
		return err
	}
	if !g.fresh && g.f.completePolicy == "" {
		var lacking []string
		for _, gap := range gaps {
			lacking = append(lacking, gap.names())
		}
		g.Say("These can't be approved everywhere, or not on storages that are added later.\n"+
			"So their buttons in Proxmox VE can fail:\n  %s", strings.Join(lacking, "\n  "))
	}
	fill, err := g.YesOrNo(ctx, g.asks && !g.fresh, "complete-policy", g.f.completePolicy, "Add them to the policy", g.fresh)
	if fill {
		g.policy.fill(gaps)
	}
	// A person who works alone would only approve their own shells.
	if g.fresh && !slices.Contains(g.policy.Document().MissingTopics(), class.Shell) {
		ownerrole.SetShellsPass(g.policy.Change, true)
	}
	return err
}

// askKey asks for an SSH key if the first person gets no passkey on a phone, or if a standing order needs one.
func (g *guide) askKey(ctx context.Context) (err error) {
	signs := g.clicks.terms != nil
	if !g.fresh && (!signs || g.hasSSHKey()) {
		return nil
	}
	if !g.fresh && !g.asks { // a script that runs again would bring back a key that people have removed
		return console.Usagef("--empty-bin: a passkey can't sign a standing order, and %[1]s has no SSH key: "+
			"run this in a terminal without --yes, or first run writ people add-key %[1]s FILE.pub", g.person)
	}

	page := g.conf.Serve.LinkedPage()
	if g.route != nil {
		page = cmp.Or(g.route.proxy, "https://"+g.route.name)
	}
	canEnrol := g.canEnrolAt(page)

	given := g.f.key
	if given == "" && (g.keyAnswer != passkeyInstead || (canEnrol && !signs)) {
		given = g.keyAnswer
	}
	if signs && given == "" && g.passphrase == nil && (canEnrol || !g.fresh) {
		g.Say("A passkey can't sign the standing order for that, so you need an SSH key.")
	}

	canEnrol = canEnrol && !signs
	if given == "" && canEnrol && config.HostOf(page) != "localhost" && g.changing != "key" {
		g.needsPasskey = true
		return nil
	}

	var instead string
	if canEnrol {
		instead = passkeyInstead
	} else if g.CanAsk() && g.f.start == "" && writfile.PersonalFolder() != "" {
		instead = newKeyInstead
	}
	if given == "" && instead == newKeyInstead && g.brief && !g.prompts("key") {
		g.key = cmp.Or(usualKey(), instead)
	} else if g.key, err = g.publicKey(ctx, given, instead); err != nil {
		return err
	} else {
		g.keyAnswer = g.key
	}

	switch g.key {
	case passkeyInstead:
		g.needsPasskey, g.key = true, ""
		return nil
	case newKeyInstead:
		return g.planKey(ctx)
	}
	return g.useKeyFile()
}

// canEnrolAt reports whether the user can make a passkey on the page during this run.
func (g *guide) canEnrolAt(page string) bool {
	hasSignIn := g.route != nil || g.conf.TokensFile != ""
	makesPasskeys := page != "" && hasSignIn && !g.route.isOwn()
	runsHere := g.f.start == ""
	// Root must not run a package's service directly: the service's user couldn't read what it writes.
	canStart := runsHere && (g.systemd || g.f.config != config.PackagedPath)
	return g.CanAsk() && makesPasskeys && canStart
}

// useKeyFile adds the public key g.key to the first person.
func (g *guide) useKeyFile() error {
	line, _, err := writfile.ReadPublicKey(g.key)
	if thisnode.IsClusterKey(line, nil) {
		g.Say("Warning: this key is %s.", thisnode.ClusterKeyText)
	}
	g.policy.AddKey(g.person, gate.Key{Key: line, Format: signedop.SSH.String()})
	return err
}
