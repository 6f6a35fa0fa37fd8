package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// To judge some calls, the gateway reads the host with its own rights, or writes to the ledger. Before that, it checks the main
// privilege that the host demands for the call. Otherwise a user without rights could learn from its answers, or keep it busy.
// Calls that only pass are left to the host, and calls that only order something to checkRights.

// mostGuests limits the lists of guests in a call. It is above the size of any known cluster.
const mostGuests = 20_000

// refuseLongList refuses a write that lists too many guests. It reports whether it has answered.
func (g *Gateway) refuseLongList(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	if c.Reads() {
		return false
	}
	for _, param := range []string{"vms", "vmid", "exclude"} {
		if n := len(numbersIn(c, param)); n > mostGuests {
			why := fmt.Sprintf("%s: it lists %d guests, and the limit is %d: list only guests that exist", param, n, mostGuests)
			g.refuse(w, r, c, call.Verdict{Why: why})
			return true
		}
	}
	return false
}

func numbersIn(c call.Call, param string) []string {
	return strings.FieldsFunc(c.Params.Get(param), func(r rune) bool { return r < '0' || r > '9' })
}

// admit reports whether the caller has the rights that the gateway requires before it acts on a verdict. If not, admit has
// already answered the request.
func (g *Gateway) admit(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) bool {
	if len(v.Many) > 0 && len(v.Many) <= shortList {
		return true // orderOne checks each guest, and the call goes on for those that the caller may shut down
	}
	looks := v.Depends != nil || len(v.PassesIf) > 0 || len(v.Many) > 0
	var err error
	switch privilege := bulkPrivileges[v.Row.Path]; {
	case looks && privilege != "":
		err = g.cfg.Callers.mayOnEach(r.Context(), r, numbersIn(c, "vms"), privilege)
	case looks:
		err = g.cfg.Callers.meets(r.Context(), r, append(rowNeeds(c, v.Row), conditionNeeds(v.PassesIf)...)...)
	case v.Kind == call.Passes:
		err = g.cfg.Callers.meets(r.Context(), r, recordNeeds(c, v)...)
	}
	if err != nil {
		refuseCaller(w, c, err)
	}
	return err == nil
}

// bulkPrivileges are what calls for many guests need on each of them, by path.
var bulkPrivileges = map[string]string{
	"/nodes/{node}/stopall":               "VM.PowerMgmt",
	"/nodes/{node}/suspendall":            "VM.PowerMgmt",
	"/nodes/{node}/migrateall":            "VM.Migrate",
	"/cluster/bulk-action/guest/shutdown": "VM.PowerMgmt",
	"/cluster/bulk-action/guest/suspend":  "VM.PowerMgmt",
	"/cluster/bulk-action/guest/migrate":  "VM.Migrate",
}

// rowNeeds returns the rights for a call whose verdict depends on what the service reads.
func rowNeeds(c call.Call, row call.Row) []need {
	under := func(path string) bool { return strings.HasPrefix(row.Path, path) }
	switch {
	case under("/cluster/backup"), under("/cluster/options"), under("/nodes/{node}/maintenance"), under("/nodes/{node}/ceph/pool"):
		return []need{needAny("/", "Sys.Modify")}
	case under("/cluster/ha"):
		return []need{needAny("/", "Sys.Console")}
	case under("/storage"):
		return []need{needAny("/storage", "Datastore.Allocate")}
	case under("/pools"):
		inPath := strings.TrimPrefix(strings.TrimPrefix(c.Path, "/pools"), "/")
		return []need{needAny("/pool/"+cmp.Or(inPath, c.Params.Get("poolid")), "Pool.Allocate")}
	case under("/nodes/{node}/lxc/{vmid}/migrate"):
		if at, one := guestIn(c); one {
			return []need{needOnGuest(at.Guest.VMID, "VM.Migrate")}
		}
	case under("/nodes/{node}/vzdump"):
		if vmid, err := strconv.Atoi(c.Params.Get("vmid")); err == nil {
			return []need{needOnGuest(vmid, "VM.Backup")}
		}
	}
	return nil
}

// conditionNeeds returns the rights for the changes that conditions are about.
func conditionNeeds(conditions []orders.Condition) (needs []need) {
	for _, cond := range conditions {
		switch cond.Fact { //nolint:exhaustive // for the others, the row says which rights they need
		case orders.MayUnprotect:
			needs = append(needs, needOnGuest(cond.Guest.VMID, "VM.Config.Options"))
		case orders.SoleUser, orders.NeverStarted:
			needs = append(needs, needOnGuest(cond.Guest.VMID, "VM.Config.Disk"))
		case orders.OwnImage, orders.RemovedSeed:
			needs = append(needs, volumeNeed(cond.Disk))
		}
	}
	return needs
}

// recordNeeds returns the rights for a passing call whose guest or disks forwardWrite reads and records.
func recordNeeds(c call.Call, v call.Verdict) (needs []need) {
	at, one := guestIn(c)
	if v.Makes != nil {
		if one {
			needs = append(needs, needOnGuest(at.Guest.VMID, "VM.Clone"))
		}
		allocate := needOnGuest(v.Makes.Guest.VMID, "VM.Allocate")
		if pool := c.Params.Get("pool"); pool != "" {
			allocate.ways = append(allocate.ways, needAny("/pool/"+pool, "VM.Allocate").ways...)
		}
		return append(needs, allocate)
	}
	if one && c.MovesDisk() {
		return []need{needOnGuest(at.Guest.VMID, "VM.Config.Disk")}
	}
	at, identity := changedBy(c)
	changesDisks := len(newDisksOn(c)) > 0 || len(c.Attachments()) > 0
	recorded := identity || changesDisks || c.Params.Get("protection") == "1"
	if at.Guest == nil || !recorded {
		return nil
	}
	return []need{needOnGuest(at.Guest.VMID, configPrivileges[at.Guest.Type]...)}
}

// configPrivileges each allow some change of a guest's configuration.
var configPrivileges = map[op.GuestType][]string{
	op.QEMU: {
		"VM.Config.Disk", "VM.Config.CDROM", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network", "VM.Config.HWType",
		"VM.Config.Options", "VM.Config.Cloudinit",
	},
	op.LXC: {"VM.Config.Disk", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network", "VM.Config.Options"},
}

func needOnGuest(vmid int, privileges ...string) need {
	return needAny("/vms/"+strconv.Itoa(vmid), privileges...)
}

// meets returns a *Refusal unless the sender of a request meets all needs.
func (c *Callers) meets(ctx context.Context, r *http.Request, needs ...need) error {
	if len(needs) == 0 {
		return nil
	}
	who, err := c.credentialOf(r.Header)
	if err != nil {
		return err
	}
	return c.holdsAll(ctx, who, needs)
}

// mayOnEach checks a call for many guests as the host does: it needs the privilege on /, or on each guest of its list.
//
// Only guests on which the caller was granted the privilege cost a read, because the first other one ends the check.
func (c *Callers) mayOnEach(ctx context.Context, r *http.Request, vmids []string, privilege string) error {
	err := c.meets(ctx, r, needAny("/", privilege))
	if !isForbidden(err) || len(vmids) == 0 {
		return err
	}
	if err := c.meets(ctx, r, needAny("/vms", privilege)); err == nil {
		vmids = vmids[:1] // exceptions are noticed later, for the guests that exist
	} else if !isForbidden(err) {
		return err
	}
	checked := make(map[string]bool)
	for _, vmid := range vmids {
		if checked[vmid] {
			continue
		}
		checked[vmid] = true
		if err := c.meets(ctx, r, needAny("/vms/"+vmid, privilege)); err != nil {
			return err
		}
	}
	return nil
}

func isForbidden(err error) bool {
	no, ok := errors.AsType[*Refusal](err)
	return ok && no.Status == http.StatusForbidden
}

// mayAttach checks that the caller may use another guest's disk (pve-storage Storage.pm#check_volume_access). The error doesn't
// name the disk's guest, which the caller may not know.
func (g *Gateway) mayAttach(r *http.Request, a call.Attachment) error {
	n := needOnGuest(a.Owner, "VM.Config.Disk")
	if storage, _, named := strings.Cut(a.Volume, ":"); named && op.CheckStorageName(storage) == nil {
		n.ways = append(n.ways, needAny("/storage/"+storage, "Datastore.Allocate").ways...)
	}
	err := g.cfg.Callers.meets(r.Context(), r, n)
	if isForbidden(err) {
		return &Refusal{Status: http.StatusForbidden, Text: "Permission check failed (" + a.Param + ": VM.Config.Disk on the disk's guest)"}
	}
	return err
}
