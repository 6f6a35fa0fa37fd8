//go:build slow || long

package service

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// BenchmarkSignedJobs submits signed destroys and stops to the whole service through HTTP. Its baseline sends the same calls to the
// same host, and follows their tasks. The host answers at once, and its tasks take no time, so the difference is what writ adds.
func BenchmarkSignedJobs(b *testing.B) {
	for _, class := range []op.Class{op.GuestDestroy, op.GuestStop} {
		for _, guests := range []int{50, 500} {
			for _, callers := range []int{1, 16} {
				b.Run(fmt.Sprintf("%s/guests=%d/callers=%d", class, guests, callers), func(b *testing.B) {
					benchSignedJobs(b, class, guests, callers)
				})
			}
		}
	}
}

// benchSignedJobs runs one job for each caller in each iteration. It replaces the targets, so that the cluster keeps its size.
func benchSignedJobs(b *testing.B, class op.Class, guests, callers int) {
	asServed(b)
	s := newCISite(b, guests-1) // a site has one guest more
	s.pace = pvesim.Pace{}
	s.allow("allow: [{classes: [guest-destroy, guest-stop], on: {vmids: [100-99999]}}]")
	s.start()
	sleep(2 * time.Second) // until the service's first checks are over
	service, host := client.Client{URL: s.service.URL}, newCITool(b, s.server.URL, time.Millisecond)
	method, path := http.MethodDelete, "/nodes/pve1/qemu/%d"
	if class == op.GuestStop {
		method, path = http.MethodPost, path+"/status/stop"
	}
	var direct, signed time.Duration
	hostCalls := 0
	for b.Loop() {
		s.replaceGuests(callers, class == op.GuestStop)
		direct += each(callers, callers, func(i int) {
			if err := host.runTask(b.Context(), method, fmt.Sprintf(path, firstInBin+i)); err != nil {
				b.Error(err)
			}
		})
		s.replaceGuests(callers, class == op.GuestStop)
		writs := make([][]byte, callers)
		for i := range writs {
			writs[i] = s.signWrit(class, firstInBin+i)
		}
		s.calls()
		signed += each(callers, callers, func(i int) {
			if got, err := service.Submit(b.Context(), writs[i], time.Minute); err != nil || got.Outcome != "succeeded" {
				b.Errorf("got %+v, %v", got, err)
			}
		})
		calls, _ := s.calls()
		hostCalls += calls
	}
	jobs := float64(b.N * callers)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1000*signed.Seconds()/jobs, "ms/job")
	b.ReportMetric(1000*direct.Seconds()/jobs, "ms-direct/job")
	b.ReportMetric(float64(hostCalls)/jobs, "calls/job")
}

func (s *binSite) replaceGuests(n int, running bool) {
	for vmid := firstInBin; vmid < firstInBin+n; vmid++ {
		s.sim.DestroyGuest(vmid)
		_, err := s.sim.AddGuest(pvesim.Guest{VMID: vmid, Node: "pve1", Name: "web", Disks: []string{"local-lvm:1"}, Running: running})
		s.must(err)
	}
}

func (s *binSite) signWrit(class op.Class, vmid int) []byte {
	in := op.Intent{Class: class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
	seen, err := request.ReadTarget(s.tb.Context(), s.service.Host, in)
	s.must(err)
	now := time.Now().UTC().Truncate(time.Second)
	writ, err := signedop.Seal(signedop.Document{
		Version: signedop.Version, Nonce: op.NonceOf(newClaim()), Audience: s.service.Audience, Class: class, Target: in.Target,
		Expect: signedop.ExpectSeen(in, seen, false), Role: "operator", RequestedBy: "ben", Reason: "a benchmark",
		NotBefore: now, ExpiresAt: now.Add(time.Hour),
	}, faultSigner())
	s.must(err)
	return writ
}
