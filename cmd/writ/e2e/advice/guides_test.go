//go:build slow || long

package advice

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

var guideRows = []row{
	{guide: "something-went-wrong", when: "mass accident with a recycle bin", cause: massAccident("undo: 10m"), follow: undoMassAccident},
	{guide: "something-went-wrong", when: "mass accident without a recycle bin", cause: massAccident(""), follow: undoMassAccident},
}

// The guests of a mass accident. The tool finds the last one running, and takes the one before it out of HA.
const (
	firstVictim = 120
	victims     = 20
	wasRunning  = firstVictim + victims - 1
	wasInHA     = wasRunning - 1
)

// massAccident lets a tool remove many guests on a slow host. It returns while most of the calls are still queued.
func massAccident(undo string) func(*site) {
	return func(s *site) {
		for vmid := firstVictim; vmid < firstVictim+victims; vmid++ {
			s.addGuest(vmid, fmt.Sprint("app-", vmid))
		}
		s.asRoot("POST", fmt.Sprintf("/nodes/pve1/qemu/%d/status/start", wasRunning), "")
		s.asRoot("POST", "/cluster/ha/resources", fmt.Sprintf("sid=vm:%d&state=stopped", wasInHA))
		addTool(s)
		allowAccident(s, undo)

		for vmid := firstVictim; vmid < firstVictim+victims; vmid++ {
			s.asTool("GET", fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid))
		}
		s.asTool("POST", fmt.Sprintf("/nodes/pve1/qemu/%d/status/stop", wasRunning))
		s.asTool("DELETE", fmt.Sprintf("/cluster/ha/resources/vm:%d", wasInHA))
		s.pass(time.Minute)

		s.inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Times: -1, Delay: 300 * time.Millisecond})
		var calls sync.WaitGroup
		for vmid := firstVictim; vmid < firstVictim+victims; vmid++ {
			calls.Go(func() { s.asTool("DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid)) })
		}
		calls.Wait()

		for undo != "" && !strings.Contains(s.mustRun("bin"), "app-") {
			s.pass(100 * time.Millisecond)
		}
	}
}

// allowAccident gives the tool a standing order for guests that aren't its own.
func allowAccident(s *site, undo string) {
	s.edit("policy.yaml", "roles:\n", fmt.Sprintf(`roles:
  careless:
    holders: [alice]
    quorum: 1
    requester_counts: true
    max_lifetime: 30d
    allow:
      - {classes: [guest-destroy], on: {vmids: [120-139]}, %s}
      - {classes: [%s], on: {vmids: [120-139]}, standing: true}
`, map[bool]string{true: "standing: true", false: undo + ", standing_undo: true"}[undo == ""], op.GuestStop))
	s.restart()

	for class, extra := range map[op.Class]string{op.GuestDestroy: undo, op.GuestStop: ""} {
		s.write("terms.yaml", fmt.Sprintf("client: terraform\nclasses: [%s]\non: {vmids: [120-139]}\nlimits: [{ops: 100, per: 1h}]\n%s\n", class, extra))
		s.mustRun("sign --standing terms.yaml --role careless --valid-for 1d --requested-by alice --reason CI --out %s.standing"+approving, class)
		s.mustRun("standing add %s.standing", class)
	}
}

func (s *site) asTool(method, path string) {
	r, _ := http.NewRequestWithContext(s.T.Context(), method, s.Gateway+"/api2/json"+path, nil)
	r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!ci=secret")
	if a := s.Send(r); !strings.HasPrefix(a.Status, "200") {
		s.T.Errorf("%s %s: %+v", method, path, a)
	}
}

// undoMassAccident follows the section for that. No destroy has been sent yet, so no guest may be lost.
func undoMassAccident(p *person) {
	p.types(`sudo writ bin\b`)
	p.sees(`terraform`)
	p.does(`Stop the tool`, func() {})
	p.types(`sudo writ freeze --reason '[^']*'`)
	p.types(`sudo writ keep --removed-by terraform --since 12h`)
	p.repair()
	p.pass(time.Minute)

	p.types(`sudo writ changes --person terraform --outcome done --from 12h --limit 500`)
	vmid := regexp.MustCompile(`\b1[23]\d\b`).FindString
	stopped, unmanaged := vmid(p.sees(`guest-stop of qemu \d+`)), vmid(p.sees(`ha/resources/vm:\d+`))
	if want := fmt.Sprint(wasRunning, wasInHA); stopped+" "+unmanaged != want {
		p.T.Fatalf("the list names the guests %s and %s, want %s", stopped, unmanaged, want)
	}
	p.does(`Start those guests`, func() { p.asRoot("POST", "/nodes/pve1/qemu/"+stopped+"/status/start", "") })
	p.does(`add their HA entries`, func() { p.asRoot("POST", "/cluster/ha/resources", "sid=vm:"+unmanaged) })

	if open := p.Requests(); len(open) > 0 {
		p.T.Errorf("%d requests can still be approved", len(open))
	}
	p.endsFreeze()
}
