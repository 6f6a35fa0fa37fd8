package gateway

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// root may do what no privilege allows, but only with a ticket.
const root = "root@pam"

// A right is at least one of several privileges on an object of the host's access control.
type right struct {
	object     string
	privileges []string
}

func (r right) String() string { return r.object + ", " + strings.Join(r.privileges, "|") }

// A need is met by any of its ways. A way takes all its rights.
type need struct {
	ways        [][]right
	waysBefore9 [][]right // replace ways on Proxmox VE 8, if there are any
	onlyRoot    bool
}

// String formats the rights as the host does when it refuses.
func (n need) String() string {
	ways := make([]string, len(n.ways))
	for i, way := range n.ways {
		rights := make([]string, len(way))
		for j, r := range way {
			rights[j] = r.String()
		}
		ways[i] = strings.Join(rights, " and ")
	}
	return strings.Join(ways, " or ")
}

// needAny returns the need for at least one of the privileges.
func needAny(object string, privileges ...string) need {
	return need{ways: [][]right{{{object, privileges}}}}
}

// needsOf returns the rights that the host requires for a call. The op that replaces the call may require
// others, but runs with the service's rights. Unknown calls are refused.
func needsOf(c call.Call, in op.Intent) ([]need, error) {
	if in.About().CarriesCall {
		return callNeeds(in)
	}

	part := strings.Split(strings.TrimPrefix(c.Path, "/"), "/")
	if len(part) < 3 || part[0] != "nodes" {
		return nil, errUnknownNeeds
	}

	namesVolume := len(part) > 5 && part[4] == "content"
	switch kind := part[2]; {
	case kind == "qemu" || kind == "lxc":
		needs, err := guestNeeds(c.Method, part[3:], in)
		if err == nil && in.Params.Start != nil && *in.Params.Start {
			needs = append(needs, needAny("/vms/"+strconv.Itoa(in.Target.Guest.VMID), "VM.PowerMgmt"))
		}
		return needs, err
	case kind == "vzdump" && in.Target.Guest != nil:
		return []need{
			needOnGuest(in.Target.Guest.VMID, "VM.Backup"),
			needAny("/storage/"+in.Params.Storage, "Datastore.AllocateSpace"),
		}, nil
	case kind == "storage" && namesVolume && c.Method == "DELETE":
		return []need{volumeNeed(in.Target.Volume)}, nil
	case kind == "disks" && len(part) == 5 && c.Method == "DELETE":
		needs := []need{needAny("/", "Sys.Modify")}
		if in.Params.CleanupConfig != nil && *in.Params.CleanupConfig {
			needs = append(needs, needAny("/storage", "Datastore.Allocate"))
		}
		return needs, nil
	case kind == "disks" && len(part) == 4 && part[3] == "wipedisk":
		return []need{{onlyRoot: true}}, nil
	}
	return nil, errUnknownNeeds
}

var errUnknownNeeds = errors.New("the gateway doesn't know which privilege this call requires")

// guestNeeds handles calls below /nodes/{node}/qemu and /nodes/{node}/lxc.
func guestNeeds(method string, below []string, in op.Intent) ([]need, error) {
	if len(below) == 0 {
		return restoreNeeds(in)
	}
	guest := "/vms/" + below[0]
	isRollback := len(below) == 4 && below[1] == "snapshot" && below[3] == "rollback"
	switch call := method + " " + strings.Join(below[1:], "/"); {
	case call == "DELETE ":
		return []need{needAny(guest, "VM.Allocate")}, nil
	case strings.HasSuffix(call, " config"):
		return []need{needAny(guest, "VM.Config.Disk")}, nil
	case strings.HasPrefix(call, "POST status/"):
		return []need{needAny(guest, "VM.PowerMgmt")}, nil
	case isRollback && method == "POST":
		return []need{needAny(guest, "VM.Snapshot", "VM.Snapshot.Rollback")}, nil
	case len(below) == 3 && below[1] == "snapshot" && method == "DELETE":
		return []need{needAny(guest, "VM.Snapshot")}, nil
	}
	return nil, errUnknownNeeds
}

// restoreNeeds handles restoring a backup over a guest. Callers who may back up a guest may also restore it.
func restoreNeeds(in op.Intent) ([]need, error) {
	if in.Target.Guest == nil || in.Params.Archive == "" || in.Params.Storage == "" {
		return nil, errUnknownNeeds
	}
	needs := slices.Insert(archiveNeeds(in), 1, needAny("/storage/"+in.Params.Storage, "Datastore.AllocateSpace"))
	return append(needs, overrideNeeds(*in.Target.Guest, in.Params)...), nil
}

// overrideNeeds are the needs of a restore that replaces settings of the backup. They are those of changing these settings.
func overrideNeeds(g op.Guest, p op.Params) (needs []need) {
	add := func(overrides bool, privilege string) {
		if overrides {
			needs = append(needs, needOnGuest(g.VMID, privilege))
		}
	}
	add(p.GuestName != "" && g.Type == op.QEMU, "VM.Config.Options")
	add(p.GuestName != "" && g.Type == op.LXC, "VM.Config.Network")
	add(p.Memory != nil, "VM.Config.Memory")
	add(p.Cores != nil || p.Sockets != nil, "VM.Config.CPU")
	return needs
}

// archiveNeeds are the needs of a restore on its guest and its backup.
func archiveNeeds(in op.Intent) []need {
	vmid := strconv.Itoa(in.Target.Guest.VMID)
	needs := []need{needAny("/vms/"+vmid, "VM.Allocate", "VM.Backup")}
	owner := op.ParseVolumeID(in.Params.Archive).BackupID
	if owner == vmid {
		return needs
	}
	storage, _, _ := strings.Cut(in.Params.Archive, ":")
	archive := needAny("/storage/"+storage, "Datastore.Allocate")
	if owner != "" {
		archive.ways = append(archive.ways, backupRights(storage, owner))
	}
	return append(needs, archive)
}

// volumeNeed handles deleting a volume.
func volumeNeed(volume string) need {
	storage, _, _ := strings.Cut(volume, ":")
	if owner := op.ParseVolumeID(volume).BackupID; owner != "" {
		return need{ways: [][]right{backupRights(storage, owner)}}
	}
	return needAny("/storage/"+storage, "Datastore.Allocate")
}

func backupRights(storage, owner string) []right {
	return []right{{"/storage/" + storage, []string{"Datastore.AllocateSpace"}}, {"/vms/" + owner, []string{"VM.Backup"}}}
}
