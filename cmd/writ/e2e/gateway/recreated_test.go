//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestOldOrderOnlyRunsOnItsOwnContainer(t *testing.T) {
	const container = "/nodes/pve1/lxc/300"
	run := func(w *servicetest.World, method, path string, form ...string) {
		awaitTask(w, w.Host, w.Call(w.Host, method, path, form...).Text())
	}
	recreate := func(w *servicetest.World) {
		run(w, "DELETE", container)
		makeContainer(w, w.Host)
	}

	for name, c := range map[string]struct {
		skew      time.Duration
		meanwhile func(w *servicetest.World)
		isSpared  bool
	}{
		"made right before the order": {},
		"on a node that is ahead":     {skew: 20 * time.Second},
		"recreated":                   {meanwhile: recreate, isSpared: true},
		"on a node that is behind":    {skew: -20 * time.Second, meanwhile: recreate, isSpared: true},
		"restored": {isSpared: true, meanwhile: func(w *servicetest.World) {
			run(w, "POST", "/nodes/pve1/lxc", "vmid=300&restore=1&force=1&storage=local-lvm&ostemplate="+backUp(w, 300).VolID)
		}},
		"a failed destroy": {meanwhile: func(w *servicetest.World) {
			injectFault(w, cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzdestroy", Text: "busy"})
			upid := w.Call(w.Host, "DELETE", container).Text()
			clocktest.Pass(time.Second)
			wantAllIn(w.T, w.Task(upid), "busy")
		}},
		"a short history": {meanwhile: func(w *servicetest.World) {
			w.Sim.RotateTasks("pve1")
			w.Sim.RotateTasks("pve1")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				sitetest.NoError(t, w.Sim.Node("pve1", pvesim.NodeControl{Skew: &c.skew}))
				sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{VolID: "local:vztmpl/a.tar.gz", Node: "pve1", Size: 1 << 20}))
				makeContainer(w, w.Host)
				upid := w.Call(w.Gateway, "DELETE", container).Text()
				order := w.Requests()[0]

				clocktest.Pass(3 * time.Second)
				if c.meanwhile != nil {
					c.meanwhile(w)
				}

				exit := w.Approved(order, upid)
				if _, exists := w.Sim.Guest(300); exists != c.isSpared || (exit == "OK") == c.isSpared {
					t.Errorf("got the exit status %q, and the container exists: %t", exit, exists)
				}
				if name == "recreated" && !strings.Contains(exit, "since this was ordered") {
					t.Errorf("got the exit status %q, want the task that has replaced the container", exit)
				}
				w.WantSound()
			})
		})
	}
}
