package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/internal/durable"
)

// undo removes what setup made on the host for this ledger: users, tokens, roles, and the guest for the first order. It
// holds the ledger meanwhile, so that no service can start an operation that would need them. A database can't be held, so there
// it checks that no other instance is running.
func (a *app) undo(ctx context.Context, f setupFlags) (err error) {
	login := &hostLogin{app: a, f: f}
	defer login.leave()
	// A purge of the package removes the configuration, but neither the ledger nor its users on the host.
	if files.Holds(f.config, config.Shipped) && files.Stat(filepath.Join(config.PackagedState, config.LedgerFolder)) != nil {
		if err := a.setupFiles(ctx, f, login); err != nil {
			return err
		}
	}
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}
	if err := a.checkUndoIsAlone(ctx, c); err != nil {
		return err
	}
	if isRunning(ctx, c) {
		a.sayDependents(ctx, c, nil)
		if err := a.keepGuestsInBin(ctx, c, f.yes); err != nil {
			return err
		}
		return a.askToStop()
	}
	store, err := ledger.Open(ctx, c, slog.New(slog.DiscardHandler))
	if err != nil {
		return fmt.Errorf("%w\nIf the service is running, stop it first, and run writ setup --undo again", err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	unfinished, err := service.UnfinishedOps(ctx, store, c.Store.Views)
	if err != nil {
		return fmt.Errorf("nothing was removed: the ledger doesn't show what is in flight: %w", err)
	}
	if len(unfinished) > 0 {
		a.Say("Operations still need the service's users on the host:\n")
		for _, o := range unfinished {
			a.Say("  %s  %s of %s: %s", o.Nonce.Short(), o.Class, o.Target, o.Why)
		}
		return errors.New("nothing was removed: start the service, and settle these first (writ recovery ls)")
	}
	if err := a.checkBinIsEmpty(ctx, store); err != nil {
		return err
	}
	if err := a.checkNoPinsRemain(ctx, c, store); err != nil {
		return err
	}

	host, err := login.at(ctx, c)
	if err != nil {
		return err
	}
	have, err := host.access(ctx)
	if err != nil {
		return err
	}
	a.sayDependents(ctx, c, host.reader)
	names := namesOnHost(string(store.LedgerID()))
	steps := undoSteps(names, have)
	hadGuest, err := a.removeFirstGuest(ctx, host, f.yes, func(gone outside.Destroyed) error {
		// Otherwise the service would raise an alarm after the next setup.
		gone.Agent, gone.Instance = c.Agent, c.Instance
		return outside.RecordExpected(ctx, store, clock.System{}, gone)
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", firstGuest, err)
	}
	if len(steps) == 0 {
		if !hadGuest {
			a.Say("The host has nothing that writ setup made for this ledger.")
		}
		return a.removeLeftSecrets(ctx, c.Host.Proxmox, names, f.yes)
	}
	if err := a.changeHost(ctx, c.Host.Proxmox, host, steps, f.yes); err != nil {
		return err
	}
	a.Say("The ledger, the configuration and the policy stay. To use them again, run writ setup.")
	return removeSecrets(c.Host.Proxmox, names)
}

// removeLeftSecrets removes the secrets that an interrupted run has left. It asks first, because the configuration may name the
// wrong cluster.
func (a *app) removeLeftSecrets(ctx context.Context, p config.Proxmox, names hostNames, yes bool) error {
	left := secretFiles(p, names)
	if len(left) == 0 {
		return nil
	}

	a.Say("These files have secrets that %s doesn't know: %s", p.URL, strings.Join(left, ", "))
	a.Say("If that is the wrong cluster, they may still work. Then keep them, and correct host.proxmox.url.")
	if err := a.ConfirmOrExit(ctx, yes, "Remove them?", "The files stay."); err != nil {
		return err
	}
	return removeSecrets(p, names)
}

// removeSecrets removes the files of the credentials that setup made. The host must no longer have those credentials.
func removeSecrets(p config.Proxmox, names hostNames) (err error) {
	for _, path := range secretFiles(p, names) {
		err = errors.Join(err, durable.Remove(path))
	}
	return err
}

// secretFiles returns the files that exist for the credentials that setup made.
func secretFiles(p config.Proxmox, names hostNames) (all []string) {
	if p.TokenID == names.reader {
		all = append(all, p.TokenSecretFile)
	}
	if p.User == names.launcher {
		all = append(all, p.PasswordFile)
	}
	return slices.DeleteFunc(all, func(path string) bool { return path == "" || files.Missing(path) })
}

// askToStop ends the first of two runs. Its exit code isn't 0, because a script would then remove the package too early.
func (a *app) askToStop() error {
	a.Say("Step 1 of 2 is done: the recycle bin is empty. Now stop the service, and run writ setup --undo again.\n" +
		"The exit code is 1 until writ's users are removed from the host.")
	return console.ExitWith(console.ExitFailed)
}

// undoSteps returns the steps that remove users, tokens and roles with the names that setup uses, unless
// others need them.
func undoSteps(names hostNames, have *access.Access) []access.Step {
	var steps []access.Step
	reader, token, _ := strings.Cut(names.reader, "!")
	ours := func(who string) bool {
		isReader := who == names.reader || who == reader
		isLauncher := who == names.launcher || strings.HasPrefix(who, names.launcher+"!")
		return isReader || isLauncher
	}

	if _, there := have.Users[names.launcher]; there {
		steps = append(steps, access.RemoveUser(names.launcher))
	}

	// Other ledgers have tokens of the same reader.
	user, there := have.Users[reader]
	_, hasToken := user.Tokens[token]
	hasOtherTokens := len(user.Tokens) > 1 || (len(user.Tokens) == 1 && !hasToken)
	hasOtherRoles := slices.ContainsFunc(have.ACL, func(e access.Entry) bool {
		return e.Who == reader && !strings.HasPrefix(e.Role, names.roles)
	})
	shared := hasOtherTokens || hasOtherRoles || len(user.Groups) > 0

	switch {
	case there && !shared:
		steps = append(steps, access.RemoveUser(reader))
	case there:
		if hasToken {
			steps = append(steps, access.RemoveToken(reader, token))
		}
		for _, e := range have.ACL {
			if e.Kind == "user" && e.Who == reader && strings.HasPrefix(e.Role, names.roles) {
				steps = append(steps, access.Revoke(e))
			}
		}
	}

	for _, role := range slices.Sorted(maps.Keys(have.Roles)) {
		used := slices.ContainsFunc(have.ACL, func(e access.Entry) bool {
			return e.Role == role && (e.Kind == "group" || !ours(e.Who))
		})
		if strings.HasPrefix(role, names.roles) && !used {
			steps = append(steps, access.RemoveRole(role))
		}
	}
	return steps
}
