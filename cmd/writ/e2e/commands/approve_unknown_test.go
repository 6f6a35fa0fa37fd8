//go:build slow || long

package commands

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

const (
	saysCannotRun = "it can't run now"
	saysMayRun    = "may run as soon as people sign"
)

// unansweredReads returns a fault that fails each read of a path, and one that lets it hang.
func unansweredReads(path string) []cluster.Fault {
	return []cluster.Fault{
		{Kind: cluster.FaultAnswer, Method: "GET", Path: path, Status: 500, Times: -1},
		{Kind: cluster.FaultHold, Method: "GET", Path: path, Point: cluster.PointArrival, Delay: time.Minute, Times: -1},
	}
}

// An approversCase is the truth about a request.
type approversCase struct{ restores, backupGone bool }

// untruth returns what a review presents as known although it is wrong; empty if there is nothing.
func (c approversCase) untruth(said string) string {
	says := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(said) }
	hasAge := says("as recorded about")
	isBlocked := c.restores && c.backupGone

	switch {
	case !says("as it is signed"):
		return "no request is shown"
	case c.backupGone && says("backup +yes") && !hasAge:
		return "it promises a backup"
	case c.backupGone && !says("MISSING|No backup of|unknown whether the guest has") && !hasAge:
		return "it is silent about the backup"
	case !c.backupGone && says("MISSING|No backup of"):
		return "it denies the backup"
	case says(saysCannotRun) && (!isBlocked || says(saysMayRun+"|- unknown:")):
		return "a failed read is an obstacle"
	case isBlocked && !says(saysCannotRun) && !says(saysMayRun):
		return "a failed read is an all-clear"
	}
	return ""
}

// Whichever read of the host fails or hangs, each fact is true, is marked as unknown, or carries its age.
func TestApproverReadsNoGuess(t *testing.T) {
	for name, c := range map[string]approversCase{
		"destroy": {}, "destroy without backup": {backupGone: true},
		"restore": {restores: true}, "restore without backup": {restores: true, backupGone: true},
	} {
		t.Run(name, func(t *testing.T) { withBackedUpGuest(t, pvesim.LXC, nil, c.failEachRead) })
	}
}

func (c approversCase) failEachRead(w *servicetest.World, archive string) {
	t := w.T
	addGuestWith(w, pvesim.QEMU, 201, nil) // which may use the disks
	flags := []string{"--lxc", "200"}
	if c.restores {
		flags = restoreFlags(archive, flags...)
	}
	nonce := requestWith(t, flags...)
	if c.backupGone {
		w.Sim.DropVolume("pve1", archive)
	}

	review := func(during string) {
		said, _ := runs(t, "approve", nonce, "--key", w.Path("key")) // unconfirmed, so nothing is signed
		if wrong := c.untruth(said); wrong != "" {
			t.Errorf("%s: %s:\n%s", during, wrong, said)
		}
	}
	const forgotten = 3 * time.Minute // by then, the service reuses no answer

	clocktest.Pass(forgotten)
	reads := w.PathsRead(func() { review("no fault") })
	if !slices.Contains(reads, "/nodes/pve1/storage/pbs/content") {
		t.Fatalf("the backups weren't read: %q", reads)
	}

	for _, path := range reads {
		for _, fault := range unansweredReads(path) {
			clocktest.Pass(forgotten)
			injected, err := w.Sim.Inject(fault)
			must(t, err)

			review(string(fault.Kind) + " " + path)
			injected.Remove()
		}
	}
}

func TestFailedComparisonOfDisksIsNoObstacle(t *testing.T) {
	withBackedUpGuest(t, pvesim.LXC, nil, func(w *servicetest.World, archive string) {
		// Two folders of the same size may be one, so only their lists tell the disks apart.
		for _, id := range []string{"one", "other"} {
			w.Sim.AddStorage(pvesim.Storage{ID: id, Type: "dir", Content: []string{"images", "rootdir"}})
		}

		const disk = "200/vm-200-disk-1.raw"
		volume := pvesim.Volume{VolID: "one:" + disk, Node: "pve1", VMID: 200, Size: 1 << 30, Content: "rootdir", Format: "raw"}
		must(w.T, w.Sim.AddVolume(volume))
		w.Sim.EditGuest(200, map[string]string{"mp0": "one:" + disk + ",mp=/data,size=1G"})
		addGuestWith(w, pvesim.QEMU, 202, map[string]string{"scsi1": "other:" + disk})

		approversCase{}.failEachRead(w, archive)
	})
}

func TestPeopleDecideWhileObstaclesAreUnknown(t *testing.T) {
	withBackedUpGuest(t, pvesim.LXC, nil, func(w *servicetest.World, archive string) {
		t := w.T
		for _, fault := range unansweredReads("/nodes/pve1/lxc/200/config") {
			declined := requestWith(t, restoreFlags(archive, "--lxc", "200")...)
			injected, err := w.Sim.Inject(fault)
			must(t, err)
			wantSaid(t, mustRun(t, "requests", "show", declined), saysMayRun)
			mustRun(t, "decline", declined, "--reason", "no")
			injected.Remove()
			clocktest.Pass(3 * time.Minute)
		}

		nonce := requestWith(t, restoreFlags(archive, "--lxc", "200")...)
		slow := cluster.Fault{Kind: cluster.FaultHold, Path: "/nodes/pve1/lxc/200/config", Point: cluster.PointArrival, Delay: 12 * time.Second}
		_, err := w.Sim.Inject(slow)
		must(t, err)

		said := mustRun(t, "approve", nonce, "--key", w.Path("key"), "--yes")
		if strings.Contains(said, saysCannotRun) || !strings.Contains(said, saysMayRun) {
			t.Errorf("the approver read:\n%s", said)
		}
		w.Service.Engine.Wait(t.Context(), op.Nonce(nonce))
		wantSaid(t, mustRun(t, "status", nonce), "succeeded")
	})
}
