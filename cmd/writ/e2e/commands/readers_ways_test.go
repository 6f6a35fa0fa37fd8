//go:build slow || long

package commands_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A way orders an op, and says what all readers must report about it.
type way struct {
	name  string
	vmid  int
	order func(o office, vmid int) op.Nonce

	word      string // of its status
	requester string // in its document; empty if it has none
	reason    string // a part of it; empty for the guest's ticket
	who       string // in writ changes; empty for the requester
	involved  string // all names that find it, besides the requester
	settledBy string
	submitter string // of a file
	quote     string // the reason of a decline or keep; empty for that of voidAs
	attempt   string // a part of why an attempt had failed before a decline
	onPage    string // its outcome there; empty for word
}

const (
	namedTool   = "robot@pve!ci" // has the name pipeline at the gateway
	unnamedTool = "terraform@pve!tf"
)

var ways = []way{
	{
		name: "file", vmid: 110, word: "succeeded", requester: "control-plane", involved: "local bob", submitter: "local",
		order: func(o office, vmid int) op.Nonce {
			file, n := o.signFile(vmid)
			o.postFile(file)
			return n
		},
	},
	{
		name: "file in JSON", vmid: 111, word: "succeeded", requester: "control-plane", involved: "local bob", submitter: "local",
		order: func(o office, vmid int) op.Nonce {
			file, n := o.signFile(vmid)
			o.postInJSON(vmid, file)
			return n
		},
	},
	{
		name: "file that another caller retries", vmid: 112, word: "succeeded", requester: "control-plane", involved: "runner desk bob",
		submitter: "desk",
		order: func(o office, vmid int) op.Nonce {
			file, n := o.signFile(vmid)
			o.failOnce(vmid)
			o.submitAs("runner", vmid, file)
			o.submitAs("desk", vmid, file)
			return n
		},
	},
	{
		name: "file that fails and is voided", vmid: 113, word: "declined", requester: "control-plane", who: "phone", involved: "runner bob phone",
		submitter: "runner", attempt: "task",
		order: func(o office, vmid int) op.Nonce {
			file, n := o.signFile(vmid)
			o.failOnce(vmid)
			o.submitAs("runner", vmid, file)
			voidAs(o.World, "phone", n)
			return n
		},
	},
	{
		name: "request", vmid: 114, word: "succeeded", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.askToDestroy(vmid).Nonce) },
	},
	{
		name: "request with --as", vmid: 128, word: "succeeded", requester: "dave", involved: "bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.askAtSocket(vmid, "", "--as", "dave")) },
	},
	{
		name: "request with sudo", vmid: 129, word: "succeeded", requester: "dave", involved: "bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.askAtSocket(vmid, "dave")) },
	},
	{
		name: "failed half-way", vmid: 130, word: "failed", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce {
			second := pvesim.Volume{VolID: fmt.Sprintf("local-lvm:vm-%d-disk-1", vmid), Node: "pve1", VMID: vmid, Content: "images", Size: 1 << 30}
			sitetest.NoError(o.T, o.Sim.AddVolume(second))
			o.Sim.EditGuest(vmid, map[string]string{"scsi1": second.VolID + ",size=1G"})
			o.inject(cluster.Fault{Kind: cluster.TaskFail, Stage: "free:1", VMID: vmid})
			return o.approve(o.askToDestroy(vmid).Nonce)
		},
	},
	{
		name: "expired", vmid: 131, word: "expired", requester: "alice",
		order: func(o office, vmid int) op.Nonce {
			r := o.ask(alicesLaptop, request.Spec{Intent: onGuest(op.GuestDestroy, vmid), ValidFor: time.Minute})
			clocktest.Pass(2 * time.Minute)
			return r.Nonce
		},
	},
	{
		name: "agent", vmid: 115, word: "succeeded", requester: "alice", involved: "assistant bob",
		order: func(o office, vmid int) op.Nonce {
			agent := request.Caller{Name: "assistant", Owner: "alice", Agent: true}
			return o.approve(o.ask(agent, request.Spec{Intent: onGuest(op.GuestDestroy, vmid)}).Nonce)
		},
	},
	{
		name: "batch", vmid: 116, word: "succeeded", requester: "alice", involved: "laptop bob desk",
		order: func(o office, vmid int) op.Nonce {
			r := o.askToDestroy(vmid)
			o.approveTogether(r, o.askToDestroy(105))
			return r.Nonce
		},
	},
	{
		name: "scheduled", vmid: 117, word: "succeeded", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce {
			return o.approve(o.ask(alicesLaptop, request.Spec{Intent: onGuest(op.GuestDestroy, vmid), In: 10 * time.Second}).Nonce)
		},
	},
	{
		name: "approved, and kept before its time", vmid: 118, word: "kept", requester: "alice", who: "phone", involved: "laptop bob phone",
		order: func(o office, vmid int) op.Nonce {
			n := o.approve(o.ask(alicesLaptop, request.Spec{Intent: onGuest(op.GuestDestroy, vmid), In: time.Hour}).Nonce)
			voidAs(o.World, "phone", n)
			return n
		},
	},
	{
		name: "declined", vmid: 119, word: "declined", requester: "alice", who: "phone", involved: "laptop phone",
		order: func(o office, vmid int) op.Nonce {
			n := o.askToDestroy(vmid).Nonce
			voidAs(o.World, "phone", n)
			return n
		},
	},
	{
		name: "blocked", vmid: 132, word: "failed", onPage: "blocked", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce { return o.approveForAnotherGuest(vmid) },
	},
	{
		name: "declined after a blocked attempt", vmid: 133, word: "declined", requester: "alice", who: "phone", involved: "laptop bob phone",
		attempt: "which had this number before",
		order: func(o office, vmid int) op.Nonce {
			n := o.approveForAnotherGuest(vmid)
			voidAs(o.World, "phone", n)
			return n
		},
	},
	{
		name: "failed without effect", vmid: 134, word: "failed", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce { return o.approveAndFail(vmid) },
	},
	{
		name: "declined after a failed attempt", vmid: 135, word: "declined", requester: "alice", who: "phone", involved: "laptop bob phone",
		attempt: "task",
		order: func(o office, vmid int) op.Nonce {
			n := o.approveAndFail(vmid)
			voidAs(o.World, "phone", n)
			return n
		},
	},
	{
		name: "shutdown first", vmid: 120, word: "succeeded", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce {
			o.Sim.PowerGuest(vmid, true)
			clocktest.Pass(15 * time.Second)
			r := o.ask(alicesLaptop, request.Spec{Intent: onGuest(op.GuestDestroy, vmid), ShutDown: true})
			o.approve(r.After)
			return o.approve(r.Nonce)
		},
	},
	{
		name: "named tool", vmid: 121, word: "succeeded", requester: "robot", reason: "pipeline asked", who: "pipeline", involved: "pipeline bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.remove(namedTool, vmid)) },
	},
	{
		name: "unnamed tool", vmid: 122, word: "succeeded", requester: "terraform", reason: "asked Proxmox VE", involved: unnamedTool + " bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.remove(unnamedTool, vmid)) },
	},
	{
		name: "click", vmid: 123, word: "succeeded", requester: "carol", reason: "clicked Remove", involved: "carol@pve bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.clickRemove(vmid)) },
	},
	{
		name: "standing order", vmid: 124, word: "succeeded", requester: unnamedTool, reason: "standing order", involved: "bob",
		order: func(o office, vmid int) op.Nonce {
			o.Allow(signedop.On{VMIDs: []string{fmt.Sprint(vmid)}}, signedop.Only{}, 5, op.GuestDestroy)
			return o.remove(unnamedTool, vmid)
		},
	},
	{
		name: "benign", vmid: 125, word: "succeeded", who: "laptop", involved: "laptop",
		order: func(o office, vmid int) op.Nonce {
			in := onGuest(op.SnapshotCreate, vmid)
			in.Params.Snapshot = "before"
			return o.Service.Engine.RunSignedJob(o.T.Context(), job.Submission{Intent: in, SubmittedBy: "laptop"}).Nonce
		},
	},
	{
		name: "settled as done", vmid: 126, word: "succeeded", requester: "alice", involved: "laptop bob dave", settledBy: "dave",
		order: func(o office, vmid int) op.Nonce {
			n := o.loseTask(vmid)
			o.settle(n, signedop.VerdictSucceeded, op.EffectDone)
			return n
		},
	},
	{
		name: "settled as unknown", vmid: 127, word: "failed", onPage: "unknown", requester: "alice", involved: "laptop bob dave", settledBy: "dave",
		order: func(o office, vmid int) op.Nonce {
			n := o.loseTask(vmid)
			o.settle(n, signedop.VerdictFailed, op.EffectUnknown)
			return n
		},
	},
	{
		name: "removal that waits", vmid: 200, word: "waiting", requester: "alice", who: "laptop", involved: "laptop",
		order: func(o office, vmid int) op.Nonce { return o.askToDestroy(vmid).Nonce },
	},
	{
		name: "tool's removal that waits", vmid: 201, word: "waiting", requester: "robot", reason: "pipeline asked", who: "pipeline",
		involved: "pipeline",
		order:    func(o office, vmid int) op.Nonce { return o.remove(namedTool, vmid) },
	},
	{
		name: "removal that is kept", vmid: 202, word: "kept", requester: "alice", who: "bob", involved: "laptop bob", quote: "production",
		order: func(o office, vmid int) op.Nonce {
			n := o.askToDestroy(vmid).Nonce
			clocktest.Pass(10 * time.Second)
			o.Keep(vmid)
			return n
		},
	},
	{
		name: "destroy now", vmid: 203, word: "succeeded", requester: "local", reason: "no reason given; removed by alice: OPS-203", involved: "bob",
		order: func(o office, vmid int) op.Nonce {
			o.askToDestroy(vmid)
			clocktest.Pass(10 * time.Second)
			run(o.World, fmt.Sprint("bin destroy ", vmid), 0, "")
			return o.approve(o.newestOrder(vmid))
		},
	},
	{
		name: "removal on its day", vmid: 300, word: "succeeded", requester: "alice", involved: "laptop bob",
		order: func(o office, vmid int) op.Nonce { return o.approve(o.askToDestroy(vmid).Nonce) },
	},
}

// approveForAnotherGuest approves a destroy after another guest has taken the number, and lets the attempt end.
func (o office) approveForAnotherGuest(vmid int) op.Nonce {
	n := o.askToDestroy(vmid).Nonce
	o.Sim.EditGuest(vmid, map[string]string{"smbios1": "uuid=5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42"})

	o.approve(n)
	clocktest.Pass(10 * time.Second)
	return n
}

// approveAndFail approves a destroy whose task fails without an effect, and lets the attempt end.
func (o office) approveAndFail(vmid int) op.Nonce {
	o.failOnce(vmid)

	n := o.approve(o.askToDestroy(vmid).Nonce)
	clocktest.Pass(10 * time.Second)
	return n
}

// addCallers adds the named tool, and a person who uses the host's own page.
func (o office) addCallers() {
	for _, user := range []string{"robot@pve", "carol@pve"} {
		o.Sim.AddUser(user, "password")
		o.Sim.Grant("/", user, "Administrator", true)
	}
	_, err := o.Sim.AddToken(namedTool, pvesim.Token{Secret: "secret"})
	sitetest.NoError(o.T, err)
	sitetest.NoError(o.T, o.Conf.ChangeGatewayClients(func(f *config.GatewayClients) error {
		f.Clients = append(f.Clients, config.GatewayClient{Name: "pipeline", Credential: namedTool})
		return nil
	}))
}

// askAtSocket requests a destroy as an administrator of the service's machine. sudoer may be empty.
func (o office) askAtSocket(vmid int, sudoer string, flags ...string) op.Nonce {
	o.T.Setenv("WRIT_CONFIG", o.Path("writ.yaml"))
	o.T.Setenv("SUDO_USER", sudoer)
	defer o.T.Setenv("WRIT_CONFIG", "")
	defer o.T.Setenv("SUDO_USER", "")

	want(o.T, 0, "", append([]string{"request", "--qemu", fmt.Sprint(vmid), "--reason", ticket(vmid)}, flags...)...)
	return o.newestOrder(vmid)
}

// clickRemove lets carol sign in to the host's page, and remove a guest there.
func (o office) clickRemove(vmid int) op.Nonce {
	var login struct {
		Ticket string
		CSRF   string `json:"CSRFPreventionToken"`
	}
	send := func(method, path, form string) sitetest.Answer {
		r, err := http.NewRequestWithContext(o.T.Context(), method, o.Gateway+"/api2/json"+path, strings.NewReader(form))
		sitetest.NoError(o.T, err)
		r.Header.Set("X-Requested-With", "XMLHttpRequest")
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if login.Ticket != "" {
			r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(login.Ticket))
			r.Header.Set("CSRFPreventionToken", login.CSRF)
		}
		return o.Send(r)
	}

	sitetest.NoError(o.T, json.Unmarshal(send("POST", "/access/ticket", "username=carol@pve&password=password").Data, &login))
	path := fmt.Sprint("/nodes/pve1/qemu/", vmid)
	send("GET", path+"/config", "")
	send("DELETE", path, "")
	return o.newestOrder(vmid)
}
