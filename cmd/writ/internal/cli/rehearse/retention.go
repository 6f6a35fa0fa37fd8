package rehearse

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
)

// This file has the backup at a full retention, for which the service needs further reads and rights. The only backup that people
// can request shuts its guest down, and a machine without a system ignores that. So this step takes a container, which boots.

const (
	// maxRetention is the most backups that the rehearsal makes to fill a retention.
	maxRetention = 10
	// bootTime lets a container's init begin to listen for the signal to shut down.
	bootTime = 5 * time.Second
	// backupPause keeps the names of two backups apart, which only count seconds.
	backupPause = time.Second
)

// addContainerToBackUp adds a container like the ordinary one, with the backups' storage of the machine that is restored.
func (d *drill) addContainerToBackUp(ctx context.Context) error {
	var container, machine *guest
	for _, g := range d.guests {
		if g.Guest.Type == op.LXC {
			container = g
		} else if g.Backups != "" {
			machine = g
		}
	}
	if machine == nil {
		return nil
	}

	shelf, err := d.host.Reader.Shelf(ctx, machine.Node, machine.Backups, op.MaxVMID) // only its rule counts
	if err != nil && shelf.Rule == "" {
		return fmt.Errorf("read the retention of %s: %w", machine.Backups, err)
	}

	const none = "No backup at a full retention was tried, because "
	switch {
	case shelf.Limit() == 0:
		d.notes = append(d.notes, none+"the storage keeps all backups.")
	case shelf.Limit() > maxRetention:
		d.notes = append(d.notes, fmt.Sprintf("%sthe storage keeps more than %d.", none, maxRetention))
	case container == nil:
		d.notes = append(d.notes, none+"that takes a container.")
	default:
		g := d.addGuest(op.LXC, container.Node, storage{Name: container.Storage, Type: container.StorageType})
		g.template, g.bridge = container.template, container.bridge
		g.Backups, g.BackupsType, g.Retention = machine.Backups, machine.BackupsType, shelf.Limit()
	}
	return nil
}

// requestFullBackup fills a container's retention, and requests one more backup.
func (d *drill) requestFullBackup(ctx context.Context, g *guest) error {
	// A template that doesn't boot or shut down says nothing about writ, and would hold the node's backups up for ten minutes.
	err := d.boot(ctx, g)
	if err == nil {
		err = d.host.runTask(ctx, g, d.Now(), "/status/shutdown", url.Values{"timeout": {"30"}})
	}
	if err != nil {
		return skip("the test container can't be started and shut down", err.Error())
	}

	for range g.Retention {
		if err := d.backUp(ctx, g); err != nil {
			return err
		}
		if err := (clock.System{}).Wait(ctx, backupPause); err != nil {
			return err
		}
	}

	if err := d.boot(ctx, g); err != nil {
		return err
	}

	g.backupUnknown = true
	backup := op.Intent{Class: op.BackupOffline, Params: op.Params{Storage: g.Backups}}
	return d.requestApproval(ctx, g, stepRetention, client.Request{Intent: backup, Reason: reasonBackup})
}

func (d *drill) boot(ctx context.Context, g *guest) error {
	if err := d.host.runTask(ctx, g, d.Now(), "/status/start", nil); err != nil {
		return err
	}
	return clock.System{}.Wait(ctx, bootTime)
}

// checkFullBackup checks that the service has made its backup, and has pruned none.
func (d *drill) checkFullBackup(ctx context.Context, g *guest) error {
	if err := d.awaitOps(ctx, g, stepRetention); err != nil {
		return err
	}
	return d.checkOneMoreBackup(ctx, g, g.Retention)
}
