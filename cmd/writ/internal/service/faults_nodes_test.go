//go:build slow || long

package service

import (
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

const (
	wentWell     = "Started Launching TaskRunning Succeeded"
	hostRejected = "Started Launching Failed"
	fencedOff    = "Started Launching Fenced Fenced Failed FenceReleased"
	taskEnded    = "Started Launching TaskRunning Failed"
	neverSent    = "Started Failed"
	onItsWay     = "Started Launching"
	leftRunning  = "Started Launching TaskRunning"
)

var succeeded = answered(200, "succeeded", "")

// throughFront sends requests for the guest's node through the other one.
func throughFront(c *proxmox.Config) {
	c.Nodes = map[string]string{"pve2": c.Nodes["pve2"]}
}

func faultsOfNodes() []faultRow {
	proxy := func(h cluster.Health) func(*faultWorld) {
		return func(w *faultWorld) {
			w.atDelete(cluster.PointArrival, func() { w.node("pve1", pvesim.NodeControl{Proxy: h}) })
		}
	}
	daemon := func(h cluster.Health) func(*faultWorld) {
		return func(w *faultWorld) {
			w.atDelete(cluster.PointArrival, func() { w.node("pve1", pvesim.NodeControl{Daemon: h}) })
		}
	}
	off, on := false, true
	wall := new(firewall)
	return []faultRow{
		{"target node down or firewalled", []faultWay{
			{
				name: "no route, through another node", conf: throughFront, set: proxy(cluster.NoRoute),
				answer: answered(503, "interrupted", "595 No route to host"),
				events: hostRejected, end: "interrupted none", because: "595 No route to host",
			},
			{
				name: "refused, through another node", conf: throughFront, set: proxy(cluster.Refusing),
				answer: answered(503, "interrupted", "595 Connection refused"),
				events: hostRejected, end: "interrupted none", because: "595 Connection refused",
			},
			{
				name: "packets dropped, through another node", conf: throughFront, set: proxy(cluster.Silent),
				answer: answered(503, "interrupted", "595 Connection timed out"),
				events: hostRejected, end: "interrupted none", because: "595 Connection timed out",
			},
			{
				name: "packets dropped, asked itself", conf: wall.around, set: func(w *faultWorld) {
					w.when(cluster.Fault{Kind: cluster.FaultHold, Method: "PUT", Path: "/access/acl", Point: cluster.PointReply}, wall.up)
				},
				answer: answered(503, "interrupted", "i/o timeout"), events: hostRejected,
				end: "interrupted none", because: "launch as", unsent: true,
			},
			{
				name: "down while the launch is prepared", set: func(w *faultWorld) {
					w.when(cluster.Fault{Kind: cluster.FaultHold, Method: "PUT", Path: "/access/acl", Point: cluster.PointReply}, func() {
						w.node("pve1", pvesim.NodeControl{Up: &off})
					})
				},
				answer: answered(503, "interrupted", "prepare the launch"), events: hostRejected,
				end: "interrupted none", because: "prepare the launch", unsent: true,
			},
			{
				name: "down before the look", set: func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Up: &off}) },
				answer: answered(503, "unavailable", "connection refused; nothing was done, deliver the same writ again"), unsent: true,
			},
		}},
		{"pvedaemon down on the target", []faultWay{
			{
				name: "asked itself", set: daemon(cluster.Refusing),
				answer: answered(503, "interrupted", "595 Connection refused"),
				events: hostRejected, end: "interrupted none", because: "595 Connection refused",
			},
			{
				name: "through another node", conf: throughFront, set: daemon(cluster.Refusing),
				answer: answered(503, "interrupted", "595 Connection refused"),
				events: hostRejected, end: "interrupted none", because: "595 Connection refused",
			},
		}},
		{"pvedaemon busy for more than 30 s", []faultWay{
			{
				name: "it goes on before the fence", set: daemon(cluster.Hanging),
				answer: answered(202, "indeterminate", "596 Connection timed out"), queue: "596 Connection timed out",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Daemon: cluster.Serving}) },
				events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "it goes on after the fence", set: daemon(cluster.Hanging),
				answer: answered(202, "indeterminate", "596 Connection timed out"), queue: "596 Connection timed out",
				then: func(w *faultWorld) {
					sleep(10 * time.Minute)
					w.node("pve1", pvesim.NodeControl{Daemon: cluster.Serving})
				},
				events: fencedOff, end: "not-executed none", because: "it is blocked, no task ran, and the target is untouched",
			},
			{
				name: "it never does", set: daemon(cluster.Hanging),
				answer: answered(202, "indeterminate", "596 Connection timed out"), queue: "596 Connection timed out",
				events: onItsWay, end: "open", because: "can't check whether node pve1 has a quorum, so the guest was not protected",
			},
		}},
		{"node dies after the fork", []faultWay{
			{
				name: "between the volumes", set: dies(cluster.StageFree + "1"),
				answer: answered(202, "in-flight", "task-running"), queue: "connection refused",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Up: &on}) },
				events: taskEnded, end: "task-failed partial", because: "refers to volumes that are gone", volumes: 1,
			},
			{
				name: "after the config was emptied", set: dies(cluster.StageAccess),
				answer: answered(202, "in-flight", "task-running"), queue: "connection refused",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Up: &on}) },
				events: taskEnded, end: "task-failed partial", because: "only root on the node can remove what is left", volumes: 2,
			},
			{
				name: "before it did anything", set: dies(cluster.StageLock),
				answer: answered(202, "in-flight", "task-running"), queue: "connection refused",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Up: &on}) },
				events: taskEnded, end: "task-failed unknown", because: "can't rule out that it was repaired",
			},
			{
				name: "with the reply on its way", set: func(w *faultWorld) {
					reply := w.inject(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Path: deletePath, Point: cluster.PointReply})
					w.atStage(cluster.StageZombie, func() {
						w.node("pve1", pvesim.NodeControl{Up: &off})
						reply.Release()
					})
				},
				answer: answered(202, "indeterminate", "outcome is unknown"), queue: "EOF",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Up: &on}) },
				events: taskEnded, end: "task-failed partial", because: "refers to volumes that are gone", volumes: 2,
			},
			{
				name: "for good", set: dies(cluster.StageZombie),
				answer: answered(202, "in-flight", "task-running"), queue: "connection refused",
				events: leftRunning, end: "open", because: "could not be asked about the task", volumes: 2,
			},
		}},
		{"quorum lost before the call", []faultWay{
			{
				name: "before the look", set: func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Quorate: &off}) },
				answer: answered(503, "interrupted", "the cluster has no quorum"),
				events: neverSent, end: "interrupted none", unsent: true,
			},
			{
				name: "when the order is on its way", set: func(w *faultWorld) {
					w.atDelete(cluster.PointArrival, func() { w.node("pve1", pvesim.NodeControl{Quorate: &off}) })
				},
				answer: answered(424, "task-failed", "half done"), events: taskEnded,
				end: "task-failed partial", because: "refers to volumes that are gone", volumes: 2,
			},
		}},
		{"quorum lost on the answering node only", []faultWay{
			{
				name: "before the look", set: func(w *faultWorld) { w.node("pve2", pvesim.NodeControl{Quorate: &off}) },
				answer: succeeded, events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "when the guest is gone", set: func(w *faultWorld) {
					w.atStage(cluster.StageUnlink, func() { w.node("pve2", pvesim.NodeControl{Quorate: &off}) })
				},
				answer: succeeded, events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
		}},
		{"clock skew, or a step of a node's clock", []faultWay{
			{
				name: "behind, reply lost", set: skewed(-10 * time.Minute), answer: answered(202, "indeterminate", ""), queue: "EOF",
				events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "ahead, reply lost", set: skewed(10 * time.Minute), answer: answered(202, "indeterminate", ""), queue: "EOF",
				events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "the whole cluster's is off by more than clocks may be", set: func(w *faultWorld) {
					for _, node := range []string{"pve1", "pve2"} {
						w.node(node, pvesim.NodeControl{Skew: new(10 * time.Minute)})
					}
					sleep(2 * time.Minute)
				},
				answer: answered(503, "unavailable", "set both by the same time server; nothing was done"), unsent: true,
			},
			{
				name: "set back an hour before the search", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{Kind: cluster.FaultCut, After: true})
				},
				answer: answered(202, "indeterminate", ""), queue: "EOF",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Skew: new(-time.Hour)}) },
				events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
			{
				name: "set forth an hour before the search", set: func(w *faultWorld) {
					w.onDelete(cluster.Fault{Kind: cluster.FaultCut, After: true})
				},
				answer: answered(202, "indeterminate", ""), queue: "EOF",
				then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Skew: new(time.Hour)}) },
				events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
			},
		}},
	}
}

// A firewall blocks new connections to the guest's node.
type firewall struct{ closed atomic.Bool }

func (f *firewall) up() { f.closed.Store(true) }

func (f *firewall) around(c *proxmox.Config) {
	node, dial := strings.TrimPrefix(c.Nodes["pve1"], "http://"), c.Dial
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == node && f.closed.Load() {
			<-ctx.Done()
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		return dial(ctx, network, address)
	}
}

// dies turns the guest's node off at a stage of its task.
func dies(stage string) func(*faultWorld) {
	return func(w *faultWorld) {
		off := false
		w.atStage(stage, func() { w.node("pve1", pvesim.NodeControl{Up: &off}) })
	}
}

func skewed(d time.Duration) func(*faultWorld) {
	return func(w *faultWorld) {
		w.node("pve1", pvesim.NodeControl{Skew: &d})
		w.onDelete(cluster.Fault{Kind: cluster.FaultCut, After: true})
	}
}
