package pvesim_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

const heldUp = 45 * time.Second

// A request that arrives after its client has gone acts on a later guest with the same VMID, unless it uses the
// attempt's own token.
func TestLateRequestMeetsAnotherGuest(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for _, restore := range []bool{false, true} {
			for _, own := range []bool{false, true} {
				t.Run(string(kind)+" restore="+strconv.FormatBool(restore)+" own="+strconv.FormatBool(own), func(t *testing.T) {
					r := newRig(t, pvesim.Pace{})
					r.vm(331, 1, func(g *pvesim.Guest) { g.Kind, g.Name = kind, "first" })
					r.sim.Grant("/", "svc@pve", "Administrator", true)
					r.token("svc@pve!writ", pvesim.Token{})
					req := request("DELETE", "/nodes/pve1/"+string(kind)+"/331", "svc@pve!writ", "")
					if restore {
						req = request("POST", "/nodes/pve1/"+string(kind), "svc@pve!writ",
							restoreBody(kind, "331", r.backup(331).VolID, ""))
					}
					r.inject(cluster.Fault{
						Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: req.Method, ClientGone: true, Delay: heldUp,
					})
					check(t, "client", r.wait(r.send(req)).Cut, true)
					r.sim.DestroyGuest(331)
					second := r.vm(331, 1, func(g *pvesim.Guest) { g.Kind, g.Name = kind, "second" })
					if own {
						r.sim.ExpireToken("svc@pve!writ", 1)
					}
					r.clock.Advance(heldUp - time.Nanosecond)
					check(t, "second while the request is held up", r.state(331), "second")
					arrives := r.clock.Now().Add(time.Nanosecond).Unix()
					r.clock.Advance(time.Minute)

					lost, seen := map[bool]cluster.EffectKind{false: cluster.GuestDestroyed, true: cluster.GuestOverwritten}[restore], false
					for _, e := range r.sim.Effects() {
						if e.Kind != lost || e.Instance != second.Instance {
							continue
						}
						seen = true
						started, err := strconv.ParseInt(strings.Split(e.UPID, ":")[4], 16, 64)
						must(t, err)
						check(t, "start in the UPID", started, arrives)
					}
					check(t, "second is lost", seen, !own)
					requests := r.sim.Requests()
					check(t, "taken up", requests[len(requests)-1].Executed, !own)
				})
			}
		}
	}
}

func TestWorkerWithoutItsGoAhead(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for _, noLog := range []bool{false, true} {
			t.Run(string(kind)+" noLog="+strconv.FormatBool(noLog), func(t *testing.T) {
				r := newRig(t, pvesim.Pace{})
				r.vm(751, 1, func(g *pvesim.Guest) { g.Kind, g.Name = kind, "first" })
				body := restoreBody(kind, "751", r.backup(751).VolID, "")
				path := "/nodes/pve1/" + string(kind)
				for i, req := range []struct{ method, path, body, state string }{
					{"DELETE", path + "/751", "", "first"},
					{"POST", path, body, "first locked create"},
				} {
					r.inject(cluster.Fault{Kind: cluster.FaultNoWorker, NoLog: noLog})
					got := r.call(req.method, req.path, admin, req.body)
					check(t, "status", got.Status, 500)
					check(t, "message", got.Message, "got no worker upid - start worker failed\n")
					check(t, "guest", r.state(751), req.state)
					rows, _ := r.call("GET", "/nodes/pve1/tasks?source=all&vmid=751", admin, "").Data.([]any)
					check(t, "tasks", len(rows), i+1)
					row, _ := rows[0].(map[string]any)
					check(t, "task's status", row["status"], any("unexpected status"))
					upid, _ := row["upid"].(string)
					check(t, "log", r.log(upid), map[bool]string{
						false: "no content", true: "unable to open file - No such file or directory",
					}[noLog])
					check(t, "exit", r.exit(upid), map[bool]string{false: "unexpected status", true: "no such task"}[noLog])
				}
				check(t, "effects", len(r.sim.Effects()), 0)
			})
		}
	}
}

func TestPIDTellsTheRun(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(102, 1, func(g *pvesim.Guest) { g.Deaf, g.Running = true, true })
	pid := func() any {
		m, _ := r.call("GET", "/nodes/pve1/qemu/102/status/current", admin, "").Data.(map[string]any)
		return m["pid"]
	}
	act := func(what string) string {
		rep := r.call("POST", "/nodes/pve1/qemu/102/status/"+what, admin, "")
		upid, _ := rep.Data.(string)
		r.clock.Advance(time.Minute)
		return r.exit(upid)
	}
	first := pid()
	check(t, "shutdown", act("shutdown?timeout=5"), "VM quit/powerdown failed - got timeout")
	check(t, "the same run", first != nil && pid() == first, true)
	check(t, "stop", act("stop"), "OK")
	check(t, "stopped", pid(), nil)
	check(t, "start", act("start"), "OK")
	check(t, "another run", pid() != nil && pid() != first, true)
}
