package rehearse

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	hostrules "github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// This file has every change that the administrator's session makes to a guest: it creates one, takes a snapshot or a backup,
// sets the memory, and starts or stops it. None of them takes stored data away.

// A host is Proxmox VE, as an administrator sees it.
type host struct {
	setup.Session

	busy chan struct{} // is full while one of the rehearsal's own tasks is running
}

func newHost(s setup.Session) host { return host{s, make(chan struct{}, 1)} }

// post starts a task on a node, and waits for its end. It runs one task at a time, because the host can fail to start a task just
// when another one ends (pve-common RESTEnvironment.pm#fork_worker).
func (h host) post(ctx context.Context, as *access.Administrator, node, path string, form url.Values) (task string, _ error) {
	if !wait.ForSlot(ctx, h.busy) {
		return "", ctx.Err()
	}
	defer func() { <-h.busy }()

	if err := as.Do(ctx, http.MethodPost, path, form, &task); err != nil {
		return "", err
	}
	return task, h.Await(ctx, node, task)
}

const (
	guestNotes   = "A test guest of writ rehearse, which also removes it."
	snapshotName = "rehearsal"
	// The memory is changed after the snapshot or backup, so that there is something to undo. Both sizes are in MiB.
	memoryInSnapshot = "32"
	memoryAfterwards = "48"
	memoryToBoot     = "256"
	machineDisk      = "0.01" // GiB

	tokenPrefix = "writ-rehearse-"
)

// create makes a guest. Without the parameter force, the host refuses a VMID that is in use. The network device is
// disconnected: it only carries the MAC address.
func (h host) create(ctx context.Context, g *guest) error {
	form := url.Values{"vmid": {strconv.Itoa(g.Guest.VMID)}, "memory": {memoryInSnapshot}, "description": {guestNotes}}
	if g.Pool != "" {
		form.Set("pool", g.Pool)
	}
	if g.Retention > 0 {
		form.Set("memory", memoryToBoot)
	}

	if g.Guest.Type == op.LXC {
		form.Set("hostname", g.Expect.Name)
		form.Set("net0", "name=eth0,bridge="+g.bridge+",hwaddr="+g.Expect.MAC+",link_down=1")
		form.Set("ostemplate", g.template.ID)
		form.Set("rootfs", fmt.Sprintf("%s:%d", g.Storage, g.template.gibibytes()))
		form.Set("unprivileged", "1")
		form.Set("ostype", "unmanaged") // it has no network, so the host needn't know its distribution
	} else {
		disk := g.Storage + ":" + machineDisk
		if isFileBased(g.StorageType) {
			disk += ",format=qcow2"
		}
		form.Set("name", g.Expect.Name)
		form.Set("net0", "virtio="+g.Expect.MAC+",link_down=1")
		form.Set("scsi0", disk)
		form.Set("kvm", "0") // so that a node without KVM can start it, and back it up
	}

	_, err := h.post(ctx, h.Administrator, g.Node, "/nodes/"+g.Node+"/"+string(g.Guest.Type), form)
	return err
}

// findBridge returns an active bridge of a node; empty if it has none. If a container's network device has no bridge, the host
// answers every change of the container with an error (pve-container LXC.pm#update_lxc_config).
func (h host) findBridge(ctx context.Context, node string) (string, error) {
	var bridges []struct {
		Name   string   `json:"iface"`
		Active api.Flag `json:"active"`
	}
	err := h.Do(ctx, http.MethodGet, "/nodes/"+node+"/network", url.Values{"type": {"any_bridge"}}, &bridges)
	for _, b := range bridges {
		if b.Active {
			return b.Name, err
		}
	}
	return "", err
}

// errGone means that a test guest isn't on the host. Another guest may have its number.
var errGone = errors.New("the test guest is not on the host")

// look reads a test guest's configuration.
func (h host) look(ctx context.Context, g *guest) (inventory.GuestConfig, error) {
	at, err := h.Reader.Locate(ctx, g.Node, g.Guest)
	if err != nil {
		return inventory.GuestConfig{}, err
	}
	g.exists = g.is(at.Config.Seen)
	if !g.exists {
		return inventory.GuestConfig{}, errGone
	}
	g.Node, g.volumes = at.Config.Seen.Node, at.Config.Seen.Volumes
	return at.Config, nil
}

// wasUsed reports whether people have started a test guest, given it another disk, or made it a template.
func (h host) wasUsed(ctx context.Context, seen op.Observed) (bool, error) {
	d, _, err := h.Reader.DescribeGuest(ctx, seen.VMID)
	startedByPeople := !d.LastStart.IsZero() && !h.hasStartedLast(ctx, seen)
	return startedByPeople || len(seen.Volumes) > 1 || seen.Template, err
}

// hasStartedLast reports whether a guest's newest start is proven to be a rehearsal's.
func (h host) hasStartedLast(ctx context.Context, seen op.Observed) bool {
	typ := map[op.GuestType]string{op.QEMU: "qmstart", op.LXC: "vzstart"}[seen.Type]
	query := url.Values{"vmid": {strconv.Itoa(seen.VMID)}, "typefilter": {typ}, "source": {"all"}, "limit": {"1"}}

	rows, err := h.Reader.ListTasks(ctx, seen.Node, query)
	return err == nil && len(rows) > 0 && strings.Contains(rows[0].UPID, "!"+tokenPrefix)
}

// hasDisk reports whether the storage lists a volume that the guest had at the last look.
func (h host) hasDisk(ctx context.Context, g *guest) (bool, error) {
	rows, err := h.content(ctx, g.Node, g.Storage, url.Values{"vmid": {strconv.Itoa(g.Guest.VMID)}})
	return slices.ContainsFunc(rows, func(v volume) bool { return slices.Contains(g.volumes, v.ID) }), err
}

func (h host) canSnapshot(ctx context.Context, g *guest) (bool, error) {
	var answer struct {
		Has api.Flag `json:"hasFeature"`
	}
	err := h.Reader.ReadNode(ctx, g.Node, api.GuestPath(g.Node, g.Guest)+"/feature?feature=snapshot", &answer)
	return bool(answer.Has), err
}

// hasSnapshot reports whether the host lists the guest's snapshot as complete.
func (h host) hasSnapshot(ctx context.Context, g *guest) (bool, error) {
	type snapshot struct {
		Name  string `json:"name"`
		State string `json:"snapstate"`
	}
	var all []snapshot
	err := h.Do(ctx, http.MethodGet, api.GuestPath(g.Node, g.Guest)+"/snapshot", nil, &all)
	return slices.Contains(all, snapshot{Name: snapshotName}), err
}

// changeMemory sends the digest of the test guest's configuration, so the host refuses the change for any other guest.
func (h host) changeMemory(ctx context.Context, g *guest) error {
	config, err := h.look(ctx, g)
	if err != nil {
		return err
	}
	form := url.Values{"memory": {memoryAfterwards}, "digest": {config.Seen.Digest}}
	return h.Do(ctx, http.MethodPut, api.GuestPath(g.Node, g.Guest)+"/config", form, nil)
}

// runTask sends a call below a test guest's path, such as /snapshot, and waits for its task.
//
// Those calls accept no digest. So each is sent with a token that only has rights on this VMID, and that gets them before the guest
// is checked. If the guest is destroyed after the check, the host removes those rights, and refuses the call for the next guest.
func (h host) runTask(ctx context.Context, g *guest, now time.Time, path string, form url.Values) error {
	const life = 10 * time.Minute // in case the command is killed before it removes the token
	token, err := h.Login.GuestToken(ctx, h.User, tokenPrefix, g.Guest.VMID, now, life)
	if access.IsForbidden(err) && h.Login == h.Administrator {
		return skip("the host doesn't let the administrator's token make another token: sign in with a password instead", "")
	}
	if err != nil {
		return err
	}
	defer token.Remove()

	if _, err := h.look(ctx, g); err != nil {
		return err
	}

	_, err = h.post(ctx, h.As(token), g.Node, api.GuestPath(g.Node, g.Guest)+path, form)
	return err
}

// stop stops a test guest that is running.
func (h host) stop(ctx context.Context, g *guest, now time.Time) error {
	seen, err := h.Reader.ReadGuest(ctx, g.target())
	if err != nil || seen.Status != "running" {
		return err
	}
	return h.runTask(ctx, g, now, "/status/stop", nil)
}

// backUp makes a backup of a test guest, and prunes nothing.
//
// That call accepts no digest, so a guest that takes the number just now gets a backup. The host then writes that guest's name into
// the notes, so the rehearsal neither restores nor deletes it.
func (h host) backUp(ctx context.Context, g *guest) error {
	if _, err := h.look(ctx, g); err != nil {
		return err
	}

	form := url.Values{
		"vmid":           {strconv.Itoa(g.Guest.VMID)},
		"storage":        {g.Backups},
		"notes-template": {backupNotes + "{{guestname}}"},
		// These override the node's defaults.
		"mode":      {"snapshot"},
		"remove":    {"0"},
		"protected": {"0"},
		"lockwait":  {"1"}, // in minutes; behind another backup, the task would outlast the rehearsal
	}

	task, err := h.post(ctx, h.Administrator, g.Node, "/nodes/"+g.Node+"/vzdump", form)
	if err == nil || task == "" {
		return err
	}

	ended, _ := h.Reader.Task(ctx, task) // without the log, the error still names the task
	if cause := hostrules.CauseInLog(ended.ExitStatus, ended.Log); cause != "" {
		return fmt.Errorf("%w: %s", err, api.Clip(cause))
	}

	return err
}
