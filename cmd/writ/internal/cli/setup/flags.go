package setup

import (
	"cmp"
	"context"
	"fmt"
	"net/mail"
	"os"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// checkFlag checks a flag's value, if it has one.
func checkFlag[T any](name, value string, parse func(string) (T, error)) error {
	if value == "" {
		return nil
	}
	if _, err := parse(value); err != nil {
		return console.Usagef("--%s: %w", name, err)
	}
	return nil
}

// checkSecretFile checks a flag's file, unless that is a pipe or a terminal, which can only be read once.
func checkSecretFile(name, path string, read func(string) ([]byte, error)) error {
	if info := files.Stat(path); info != nil && !info.Mode().IsRegular() && !info.IsDir() {
		return nil
	}
	return checkFlag(name, path, read)
}

// checkAnswers checks the flags that name no file.
func (a *app) checkAnswers(ctx context.Context, f setupFlags) error {
	yesOrNo := func(name, value string) error {
		_, err := a.YesOrNo(ctx, false, name, value, "", false)
		return err
	}

	return cmp.Or(
		checkFlag("person", f.person, checkName),
		checkVMIDs(f.vmids),
		checkFlag("within", f.within, config.ParseWithin),
		checkFlag("recycle-bin", f.recycleBin, parseStay),
		yesOrNo("empty-bin", f.emptyBin),
		yesOrNo("approve-stop", f.approveStop),
		yesOrNo("complete-policy", f.completePolicy),
		yesOrNo("request-again", f.requestAgain),
		yesOrNo("wipe-rights", f.wipeRights),
		checkFlag("notices", f.notices, parseRecipient),
		checkFlag("seals", f.seals, parseAuditor),
		checkFlag("events", f.events, func(typed string) (bool, error) {
			_, on, err := parseEvents(typed)
			return on, err
		}),
		checkFlag("mail-server", f.mailServer, parseMailServer),
		checkFlag("mail-from", f.mailFrom, mail.ParseAddress),
	)
}

// checkFlags checks the flags that name files and ports, so that a mistake leaves nothing behind. It sets f.route.
func (a *app) checkFlags(ctx context.Context, f *setupFlags) error {
	if f.key != "" && (f.key != passkeyInstead || !a.CanAsk()) {
		if _, _, err := writfile.ReadPublicKey(f.key); err != nil {
			return console.Usagef("--key: %w", err)
		}
	}

	f.amends = f.hasAnswers() && isSetUp(f.config)
	if !f.hasLogin() && !f.amends && !a.CanAsk() {
		return errNoPassword(f.admin)
	}
	needsMailPassword := f.mailUser != "" && f.mailUser != none
	if needsMailPassword && f.noticesSecret == "" && !f.asks(a.Console) {
		return console.Usagef("--notices-secret-file must hold the password of %s", f.mailUser)
	}

	readNoticesSecret := files.ReadSecret
	if to, _ := parseRecipient(f.notices); strings.Contains(to, "://") {
		readNoticesSecret = files.ReadToken
	}
	if err := cmp.Or(
		checkSecretFile("admin-password-file", f.adminPassword, files.ReadSecret),
		checkSecretFile("admin-token-secret-file", f.adminSecret, files.ReadToken),
		checkSecretFile("notices-secret-file", f.noticesSecret, readNoticesSecret),
	); err != nil {
		return err
	}
	return a.checkPageFlags(ctx, f)
}

// isSetUp reports whether an earlier run has enrolled a person, and got the service's secrets from the host.
func isSetUp(configPath string) bool {
	c, err := config.Load(configPath, os.Environ())
	if err != nil {
		return false
	}
	policy, err := config.ReadPolicy(c.Policy.Path)
	isEmpty := err == nil && len(policy.Document.People) == 0
	_, unread := pvehost.Settings(c)
	return !isEmpty && len(unread) == 0 && !lacksSecret(c.Host.Proxmox.TokenSecretFile)
}

func (a *app) checkPageFlags(ctx context.Context, f *setupFlags) error {
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		c = new(config.Config) // setupFiles creates it, or reports the error
	}

	if f.certificate != "" {
		if f.route, err = (&guide{app: a, f: *f, conf: c}).askRoute(ctx, ""); err != nil {
			return err
		}
	}
	asksForRoute := f.certificate == "" && f.asks(a.Console)
	if f.pagePort != 0 && f.route == nil && !asksForRoute {
		return errPagePortAlone
	}

	r := cmp.Or(f.route, &pageRoute{listen: loopback})
	if f.pagePort != 0 {
		if _, err := choosePort("page-port", f.pagePort, r.listen, c.Listen, pagePort, 0); err != nil {
			return err
		}
	}
	if f.gatewayPort != 0 {
		_, err := choosePort("gateway-port", f.gatewayPort, r.listen, c.Serve.ProxmoxListen, gatewayPort, f.pagePort)
		if err != nil {
			return err
		}
	}

	if port, _, _ := parseEvents(f.events); port != 0 {
		if _, err := choosePort("events", port, r.listen, c.Serve.EventsListen, eventsPort, 0); err != nil {
			return err
		}
	}
	return checkFlag("gateway-url", f.gatewayURL, r.gatewayAddress)
}

// warnOfIgnoredFlags prints and returns a warning for each flag that only applies to new files, and that the files don't match.
// Setup adds no key later, because a script that runs again would bring back a key that people have removed.
func (a *app) warnOfIgnoredFlags(c *config.Config, f setupFlags) ([]string, error) {
	p, err := config.ReadPolicy(c.Policy.Path)
	if err != nil {
		return nil, err
	}
	var warnings []string
	if why := whyNotEnrolled(p, f); why.Exists() {
		warnings = append(warnings, why.String())
	}
	if rule, _ := ownerrole.Rule(p.Document); f.vmids != allGuests && !slices.Contains(rule.On.VMIDs, f.vmids) {
		warnings = append(warnings,
			fmt.Sprintf("--vmids: setup only uses this for a new policy. To change the guests, edit %s", p.Path))
	}
	if guest := new(config.GuestRef); guest.UnmarshalText([]byte(f.within)) == nil && !slices.Contains(c.Self.Guests, *guest) {
		warnings = append(warnings, fmt.Sprintf("--within: setup only uses this for a new configuration, so %s is not protected. "+
			"Add it to self.guests in %s, and restart the service", f.within, f.config))
	}
	console.PrintWarnings(console.SafeWriter{W: a.Err}, warnings)
	return warnings, nil
}

// whyNotEnrolled says how to add --person and --key to the policy, unless the policy has them.
func whyNotEnrolled(p *config.PolicyFile, f setupFlags) op.Obstacle {
	people := p.Document.People
	_, known := people[f.person]
	line, key, err := writfile.ReadPublicKey(f.key)
	if err != nil { // there is no --key
		if known || f.person == "" {
			return op.Obstacle{}
		}
		return op.Becausef("--person: setup only enrols the first person. To add %[1]s, run writ invite %[1]s", f.person)
	}

	same := func(k gate.Key) bool {
		enrolled, _ := config.ParseKey(k)
		return enrolled.Fingerprint == key.Fingerprint
	}
	for name, person := range people {
		switch {
		case !slices.ContainsFunc(person.Keys, same):
		case f.person == "" || f.person == name:
			return op.Obstacle{}
		default:
			return op.Becausef("--key: this key belongs to %s, so it was not added for %s", name, f.person)
		}
	}

	warning := fmt.Sprintf("--key: setup only enrols the first person, so the key was not added. "+
		"Add this line to the keys of %s in %s, and reload the service:\n\n  - {key: %q, format: %s}\n",
		cmp.Or(f.person, "its owner"), p.Path, line, signedop.SSH)
	if f.person != "" && !known {
		warning += fmt.Sprintf(
			"\n%s is new, so also add the name to people, and to the holders of a role (docs/policy.md).", f.person)
	}
	return op.Because(warning)
}
