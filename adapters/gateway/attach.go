package gateway

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// refuseAttachment refuses to give a waiting guest's disk to another guest, which could overwrite it. It reports whether it has
// answered. Unlike a clone, this can lose data, so it doesn't pass while the ledger is unavailable.
func (g *Gateway) refuseAttachment(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	if c.Reads() {
		return false
	}
	for _, a := range slices.Concat(c.Attachments(), c.Paths()) {
		for _, owner := range g.possibleOwners(r.Context(), a) {
			if owner != a.To && g.refuseDiskOf(w, r, c, a, owner) {
				return true
			}
		}
		if g.refuseBorrowed(w, r, c, a) {
			return true
		}
	}
	return false
}

// refuseBorrowed refuses to attach a disk that a waiting guest uses, but that is named after another VMID. It reports whether it
// has answered.
//
// A destroy spares such a disk, so tools use it for data that outlives a guest. The tool that has removed the guest can no longer
// see that guest to detach the disk, so this tool may attach the disk elsewhere.
func (g *Gateway) refuseBorrowed(w http.ResponseWriter, r *http.Request, c call.Call, a call.Attachment) bool {
	all, err := g.readBin(r.Context())
	// Most paths are folders and devices of the node. So while the recycle bin is unknown, those without a VMID pass.
	isOtherPath := strings.HasPrefix(a.Volume, "/") && !numberInPath.MatchString(path.Clean(a.Volume))
	mayBeBorrowed := len(all) > 0 || (err != nil && !isOtherPath)
	if !mayBeBorrowed || a.Volume == "" || a.To == 0 {
		return false
	}

	who, ok := g.identify(w, r, c)
	if !ok {
		return true
	}
	if err != nil {
		replyNotDone(w, c, "writ can't check whose disk "+a.Param+" is", err)
		return true
	}

	hidden := removedBy(all, who)
	for vmid, guest := range all {
		if vmid == a.To || (hidden[vmid] && !fromBrowser(r)) {
			continue
		}
		switch borrowed, err := g.isBorrowedBy(r.Context(), a, guest); {
		case err != nil:
			replyNotDone(w, c, "writ can't check whose disk "+a.Param+" is", err)
			return true
		case borrowed:
			a.Owner = vmid
			g.refuse(w, r, c, call.Verdict{Why: g.whyNotAttached(r, a, *guest) + ", or detach the disk from that guest"})
			return true
		}
	}
	return false
}

func (g *Gateway) isBorrowedBy(ctx context.Context, a call.Attachment, guest *bin.Guest) (bool, error) {
	mayBeNamed := func(volid string) bool {
		_, name, _ := strings.Cut(volid, ":")
		return strings.Contains(a.Volume, path.Base(name)) || strings.Contains(a.Volume, strings.ReplaceAll(name, "-", "--"))
	}
	disks, node, err := g.cfg.Orders.BorrowedDisks(ctx, guest, a.To, mayBeNamed)
	if err != nil || len(disks) == 0 {
		return false, err
	}
	return g.leadsToDisk(ctx, a, node, disks)
}

// refuseDiskOf refuses an attachment if the disk belongs to a waiting guest. It reports whether it has answered.
func (g *Gateway) refuseDiskOf(w http.ResponseWriter, r *http.Request, c call.Call, a call.Attachment, owner int) bool {
	if _, ok := g.identify(w, r, c); !ok {
		return true
	}

	isCertain := a.Owner == owner
	a.Owner = owner
	if err := g.mayAttach(r, a); err != nil {
		refuseCaller(w, c, err)
		return true
	}

	waiting, err := g.cfg.Orders.Waiting(r.Context(), owner)
	if err != nil {
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
		return true
	}
	if waiting == nil {
		return false
	}

	if !isCertain {
		if isCertain, err = g.leadsToDiskOf(r.Context(), a, waiting); err != nil {
			replyNotDone(w, c, "writ can't check whose disk "+a.Param+" is", err)
			return true
		}
	}
	if isCertain {
		g.refuse(w, r, c, call.Verdict{Why: g.whyNotAttached(r, a, *waiting)})
	}
	return isCertain
}

// numberInPath matches the VMID in any path to a disk. The device mapper doubles the dashes.
var numberInPath = regexp.MustCompile(`(?:vm|base|subvol|basevol)-+([0-9]{3,9})-|/images/([0-9]{3,9})/`)

// possibleOwners returns the guests whose disk an attachment may be. It doesn't contact the host.
func (g *Gateway) possibleOwners(ctx context.Context, a call.Attachment) (vmids []int) {
	if a.Owner != 0 {
		return []int{a.Owner}
	}

	spelling := a.Volume
	if strings.HasPrefix(spelling, "/") {
		spelling = path.Clean(spelling)
		for _, m := range numberInPath.FindAllStringSubmatch(spelling, -1) {
			vmid, _ := strconv.Atoi(m[1] + m[2])
			vmids = append(vmids, vmid)
		}
	}

	// Storage plugins of other vendors don't name volumes after their guests.
	mayBeNamed := func(d bin.Disk) bool {
		_, name, _ := strings.Cut(d.ID, ":")
		return op.Target{Volume: d.ID}.Owner() == 0 && strings.Contains(spelling, name)
	}
	for vmid, guest := range g.recycled(ctx) {
		if slices.ContainsFunc(guest.Order.Disks, mayBeNamed) {
			vmids = append(vmids, vmid)
		}
	}

	slices.Sort(vmids)
	return slices.Compact(vmids)
}

// leadsToDiskOf reports whether an attachment leads to one of a guest's disks. It relies on the check for disks in use.
func (g *Gateway) leadsToDiskOf(ctx context.Context, a call.Attachment, owner *bin.Guest) (bool, error) {
	var disks []string
	for _, d := range owner.Order.Disks {
		disks = append(disks, d.ID)
	}
	if slices.Contains(disks, a.Volume) {
		return true, nil
	}
	at, found, err := g.cfg.FindGuest(ctx, a.Owner) // it may have moved since its last check
	if err != nil || !found {
		return false, err
	}
	return g.leadsToDisk(ctx, a, at.Node, disks)
}

func (g *Gateway) leadsToDisk(ctx context.Context, a call.Attachment, node string, disks []string) (bool, error) {
	if a.Node == "localhost" { // which may be any node
		a.Node = node
	}
	return g.cfg.LeadsToDisk(ctx, a.Node, a.Volume, node, disks)
}

func (g *Gateway) whyNotAttached(r *http.Request, a call.Attachment, owner bin.Guest) string {
	if sees, _ := g.cfg.Callers.Audits(r.Context(), r, owner.Order.Target); !sees {
		return a.Param + ": the disk's guest waits to be destroyed, so no other guest can get it: ask an administrator"
	}
	return fmt.Sprintf("%s: %s, so no other guest can get its disks: keep it first (writ keep %d)",
		a.Param, owner.WaitText(), a.Owner)
}
