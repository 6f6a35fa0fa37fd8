//go:build slow || long

package gateway

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	nightlyJob = "/cluster/backup/nightly"
	keepThree  = "prune-backups=keep-last%3D3"
)

// addJob adds a backup job at the host's own address.
func addJob(w *servicetest.World, id, form string) {
	w.T.Helper()
	if !strings.Contains(form, "storage=") {
		form += "&storage=local"
	}
	if a := w.Call(w.Host, "POST", "/cluster/backup", "schedule=21:00&id="+id+"&"+form); a.Status != "200 OK" {
		w.T.Fatalf("add job %s: %+v", id, a)
	}
}

// newBackupSite returns a world in which the guests 105 and 911 have a backup. It isn't started yet.
func newBackupSite(t *testing.T, nodes ...string) *servicetest.World {
	t.Helper()
	w := newCallSite(t, nodes...)
	backUp(w, 105)
	backUp(w, 911)
	w.Behind.Store(0)
	return w
}

func TestGuestInBinOnlyBlocksItsOwnRetention(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		addJob(w, "nightly", "vmid=911&"+keepThree)
		addJob(w, "old", "all=1&enabled=0&prune-backups=keep-last%3D1")
		addJob(w, "others", "vmid=100&prune-backups=keep-last%3D2")
		w.Start()
		alice := pageOf(w, "alice")
		w.Remove(911)

		alice.do("PUT", nightlyJob, "vmid=911,100") // 100 has no backup
		w.Sign(alice.asks("PUT", nightlyJob, "vmid=911,100,105"))
		alice.do("PUT", nightlyJob, "vmid=911,100,105")
		alice.asks("PUT", "/cluster/backup/others", "prune-backups=keep-last%3D1")
		alice.asks("PUT", "/storage/local", "prune-backups=keep-last%3D1") // its job has its own rule
		alice.asks("PUT", "/cluster/backup/old", "enabled=1&all=1&exclude=911")

		const blocked = "the host could prune its backup"
		alice.wantRefused("PUT", "/cluster/backup/old", "enabled=1", blocked)
		alice.wantRefused("PUT", "/cluster/backup/others", "vmid=100,911", blocked)
		alice.wantRefused("PUT", nightlyJob, "prune-backups=keep-last%3D2", blocked)
		w.WantSound()
	})
}

func TestJoiningPoolOfPruningJobNeedsApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		w.Sim.AddPool("shop", "")
		addJob(w, "nightly", "pool=shop&"+keepThree)
		w.Sim.AddPool("other", "")
		w.Start()
		alice := pageOf(w, "alice")
		alice.do("PUT", "/pools", "poolid=shop&vms=100") // it has no backup
		alice.do("PUT", "/pools", "poolid=other&vms=105")
		alice.do("PUT", "/pools", "poolid=other&vms=105&delete=1")

		r := alice.asks("PUT", "/pools", "poolid=shop&vms=105")
		w.Sign(r)
		alice.do("PUT", "/pools", "poolid=shop&vms=105")
		if o := endedOp(w, r.Nonce); o.Succeeded == nil {
			t.Errorf("the op is %s: %+v", o.State, o.Failed)
		}

		w.Sign(alice.asks("PUT", "/pools/shop", "vms=911"))
		w.Remove(911)
		alice.wantRefused("PUT", "/pools/shop", "vms=911", "the host could prune its backup")
		w.Keep(911)
		alice.wantRefused("PUT", "/pools/shop", "vms=911", "was kept after this was requested, and has backups that a job of pool shop")
		w.WantSound()
	})
}

func TestAddingGuestToJobNeedsProofOfNoBackup(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t, "pve1", "pve2")
		addJob(w, "nightly", "vmid=911&"+keepThree)
		w.Start()
		alice := pageOf(w, "alice")

		w.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Disabled = true })
		alice.asks("PUT", nightlyJob, "vmid=911,100")
		w.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Disabled = false })

		elsewhere := pvesim.Volume{
			VolID: "local:backup/vzdump-qemu-300-2026_01_01-02_00_00.vma.zst",
			Node:  "pve2", VMID: 300, Size: 5, Content: "backup", Format: "vma.zst",
		}
		if err := w.Sim.AddVolume(elsewhere); err != nil {
			t.Fatal(err)
		}
		alice.asks("PUT", nightlyJob, "vmid=911,300")
		alice.do("PUT", nightlyJob, "vmid=911,301")

		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve2/storage/local/*", Status: 500, Times: -1})
		alice.asks("PUT", nightlyJob, "vmid=911,301,302")
	})
}

func TestGatewayReadsDefaultsOfGuestsNode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Path: "/mnt/nas", Content: []string{"backup"}, Shared: true})
		w.Sim.SetBackupDefaults("pve2", map[string]string{"prune-backups": "keep-last=1"})
		w.Start()
		alice := pageOf(w, "alice")
		alice.do("POST", "/cluster/backup", "schedule=21:00&storage=nas&all=1&node=pve1")
		alice.do("POST", "/cluster/backup", "schedule=21:00&storage=local&all=1") // it has its own rule
		alice.asks("POST", "/cluster/backup", "schedule=21:00&storage=nas&all=1")
		alice.asks("PUT", "/storage/local", "delete=prune-backups")

		w.Sign(alice.asks("PUT", "/storage/nas", "content-dirs=backup%3Darchive"))
		alice.do("PUT", "/storage/nas", "content-dirs=backup%3Darchive")
	})
}

func TestPeopleReadWhichJobPrunesWaitingGuest(t *testing.T) {
	for name, c := range map[string]struct{ job, rule, advice, step string }{
		"listed":          {"vmid=105,911&" + keepThree, "", "take guest 105 out of that job", "vmid=911"},
		"only guest":      {"vmid=105&" + keepThree, "", "disable that job", "enabled=0"},
		"all guests":      {"all=1&" + keepThree, "", "exclude guest 105 from that job", "all=1&exclude=105"},
		"backup demanded": {"vmid=105,911&" + keepThree, ", backup: exists", "protect the backups that you need", ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newBackupSite(t)
				editPolicy(w, func(text string) string { return strings.Replace(text, "undo: 14d", "undo: 14d"+c.rule, 1) })
				addJob(w, "nightly", c.job)
				addJob(w, "plain", "all=1")
				addJob(w, "disabled", "all=1&enabled=0&"+keepThree)
				w.Start()
				upid := w.Remove(105)
				r := w.Requests()[0]
				want := "Backup job nightly goes on while the guest waits, and prunes its older backups on storage local (keep-last=3). " +
					"Meanwhile writ protects those from before the removal. If writ bin says that it can't, " + c.advice
				if got := r.Plan.PruneWarnings(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
					t.Errorf("approvers read %q, want %q", got, want)
				}
				if log := taskLog(w, upid); !strings.Contains(log, want) {
					t.Errorf("the tool's log lacks the warning: %s", log)
				}
				if n := notice.OfRequest(r, documentOf(w, r)); n == nil || !strings.Contains(n.Text, want) {
					t.Errorf("the notice lacks the warning: %+v", n)
				}
				if c.step != "" {
					if a := pageOf(w, "alice").call("PUT", nightlyJob, c.step); a.Success != 1 {
						t.Fatalf("the advised step: %s", a.Message)
					}
				}
				kept, err := w.Service.Desk.Keep(t.Context(), request.Caller{Name: "bob", Voids: true},
					op.Guest{Type: op.QEMU, VMID: 105}, "needed")
				if err != nil {
					t.Fatal(err)
				}
				const uncovered = "it is no longer backed up by job nightly:"
				if strings.Contains(kept.Wait.Why, uncovered) != (c.step != "") || strings.Contains(taskLog(w, upid), uncovered) != (c.step != "") {
					t.Errorf("the keep says %q, and the log %s", kept.Wait.Why, taskLog(w, upid))
				}
				w.WantSound()
			})
		})
	}
}

func TestKeepNamesJobOfEarlierRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		addJob(w, "nightly", "vmid=105,911&"+keepThree)
		w.Start()
		w.Remove(105)
		pageOf(w, "alice").do("PUT", nightlyJob, "vmid=911")
		bob := request.Caller{Name: "bob", Voids: true}
		again, err := w.Service.Desk.Make(t.Context(), bob, sitetest.Destroy105())
		if err != nil || len(again.Plan.ActiveJobs()) > 0 {
			t.Fatalf("got %+v, %v; want a request without jobs", again.Plan, err)
		}
		kept, err := w.Service.Desk.Keep(t.Context(), bob, op.Guest{Type: op.QEMU, VMID: 105}, "needed")
		if err != nil || !strings.Contains(kept.Wait.Why, "no longer backed up by job nightly") {
			t.Errorf("got %+v, %v", kept.Wait, err)
		}
	})
}

func TestUnreadableJobsAreAGapInThePlan(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		w.Start()
		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/cluster/backup", Status: 500, Times: -1})
		r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "bob"}, sitetest.Destroy105())
		if err != nil {
			t.Fatal(err)
		}
		for _, gap := range r.Plan.Unknown {
			if strings.Contains(gap.What, "prunes its backups") {
				return
			}
		}
		t.Errorf("got %+v, want a gap about pruning", r.Plan.Unknown)
	})
}

func TestErrorsNameHiddenGuestsInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.EditGuest(105, map[string]string{"ide2": "local:iso/tools.iso,media=cdrom"})
		addFile(w, "local:iso/tools.iso")
		w.Remove(105)
		const hint = "guest 105 was removed, but still waits in the recycle bin"
		deletePool := func(text string) sitetest.Answer {
			injectFault(w, cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "DELETE", Path: "/pools", Status: http.StatusInternalServerError, Reason: text,
				Body: `{"data":null,"message":"` + text + `\n"}`,
			})
			return w.Call(w.Gateway, "DELETE", "/pools?poolid=shop")
		}
		const notEmpty = "delete pool failed: pool 'shop' is not empty (contains VM "
		if a := deletePool(notEmpty + "105)"); !strings.HasPrefix(a.Status, "500 "+notEmpty+"105); "+hint) {
			t.Errorf("the host's error: got %+v", a)
		}
		if a := deletePool(notEmpty + "911)"); a.Status != "500 "+notEmpty+"911)" {
			t.Errorf("an error about another guest: got %+v", a)
		}
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/content/local:iso/tools.iso"); !strings.Contains(a.Status, hint) {
			t.Errorf("deleting an image that the hidden guest uses: got %+v", a)
		}
	})
}

func TestDiskThatAnotherGuestMayHaveUsedNeedsApproval(t *testing.T) {
	const (
		guests = "/nodes/pve1/qemu"
		disk   = "local-lvm:vm-200-disk-0"
	)
	create := func(w *servicetest.World, form string) {
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", guests, form).Text())
	}
	start := func(w *servicetest.World, vmid string) {
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", guests+"/"+vmid+"/status/start").Text())
	}
	for name, c := range map[string]struct {
		use     func(w *servicetest.World)
		deleted bool
	}{
		"an own guest ran without it": {func(w *servicetest.World) { create(w, "vmid=201"); start(w, "201") }, true},
		"a new guest had it": {func(w *servicetest.World) {
			create(w, "vmid=201&scsi1="+disk)
			start(w, "201")
			w.Sim.PowerGuest(201, false)
			w.Call(w.Gateway, "PUT", guests+"/201/config", "delete=scsi1")
		}, false},
		"a colleague plugged it into a guest": {func(w *servicetest.World) {
			alice := pageOf(w, "alice")
			alice.do("PUT", guests+"/105/config", "scsi1="+disk)
			alice.do("PUT", guests+"/105/config", "delete=scsi1")
		}, false},
		"a guest had it at the host's own address": {func(w *servicetest.World) {
			w.Call(w.Host, "PUT", guests+"/105/config", "scsi1="+disk)
			awaitTask(w, w.Host, w.Call(w.Host, "POST", guests+"/105/status/start").Text())
			w.Sim.PowerGuest(105, false)
			w.Call(w.Host, "PUT", guests+"/105/config", "delete=scsi1")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				addPastTask(w)
				create(w, "vmid=200&scsi0=local-lvm:1")
				c.use(w)
				w.Call(w.Gateway, "PUT", guests+"/200/config", "delete=scsi0")
				a := w.Call(w.Gateway, "PUT", guests+"/200/config", "delete=unused0")
				if asked := len(w.Requests()) == 1; hasVolume(w, disk) == c.deleted || asked == c.deleted {
					t.Errorf("got %+v; the disk exists: %t; people are asked: %t", a, hasVolume(w, disk), asked)
				}
			})
		})
	}
}

func TestUnlistedDiskIsNotDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		kind         pvesim.Kind
		key, content string
	}{
		"machine":                          {pvesim.QEMU, "scsi1", "iso"},
		"machine on a container's storage": {pvesim.QEMU, "scsi1", "rootdir"},
		"container on a machine's storage": {pvesim.LXC, "mp0", "images"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewSite(t)
				w.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "dir", Path: "/tank", Content: []string{"images", "rootdir"}})
				aMinuteAgo(w, func() {
					mustAddGuest(w, pvesim.Guest{Kind: c.kind, VMID: 201, Name: "db", Disks: []string{"local-lvm:1", "tank:1"}})
				})
				w.Start()
				alice, config := pageOf(w, "alice"), "/nodes/pve1/"+string(c.kind)+"/201/config"
				alice.do("PUT", config, "delete="+c.key)
				disk := configValue(w, 201, "unused0")
				alice.do("PUT", "/storage/tank", "content="+c.content)
				injectFault(w, cluster.Fault{
					Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/storage/tank/content",
					Status: 200, Body: `{"data":[]}`, Times: -1,
				})
				alice.wantRefused("PUT", config, "delete=unused0", "add that content to the storage")
				if !hasVolume(w, disk) {
					t.Errorf("disk %q is gone", disk)
				}
				guest := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.GuestType(c.kind), VMID: 201}}
				plan, err := w.Service.Host.Plan(t.Context(), op.Intent{Class: op.GuestDestroy, Target: guest})
				saysMissing := slices.ContainsFunc(plan.TakesAway, func(i op.PlanItem) bool { return strings.Contains(i.Note, "missing") })
				if err != nil || saysMissing || !strings.Contains(plan.Obstacles.String(), "lacks the content") {
					t.Errorf("got the plan %+v, %v; want an obstacle, and no missing disk", plan, err)
				}
				if missing, _ := w.Service.Host.MissingFiles(t.Context(), guest); len(missing) > 0 {
					t.Errorf("got %q as missing", missing)
				}
			})
		})
	}
}

func TestLinkedCloneIsFoundWithoutItsBase(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		const listed = "local:100/base-100-disk-0.qcow2/105/vm-105-disk-7.qcow2"
		w.Sim.EditGuest(105, map[string]string{"unused0": "local:105/vm-105-disk-7.qcow2"})
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/storage/local/content", Status: 200, Times: -1,
			Body: `{"data":[{"volid":"` + listed + `","content":"images","vmid":105,"size":1073741824}]}`,
		})
		w.Calls.Take()
		const config = "/nodes/pve1/qemu/105/config"
		if a := w.Call(w.Gateway, "PUT", config, "delete=unused0"); countSent(w, "PUT", config) > 0 {
			t.Errorf("the call reached the host: %+v", a)
		}
	})
}

func TestUnseenGuestDoesNotCountAsStopped(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(911, true)
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/cluster/resources", Status: 200, Body: `{"data":[]}`, Times: -1,
		})
		a := w.Call(w.Gateway, "POST", "/cluster/ha/resources", "sid=vm:911&state=stopped")
		if !strings.HasPrefix(a.Status, "400 state=stopped stops") {
			t.Errorf("got %+v, want a refusal", a)
		}
	})
}

// An order for a later day is bound to its plan, so leaving the job would strand the guest.
func TestGuestOfLaterDayStaysInItsJob(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		backUp(w, 105)
		w.Behind.Store(0)
		addJob(w, "nightly", "vmid=105,911&"+keepThree)
		w.Start()
		for wait, want := range map[time.Duration]int{0: 0, 48 * time.Hour: 1} {
			spec := sitetest.Destroy105()
			spec.In = wait
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "bob", Voids: true}, spec)
			got := r.Plan.PruneWarnings()
			if err != nil || len(got) != want || (want > 0 && !strings.Contains(got[0], "protect the backups")) {
				t.Errorf("in %s: got %q, %v", wait, got, err)
			}
		}
	})
}

func documentOf(w *servicetest.World, r request.Request) signedop.Document {
	w.T.Helper()
	h, err := request.Load(w.T.Context(), w.Service.Store, r.Nonce)
	if err != nil {
		w.T.Fatal(err)
	}
	return h.Order
}
