package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/op"
)

// adopt makes the unpacked ledger the valid one, and fits the configuration to this machine.
func (r *restoration) adopt(ctx context.Context, store *ledger.Ledger) error {
	if err := r.loadConfig(); err != nil {
		return err
	}
	if err := r.restorePolicy(ctx, store); err != nil {
		return err
	}
	if err := r.fitHost(ctx); err != nil {
		return err
	}

	withoutWipes := *r.conf
	withoutWipes.Host.Proxmox.WipePasswordFile = ""
	host, err := pvehost.Open(&withoutWipes, nil)
	if err != nil {
		return err
	}
	defer host.Close()

	r.Say("Comparing the ledger with Proxmox VE.")
	var guests []hostGuest
	since, err := ledger.CompareWithHost(ctx, store, host, func(g op.Guest, c inventory.GuestConfig) {
		guests = append(guests, hostGuest{g, c})
	})
	if err != nil {
		return fmt.Errorf("ask Proxmox VE what has happened since the backup: %w", pvehost.Flags{Config: r.f.config}.Explain(err))
	}

	if err := r.confirmOlderPolicy(ctx, since); err != nil {
		return err
	}
	warnings, err := policychange.RestoreVetoes(r.conf.Policy.Path, since, r.Now())
	if err := errors.Join(err, r.listChanges(ctx, store, since)); err != nil {
		return err
	}
	r.result.Warnings = append(r.result.Warnings, warnings...)

	self, err := r.chooseSelf(ctx, guests)
	if err != nil {
		return err
	}
	if err := r.editConfig(func(d *yamledit.Draft) { r.setSelf(d, self) }, r.dropRootPassword, r.fitAddresses); err != nil {
		return err
	}

	if err := errors.Join(r.conf.EndSignIns(), ledger.RevokeTokensOfRemoved(ctx, store, r.conf, since, r.Now())); err != nil {
		return err
	}
	if warnings, err = instances.RevokeAgain(r.conf, since); err != nil {
		return err
	}
	r.result.Warnings = append(r.result.Warnings, warnings...)

	if err := r.listAccess(); err != nil {
		return err
	}
	r.checkPageAddress(ctx)

	if err := service.DeleteViews(r.conf.Store.Views); err != nil {
		return err
	}
	reason := "restored the backup of " + backupTime(r.backup.MadeAt)
	r.result.Audience, err = ledger.AcceptRollback(ctx, store, r.conf, reason, since)
	return err
}

// restorePolicy makes the policy file say what was in force, because the service loads it at its start. An older backup may
// hold a draft, or a broken file.
func (r *restoration) restorePolicy(ctx context.Context, store *ledger.Ledger) error {
	path, o := r.conf.Policy.Path, r.f.policy
	isUnchanged := func(p placement) bool { return p.to == path && files.Holds(path, string(p.Data)) }
	if r.backup.PolicyInForce && slices.ContainsFunc(r.places, isUnchanged) {
		return nil // it may retire a key that the stopped service still knew
	}
	inForce, err := policychange.InLedger(ctx, store)
	if err != nil {
		return err
	}
	o.LoadDraft = cmp.Or(o.LoadDraft, policychange.No)
	change, err := policychange.Against(path, inForce, o)
	if err != nil {
		return err
	}
	r.result.Effect = change.Effect(ctx, r.Now())
	r.result.Print(r.Err)
	return change.Write()
}
