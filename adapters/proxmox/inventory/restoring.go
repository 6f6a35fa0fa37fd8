package inventory

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Restores describes the running restores of a virtual machine. Only their tasks show them: the machine has no lock, and its
// configuration names none of the new disks (qemu-server QemuServer.pm#restore_vma_archive).
func (cl *Cluster) Restores(ctx context.Context, vmid int) (running []string, err error) {
	at, found, err := cl.FindVMID(ctx, vmid)
	if err != nil || !found || at.Guest.Type != op.QEMU {
		return nil, err
	}
	rows, err := cl.ListTasks(ctx, at.Node, url.Values{"source": {"active"}, "typefilter": {"qmrestore"}, "vmid": {api.FormatVMID(vmid)}})
	for _, row := range rows {
		if row.End == nil {
			const format = "%s is being restored by a task that may be making it: wait for the end of %s"
			running = append(running, fmt.Sprintf(format, at, api.Clip(row.UPID)))
		}
	}
	return running, err
}

// RestoredAfter reports whether a guest was restored successfully after a task began, on that task's node.
func (cl *Cluster) RestoredAfter(ctx context.Context, vmid int, upid string) (bool, error) {
	earlier, err := api.ParseUPID(upid)
	if err != nil {
		return false, err
	}
	rows, err := cl.ListTasks(ctx, earlier.Node, url.Values{"vmid": {api.FormatVMID(vmid)}})
	return slices.ContainsFunc(rows, func(row TaskRow) bool {
		u, _ := api.ParseUPID(row.UPID)
		return u.IsRestore() && u.Start > earlier.Start && host.Succeeded(row.Status)
	}), err
}
