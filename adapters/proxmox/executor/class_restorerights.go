package executor

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

var (
	archivedLine = regexp.MustCompile(`^(net|hostpci|usb)[0-9]+: (.+)$`)
	nameForm     = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]*$`)
)

// archivedRights returns the rights for the bridges and mapped devices in the backup's configuration, and for its
// storages if the writ names none. The host checks them in the task, before any effect (qemu-server
// QemuServer.pm#restore_vma_archive, pve-guest-common GuestHelpers.pm#check_vnet_access).
//
// Only the nodes' own bridges are supported. If an interface is on a virtual network of another zone, or has a list of
// VLANs, the task refuses, and people have to restore the backup.
func archivedRights(ctx context.Context, h *inventory.Cluster, t Attempt) ([]api.Right, error) {
	text, err := h.ReadArchivedConfig(ctx, t.Node, t.archive())
	if err != nil {
		return nil, err
	}
	var rights []api.Right
	if t.query().Get("storage") == "" {
		archive, err := inventory.ParseArchive(text)
		if err != nil {
			return nil, err
		}
		for _, storage := range archive.Storages() {
			rights = append(rights, api.Right{Object: "/storage/" + storage, Privilege: "Datastore.AllocateSpace"})
		}
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if strings.HasPrefix(line, "[") {
			break // snapshots, which aren't restored
		}
		m := archivedLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		more, err := rightFor(m[1], m[2])
		if err != nil {
			return nil, err
		}
		if more.Object != "" && !slices.Contains(rights, more) {
			rights = append(rights, more)
		}
	}
	return rights, nil
}

// rightFor returns the right that one device needs; zero if it needs none.
func rightFor(kind, value string) (api.Right, error) {
	if kind != "net" {
		mapping, ok := inventory.Property(value, "mapping")
		if !ok || !nameForm.MatchString(mapping) {
			return api.Right{}, nil
		}
		return api.Right{Object: "/mapping/" + strings.TrimPrefix(kind, "host") + "/" + mapping, Privilege: "Mapping.Use"}, nil
	}
	bridge, ok := inventory.Property(value, "bridge")
	if !ok || !nameForm.MatchString(bridge) {
		return api.Right{}, nil
	}
	object := "/sdn/zones/localnetwork/" + bridge
	if tag, tagged := inventory.Property(value, "tag"); tagged {
		if _, err := strconv.ParseUint(tag, 10, 16); err != nil {
			return api.Right{}, fmt.Errorf("the backup's configuration has an interface with the invalid VLAN %q", api.Clip(tag))
		}
		object += "/" + tag
	} else if _, list := inventory.Property(value, "trunks"); list {
		return api.Right{}, nil
	}
	return api.Right{Object: object, Privilege: "SDN.Use"}, nil
}

const lockTimeout = 15 * time.Second

// noteLeftLocked adds to the refusal of a restore how to unlock the guest, if the host had already locked it.
func noteLeftLocked(ctx context.Context, h *inventory.Cluster, t Attempt, refusal error) error {
	if t.Class != op.RestoreOverwrite || api.AsStatus(refusal) == nil {
		return refusal
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTimeout)
	defer cancel()
	config, err := h.ReadConfig(ctx, t.Node, t.Guest)
	if err != nil || config.Seen.Lock != "create" || t.Seen.Lock == "create" {
		return refusal // the next attempt reports a lock, too
	}
	return fmt.Errorf("%w; the guest is whole, and the restore has left it locked (create): %s", refusal,
		unlockAdvice(t.Guest, t.Node))
}
