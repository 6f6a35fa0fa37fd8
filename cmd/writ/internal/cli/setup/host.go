package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A setupSession is an administrator's session at the host.
type setupSession struct {
	*access.Administrator
	reader *proxmox.Host // reads users, tokens and rights
	conf   proxmox.Config
	login  *access.Administrator // see Session.Login
}

// tokenLife limits the lifetime of setup's own token, in case setup is killed before removing it. People may
// leave a question open for a while, to get a certificate.
const tokenLife = time.Hour

// signIn starts a session. leave ends it and removes its token.
func (a *app) signIn(ctx context.Context, c *config.Config, f setupFlags) (s *setupSession, leave func(), err error) {
	p := c.Host.Proxmox
	ca, err := files.ReadCertificates(p.CAFile)
	if err != nil {
		return nil, nil, err
	}
	trust := trustfiles.ForAdministrator(c)
	conf := trust.TLSAt(hosttrust.AddressOf(p.URL))

	signOut := func() {}
	var secret api.Secret
	var person *access.Administrator
	id := f.adminToken
	if id != "" {
		text, err := files.ReadToken(f.adminSecret)
		if err != nil {
			return nil, nil, console.Usagef("--admin-token-secret-file: %w", err)
		}
		secret = api.Secret(text)
	} else {
		person, err = a.withPassword(ctx, p.URL, conf, f)
		if err != nil {
			return nil, nil, err
		}
		// The host logs all changes under this token's name.
		token, err := person.TemporaryToken(ctx, f.admin, "writ-setup-", a.Now(), tokenLife)
		if err != nil {
			return nil, nil, err
		}
		id, secret = token.ID, token.Secret
		signOut = token.Remove
	}

	as := proxmox.Config{BaseURL: p.URL, TokenID: id, Secret: secret, CAPEM: ca, Fingerprints: p.Fingerprints, TLSAt: trust.TLSAt}
	as.Dial = localenv.Dial
	reader, err := proxmox.New(as, nil)
	if err != nil {
		signOut()
		return nil, nil, err
	}

	leave = func() {
		reader.Close()
		signOut()
	}
	byToken := access.AdministratorWithToken(p.URL, conf, id, secret)
	return &setupSession{Administrator: byToken, reader: reader, conf: as, login: cmp.Or(person, byToken)}, leave, nil
}

// withPassword signs the administrator in, and asks again after a wrong password.
func (a *app) withPassword(ctx context.Context, url string, conf *tls.Config, f setupFlags) (*access.Administrator, error) {
	for try := 1; ; try++ {
		password, err := a.adminPassword(ctx, f)
		if err != nil {
			return nil, err
		}
		person, err := access.AdministratorWithPassword(ctx, url, conf, f.admin, password)
		switch {
		case errors.Is(err, access.ErrSecondFactor):
			return a.withSecondFactor(ctx, err)
		case errors.Is(err, access.ErrWrongPassword) && f.adminPassword == "" && try < console.Tries:
			a.Say("%v", err)
		case errors.Is(err, access.ErrWrongPassword) && f.adminPassword != "":
			return nil, fmt.Errorf("--admin-password-file: %w", err)
		default:
			return person, err
		}
	}
}

func errNoPassword(admin string) error {
	return console.Usagef(
		"the password of %s can't be typed without a terminal: give --admin-password-file or --admin-token", admin)
}

func (a *app) adminPassword(ctx context.Context, f setupFlags) (api.Secret, error) {
	if f.adminPassword != "" {
		text, err := files.ReadSecret(f.adminPassword)
		if err != nil {
			return "", console.Usagef("--admin-password-file: %w", err)
		}
		return api.Secret(text), nil
	}
	if !a.CanAsk() {
		return "", errNoPassword(f.admin)
	}
	for try := 1; ; try++ {
		text, err := a.AskSecret(ctx, "Password of "+f.admin+" on the host (not stored): ")
		if err != nil || len(text) > 0 {
			return api.Secret(text), err
		}
		if try == console.Tries {
			return "", console.Usagef("the password of %s is needed, or --admin-token", f.admin)
		}
	}
}

// setupHost creates the users, roles and token that the service needs, and saves their secrets.
func (a *app) setupHost(ctx context.Context, c *config.Config, host *setupSession, f setupFlags) error {
	policy, err := config.ReadPolicy(c.Policy.Path)
	if err != nil {
		return err
	}
	steps, err := a.hostSteps(ctx, c, host, policy.Document, f.wipeRights)
	if err != nil {
		return err
	}
	if len(steps) == 0 {
		a.Say("The host has all users, roles and rights that the service needs.")
		return nil
	}
	if err := a.changeHost(ctx, c.Host.Proxmox, host, steps, f.yes); err != nil {
		return err
	}
	a.sayWhatToCopy(c, steps)
	return nil
}

// hostSteps returns the changes that give the service exactly the rights that a policy needs. Only wipeRights changes
// whether it may wipe pools.
func (a *app) hostSteps(
	ctx context.Context, c *config.Config, host *setupSession, policy gate.PolicyDocument, wipeRights string,
) ([]access.Step, error) {
	conf, _ := pvehost.Settings(c) // the steps create missing secrets
	service, err := proxmox.New(conf, nil)
	if err != nil {
		return nil, err
	}
	defer service.Close()

	have, err := host.access(ctx)
	if err != nil {
		return nil, err
	}

	classes := checkup.ReachOf(policy)
	had := service.Access.HasWipeRightsIn(have)
	wipes, err := a.YesOrNo(ctx, false, "wipe-rights", wipeRights, "", had)
	if err != nil {
		return nil, err
	}
	if wipes && !checkup.GrantWipe(classes) && wipeRights != "" {
		return nil, console.Usagef("--wipe-rights: no role in %s allows %s: add --complete-policy yes",
			c.Policy.Path, op.StorageWipe)
	}
	if wipes && !had {
		a.Say("To wipe pools, writ gets nearly an administrator's rights. Take them away\nafterwards: writ setup --wipe-rights no")
	}

	if err := a.checkSecretsAreLost(ctx, c, have); err != nil {
		return nil, err
	}
	steps, err := lostToken(c.Host.Proxmox, have)
	if err != nil {
		return nil, err
	}
	setup := service.Access.Setup(classes)
	setup.Now = a.Now()
	if setup.TokenPolicy, err = host.reader.Access.TokenPolicy(ctx); err != nil {
		return nil, fmt.Errorf("read the datacenter's token policy: %w", err)
	}
	return append(steps, setup.Steps(have)...), nil
}

// access reads the host's users, tokens and roles.
func (s *setupSession) access(ctx context.Context) (*access.Access, error) {
	have, unread, err := s.reader.Access.ReadAccess(ctx, func(string) {})
	if err == nil && len(unread) > 0 {
		err = fmt.Errorf("the administrator may not read %s", strings.Join(unread, ", "))
	}
	return have, err
}

// changeHost shows the steps, and executes them if the user agrees.
func (a *app) changeHost(ctx context.Context, p config.Proxmox, host *setupSession, steps []access.Step, yes bool) error {
	a.Say("This will be changed on the host:\n")
	for _, s := range steps {
		a.Say("  %s", s.Command)
	}
	const declined = "Nothing was changed on the host. To make the changes by hand, run these commands as root on a node."
	if err := a.ConfirmOrExit(ctx, yes, "\nChange it?", declined); err != nil {
		return err
	}
	hadSecret := !files.Missing(p.TokenSecretFile)
	if err := host.takeAll(ctx, p, steps); err != nil {
		return err
	}
	a.Say("Changed.")
	if slices.ContainsFunc(steps, func(s access.Step) bool { return s.Token != "" }) && hadSecret {
		a.Say("The API token has a new secret. If the service is running, restart it.")
	}
	return nil
}

func (s *setupSession) takeAll(ctx context.Context, p config.Proxmox, steps []access.Step) error {
	for i, step := range steps {
		if i+1 < len(steps) && steps[i+1].Password != "" {
			continue // it creates the user with the password
		}
		if err := s.take(ctx, p, step); err != nil {
			return fmt.Errorf("%s: %w\nThe earlier changes stay: correct this, and repeat the command", step.Command, err)
		}
	}
	return nil
}

// take executes one step. A password is on disk before the host knows it, and a token's secret as
// soon as the host has returned it.
func (s *setupSession) take(ctx context.Context, p config.Proxmox, step access.Step) error {
	switch {
	case step.Password != "":
		var random [18]byte
		_, _ = rand.Read(random[:])
		password := hex.EncodeToString(random[:])
		if err := writeSecret(p.PasswordFile, password); err != nil {
			return err
		}
		step.Params.Set("password", password)
		return s.Do(ctx, step.Method, step.Path, step.Params, nil)
	case step.Token != "":
		return s.makeToken(ctx, p.TokenSecretFile, step)
	}
	return s.Do(ctx, step.Method, step.Path, step.Params, nil)
}

func writeSecret(path, secret string) error {
	if path == "" {
		return errors.New("the configuration names no file for the secret")
	}
	if err := files.MakeFolder(filepath.Dir(path)); err != nil {
		return err
	}
	return files.Replace(path, []byte(secret+"\n"))
}

// lostToken returns the step that removes the service's API token if its secret is lost, and
// removes the token from have. The service user must stay, because its tokens are the host's memory
// of attempts.
func lostToken(p config.Proxmox, have *access.Access) ([]access.Step, error) {
	if _, there := have.Users[p.User]; there && p.User != "" && files.Missing(p.PasswordFile) {
		return nil, fmt.Errorf("%s is on the host, and its password is not in %s: put it there. "+
			"If it is lost, set a new one first: pveum passwd %s",
			p.User, p.PasswordFile, p.User)
	}
	owner, name, _ := strings.Cut(p.TokenID, "!")
	if _, there := have.Users[owner].Tokens[name]; !there || !lacksSecret(p.TokenSecretFile) {
		return nil, nil
	}
	delete(have.Users[owner].Tokens, name)
	have.ACL = slices.DeleteFunc(have.ACL, func(e access.Entry) bool { return e.Who == p.TokenID })
	return []access.Step{access.RemoveToken(owner, name)}, nil
}
