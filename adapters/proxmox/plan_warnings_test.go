package proxmox_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func warningTitles(p op.Plan) string {
	var titles []string
	for _, w := range p.Warnings() {
		titles = append(titles, w.Title)
	}
	return strings.Join(titles, " | ")
}

func TestRestoreWarnsOfTheArchiveThatIsRestored(t *testing.T) {
	const (
		disk   = "local-lvm:vm-107-disk-1,size=1G"
		advice = "A restore to a free VMID is safer"
	)
	type config = map[string]string
	saved, unsaved := config{"mp0": disk + ",mp=/photos,backup=1"}, config{"mp0": disk + ",mp=/photos"}
	for name, c := range map[string]struct {
		kind      pvesim.Kind
		then, now config
		want      string
	}{
		"complete":                   {pvesim.LXC, saved, saved, advice},
		"mount point without backup": {pvesim.LXC, unsaved, saved, "mp0 (/photos, 1 GiB) will be empty"},
		"newer mount point":          {pvesim.LXC, config{"mp0": ""}, saved, "mp0 (/photos, 1 GiB) will be gone"},
		"bind mount":                 {pvesim.LXC, config{"mp0": "/srv,mp=/srv"}, nil, advice},
		"machine's disk": {
			pvesim.QEMU, config{"scsi1": disk + ",backup=0"}, config{"scsi1": disk}, "scsi1 (1 GiB) will be detached | " + advice,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(c.kind)
			r.Sim.EditGuest(107, c.then)
			in := proxmoxtest.GuestIntent(op.RestoreOverwrite, c.kind)
			in.Params = op.Params{Archive: backupOf(r), Storage: "local-lvm"}
			r.Sim.EditGuest(107, c.now)
			backupOf(r) // a newer, complete one
			if got := warningTitles(r.Plan(in)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestRestoreWarnsOfDamagedOrForeignArchive(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	p := r.Plan(r.Restore(pvesim.QEMU).A.Intent)
	for i := range p.Remains {
		if p.Remains[i].IsRestored() {
			p.Remains[i].Verification = "failed"
		}
	}
	if got, want := warningTitles(p), "The backup is damaged | The backup is of another guest | "; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want it to begin with %q", got, want)
	}
	if got := p.Warnings()[1].Text; !regexp.MustCompile(`^It contains virtual machine "[\w-]+"\. That`).MatchString(got) {
		t.Errorf("got %q, want the other guest's name", got)
	}
}

func TestRollbackWarnsOnlyIfItRemovesTheProtection(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		r := proxmoxtest.NewClassRig(t, true)
		in := r.Fit(op.SnapshotRollback, kind)
		if got := warningTitles(r.Plan(in)); got != "" {
			t.Errorf("unprotected %s: got %q, want no warning", kind, got)
		}
		r.Sim.EditGuest(107, map[string]string{"protection": "1"})
		r.Sim.AddSnapshot(107, "protected", "")
		later := in
		later.Params.Snapshot = "protected"
		if got := warningTitles(r.Plan(later)); got != "" {
			t.Errorf("%s that is protected in the snapshot: got %q, want no warning", kind, got)
		}
		warned := r.Plan(in).RemovesProtection
		r.Order(in).Play()
		if g, _ := r.Sim.Guest(107); !warned || g.Protection {
			t.Errorf("%s: got a warning: %t, and protection: %t; want the warning, and the protection gone", kind, warned, g.Protection)
		}
	}
}
