package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
)

// All instances of a ledger share writ's users and token on the host. This file keeps setup from locking the others out.

// checkAlone returns an error unless the ledger shows that no other instance is running. advice ends the error if one is.
func (a *app) checkAlone(ctx context.Context, c *config.Config, advice string) error {
	others, err := instances.OthersRunning(ctx, c, apiclient.OwnInstance(ctx, c), a.Now())
	switch {
	case err != nil:
		return fmt.Errorf("the ledger doesn't show whether another instance needs writ's users and token on the host: %w", err)
	case len(others) > 0:
		return fmt.Errorf("another instance is running (%s), and needs writ's users and token on the host.\n%s",
			strings.Join(others, ", "), advice)
	}
	return nil
}

func (a *app) checkUndoIsAlone(ctx context.Context, c *config.Config) error {
	advice := fmt.Sprintf("To retire only this instance, stop its service (docs/high-availability.md, Retire an instance). "+
		"To remove writ, stop the other instances first.\n"+
		"An instance that has crashed counts for %d minutes, and a leader until the service here has taken over",
		int(instances.SilentAfter.Minutes()))
	if err := a.checkAlone(ctx, c, advice); err != nil {
		return fmt.Errorf("nothing was removed: %w", err)
	}
	return nil
}

// checkSecretsAreLost returns an error if secrets that this machine lacks may be in use on another one.
func (a *app) checkSecretsAreLost(ctx context.Context, c *config.Config, have *access.Access) error {
	p := c.Host.Proxmox
	owner, token, _ := strings.Cut(p.TokenID, "!")

	var missing []string
	if _, there := have.Users[p.User]; there && p.User != "" && files.Missing(p.PasswordFile) {
		missing = append(missing, p.PasswordFile)
	}
	if _, there := have.Users[owner].Tokens[token]; there && lacksSecret(p.TokenSecretFile) {
		missing = append(missing, p.TokenSecretFile)
	}
	if len(missing) == 0 {
		return nil
	}

	advice := fmt.Sprintf("Copy %s from there, and run writ setup again", strings.Join(missing, " and "))
	if slices.Contains(missing, p.TokenSecretFile) {
		advice += fmt.Sprintf(". If no instance has the token's secret, first run: pveum user token remove %s %s", owner, token)
	}
	if err := a.checkAlone(ctx, c, advice); err != nil {
		return fmt.Errorf("no secret was replaced: %w", err)
	}
	return nil
}

// sayWhatToCopy names the secrets that the steps have made. Instances that are off need them too.
func (a *app) sayWhatToCopy(c *config.Config, steps []access.Step) {
	var made []string
	for _, s := range steps {
		switch {
		case s.Password != "":
			made = append(made, c.Host.Proxmox.PasswordFile)
		case s.Token != "":
			made = append(made, c.Host.Proxmox.TokenSecretFile)
		}
	}

	if c.Store.Remote() && len(made) > 0 {
		a.Say("If other instances share the ledger, copy %s to each of them, and restart them. Until then, they can't use the host.",
			strings.Join(made, " and "))
	}
}
