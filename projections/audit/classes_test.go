package audit_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
)

// A deed is a sound op of some class.
type deed struct {
	name     string
	in       op.Intent
	expect   signedop.Expect // none of a benign class
	facts    op.Facts
	observed op.Observed
	request  op.Request
	task     string // its type and id
	found    string // the evidence of its end
}

const (
	uuid105    = "5c6f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4e5f"
	digest107  = "da39a3ee5e6b4b0d3255bfef95601890afd80709"
	archive105 = "backups:backup/vzdump-qemu-105-2026_11_01-02_00_00.vma.zst"
	archive107 = "backups:backup/vzdump-lxc-107-2026_11_01-02_00_00.tar.zst"
	madeAt     = int64(1793498400) // 2026-11-01T02:00:00Z
)

func secondsOf(t int64) *int64 { return &t }

func ptr[T any](v T) *T { return &v }

// machine and container are deeds on the two guests.
func machine(c op.Class, p op.Params) deed {
	return deed{
		in: op.Intent{Class: c, Target: target(105), Params: p}, facts: facts(), observed: observed(105),
		expect: signedop.Expect{Name: "web-3", SMBIOSUUID: uuid105, Volumes: []string{"local-lvm:vm-105-disk-0"}},
	}
}

func container(c op.Class, p op.Params) deed {
	return deed{
		in:    op.Intent{Class: c, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 107}}, Params: p},
		facts: op.Facts{Found: true, Node: "pve1", Name: "cache", Pool: "test", Tags: []string{"old"}, Storages: []string{"local-lvm"}},
		observed: op.Observed{
			Found: true, Node: "pve1", Type: op.LXC, VMID: 107, Name: "cache", Digest: digest107, MACs: []string{"BC:24:11:00:00:07"},
			Volumes: []string{"local-lvm:vm-107-disk-0"}, Status: "stopped", NodeOnline: true, Quorate: true,
		},
		expect: signedop.Expect{
			Name: "cache", MACs: []string{"BC:24:11:00:00:07"}, Volumes: []string{"local-lvm:vm-107-disk-0"}, Digest: digest107,
		},
	}
}

// onNode returns a deed on a target that is no guest.
func onNode(c op.Class, t op.Target, storage string) deed {
	return deed{
		in:       op.Intent{Class: c, Target: t},
		facts:    op.Facts{Found: true, Node: "pve1", Storages: []string{storage}},
		observed: op.Observed{Found: true, Node: "pve1", NodeOnline: true, Quorate: true},
	}
}

func ofPool(p op.Pool, query string) deed {
	d := onNode(op.StorageWipe, op.Target{Node: "pve1", Pool: &p}, p.Name)
	d.expect.Pool = &signedop.PoolExpect{Size: 1 << 40, Members: []string{"/dev/sdb", "/dev/sdc"}}
	d.observed.Pool = &op.PoolSeen{Pool: p, Size: 1 << 40, Members: []string{"/dev/sdb", "/dev/sdc"}}
	d.request = op.Request{Method: "DELETE", Path: "/nodes/pve1/disks/" + string(p.Kind) + "/" + p.Name, Query: query}
	d.task, d.found = map[op.PoolKind]string{
		op.ZFS: "zfsremove:tank", op.LVM: "lvmremove:tank", op.LVMThin: "lvmthinremove:vg1-tank", op.Directory: "dirremove:tank",
	}[p.Kind], "the node lists no such pool"
	return d
}

// deeds returns one deed for each class and kind of target.
func deeds() []deed {
	var all []deed
	add := func(name string, d deed, method, path, query, task, found string) {
		d.name, d.request, d.task, d.found = name, op.Request{Method: method, Path: path, Query: query}, task, found
		all = append(all, d)
	}
	const vm, ct = "/nodes/pve1/qemu/105", "/nodes/pve1/lxc/107"
	running := func(d deed) deed { d.observed.Status = "running"; return d }

	add("guest-destroy of qemu", machine(op.GuestDestroy, op.Params{Purge: ptr(true)}),
		"DELETE", vm, "purge=1", "qmdestroy:105", "no guest of the expected identity exists")
	add("guest-destroy of lxc", running(container(op.GuestDestroy, op.Params{Force: ptr(true)})),
		"DELETE", ct, "force=1", "vzdestroy:107", "no guest of the expected identity exists")

	d := machine(op.RestoreOverwrite, op.Params{Archive: archive105, Storage: "local-lvm", Unique: ptr(false)})
	d.expect.Archive = &signedop.VolumeExpect{Size: 1 << 30, CTime: secondsOf(madeAt)}
	d.observed.Archive = &op.VolumeSeen{ID: archive105, Size: 1 << 30, CTime: madeAt, Content: "backup", VMID: 105}
	add("restore-overwrite of qemu", d, "POST", "/nodes/pve1/qemu",
		"archive=backups%3Abackup%2Fvzdump-qemu-105-2026_11_01-02_00_00.vma.zst&force=1&storage=local-lvm&unique=0&vmid=105",
		"qmrestore:105", "the configuration is not the one of before")
	d = container(op.RestoreOverwrite, op.Params{Archive: archive107, Storage: "local-lvm"})
	d.expect.Archive = &signedop.VolumeExpect{Size: 1 << 30}
	d.observed.Archive = &op.VolumeSeen{ID: archive107, Size: 1 << 30, Content: "backup", VMID: 107}
	add("restore-overwrite of lxc", d, "POST", "/nodes/pve1/lxc",
		"force=1&ostemplate=backups%3Abackup%2Fvzdump-lxc-107-2026_11_01-02_00_00.tar.zst&restore=1&storage=local-lvm&vmid=107",
		"vzrestore:107", "the configuration is not the one of before")

	snap := func(d deed) deed {
		d.in.Params.Snapshot = "before"
		d.expect.Snapshot = &signedop.SnapshotExpect{Time: madeAt}
		d.observed.Snapshot = &op.SnapshotSeen{Name: "before", Time: madeAt}
		return d
	}
	add("snapshot-rollback of qemu", snap(running(machine(op.SnapshotRollback, op.Params{}))), "POST",
		vm+"/snapshot/before/rollback", "", "qmrollback:105", "its state comes from the snapshot")
	add("snapshot-rollback of lxc", snap(container(op.SnapshotRollback, op.Params{})), "POST",
		ct+"/snapshot/before/rollback", "", "vzrollback:107", "its state comes from the snapshot")
	add("snapshot-delete of qemu", snap(machine(op.SnapshotDelete, op.Params{})),
		"DELETE", vm+"/snapshot/before", "", "qmdelsnapshot:105", "the snapshot is gone")
	add("snapshot-delete of lxc", snap(container(op.SnapshotDelete, op.Params{})),
		"DELETE", ct+"/snapshot/before", "", "vzdelsnapshot:107", "the snapshot is gone")

	d = onNode(op.VolumeDelete, op.Target{Node: "pve1", Volume: "local-lvm:vm-300-disk-0"}, "local-lvm")
	d.expect.Volume = &signedop.VolumeExpect{Size: 1 << 30, CTime: secondsOf(madeAt)}
	d.observed.Volume = &op.VolumeSeen{ID: "local-lvm:vm-300-disk-0", Size: 1 << 30, CTime: madeAt, Content: "images", VMID: 300}
	add("volume-delete", d, "DELETE", "/nodes/pve1/storage/local-lvm/content/local-lvm:vm-300-disk-0",
		"", "imgdel:300@local-lvm", "the storage does not list it any more")
	d = onNode(op.BackupDelete, op.Target{Node: "pve1", Volume: archive105}, "backups")
	d.expect.Volume = &signedop.VolumeExpect{Size: 1 << 30, CTime: secondsOf(madeAt)}
	d.observed.Volume = &op.VolumeSeen{ID: archive105, Size: 1 << 30, CTime: madeAt, Content: "backup", VMID: 105}
	add("backup-delete", d, "DELETE", "/nodes/pve1/storage/backups/content/"+archive105,
		"", "imgdel:105@backups", "the storage does not list it any more")
	d.in.Class, d.in.Params.SetAside, d.expect = op.BackupProtect, string(setAside), signedop.Expect{}
	line := url.QueryEscape("Protected by writ (1f2e3d4c): the policy only lets its guest be destroyed with this backup.")
	add("backup-protect", d, "PUT", "/nodes/pve1/storage/backups/content/"+archive105,
		"notes="+line+"&protected=1", "", "the storage lists the backup as protected")

	for _, p := range []op.Pool{{Kind: op.ZFS, Name: "tank"}, {Kind: op.LVM, Name: "tank"}, {Kind: op.Directory, Name: "tank"}} {
		d = ofPool(p, "")
		d.name = "storage-wipe of " + string(p.Kind)
		all = append(all, d)
	}
	d = ofPool(op.Pool{Kind: op.LVMThin, Name: "tank", VolumeGroup: "vg1"}, "cleanup-config=1&cleanup-disks=0&volume-group=vg1")
	d.name, d.in.Params = "storage-wipe of lvmthin", op.Params{CleanupConfig: ptr(true), CleanupDisks: ptr(false)}
	d.observed.Pool.Storages = []string{"tank"}
	all = append(all, d)
	d = onNode(op.StorageWipe, op.Target{Node: "pve1", Disk: "/dev/sdd"}, "sdd")
	d.expect.Disk = &signedop.DiskExpect{Serial: "S4EWNX0M", Model: "Samsung_870", Size: 1 << 40}
	d.observed.Disk = &op.DiskSeen{
		Path: "/dev/sdd", Serial: "S4EWNX0M", WWN: "0x5002538e", Model: "Samsung_870",
		Size: 1 << 40, Holds: []string{"/dev/sdd GPT", "/dev/sdd1 ext4"},
	}
	add("storage-wipe of a disk", d, "PUT", "/nodes/pve1/disks/wipedisk", "disk=%2Fdev%2Fsdd",
		"wipedisk:sdd", "nothing is found on the disk")

	add("snapshot-create of qemu", running(machine(op.SnapshotCreate, op.Params{Snapshot: "before"})),
		"POST", vm+"/snapshot", "snapname=before", "qmsnapshot:105", "the snapshot is there")
	add("snapshot-create of lxc", container(op.SnapshotCreate, op.Params{Snapshot: "before"}),
		"POST", ct+"/snapshot", "snapname=before", "vzsnapshot:107", "the snapshot is there")
	add("backup-create of qemu", running(machine(op.BackupCreate, op.Params{Storage: "backups"})), "POST",
		"/nodes/pve1/vzdump", "mode=snapshot&remove=0&storage=backups&vmid=105", "vzdump:105", "the backup is listed")
	add("backup-offline of qemu", running(machine(op.BackupOffline, op.Params{Storage: "backups"})), "POST", "/nodes/pve1/vzdump",
		"compress=zstd&mode=stop&notes-template=%7B%7Bguestname%7D%7D&remove=0&storage=backups&vmid=105",
		"vzdump:105", "the backup is listed")
	add("backup-offline of lxc", running(container(op.BackupOffline, op.Params{Storage: "backups"})), "POST", "/nodes/pve1/vzdump",
		"compress=zstd&mode=stop&notes-template=%7B%7Bguestname%7D%7D&remove=0&storage=backups&vmid=107",
		"vzdump:107", "the backup is listed")
	add("backup-create of lxc", container(op.BackupCreate, op.Params{Storage: "backups"}), "POST",
		"/nodes/pve1/vzdump", "mode=snapshot&remove=0&storage=backups&vmid=107", "vzdump:107", "the backup is listed")
	ordered := op.Params{SetAside: string(setAside), Digest: optest.Digest}
	for _, d := range []deed{
		machine(op.GuestSetAside, ordered), container(op.GuestSetAside, ordered),
		machine(op.GuestKeep, ordered), container(op.GuestKeep, ordered),
	} {
		guest, path, mark := d.in.Target.Guest, vm, ""
		if guest.Type == op.LXC {
			path, mark = ct, " writ-id:"+string(setAside)
		}
		query := url.Values{"digest": {optest.Digest}, "description": {"Kept by writ (1f2e3d4c)."}, "delete": {"protection"}}
		if d.in.Class == op.GuestSetAside {
			d.in.Params.Day = "2027-01-06"
			line := fmt.Sprintf("In writ's recycle bin (1f2e3d4c), can be destroyed from 2027-01-06 on. To keep it: writ keep --%s %d.%s",
				guest.Type, guest.VMID, mark)
			query = url.Values{"digest": {optest.Digest}, "description": {line}, "protection": {"1"}, "onboot": {"0"}}
		}
		d.observed.Digest, d.observed.Protection = optest.Digest, d.in.Class == op.GuestKeep
		add(fmt.Sprintf("%s of %s", d.in.Class, guest.Type), d, "PUT",
			path+"/config", query.Encode(), "", "the host has confirmed the change")
	}
	all = append(all, plainDeeds(all)...)
	slices.SortFunc(all, func(a, b deed) int { return strings.Compare(a.name, b.name) })
	return all
}

// plainDeeds returns deeds of classes that act on a guest alone, made from their descriptions. The audit judges them by its
// own rules.
func plainDeeds(told []deed) []deed {
	var all []deed
	for _, c := range optest.Classes() {
		if !c.ActsOnGuest() || slices.ContainsFunc(told, func(d deed) bool { return d.in.Class == c }) {
			continue
		}
		for _, d := range []deed{machine(c, op.Params{}), container(c, op.Params{})} {
			guest := d.in.Target.Guest
			r, acts := d.in.About().Requests[d.in.Target.Kind()]
			if !acts {
				continue
			}
			vmid := strconv.Itoa(guest.VMID)
			d.name, d.task, d.found = string(c), r.Task+":"+vmid, "the task ended with OK"
			if len(d.in.About().Requests) > 1 {
				d.name += " of " + string(guest.Type)
			}
			d.request = op.Request{Method: r.Method, Path: strings.NewReplacer("{node}", "pve1", "{vmid}", vmid).Replace(r.Path)}
			if _, takes := d.in.About().Param("timeout", d.in.Target.Kind()); takes && guest.Type == op.LXC {
				d.in.Params.Timeout, d.request.Query = ptr(30), "timeout=30"
			}
			if d.observed.Status = enginetest.StatusFor(c); d.in.About().Requires(class.Running) {
				d.expect.Run = &signedop.RunExpect{Started: madeAt, PID: 4711}
				d.observed.NodeTime, d.observed.Uptime, d.observed.PID = madeAt+600, 600, 4711
			}
			all = append(all, d)
		}
	}
	return all
}

// everyClass is a policy that lets alice and bob together order every class, and terraform the benign ones alone.
func everyClass() gate.PolicyDocument {
	doc := policyDocument("100-199")
	on := gate.On{VMIDs: []string{"100-199"}, Storages: []string{"local-lvm", "backups", "tank", "sdd"}}
	operator := doc.Roles["operator"]
	operator.Allow, doc.Benign = []gate.Rule{{On: on}}, []gate.BenignRule{{Callers: []string{"terraform"}, On: gate.On{VMIDs: on.VMIDs}}}
	for _, c := range op.Orderable() {
		if c.Benign() {
			doc.Benign[0].Classes = append(doc.Benign[0].Classes, c)
		} else {
			operator.Allow[0].Classes = append(operator.Allow[0].Classes, c)
		}
	}
	doc.Roles["operator"] = operator
	operator.Allow = []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: on, Undo: "14d"}}
	if !op.GuestDestroy.Benign() {
		doc.Roles["recycler"] = operator
	}
	return doc
}

// A telling records the events of a deed. Tests forge them before.
type telling struct {
	*story

	deed
}

func (r *record) telling(d deed) *telling {
	if d.in.Class.OrderedBy() != "" {
		r.asksToDestroy(d)
	}
	return r.tellingAlone(d)
}

// tellingAlone records no request for the deed.
func (r *record) tellingAlone(d deed) *telling {
	t := &telling{story: r.story(d.name, 105), deed: d}
	t.doc.Class, t.doc.Target, t.doc.Params, t.doc.Expect = d.in.Class, d.in.Target, d.in.Params, d.expect
	t.doc.Reason = "OPS-124: " + d.name
	return t
}

// asksToDestroy records the request for which a guest is put into the recycle bin, or kept.
func (r *record) asksToDestroy(d deed) {
	r.t.Helper()
	if r.epoch == 0 {
		r.takeOver("node-a")
	}
	if d.in.Target.Guest == nil {
		guest := machine(op.GuestDestroy, op.Params{})
		d.in.Target, d.expect = guest.in.Target, guest.expect
	}
	f := &filed{story: r.story("request for "+d.name, d.in.Target.Guest.VMID)}
	f.doc.Target, f.doc.Expect, f.doc.SetAside, f.doc.Role = d.in.Target, d.expect, setAside, "recycler"
	payload, err := f.doc.Encode()
	if err != nil {
		r.t.Fatal(err)
	}
	f.tell(&request.Made{
		Header: f.header(), AskedBy: "terraform", RequestedBy: "alice", Document: payload,
		DocumentSHA256: op.DigestOf(payload), PolicySerial: r.serial,
	})
	if d.in.Class == op.GuestKeep {
		f.record.put(f.doc.Nonce, &op.Voided{
			Header: op.Header{
				Nonce: f.doc.Nonce, Agent: "lab", Instance: f.agents, Epoch: f.epoch, At: f.tick(),
			}, Reason: "needed", VoidedBy: "terraform",
		})
	}
}

func (s *telling) started() *op.Started {
	s.t.Helper()
	if !s.in.Class.Benign() {
		e := s.story.started()
		e.Facts = s.facts
		return e
	}
	asked, err := op.Marshal(s.in)
	if err != nil {
		s.t.Fatal(err)
	}
	s.attempt++
	claim := op.Claim{1, byte(s.attempt)}
	s.opID = op.OpID(s.doc.Nonce, s.attempt, claim)
	return &op.Started{
		Header: s.header(), Claim: claim, Intent: s.in, PayloadSHA256: op.DigestOf(asked), Keyless: true,
		PolicySerial: s.serial, Facts: s.facts, SubmittedBy: "terraform",
	}
}

func (s *telling) launching() *op.Launching {
	return &op.Launching{
		Header: s.header(), Node: "pve1", Credential: s.credential(), Request: s.request,
		Observed: s.observed, PolicySerial: s.serial, Facts: s.facts,
	}
}

// credential is the attempt's own token, or root for wiping a disk.
func (s *telling) credential() string {
	if s.in.Target.Disk != "" {
		return "root@pam"
	}
	return "writ@pve!w-" + string(s.doc.Nonce[:8]) + "-1"
}

func (s *telling) running() *op.TaskRunning {
	if s.task == "" {
		return &op.TaskRunning{Header: s.header()}
	}
	return &op.TaskRunning{Header: s.header(), UPID: "UPID:pve1:0000ABCD:00ABCDEF:68A60E01:" + s.task + ":" + s.credential() + ":"}
}

func (s *telling) done() {
	s.t.Helper()
	s.put(s.started()).put(s.launching()).put(s.running()).put(&op.Succeeded{
		Header: s.header(), ExitStatus: "OK", Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{s.found}},
	})
}

// allDone returns a ledger with a sound op of every class.
func allDone(t testing.TB) *record {
	t.Helper()
	r := newRecord(t)
	r.load(everyClass())
	for _, d := range deeds() {
		r.telling(d).done()
	}
	return r
}

func TestEveryClassHasADeed(t *testing.T) {
	told := make(map[op.Class]map[string]bool)
	for _, d := range deeds() {
		if told[d.in.Class] == nil {
			told[d.in.Class] = make(map[string]bool)
		}
		if g := d.in.Target.Guest; g != nil {
			told[d.in.Class][string(g.Type)] = true
		}
	}
	for _, c := range optest.Classes() {
		types := 0
		for on := range c.On(op.Target{}).Requests {
			if on.IsGuest() {
				types++
			}
		}
		if told[c] == nil || len(told[c]) != types {
			t.Errorf("deeds(): of %s it has those on guests of the types %v, want one for each type that the class acts on (%d)",
				c, slices.Sorted(maps.Keys(told[c])), types)
		}
	}
}

func TestVerifyEveryClass(t *testing.T) {
	r := verify(t, allDone(t).memory, audit.Options{})
	n := uint64(len(deeds()))
	if !r.Sound || r.Counts.Claims != n || r.Counts.LaunchDecisions != n || r.Counts.Ops.Succeeded != n || len(r.NotRerun) != 0 {
		t.Errorf("got sound %t, counts %+v, not rerun %v, findings %+v; want all %d ops decided again",
			r.Sound, r.Counts, r.NotRerun, r.Findings, n)
	}
}

// Each class has its own golden file, without positions, so that a new class changes no other file.
func TestWhyOfEveryClass(t *testing.T) {
	position := regexp.MustCompile(`position \d+`)
	for _, d := range deeds() {
		t.Run(d.name, func(t *testing.T) {
			r := newRecord(t)
			r.load(everyClass())
			r.telling(d).done()
			s, err := audit.Why(context.Background(), audit.NewStoreReader(r.memory), string(nonce(d.name)))
			if err != nil {
				t.Fatal(err)
			}
			var text bytes.Buffer
			if err := s.WriteText(&text); err != nil {
				t.Fatal(err)
			}
			if len(s.Findings) != 0 {
				t.Errorf("findings %+v, want none", s.Findings)
			}
			golden.Compare(t, "testdata/why-class-"+strings.ReplaceAll(d.name, " ", "-")+".txt",
				position.ReplaceAll(text.Bytes(), []byte("position …")))
		})
	}
}

func TestForgedEventsOfEveryClass(t *testing.T) {
	slowtest.OnlyInCI(t)
	type forgery struct {
		on    func(deed) bool // which deeds it can be done to
		claim func(*op.Started)
		l     func(*op.Launching)
		kind  audit.Kind
		says  string
	}
	benign := func(d deed) bool { return d.in.Class.Benign() }
	guest := func(d deed) bool { return d.in.Target.Guest != nil }
	is := func(classes ...op.Class) func(deed) bool {
		return func(d deed) bool { return slices.Contains(classes, d.in.Class) }
	}
	snapshots, volumes := is(op.SnapshotRollback, op.SnapshotDelete), is(op.VolumeDelete, op.BackupDelete)
	runs := is(op.GuestStop, op.GuestShutdown, op.GuestReboot)
	pool := func(d deed) bool { return d.in.Target.Pool != nil }
	disk := func(d deed) bool { return d.in.Target.Disk != "" }
	scoped := func(d deed) bool { return !guest(d) && !benign(d) } // by its storage
	all := func(deed) bool { return true }
	observed := func(change func(*op.Observed)) func(*op.Launching) {
		return func(l *op.Launching) { change(&l.Observed) }
	}
	tests := map[string]forgery{
		// The claim.
		"another payload's digest": {
			benign, func(e *op.Started) { e.PayloadSHA256 = op.DigestOf([]byte("x")) }, nil, audit.DecisionDiffers, "benign",
		},
		"the digest of an intent with other params": {
			is(op.SnapshotCreate), func(e *op.Started) { e.Intent.Params.Snapshot = "other" }, nil, audit.DecisionDiffers, "benign",
		},
		"a caller that no rule names": {
			benign, func(e *op.Started) { e.SubmittedBy = "ci" }, nil, audit.DecisionDiffers, "not-permitted",
		},
		"a caller without a token": {
			benign, func(e *op.Started) { e.SubmittedBy = gate.Tokenless }, nil, audit.DecisionDiffers, "not-permitted",
		},
		"no caller": {
			benign, func(e *op.Started) { e.SubmittedBy = "" }, nil, audit.DecisionDiffers, "not-permitted",
		},
		"a guest that no rule grants": {
			func(d deed) bool { return benign(d) && guest(d) }, outOfScope, nil, audit.DecisionDiffers, "not-permitted",
		},
		"a keyless op that says it was signed": {
			benign, func(e *op.Started) { e.Keyless = false }, nil, audit.DecisionDiffers, "signed under policy 1",
		},
		"a keyless op with signers": {
			benign, func(e *op.Started) { e.Signers = []op.Signer{{Person: "alice", Key: "SHA256:x"}} },
			nil, audit.DecisionDiffers, "benign",
		},
		"a signed op that claims to need no signature": {
			func(d deed) bool { return !benign(d) }, func(e *op.Started) { e.Keyless = true },
			nil, audit.DecisionDiffers, "benign under policy 1",
		},

		// The request.
		"a request of another class": {all, nil, func(l *op.Launching) {
			l.Request = op.Request{Method: "POST", Path: "/nodes/pve1/qemu/105/clone", Query: "newid=200"}
		}, audit.RequestDiffers, "clone"},
		"another method": {all, nil, func(l *op.Launching) { l.Request.Method = "PATCH" }, audit.RequestDiffers, "PATCH"},
		"another path":   {all, nil, func(l *op.Launching) { l.Request.Path += "9" }, audit.RequestDiffers, "was ordered"},
		"a parameter more": {
			all, nil, func(l *op.Launching) { l.Request.Query += "&skiplock=1" }, audit.RequestDiffers, "skiplock=1",
		},
		"parameters that are none": {all, nil, func(l *op.Launching) { l.Request.Query = "%zz" }, audit.RequestDiffers, "%zz"},
		"no parameters": {
			func(d deed) bool { return d.request.Query != "" }, nil,
			func(l *op.Launching) { l.Request.Query = "" }, audit.RequestDiffers, "was ordered",
		},
		"another node": {all, nil, func(l *op.Launching) { l.Node = "pve2" }, audit.RequestDiffers, "pve2"},
		"root's login, for no disk": {
			func(d deed) bool { return !disk(d) }, nil, func(l *op.Launching) { l.Credential = "root@pam" },
			audit.RequestDiffers, "sent as root@pam",
		},
		"a disk, not by root": {
			disk, nil, func(l *op.Launching) { l.Credential = "writ@pve!w-1" }, audit.RequestDiffers, "sent as writ@pve!w-1",
		},
		"a backup that stops the guest": {is(op.BackupCreate), nil, func(l *op.Launching) {
			l.Request.Query = strings.Replace(l.Request.Query, "mode=snapshot", "mode=stop", 1)
		}, audit.RequestDiffers, "mode=stop"},
		"a backup that removes earlier ones": {is(op.BackupCreate), nil, func(l *op.Launching) {
			l.Request.Query = strings.Replace(l.Request.Query, "remove=0", "remove=1", 1)
		}, audit.RequestDiffers, "remove=1"},
		"a snapshot with the memory": {
			is(op.SnapshotCreate), nil, func(l *op.Launching) { l.Request.Query += "&vmstate=1" }, audit.RequestDiffers, "vmstate=1",
		},

		// The observation.
		"not found": {
			all, nil, observed(func(o *op.Observed) { o.Found = false }), audit.ExpectationUnmet, "not found",
		},
		"not online": {
			all, nil, observed(func(o *op.Observed) { o.NodeOnline = false }), audit.ExpectationUnmet, "not online",
		},
		"not quorate": {
			all, nil, observed(func(o *op.Observed) { o.Quorate = false }), audit.ExpectationUnmet, "not quorate",
		},
		"another guest": {guest, nil, observed(func(o *op.Observed) { o.VMID = 109 }), audit.ExpectationUnmet, "109"},
		"another run of the guest": {
			runs, nil, observed(func(o *op.Observed) { o.Uptime = 200 }), audit.ExpectationUnmet, "running since 2026-11-01T02:06:40Z",
		},
		"another process of the guest": {
			runs, nil, observed(func(o *op.Observed) { o.PID = 4712 }), audit.ExpectationUnmet, "process 4712",
		},
		"a snapshot of another time": {
			snapshots, nil, observed(func(o *op.Observed) { o.Snapshot.Time++ }), audit.ExpectationUnmet, "snapshot of 1793498401",
		},
		"a snapshot of another name": {
			snapshots, nil, observed(func(o *op.Observed) { o.Snapshot.Name = "other" }), audit.ExpectationUnmet, "snapshot other",
		},
		"a snapshot that is incomplete": {
			snapshots, nil, observed(func(o *op.Observed) { o.Snapshot.State = "delete" }), audit.ExpectationUnmet, "state delete",
		},
		"no snapshot": {
			snapshots, nil, observed(func(o *op.Observed) { o.Snapshot = nil }), audit.ExpectationUnmet, "not there",
		},
		"a snapshot that was there": {
			is(op.SnapshotCreate), nil, observed(func(o *op.Observed) { o.Snapshot = &op.SnapshotSeen{Name: "before"} }),
			audit.ExpectationUnmet, "there is one",
		},
		"an archive of another size": {
			is(op.RestoreOverwrite), nil, observed(func(o *op.Observed) { o.Archive.Size++ }),
			audit.ExpectationUnmet, "archive size 1073741825",
		},
		"an archive of another time": {
			is(op.RestoreOverwrite), nil, observed(func(o *op.Observed) { o.Archive.CTime++ }), audit.ExpectationUnmet, "archive time",
		},
		"another archive": {
			is(op.RestoreOverwrite), nil, observed(func(o *op.Observed) { o.Archive.ID += "x" }),
			audit.ExpectationUnmet, "archive backups:",
		},
		"no archive": {
			is(op.RestoreOverwrite), nil, observed(func(o *op.Observed) { o.Archive = nil }), audit.ExpectationUnmet, "archive not there",
		},
		"a volume of another size": {
			volumes, nil, observed(func(o *op.Observed) { o.Volume.Size++ }), audit.ExpectationUnmet, "volume size 1073741825",
		},
		"a volume of another time": {
			volumes, nil, observed(func(o *op.Observed) { o.Volume.CTime = 0 }), audit.ExpectationUnmet, "volume time 0",
		},
		"another volume": {
			volumes, nil, observed(func(o *op.Observed) { o.Volume.ID += "x" }), audit.ExpectationUnmet, "volume ",
		},
		"no volume": {
			volumes, nil, observed(func(o *op.Observed) { o.Volume = nil }), audit.ExpectationUnmet, "volume not there",
		},
		"a volume in use": {
			volumes, nil, observed(func(o *op.Observed) { o.Volume.Users = []string{"qemu/105 scsi0"} }),
			audit.ExpectationUnmet, "used by qemu/105 scsi0",
		},
		"a protected backup": {
			is(op.BackupDelete), nil, observed(func(o *op.Observed) { o.Volume.Protected = true }), audit.ExpectationUnmet, "protected",
		},
		"a volume that is a backup": {
			is(op.VolumeDelete), nil, observed(func(o *op.Observed) { o.Volume.Content = "backup" }),
			audit.ExpectationUnmet, "it holds backup",
		},
		"a backup that is none": {
			is(op.BackupDelete), nil, observed(func(o *op.Observed) { o.Volume.Content = "iso" }), audit.ExpectationUnmet, "it holds iso",
		},
		"a pool of another size": {
			pool, nil, observed(func(o *op.Observed) { o.Pool.Size++ }), audit.ExpectationUnmet, "pool size 1099511627777",
		},
		"a pool on other disks": {
			pool, nil, observed(func(o *op.Observed) { o.Pool.Members = []string{"/dev/sdx"} }), audit.ExpectationUnmet, "/dev/sdx",
		},
		"another pool": {
			pool, nil, observed(func(o *op.Observed) { o.Pool.Name = "rpool" }), audit.ExpectationUnmet, "pool not there",
		},
		"a pool in use": {
			pool, nil, observed(func(o *op.Observed) { o.Pool.Users = []string{"qemu/105"} }), audit.ExpectationUnmet, "used by qemu/105",
		},
		"a storage on the pool": {
			func(d deed) bool { return pool(d) && d.in.Params.CleanupConfig == nil }, nil,
			observed(func(o *op.Observed) { o.Pool.Storages = []string{"vms"} }), audit.ExpectationUnmet, "vms",
		},
		"another disk": {
			disk, nil, observed(func(o *op.Observed) { o.Disk.Serial = "X" }), audit.ExpectationUnmet, "disk serial X",
		},
		"a disk of another size": {disk, nil, observed(func(o *op.Observed) { o.Disk.Size++ }), audit.ExpectationUnmet, "disk size"},
		"a disk of another model": {
			disk, nil, observed(func(o *op.Observed) { o.Disk.Model = "ST4000" }), audit.ExpectationUnmet, "disk model ST4000",
		},
		"a disk in use": {
			disk, nil, observed(func(o *op.Observed) { o.Disk.Used = "LVM" }), audit.ExpectationUnmet, "used for LVM",
		},
		"something else on another node": {func(d deed) bool { return !guest(d) }, nil, func(l *op.Launching) {
			l.Node, l.Observed.Node = "pve2", "pve2"
			l.Request.Path = strings.Replace(l.Request.Path, "pve1", "pve2", 1)
		}, audit.ExpectationUnmet, "node pve2"},
		"a launch by facts out of scope": {
			scoped, nil, func(l *op.Launching) { l.Facts.Storages = []string{"rpool"} }, audit.LaunchNotAllowed, "out-of-scope",
		},
		"a launch without facts": {
			scoped, nil, func(l *op.Launching) { l.Facts = op.Facts{} }, audit.LaunchNotAllowed, "no such target",
		},
	}
	for name, f := range tests {
		t.Run(name, func(t *testing.T) {
			done := 0
			for _, d := range deeds() {
				if !f.on(d) {
					continue
				}
				done++
				forged(t, d, f.claim, f.l, f.kind, f.says)
			}
			if done == 0 {
				t.Error("no deed that it can be done to")
			}
		})
	}
}

// The audit has its own rules. They must match the conditions in domain/class.
func TestAuditNeedsWhatClassesNeed(t *testing.T) {
	forced := func(p op.Params) bool { return p.Force != nil }
	for name, tt := range map[string]struct {
		change func(*op.Observed)
		any    []class.Condition    // what does not hold then
		unless func(op.Params) bool // the order sees to it
		says   string
	}{
		"locked": {
			func(o *op.Observed) { o.Lock = "backup" }, []class.Condition{class.Unlocked, class.UnlockedOrAsleep}, nil, "lock backup",
		},
		"protected": {
			func(o *op.Observed) { o.Protection = true }, []class.Condition{class.Unprotected}, nil, "protected",
		},
		"managed by HA": {
			func(o *op.Observed) { o.HAManaged = true }, []class.Condition{class.OutsideHA, class.IdleInHA}, nil, "HA manages it",
		},
		"HA is about to start it": {
			func(o *op.Observed) { o.HAManaged, o.HAState = true, "started" },
			[]class.Condition{class.OutsideHA, class.IdleInHA},
			nil, "HA manages it",
		},
		"a template": {
			func(o *op.Observed) { o.Template = true },
			[]class.Condition{class.NoTemplateToStart, class.NoTemplateToChange},
			nil, "template",
		},
		"running": {
			func(o *op.Observed) { o.Status = "running" },
			[]class.Condition{class.Stopped, class.NotRunning, class.Asleep},
			forced, "running",
		},
		"stopped": {
			func(o *op.Observed) { o.Status = "stopped" }, []class.Condition{class.Running, class.Asleep}, nil, "stopped",
		},
		"with clones": {
			func(o *op.Observed) { o.Clones = []string{"lvm:vm-9-disk-0"} }, []class.Condition{class.NoClones}, nil, "vm-9-disk-0",
		},
		"another guest uses its disks": {
			func(o *op.Observed) { o.Users = []string{"qemu/106 scsi1"} },
			[]class.Condition{class.DisksNotShared},
			nil, "used by qemu/106 scsi1",
		},
		"replicated": {
			func(o *op.Observed) { o.Replication = []string{"105-0 to pve2"} },
			[]class.Condition{class.NotReplicated},
			func(p op.Params) bool { return p.Purge != nil }, "105-0 to pve2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			found := 0
			for _, d := range deeds() {
				if d.in.Target.Guest == nil {
					continue
				}
				change := func(l *op.Launching) { tt.change(&l.Observed) }
				if slices.ContainsFunc(tt.any, d.in.About().Requires) && (tt.unless == nil || !tt.unless(d.in.Params)) {
					found++
					forged(t, d, nil, change, audit.ExpectationUnmet, tt.says)
				} else if rep := changed(t, d, nil, change); !rep.Sound {
					t.Errorf("%s: findings %+v, and its description does not need that", d.name, rep.Findings)
				}
			}
			if found == 0 {
				t.Error("no class needs that")
			}
		})
	}
}

func TestAuditAcceptsGuestThatHAKeepsStopped(t *testing.T) {
	for _, d := range deeds() {
		if !d.in.About().Requires(class.IdleInHA) {
			continue
		}
		rep := changed(t, d, nil, func(l *op.Launching) {
			l.Observed.Status, l.Observed.HAManaged, l.Observed.HAState = "stopped", true, "stopped"
		})
		if want := d.in.Class != op.GuestDestroy || d.in.Params.Purge != nil; rep.Sound != want {
			t.Errorf("%s: got findings %+v, want sound = %t", d.name, rep.Findings, want)
		}
	}
}

// Facts leave out an incomplete list of storages. Then the observed volumes must not grant the target either.
func TestLaunchWithUnclearStorages(t *testing.T) {
	for _, d := range deeds() {
		if d.in.Class != op.GuestDestroy {
			continue
		}
		for unclear, sound := range map[string]bool{"": true, "no right": false} {
			r := newRecord(t)
			policy := everyClass()
			policy.Roles["operator"].Allow[0].On.VMIDs = nil
			r.load(policy)
			s := r.telling(d)
			l := s.put(s.started())
			announced := s.launching()
			announced.Facts.StoragesUnclear = unclear
			announced.Facts = announced.Facts.ForRecord()
			l.put(announced)
			rep := verify(t, r.memory, audit.Options{})
			if rep.Sound != sound || (!sound && rep.FindingsByKind[audit.LaunchNotAllowed] != 1) {
				t.Errorf("%s, unclear %q: sound %v, findings %+v", d.name, unclear, rep.Sound, rep.Findings)
			}
		}
	}
}

func TestTaskOfAnotherRequest(t *testing.T) {
	change := func(field int, value string) func([]string) {
		return func(f []string) { f[field] = value }
	}
	for name, forge := range map[string]func([]string){
		"of another node":       change(1, "pve2"),
		"of another type":       change(5, "qmclone"),
		"of another guest":      change(6, "999"),
		"of nothing":            change(6, ""),
		"by another token":      change(7, "writ@pve!w-stranger-1"),
		"by the token's user":   change(7, "writ@pve"),
		"that is no task's id":  change(0, "upid"),
		"with something behind": change(8, "x"),
	} {
		t.Run(name, func(t *testing.T) {
			for _, d := range deedsWithTask() {
				r := newRecord(t)
				r.load(everyClass())
				s := r.telling(d)
				s.put(s.started()).put(s.launching())
				run := s.running()
				fields := strings.Split(run.UPID, ":")
				forge(fields)
				run.UPID = strings.Join(fields, ":")
				s.put(run)
				rep := verify(t, r.memory, audit.Options{})
				want := map[audit.Kind]int{audit.TaskDiffers: 1}
				if !maps.Equal(rep.FindingsByKind, want) || rep.Findings[0].Found != run.UPID {
					t.Errorf("%s: got %+v, want one, that the task is %s", d.name, rep.Findings, run.UPID)
				}
			}
		})
	}
}

func TestAdoptedTaskOnAnotherNode(t *testing.T) {
	for _, d := range deedsWithTask() {
		r := newRecord(t)
		r.load(everyClass())
		s := r.telling(d)
		s.put(s.started()).put(s.launching())
		run := s.running()
		run.UPID, run.Adopted = strings.Replace(run.UPID, "pve1", "pve2", 1), true
		s.put(run)
		d.name += " at once"
		s = r.telling(d)
		s.put(s.started()).put(s.launching()).put(&op.TaskRunning{Header: s.header()})
		if rep := verify(t, r.memory, audit.Options{}); !rep.Sound {
			t.Errorf("%s: got %+v, want it sound", d.name, rep.Findings)
		}
	}
}

func outOfScope(e *op.Started) {
	e.Intent.Target = e.Intent.Target.Clone()
	e.Intent.Target.Guest.VMID = 300
	e.Target = e.Intent.Target
	asked, err := op.Marshal(e.Intent)
	if err != nil {
		panic(err)
	}
	e.PayloadSHA256 = op.DigestOf(asked)
}

// forged records a deed with one of its first two events changed, and expects exactly one finding.
func forged(t *testing.T, d deed, claim func(*op.Started), announce func(*op.Launching), kind audit.Kind, says string) {
	t.Helper()
	rep := changed(t, d, claim, announce)
	if want := map[audit.Kind]int{kind: 1}; !maps.Equal(rep.FindingsByKind, want) || rep.Sound {
		t.Errorf("%s: findings %+v, want one, %s", d.name, rep.Findings, kind)
		return
	}
	if f := rep.Findings[0]; !strings.Contains(f.Expected+"\n"+f.Found, says) {
		t.Errorf("%s: got %+v, want it to say %q", d.name, f, says)
	}
}

// changed audits a deed with one of its first two events changed.
func changed(t *testing.T, d deed, claim func(*op.Started), announce func(*op.Launching)) *audit.Report {
	t.Helper()
	r := newRecord(t)
	r.load(everyClass())
	s := r.telling(d)
	// Deeds share what pointers refer to.
	s.observed = cloneSeen(s.observed)
	e := s.started()
	if claim != nil {
		claim(e)
		s.put(e)
	} else {
		l := s.put(e)
		announced := s.launching()
		announce(announced)
		l.put(announced)
	}
	return verify(t, r.memory, audit.Options{})
}

func cloneSeen(o op.Observed) op.Observed {
	clone := func(v *op.VolumeSeen) *op.VolumeSeen {
		if v == nil {
			return nil
		}
		return ptr(*v)
	}
	o.Archive, o.Volume = clone(o.Archive), clone(o.Volume)
	if o.Snapshot != nil {
		o.Snapshot = ptr(*o.Snapshot)
	}
	if o.Pool != nil {
		o.Pool = ptr(*o.Pool)
	}
	if o.Disk != nil {
		o.Disk = ptr(*o.Disk)
	}
	return o
}

// Unsigned ops have no writ that could run again.
func TestWhyOfUnsignedOps(t *testing.T) {
	ends := map[string]struct {
		end  func(*telling)
		says string
	}{
		"done": {func(s *telling) { s.done() }, "it needed no signature, so another call starts another op"},
		"without effect": {
			func(s *telling) { s.put(s.started()).put(s.failed(op.KindPrecondition, op.EffectNone, "x")) }, "it can be called again",
		},
		"with an effect": {func(s *telling) {
			s.put(s.started()).put(s.launching()).put(s.failed(op.KindTaskFailed, op.EffectPartial, "x"))
		}, "failed with effect partial; another call starts another op"},
		"not yet at work": {func(s *telling) { s.put(s.started()) }, "is claimed, and nothing was sent to the host"},
	}
	for name, tt := range ends {
		t.Run(name, func(t *testing.T) {
			for _, d := range deedsWithTask() {
				if !d.in.Class.Benign() {
					continue
				}
				r := newRecord(t)
				r.load(everyClass())
				tt.end(r.telling(d))
				s, err := audit.Why(context.Background(), audit.NewStoreReader(r.memory), string(nonce(d.name)))
				if err != nil {
					t.Fatal(err)
				}
				if !strings.Contains(s.Headline, tt.says) || strings.Contains(s.Headline, "the same writ") || len(s.Findings) != 0 {
					t.Errorf("%s: got %q and %+v, want that it says %q, and no finding", d.name, s.Headline, s.Findings, tt.says)
				}
			}
		})
	}
}

func TestTodaysPolicyRefusesUnsignedOps(t *testing.T) {
	doc := everyClass()
	doc.Benign = nil
	p, err := gate.Compile(doc, 2)
	if err != nil {
		t.Fatal(err)
	}
	r, keyless := verify(t, allDone(t).memory, audit.Options{Today: p}), 0
	for _, d := range deedsWithTask() {
		if d.in.Class.Benign() {
			keyless++
		}
	}
	if want := map[string]int{"not-permitted": keyless}; !r.Sound || r.Today == nil || !maps.Equal(r.Today.ByReason, want) {
		t.Errorf("got sound %t and %+v, want it sound, and %v", r.Sound, r.Today, want)
	}
}

// deedsWithTask leaves out the classes that the host carries out at once.
func deedsWithTask() []deed {
	return slices.DeleteFunc(deeds(), func(d deed) bool { return d.task == "" })
}
