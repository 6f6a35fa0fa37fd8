//go:build slow || long

package commands

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/internal/checktest"
)

// addGuestWith adds a stopped guest with one disk, and changes its configuration.
func addGuestWith(w *servicetest.World, kind pvesim.Kind, vmid int, values map[string]string) {
	w.T.Helper()
	_, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: kind, VMID: vmid, Node: "pve1", Name: "web", Disks: []string{"local-lvm:1"}, MACs: []string{""},
	})
	must(w.T, err)
	w.Sim.EditGuest(vmid, values)
}

func addBackupOf(w *servicetest.World, vmid int) string {
	w.T.Helper()
	v, err := w.Sim.AddBackup(vmid, "local")
	must(w.T, err)
	return v.VolID
}

// serveRequests starts the service. request makes a request there, and returns the command that approves it.
func serveRequests(w *servicetest.World) (request func(flags ...string) (approve []string)) {
	w.T.Helper()
	w.T.Setenv("WRIT_LISTEN", "127.0.0.1:0")
	c, err := config.Load(w.Path(config.FileName), os.Environ())
	must(w.T, err)
	s, err := start(w.T, c, nil)
	must(w.T, err)
	w.T.Cleanup(func() { stop(w.T, s) })
	return func(flags ...string) []string {
		w.T.Helper()
		made := mustRun(w.T, append([]string{"request", "--reason", "test", "--url", s.URL, "--json"}, flags...)...)
		return []string{
			"approve", regexp.MustCompile(`[0-9a-f]{32,}`).FindString(made), "--key", w.Path("alice.key"), "--yes", "--url", s.URL,
		}
	}
}

func TestDoctorMovesRightsOfEarlierVersions(t *testing.T) {
	w := newDoctorWorld(t)
	must(t, w.Sim.Upgrade("9.2")) // which refuses to show a container with variables
	setUpByDoctor(w)
	w.Sim.AddRole("WritLookGuests", "VM.Audit", "VM.Backup", "VM.Config.Disk")
	w.Sim.AddRole("WritLookStorages", "Datastore.AllocateSpace", "Datastore.Audit")
	w.Sim.AddRole("WritLookHere", "Sys.Syslog")
	w.Sim.Grant("/", "writ@pve", "WritLookHere", false)
	w.Sim.Grant("/", "writ@pve!writ", "WritLookHere", false)
	w.Sim.AddRole("WritServiceGuests", "VM.Allocate", "VM.Backup", "VM.Config.Options", "VM.PowerMgmt")
	w.Sim.Revoke("/storage", "writ-launch@pve")
	w.Sim.Revoke("/", "writ-launch@pve")
	addGuestWith(w, pvesim.QEMU, 150, nil)
	addGuestWith(w, pvesim.LXC, 471, map[string]string{"env": "A=1"})
	addBackupOf(w, 150)
	doctor := []string{"doctor", "--config", w.Path(config.FileName)}

	wantSaid(t, mustRun(t, doctor...), "0 failures", "writ@pve!writ may do more than it needs", "on /vms: VM.Backup, VM.Config.Disk",
		"on /storage: Datastore.AllocateSpace", "can't read lxc/471 on node pve1", "token writ@pve!writ listed those of qemu/150")
	wantSaid(t, mustRun(t, append(doctor, "--bypass")...), "These rights of writ's API token can go: VM.Backup, VM.Config.Disk.")
	commands := examine(w, console.ExitOK).Commands

	t.Run("approvers see a warning", func(t *testing.T) {
		whole := w.T
		w.T = t
		defer func() { w.T = whole }()
		wantSaid(t, mustRun(t, serveRequests(w)("--qemu", "150")...), "whether its disks are used by lxc/471 on node pve1")
	})

	addGuestWith(w, pvesim.QEMU, 151, nil)
	backup := addBackupOf(w, 151)
	for _, line := range commands {
		_, err := pveumtest.Run(w.Sim, line, "")
		must(w.T, err)
	}
	wantSaid(t, mustRun(t, doctor...), "nothing beyond that", "read the configuration of ",
		"user writ-launch@pve listed those of qemu/15", "user writ-launch@pve read local:backup/")
	wantSaid(t, mustRun(t, "plan", "--config", w.Path(config.FileName), "--qemu", "151"), backup, "of this guest")
	if said := mustRun(t, append(doctor, "--bypass")...); strings.Contains(said, "can go") || strings.Contains(said, "writ@pve") {
		t.Errorf("got\n%s\nwant that the token can destroy nothing", said)
	}
}

func TestSignersNeedOnlyPVEAuditor(t *testing.T) {
	for _, release := range []string{"9.2", "9.3"} {
		t.Run(release, func(t *testing.T) { signAsAuditor(t, release) })
	}
}

func signAsAuditor(t *testing.T, release string) {
	t.Helper()
	w := newDoctorWorld(t)
	must(t, w.Sim.Upgrade(release))
	replaceIn(w, "policy.yaml", `guest-stop\]`, "restore-overwrite, snapshot-rollback]")
	replaceIn(w, "policy.yaml", `\[backup-delete\]\n.*`, "[backup-delete, volume-delete]\n        on: {storages: [local, local-lvm]}")
	setUpByDoctor(w)
	w.Sim.AddUser("alice@pve", "")
	w.Sim.Grant("/", "alice@pve", "PVEAuditor", true)
	secret, err := w.Sim.AddToken("alice@pve!look", pvesim.Token{})
	must(w.T, err)
	writeIn(w, "look", secret)
	url, token := os.Getenv("WRIT_HOST_PROXMOX_URL"), []string{
		"--token-id", "alice@pve!look", "--token-secret-file", w.Path("look"), "--ca-file", w.Path("ca.pem"),
	}
	disk := func(vmid, n int) string {
		volid := fmt.Sprintf("local-lvm:vm-%d-disk-%d", vmid, n)
		must(w.T, w.Sim.AddVolume(pvesim.Volume{VolID: volid, Node: "pve1", VMID: vmid, Size: 1 << 30, Content: "images", Format: "raw"}))
		return volid
	}
	addGuestWith(w, pvesim.LXC, 471, map[string]string{"env": "A=1"})
	addGuestWith(w, pvesim.QEMU, 150, nil)
	addGuestWith(w, pvesim.QEMU, 151, map[string]string{"unused0": disk(151, 7)})
	addGuestWith(w, pvesim.QEMU, 152, map[string]string{"scsi3": "local-lvm:vm-152-disk-3,size=1G"})
	for vmid := 153; vmid <= 156; vmid++ {
		addGuestWith(w, pvesim.QEMU, vmid, nil)
	}
	disk(153, 7)
	w.Sim.AddSnapshot(154, "before", "")
	backup, archive, old := addBackupOf(w, 150), addBackupOf(w, 155), addBackupOf(w, 156)
	const disks = "whether the guest's disks are on its node"

	// Since 9.3, an auditor can read the container, but no backup's name.
	container, backups, ofArchive := "lxc/471", backup, "the size of %s"
	if release == "9.3" {
		container, backups, ofArchive = "", "hides their names from auditors", "whether %s is there"
	}

	for _, command := range [][]string{
		{"plan"},
		{
			"sign", "--audience", "lab/3f9c2ab41d6e4a70", "--requested-by", "alice", "--reason",
			"test", "--key", w.Path("alice.key"), "--yes", "--out", w.Path("a.writ"),
		},
	} {
		said := mustRun(t, slices.Concat(command, []string{"--qemu", "150", "--url", url}, token)...)
		wantSaid(t, said, backups, disks, container, "PVEAuditor can't show")
		if release == "9.2" {
			wantSaid(t, said, "only names and times are shown")
		} else if strings.Contains(strings.ToLower(said), "no backup") {
			t.Errorf("got\n%s\nwant that its backups are unknown", said)
		}
		if strings.Contains(said, "give token") || (strings.Contains(said, "missing") && !strings.Contains(said, "right missing")) {
			t.Errorf("got\n%s\nwant no advice to grant more, and no missing disk", said)
		}
	}

	request := serveRequests(w)
	for flags, hidden := range map[string][]string{
		"--qemu 150": {disks, container, backups},
		"--qemu 151": {"whether local-lvm:vm-151-disk-7 is there"},
		"--qemu 152": {disks},
		"--qemu 153 --destroy-unreferenced-disks":                    {"which disks of guest 153 storage local-lvm has"},
		"--qemu 154 --class snapshot-rollback --snapshot before":     {disks},
		"--qemu 155 --class restore-overwrite --archive " + archive:  {fmt.Sprintf(ofArchive, archive)},
		"--class backup-delete --node pve1 --volume " + old:          {fmt.Sprintf(ofArchive, old)},
		"--class volume-delete --node pve1 --volume " + disk(300, 0): {"whether local-lvm:vm-300-disk-0 is there", container},
	} {
		said := mustRun(t, slices.Concat(request(writtest.Words(flags)...), []string{"--host-url", url}, token)...)
		_, own, _ := strings.Cut(said, "read from here and not by the service")
		wantSaid(t, own, append(hidden, "It shows the same list")...)
	}

	// What the role does show is still compared.
	addGuestWith(w, pvesim.QEMU, 160, nil)
	archive = addBackupOf(w, 160)
	changed, gone := request("--qemu", "160"), request("--class", "backup-delete", "--node", "pve1", "--volume", archive)
	w.Sim.AddSnapshot(160, "new", "")
	w.Sim.DropVolume("pve1", archive)
	noticed := [][]string{changed}
	if release == "9.2" {
		noticed = append(noticed, gone)
	}
	for _, approve := range noticed {
		said, _ := runs(t, slices.Concat(approve, []string{"--host-url", url}, token)...)
		wantSaid(t, said, "nothing is signed")
	}
}

func TestDoctorMissesTheRightToRollRunningGuestsBack(t *testing.T) {
	w := newDoctorWorld(t)
	replaceIn(w, "policy.yaml", `guest-stop\]`, "snapshot-rollback]")
	setUpByDoctor(w)
	doctor := []string{"doctor", "--config", w.Path(config.FileName)}

	const missing = "roll a running guest back"
	if said := mustRun(t, doctor...); strings.Contains(said, missing) {
		t.Errorf("with all rights: got\n%s", said)
	}

	w.Sim.AddRole("WritServiceGuests", "VM.Allocate", "VM.Audit", "VM.Backup", "VM.Config.Disk", "VM.Config.Options", "VM.Snapshot.Rollback")
	wantSaid(t, mustRun(t, doctor...), "VM.PowerMgmt", missing)
}

var wantSaid = checktest.Mentions
