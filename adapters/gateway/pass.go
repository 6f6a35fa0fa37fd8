package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// recordTime is the longest that an answer waits for an append. Some tools have a timeout of 5 s.
func (g *Gateway) recordTime() time.Duration { return cmp.Or(g.cfg.Patience, 2*time.Second) }

// forwardRead forwards a read. The guests in the answer are recorded before the client sees them.
func (g *Gateway) forwardRead(w http.ResponseWriter, r *http.Request, c call.Call) {
	if t, ok := taskIn(c); ok {
		g.showTask(w, r, c, t)
		return
	}
	if listsTasks(c) {
		g.listTasks(w, r, c)
		return
	}
	if c.Path == "/cluster/nextid" && !c.Params.Has("vmid") {
		g.nextID(w, r, c)
		return
	}

	if upid, ok := statusOf(c); ok && g.cfg.TaskWatcher.Follows(upid) {
		g.cfg.Relay.Pass(w, r, func(a HostAnswer) {
			if bytes.Contains(a.Body, []byte(`"stopped"`)) {
				ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
				defer cancel()
				g.cfg.TaskWatcher.Ended(ctx, upid)
			}
		})
		return
	}

	if g.showTags(w, r, c) {
		return
	}
	if texts := g.hints(r, c); len(texts) > 0 {
		g.showNotes(w, r, c, texts)
		return
	}

	shown := guestParser(c)
	if shown == nil {
		g.cfg.Relay.Pass(w, r, nil)
		return
	}
	g.cfg.Relay.Pass(w, r, func(a HostAnswer) { g.noteShown(r, shown, a) })
}

// noteShown records the guests in an answer that a client is about to see.
func (g *Gateway) noteShown(r *http.Request, shown func(body []byte) []client.Guest, a HostAnswer) {
	if a.Status != http.StatusOK || a.Body == nil {
		return
	}
	guests := shown(a.Body)
	if len(guests) == 0 {
		return
	}
	if who, err := g.cfg.Callers.Answered(r); err == nil {
		g.cfg.Book.See(r.Context(), who.Client, guests)
	}
}

// forwardWrite forwards a harmless write. It records guests that the write creates, protects, or gives another identity.
// then is called with the host's answer, if there is one.
func (g *Gateway) forwardWrite(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict, then func(HostAnswer)) {
	if call.Uploads(r) && !g.admitUpload(w, r, c) {
		return
	}
	if !g.disownAttached(w, r, c) {
		return
	}

	if v.Spares != "" {
		c = v.Spare(c)
		setForm(r, c)
	}
	if v.Adds != "" {
		c.Dropped = v.Drops(c)
		setParam(r, c, v.Adds)
	}

	at, changes := changedBy(c)
	if at.Guest != nil && c.Params.Get("protection") == "1" {
		then = g.thenRecordProtection(r, c, at, then)
	}
	if storages := newDisksOn(c); at.Guest != nil && len(storages) > 0 {
		then = g.thenRecordDisks(r, at, storages, then)
	}
	if guest, one := guestIn(c); one && c.MovesDisk() {
		then = g.thenRecordMove(r, guest, c.Params.Get("storage"), then)
	}

	if guest, one := guestIn(c); one && strings.HasSuffix(v.Row.Path, "{vmid}/snapshot") {
		g.forwardSnapshot(w, r, c, guest, then)
		return
	}
	if v.Makes == nil && !changes {
		g.pass(w, r, c, then)
		return
	}

	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}

	if changes {
		if g.refuseNewIdentity(w, r, c, *at.Guest) || !g.carryKeep(w, r, c, at) {
			return
		}
		g.awaitNewGuest(r.Context(), at.Guest.VMID)
		changed, err := g.cfg.TaskWatcher.BeforeIdentityChange(r.Context(), who.Client, at)
		if err != nil {
			replyNotDone(w, c, "writ can't record who changes this guest's identity", err)
			return
		}
		g.forwardIdentityChange(w, r, c, changed, then) //nolint:contextcheck // it is in the request
		return
	}

	making := op.Target{Node: v.Makes.Node, Guest: &v.Makes.Guest}
	if !g.freeNumber(w, r, c, who, making.Guest.VMID) {
		return
	}
	if err := g.cfg.Orders.BeforeMaking(r.Context(), who.Client, making); err != nil {
		replyNotDone(w, c, "earlier requests for a guest with this number can't be withdrawn", err)
		return
	}

	g.pass(w, r, c, func(a HostAnswer) { //nolint:contextcheck // a guest is followed for longer than its call lasts
		switch upid := taskOf(a); {
		case a.Status == http.StatusOK && upid != "":
			g.cfg.TaskWatcher.WatchCreation(who.Client, making, upid, client.Creation{NewDisks: v.Makes.NewDisks, Live: v.Makes.Live})
		case strings.Contains(a.Reason, takenWords) || strings.Contains(string(a.Body), takenWords):
			g.foundTaken(r.Context(), who.Client, v.Makes.Guest.VMID)
		}
	})
}

// forwardIdentityChange forwards a change of a guest's identity, and calls changed with the resulting task.
func (g *Gateway) forwardIdentityChange(
	w http.ResponseWriter, r *http.Request, c call.Call, changed func(ctx context.Context, upid string),
	then func(HostAnswer),
) {
	settle := func(upid string) {
		ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
		defer cancel()
		changed(ctx, upid)
	}
	answered := false
	defer func() {
		if !answered {
			settle("") // the host may have done it
		}
	}()
	g.pass(w, r, c, func(a HostAnswer) {
		answered = true
		settle(taskOf(a)) // after errors, too: the host may go on after its own timeouts
		if then != nil {
			then(a)
		}
	})
}

// newDisk matches a disk that the host is to create, such as "local-lvm:8,discard=on".
var newDisk = regexp.MustCompile(`^(?:(?:volume|file)=)?([^:,=\s]+):[0-9]+(?:\.[0-9]+)?(?:,|$)`)

// newDisksOn returns the storages on which a call creates disks.
func newDisksOn(c call.Call) (storages []string) {
	for name := range c.Params {
		if m := newDisk.FindStringSubmatch(c.Params.Get(name)); m != nil {
			storages = append(storages, m[1])
		}
	}
	return storages
}

// thenRecordDisks returns a function that records new disks of a client's own guest, and then calls then.
func (g *Gateway) thenRecordDisks(r *http.Request, at op.Target, storages []string, then func(HostAnswer)) func(HostAnswer) {
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err != nil {
		return then // the host will refuse the call
	}
	g.awaitNewGuest(r.Context(), at.Guest.VMID)
	added := g.cfg.TaskWatcher.Adds(r.Context(), who.Client, at, storages)
	if added == nil {
		return then
	}
	return func(a HostAnswer) { //nolint:contextcheck // it is in the request
		if !failed(a) {
			ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
			defer cancel()
			added(ctx, taskOf(a))
		}
		if then != nil {
			then(a)
		}
	}
}

// thenRecordMove returns a function that records a move of a disk once it has succeeded, and calls then.
func (g *Gateway) thenRecordMove(r *http.Request, at op.Target, storage string, then func(HostAnswer)) func(HostAnswer) {
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err != nil {
		return then // the host will refuse the call
	}
	ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
	defer cancel()
	begun := g.cfg.TaskWatcher.Moves(ctx, who.Client, at, storage)
	return func(a HostAnswer) {
		if upid := taskOf(a); begun != nil && upid != "" {
			begun(upid)
		}
		if then != nil {
			then(a)
		}
	}
}

// forwardSnapshot forwards a call that makes a snapshot, and records what a rotation tool needs to delete its older ones.
func (g *Gateway) forwardSnapshot(w http.ResponseWriter, r *http.Request, c call.Call, at op.Target, then func(HostAnswer)) {
	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}

	ctx, name := r.Context(), c.Params.Get("snapname")
	brief, cancel := context.WithTimeout(ctx, g.recordTime())
	defer cancel()
	began, why := g.cfg.Orders.BeforeSnapshot(brief, who.Client, at, name)
	if why.Exists() {
		g.refuse(w, r, c, call.Verdict{Why: why.String()})
		return
	}

	g.pass(w, r, c, func(a HostAnswer) {
		if upid := taskOf(a); upid != "" {
			brief, cancel := context.WithTimeout(ctx, g.recordTime())
			defer cancel()
			if began != nil {
				began(brief)
			}
			g.cfg.TaskWatcher.WatchSnapshot(ctx, who.Client, at, name, upid)
		}
		if then != nil {
			then(a)
		}
	})
}

// awaitNewGuest waits briefly for a new guest that may not be on record yet.
func (g *Gateway) awaitNewGuest(ctx context.Context, vmid int) {
	ctx, cancel := context.WithTimeout(ctx, g.recordTime())
	defer cancel()
	g.cfg.TaskWatcher.Await(ctx, vmid)
}

// taskOf returns the id of the task in an answer, or an empty string.
func taskOf(a HostAnswer) string {
	var answer struct {
		Data any `json:"data"`
	}
	_ = json.Unmarshal(a.Body, &answer) // without JSON, there is no task
	if upid, _ := answer.Data.(string); strings.HasPrefix(upid, "UPID:") {
		return upid
	}
	return ""
}

// changedBy returns the guest whose configuration a call changes, and whether its identity may change: the UUID or generation
// id of a virtual machine, or hostname and network cards of a container.
func changedBy(c call.Call) (at op.Target, identity bool) {
	part := strings.Split(c.Path, "/")
	if len(part) != 6 || part[1] != "nodes" || part[5] != "config" {
		return op.Target{}, false
	}
	vmid, err := strconv.Atoi(part[4])
	if err != nil {
		return op.Target{}, false
	}
	at = op.Target{Node: part[2], Guest: &op.Guest{Type: op.GuestType(part[3]), VMID: vmid}}
	known := func(name string) bool { return name == "smbios1" || name == "vmgenid" }
	if at.Guest.Type == op.LXC {
		known = func(name string) bool {
			return name == "hostname" || name == "description" || networkIn.MatchString(name)
		}
	}
	return at, slices.ContainsFunc(slices.AppendSeq(deletedBy(c), maps.Keys(c.Params)), known)
}

// deletedBy returns the settings that a call removes.
func deletedBy(c call.Call) []string { return listIn(c, "delete") }

// listIn returns the items of a parameter. The host splits a list at commas, semicolons, white space and zero bytes.
func listIn(c call.Call, name string) []string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",;\x00", r) }
	return strings.FieldsFunc(strings.Join(c.Params[name], ","), isSeparator)
}

// takenWords are in the host's error for a VMID that another guest has. Some tools treat that as success, and the
// guest as their own.
const takenWords = "already exists"

func (g *Gateway) foundTaken(ctx context.Context, name string, vmid int) {
	ctx, cancel := context.WithTimeout(ctx, g.recordTime())
	defer cancel()
	if err := g.cfg.Book.FoundTaken(ctx, name, vmid); err != nil {
		g.cfg.Log.Error("can't record that a client wanted a VMID that was taken", "client", name, "vmid", vmid, "err", err)
	}
}
