//go:build slow || long

package service

import (
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func faultsOfReplies() []faultRow {
	gone := "no node has it, and the cluster has a quorum"
	return []faultRow{
		{"front pveproxy killed or restarted hard", []faultWay{
			{
				name: "before it passed the order on", set: func(w *faultWorld) { w.onDelete(cluster.Fault{Kind: cluster.FaultCut}) },
				answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
				events: fencedOff, end: "not-executed none", because: "it is blocked, no task ran, and the target is untouched",
			},
			{
				name: "after it passed the order on", set: func(w *faultWorld) {
					w.atDelete(cluster.PointQueue, func() { w.node("pve1", pvesim.NodeControl{KillProxy: true}) })
				},
				answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
		}},
		{"front pveproxy reloads, or has served its thousandth request", []faultWay{
			{
				name: "between the last look and the order", set: func(w *faultWorld) {
					w.when(cluster.Fault{Kind: cluster.FaultHold, Method: "PUT", Path: "/access/acl", Point: cluster.PointReply}, func() {
						w.node("pve1", pvesim.NodeControl{ReloadProxy: true})
						w.node("pve2", pvesim.NodeControl{ReloadProxy: true})
					})
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "while it carries the order", set: func(w *faultWorld) {
					w.atDelete(cluster.PointQueue, func() { w.node("pve1", pvesim.NodeControl{ReloadProxy: true}) })
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
		}},
		{"reply lost after the effect", []faultWay{
			{
				name: "connection cut", set: func(w *faultWorld) { w.onDelete(cluster.Fault{Kind: cluster.FaultCut, After: true}) },
				answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "a balancer gave up", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{Kind: cluster.FaultAnswer, Status: 504, After: true})
				},
				answer: answered(202, "indeterminate", "504"), queue: "504",
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "writ crashed", set: func(w *faultWorld) {
					held := w.inject(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Path: deletePath, Point: cluster.PointReply})
					go func() {
						select {
						case <-held.Reached():
							w.check(w.engine.Stop(canceledContext()))
							held.Release()
						case <-w.t.Context().Done():
						}
					}()
				},
				answer: answered(202, "indeterminate", ""), queue: "outcome is unknown",
				then:   func(w *faultWorld) { w.startEngine() },
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
		}},
		{"active lock contended, or var log full", []faultWay{
			{
				name: "listed once it has ended", set: func(w *faultWorld) { w.onDelete(cluster.Fault{Kind: cluster.FaultActiveLock}) },
				answer: answered(202, "indeterminate", ".active.lock' - got timeout"), queue: ".active.lock' - got timeout",
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "no space left", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{
						Kind: cluster.FaultActiveLock,
						Text: "unable to open file '/var/log/pve/tasks/active.tmp.4711' - No space left on device",
					})
				},
				answer: answered(202, "indeterminate", "No space left on device"), queue: "No space left on device",
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "never listed, and in the cluster's log", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{Kind: cluster.FaultActiveLock, Unlisted: true})
				},
				answer: answered(202, "indeterminate", ".active.lock' - got timeout"), queue: ".active.lock' - got timeout",
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "never listed, and the cluster's log is hidden", set: func(w *faultWorld) {
					w.sim.AddRole("Look", "Sys.Audit", "Pool.Audit", "Datastore.Audit")
					w.onDelete(cluster.Fault{Kind: cluster.FaultActiveLock, Unlisted: true})
				},
				answer: answered(202, "indeterminate", ".active.lock' - got timeout"), queue: ".active.lock' - got timeout",
				events: onItsWay, end: "open", because: "there is no guest to protect", volumes: 2, guests: 1, ours: 1,
			},
		}},
		{"duplicate request", []faultWay{
			{
				name: "delivered to writ again and again", set: func(w *faultWorld) {
					for range 20 {
						go w.submit()
					}
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "sent to the host again while the first runs", set: func(w *faultWorld) {
					w.inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: faultVMID, Stage: cluster.StageZombie, Delay: 2 * time.Second})
					w.onDelete(cluster.Fault{Kind: cluster.FaultRepeat, Delay: 10 * time.Millisecond})
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1, sends: 2,
			},
			{
				name: "sent to the host again, and the second goes ahead", set: func(w *faultWorld) {
					first := w.inject(cluster.Fault{Kind: cluster.TaskHold, VMID: faultVMID, Stage: cluster.StageLock})
					w.onDelete(cluster.Fault{Kind: cluster.FaultRepeat, Delay: 10 * time.Millisecond})
					w.letGo(first.Release, true, 5*time.Second)
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1, sends: 2,
			},
			{
				name: "sent to the host again when another guest has the VMID", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{Kind: cluster.FaultRepeat, Delay: time.Minute})
				},
				answer: succeeded, then: func(w *faultWorld) {
					w.successor()
					sleep(2 * time.Minute)
				},
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1, sends: 2,
			},
			{
				name: "sent to the host again, and the reply lost", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{Kind: cluster.FaultCut, After: true})
					w.inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: faultVMID, Stage: cluster.StageZombie, Delay: 2 * time.Second})
					w.onDelete(cluster.Fault{Kind: cluster.FaultRepeat, Delay: 10 * time.Millisecond})
				},
				answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
				events: onItsWay, end: "open", because: "2 tasks of the host can be this attempt's",
				volumes: 2, guests: 1, ours: 1, sends: 2,
			},
		}},
		{"token revoked or expired in between", []faultWay{
			{
				name: "that which asks for the task", set: func(w *faultWorld) {
					w.atStage(cluster.StageZombie, func() { w.sim.ExpireToken(readToken, 1) })
				},
				answer: answered(202, "in-flight", "task-running"), queue: "401 Authentication failed",
				then:   func(w *faultWorld) { w.sim.ExpireToken(readToken, 0) },
				events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "that of the attempt", set: func(w *faultWorld) {
					w.inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: faultVMID, Stage: cluster.StageZombie, Delay: 4 * time.Minute})
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
		}},
		{"rights removed with the guest", []faultWay{
			{
				name: "those of a pool", set: func(w *faultWorld) {
					w.sim.SetPool(faultVMID, "team")
					w.sim.Grant("/pool/team", "look@pve", "LookAtGuests", true)
					w.atDelete(cluster.PointArrival, func() { w.sim.Revoke("/vms", "look@pve") })
				},
				answer: succeeded, events: wentWell, end: "done", because: gone, volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "those on the guest, when another guest has the VMID", set: func(w *faultWorld) {
					w.atDelete(cluster.PointArrival, func() {
						w.sim.Revoke("/vms", "look@pve")
						w.sim.Grant("/vms/107", "look@pve", "LookAtGuests", false)
					})
					w.sim.Grant("/vms/107", launcher, "WritService", false)
					w.when(cluster.Fault{
						Kind: cluster.FaultHold, Method: "GET", Path: "/nodes/*/tasks/*/log", Point: cluster.PointReply,
					}, w.successor)
				},
				answer: answered(202, "indeterminate", "may not see by whom"), queue: "may not see by whom",
				events: leftRunning, end: "open", because: "may not see by whom", volumes: 2, guests: 1, ours: 1,
			},
		}},
	}
}
