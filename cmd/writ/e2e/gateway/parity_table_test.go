//go:build slow || long

package gateway

import (
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// A refusal is a case in which the gateway does less than the host. The manual's list is generated from these.
type refusal struct {
	call, why, instead string

	// says matches the gateway's answer, if it refuses the call.
	says string
	// differs matches each difference, if the gateway accepts the call.
	differs string
	// states are the only states of the guest in which this may happen; nil for all.
	states []string
	// example is a refused call as "METHOD path form", if neither a play nor the table of verdicts has one. Guest 105 is in the
	// recycle bin, machine 401 and container 402 are running, and writ runs in machine 403.
	example string
}

const atTheHost = "Do it at the host"

// refusalTopics are the tables of the manual.
var refusalTopics = []struct {
	title string
	rows  []refusal
}{
	{"Guests", guestRefusals},
	{"Stops and HA", stopRefusals},
	{"Disks and storages", diskRefusals},
	{"Backups and replication", backupRefusals},
	{"Nodes", nodeRefusals},
	{"Any target", generalRefusals},
}

var refusals = func() (all []refusal) {
	for _, topic := range refusalTopics {
		all = append(all, topic.rows...)
	}
	return all
}()

var guestRefusals = []refusal{
	{
		call: "Destroying, restoring, rolling back or reassigning what another guest uses, too",
		why:  "The other guest would lose data", instead: "Detach the disk from one of the guests first",
		says:   `other guests use disks|is in use (as|by) \w+/301|belongs to guest 301`,
		states: []string{"with another guest's disk", "whose disks another guest has"},
	},
	{
		call: "Calls for a locked guest or its disks, and any call with `skiplock`", why: "A task may be working on the guest",
		instead: "Leave `skiplock` out, and wait for the task. If it has died, unlock the guest on its node",
		says:    `locked \(backup\)|skiplock: writ never overrides a lock`, states: []string{"locked"},
	},
	{
		call: "Deleting a template's snapshot", why: "The host fails, and leaves the template locked", instead: "Make a full clone",
		says: `the guest is a template; its snapshots`, states: []string{"template"},
	},
	{
		call: "Restoring over a guest with extras: live restore, HA, other disks, a switch to privileged, or " +
			"[settings](classes.md#restore-overwrite) that the page doesn't offer",
		why: "Approvers couldn't see what happens", instead: "Restore to a free VMID, or change the setting afterwards",
		says: `leave it out, or restore to a free VMID|free VMID, without force`,
	},
	{
		call: "Creating a guest with `force` and no archive, or on an existing `rootfs`", why: "It overwrites a guest or volume",
		instead: "Use a free VMID and a new volume", says: `force: without an archive|would be overwritten`,
	},
	{
		call: "Deleting `vmstate`", why: "The guest's memory would be lost", instead: "Resume the guest",
		says: `would lose its memory`, example: "PUT /nodes/pve1/qemu/401/config delete=vmstate",
	},
	{
		call: "`remote_migrate` with `delete` or `restart`", why: "It destroys or stops the source",
		instead: "Leave the option out, and remove the source afterwards",
		says:    `The source then stays|restart: it stops a running guest`,
	},
	{
		call: "Cloning a guest in the recycle bin, or taking its disks or backups",
		why:  "The guest must stay as it is", instead: "Keep the guest first",
		says: `recycle bin.*keep it first`, example: "POST /nodes/pve1/qemu/105/clone newid=400",
	},
}

var stopRefusals = []refusal{
	{
		call: "A rollback or restore while HA's state is `started`, or a rollback to saved memory under HA",
		why:  "HA may start the guest half-way, or stop it afterwards", instead: "Set HA's state to `ignored` first",
		says: `managed by HA, which may start it|HA would shut the resumed machine down`, states: []string{"started by HA"},
	},
	{
		call:    "Stopping or rebooting an HA guest in any way, if that needs approval",
		why:     "HA acts later and as root, so `writ` can't prove the result",
		instead: "[Let stops pass](policy.md#stopping-without-approval), or set HA's state to `ignored` first",
		says:    `managed by HA; take it out|stops the guest: take it out of HA`, states: []string{"started by HA"},
	},
	{
		call: "HA's `relocate`", why: "It stops the guest", instead: "Use Migrate",
		says: `stops the guest: migrate it`, states: []string{"started by HA"},
	},
	{
		call: "Letting HA move a container whose restart needs approval",
		why:  "HA's `migrate`, rules, groups and rebalancing restart it", instead: "Use the container's Migrate",
		says: `use the container's Migrate button`, example: "POST /cluster/ha/resources/ct:402/migrate node=pve2",
	},
	{
		call: "Bulk Suspend, if stops need approval", why: "It stops guests", instead: "Use each guest's Hibernate",
		says: `use its own Pause or Hibernate`, example: "POST /nodes/pve1/suspendall vms=401",
	},
	{
		call: "Pausing, suspending or freezing a guest that `writ` runs in, also through its agent", why: "The gateway would stop, too",
		instead: "Do it at the host, with `writ` stopped",
		says:    `writ itself runs in`, example: "POST /nodes/pve1/qemu/403/status/suspend todisk=1",
	},
	{
		call: "A shutdown through QEMU's guest agent", why: "It bypasses the approval", instead: "Use Shutdown",
		says: `use the guest's Shutdown button`,
	},
	{
		call: "Stopping with `keepActive` or `timeout=0`", why: "The op has no such option", instead: "Leave it out, or use Stop",
		says: `keepActive: writ doesn't support|timeout: got 0 seconds`,
	},
}

var diskRefusals = []refusal{
	{
		call: "Deleting an attached disk, even with `force`", why: "The guest would break", instead: "Detach the disk first",
		says: `it is in use by \w+/300 scsi|force: it destroys the disk`,
	},
	{
		call: "Deleting a protected guest's unused disk through its storage",
		why:  "The protection covers that disk", instead: "Remove the protection first",
		says: `unused disk of guest 300, which is protected`, states: []string{"protected"},
	},
	{
		call: "Removing an unused disk and its entry in one step", why: "`writ` only deletes the disk",
		instead: "Remove the entry again, which passes",
		differs: `^left guest 300 unused0=`,
	},
	{
		call: "Destroying unreferenced disks on a storage that the guest doesn't use", why: "They may be an earlier guest's",
		instead: "Delete them separately, or untick the option",
		says:    `are on storages where it has no others`, states: []string{"with a stray disk elsewhere"},
	},
	{
		call: "Moving another guest's disk with \"Delete source\"", why: "It destroys that disk", instead: "Leave the option out",
		says: `leave it out, and the source stays`,
	},
	{
		call: "Copying a volume to an unusual name, or on a storage that isn't a directory, Btrfs, LVM, LVM-thin or local ZFS",
		why:  "After a failed copy, the host removes whatever the name leads to", says: `could overwrite`,
		instead: "Choose a name like `vm-100-copy`, or do it at the host",
	},
	{call: "Adding an LVM storage with a base volume", why: "It overwrites that volume", instead: atTheHost, says: `would overwrite`},
	{
		call: "Wiping a pool that is in use or has a storage", why: "A guest or storage would break",
		instead: "Remove the storage first, or with the pool", says: `storages are defined on it`,
	},
	{
		call: "Wiping a LUN of a SAN, by a name under `/dev/disk` or `/dev/mapper`", why: "`writ` can't see whether other hosts use it",
		instead: atTheHost, says: `whether other hosts use this LUN`, example: "PUT /nodes/pve1/disks/wipedisk disk=/dev/mapper/lun",
	},
	{
		call: "Formatting disks", why: "Their data is lost", instead: atTheHost, says: `it formats disks`,
	},
}

var backupRefusals = []refusal{
	{
		call: "Options for a running guest's backup in stop mode",
		why:  "An approved backup always uses zstd, and prunes nothing", instead: "Shut the guest down first",
		says: `can only have the default options`, differs: `^(also made|lacks) .*backup/vzdump-\w+-300-\(\)|^left .*backup/vzdump-`,
	},
	{
		call: "A backup with `stop=1`", why: "It cancels other backups", instead: "Leave the option out",
		says: `it cancels running backups`,
	},
	{
		call: "Setting up a job in stop mode, or adding guests to one", why: "It stops guests",
		instead: "Use the mode `snapshot`, or do it at the host", says: `mode=stop stops the guest`,
	},
	{
		call: "Pruning to make room, if the backup uses stop mode or has several guests",
		why:  "Pruning is turned off, so the host refuses", instead: "Back up one guest in the mode `snapshot`, or delete a backup first",
		says: `--remove 0 .*There is a max backup limit`,
	},
	{
		call: "A job for a missing storage", why: "Its retention is unknown", instead: "Add the storage first",
		says: `storage '\w+' is missing`, example: "POST /cluster/backup storage=nowhere&vmid=401&schedule=daily",
	},
	{
		call: "Replacing a storage's `encryption-key`", why: "Older backups become unreadable", instead: atTheHost,
		says: `without the present key`, example: "PUT /storage/sealed delete=encryption-key",
	},
	{
		call: "Setting `remove_job=full` on a replication job", why: "It deletes the copies on the other node",
		instead: "Remove the job, which people can approve", says: `remove_job: it deletes the copies`,
	},
}

var nodeRefusals = []refusal{
	{
		call: "Removing or stopping parts of Ceph or a node's services", why: "Guests and their data depend on them",
		instead: atTheHost, says: `data could be lost|may depend on the service`,
	},
	{
		call: "Joining a cluster, or removing a node", why: "Guests' configurations could be lost", instead: atTheHost,
		says: `configurations could be lost`,
	},
	{
		call: "A destructive call below `/nodes/localhost`", why: "For the service, `localhost` may be another node than for the caller",
		instead: "Put the node's name into the path",
		says:    `replace localhost in the path`, example: "POST /nodes/localhost/qemu/401/status/stop timeout=30",
	},
	{
		call: "`cmd-opts` for a shell", why: "Arguments may be secret", instead: "Type the command in the shell",
		says: `doesn't record a command's arguments`,
	},
	{
		call: "Choosing a shell's window size or SPICE `proxy`", why: "The size may change before the approval, and only nodes serve SPICE",
		instead: "The shell opens with the defaults", differs: `^left command 0 (width|height|proxy)=`,
	},
}

var generalRefusals = []refusal{
	{
		call:    "Removing a protection or an unused disk, or reassigning a disk, together with another change",
		why:     "People approve one change at a time",
		instead: "Send that change alone. For a disk, use `delete` instead of `unlink`",
		says:    `in a call that changes nothing else|send only delete=unused0|can't approve it together with this change`,
	},
	{
		call: "A call that needs approval and has a value that may be secret, such as a storage's password",
		why:  "Signers and the ledger would see it", says: `its value may be secret`,
		instead: "Send the secret in a call of its own. Add a new storage without its retention, and set that afterwards",
	},
	{
		call: "Stopping a task that destroys something, or a live restore", why: "It would be left half done",
		instead: "Wait for its end. An ordinary restore to a free VMID can be stopped, until the gateway that began it restarts",
		says:    `would be left half done`,
	},
	{
		call: "`execute`, `mtunnel`, and QEMU monitor commands except `info` and `help`", why: "They can do anything",
		instead: atTheHost, says: `it runs other calls|only info and help|goes through a tunnel`,
	},
	{
		call: "Unknown, incomplete or ambiguous calls", why: "`writ` can't tell what they do", instead: atTheHost,
		says: `doesn't know this call|\w: missing|it has to be|exclude: if it is empty`,
	},
}

// explains reports whether the row is the reason why the gateway did less in a play.
func (r refusal) explains(p play) bool {
	if r.states != nil && !slices.Contains(r.states, p.state.name) {
		return false
	}
	if !p.gateway.acted() {
		return r.matches(p.gateway.said)
	}
	isOther := func(difference string) bool { return !regexp.MustCompile(r.differs).MatchString(difference) }
	return r.differs != "" && !slices.ContainsFunc(p.differences(), isOther)
}

func (r refusal) matches(answer string) bool {
	return r.says != "" && regexp.MustCompile(r.says).MatchString(answer)
}

// refusedVerdicts returns the reasons in the gateway's table of verdicts.
func refusedVerdicts(t *testing.T) (all []string) {
	t.Helper()
	for _, line := range linesOf(t, verdictsFile) {
		if _, why, refused := strings.Cut(line, "refused: "); refused {
			all = append(all, why)
		}
	}
	return all
}

func (r refusal) isInVerdicts(t *testing.T) bool {
	t.Helper()
	return slices.ContainsFunc(refusedVerdicts(t), r.matches)
}

func TestManualListsEveryRefusal(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		for _, why := range refusedVerdicts(t) {
			if !slices.ContainsFunc(refusals, func(r refusal) bool { return r.matches(why) }) {
				t.Errorf("no row of refusals explains %q", why)
			}
		}
		w := servicetest.NewRecyclingWorld(t)
		w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 403}}
		w.Stop()
		w.Start()
		w.Remove(105)
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 401, Running: true})
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 402, Running: true})
		w.Sim.AddStorage(pvesim.Storage{ID: "sealed", Type: "pbs", Options: map[string]string{"encryption-key": "1f:2e"}})
		alice := pageOf(w, "alice")
		var table strings.Builder
		for _, topic := range refusalTopics {
			fmt.Fprintf(&table, "\n| %s | why | what works |\n| --- | --- | --- |\n", topic.title)
			for _, r := range topic.rows {
				fmt.Fprintf(&table, "| %s | %s | %s |\n", r.call, r.why, r.instead)
			}
		}
		for _, r := range refusals {
			if call := strings.Fields(r.example); len(call) > 0 {
				if a := alice.call(call[0], call[1], call[2]); a.Success != 0 || !r.matches(a.Message) {
					t.Errorf("%s: got %s", r.example, a.Body)
				}
			}
		}
		golden.CompareSection(t, "../../../../docs/gateway.md", "refusals", table.String())
	})
}

// People and tools at the gateway use Proxmox VE's page and API, where such a flag doesn't exist.
func TestGatewayAdvisesNoFlagOfOwnCommands(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"adapters/gateway", "adapters/gateway/call", "domain/client/orders", "domain/host"} {
		files, _ := filepath.Glob("../../../../" + folder + "/*.go")
		if len(files) == 0 {
			t.Errorf("%s has no files", folder)
		}
		for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var s scanner.Scanner
			s.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
			for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
				if kind == token.STRING && ownFlag.MatchString(text) {
					t.Errorf("%s has %s", file, text)
				}
			}
		}
	}
}
