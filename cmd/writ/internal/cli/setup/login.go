package setup

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// This file has the flags by which an administrator signs in at the host, and offers that login to other commands.

const usualAdmin = "root@pam"

func (f *setupFlags) registerLogin(fl *pflag.FlagSet) {
	fl.StringVar(&f.admin, "admin", usualAdmin, "administrator of the host who signs in for this")
	fl.StringVar(&f.adminPassword, "admin-password-file", "", "file with their password alone")
	fl.StringVar(&f.adminToken, "admin-token", "",
		"API token of an administrator, in place of a password: user@realm!name, with all of its rights")
	fl.StringVar(&f.adminSecret, "admin-token-secret-file", "", "file with its secret alone")
}

func (f setupFlags) checkLogin(cmd *cobra.Command) error {
	if err := console.OneOf(cmd, "admin-password-file", "admin-token"); err != nil {
		return err
	}
	if (f.adminToken == "") != (f.adminSecret == "") {
		return console.Usagef("--admin-token and --admin-token-secret-file belong together")
	}
	if !strings.Contains(f.admin, "@") {
		return console.Usagef("--admin: %q names no realm: write root@pam, or alice@pve", f.admin)
	}
	if owner, name, _ := strings.Cut(f.adminToken, "!"); f.adminToken != "" && (!strings.Contains(owner, "@") || name == "") {
		return console.Usagef("--admin-token: %q is not user@realm!name, such as root@pam!setup", f.adminToken)
	}
	return nil
}

// A Login signs an administrator in at the host, with the flags and questions of writ setup.
type Login struct{ f setupFlags }

// Register adds the flags to a command.
func (l *Login) Register(cmd *cobra.Command) { l.f.registerLogin(cmd.Flags()) }

// Check validates the flags.
func (l *Login) Check(cmd *cobra.Command) error { return l.f.checkLogin(cmd) }

// A Session is an administrator's session at the host.
type Session struct {
	*access.Administrator

	User   string        // the administrator
	Reader *proxmox.Host // reads as the administrator
	// Login has the password's ticket, if there was a password. Newer hosts don't let a token of root@pam make another one.
	Login *access.Administrator
}

// SignIn starts a session. leave ends it and removes its token.
func (l *Login) SignIn(ctx context.Context, c *console.Console, conf *config.Config) (s Session, leave func(), err error) {
	host, leave, err := (&app{c}).signIn(ctx, conf, l.f)
	if err != nil {
		return Session{}, nil, err
	}
	user, _, _ := strings.Cut(host.conf.TokenID, "!")
	return Session{Administrator: host.Administrator, User: user, Reader: host.reader, Login: host.login}, leave, nil
}

// Await waits for the end of a task, and returns an error if it failed.
func (s Session) Await(ctx context.Context, node, task string) error {
	return (&setupSession{Administrator: s.Administrator}).await(ctx, node, task)
}
