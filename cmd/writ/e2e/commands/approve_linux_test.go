//go:build slow || long

package commands

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestApproveSaysThatTheServiceIsDown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		putKeyAtHome(s)
		wantRun(s, "request web-1 --reason retired", 0)
		s.Stop()

		if said := wantRun(s, "approve web-1 --yes", 1, "does writ serve run"); strings.Contains(said, "which key") {
			t.Errorf("got\n%s", said)
		}
	})
}

func TestOneCommandApprovesAllThatARequestWithShutdownsHasPrinted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		putKeyAtHome(s)
		const first, last = 200, 250 // with their shutdowns, two more than one signature covers
		for vmid := first; vmid <= last; vmid++ {
			_, err := s.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("ci-", vmid), Disks: []string{"local-lvm:1"}})
			must(t, err)
			s.Sim.PowerGuest(vmid, true)
		}

		wantRun(s, fmt.Sprintf("request --qemu %d --reason retired", first), 6, "With --shut-down, writ shuts the guest down first")
		said := wantRun(s, fmt.Sprintf("request --qemu %d-%d --shut-down --reason retired", first, last), 0)
		next := regexp.MustCompile(`Next: they run writ (approve .*) --key FILE`).FindStringSubmatch(said)
		said = wantRun(s, next[1]+" --yes", 0, "these 102 requests")

		if signed := regexp.MustCompile(`(?m)^(signed: request|request \S+ has all signatures)`).FindAllString(said, -1); len(signed) != 102 {
			t.Errorf("got %d approvals:\n%s", len(signed), said)
		}
	})
}
