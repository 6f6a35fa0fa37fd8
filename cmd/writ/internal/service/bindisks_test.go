//go:build slow || long

package service

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const (
	diskUndo = 30 * time.Second
	onPVE1   = "/nodes/pve1/qemu/105"
	onPVE2   = "/nodes/pve2/qemu/105"
)

// withDisks runs a test in simulated time, with two nodes and every type of storage. The test makes guest 105.
func withDisks(t *testing.T, name string, test func(s *binSite)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		s := newBinSite(t)
		s.guests = 0
		rules := `allow:
      - {classes: [guest-destroy], on: {vmids: [105]}, undo: 30s}
      - {classes: [guest-destroy], on: {vmids: [106]}}
      - {classes: [volume-delete], on: {storages: [local-zfs, rbd]}}
`
		s.allow(rules)
		now := time.Now()
		synctest.Test(t, func(t *testing.T) {
			sleep(time.Until(now.Add(time.Minute))) // the ledger was made by the real clock
			s.tb = t
			s.startInBubble()
			s.sim.AddZFS()
			content := []string{"images", "rootdir"}
			s.sim.AddStorage(pvesim.Storage{ID: "thick", Type: "lvm", Content: content})
			s.sim.AddStorage(pvesim.Storage{ID: "san", Type: "lvm", Content: content, Shared: true})
			s.sim.AddStorage(pvesim.Storage{ID: "rbd", Type: "rbd", Content: content})
			test(s)
		})
	})
}

// pass lets time pass, and waits until the service is idle. Its timers can fire at the same instant as the test's, and the test's
// next step must not race with them.
func (s *binSite) pass(d time.Duration) {
	sleep(d)
	synctest.Wait()
}

// call sends a request to the host as root, with pairs of names and values. It then lets two seconds pass, because the host's
// times are whole seconds.
func (s *binSite) call(method, path string, params ...string) {
	s.tb.Helper()
	query := make(url.Values)
	for i := 0; i < len(params); i += 2 {
		query.Set(params[i], params[i+1])
	}
	ticket, csrf := s.sim.Ticket("root@pam")
	reply := s.sim.Do(s.tb.Context(), pvesim.Request{
		Method: method, Path: "/api2/json" + path, Query: query.Encode(),
		Header: http.Header{"Cookie": {"PVEAuthCookie=" + ticket}, "Csrfpreventiontoken": {csrf}},
	})
	if reply.Status != http.StatusOK {
		s.tb.Fatalf("%s %s: got %d %s %s", method, path, reply.Status, reply.Reason, reply.Body)
	}
	s.pass(2 * time.Second)
}

func (s *binSite) createVM(drives ...string) {
	s.tb.Helper()
	s.call("POST", "/nodes/pve1/qemu", append([]string{"vmid", "105", "name", "web"}, drives...)...)
}

func (s *binSite) migrateAndBack() {
	s.tb.Helper()
	s.call("POST", onPVE1+"/migrate", "target", "pve2")
	s.call("POST", onPVE2+"/migrate", "target", "pve1")
}

// setVolume puts a new volume in the place of an old one, without a task. A zero time means now.
func (s *binSite) setVolume(node, volid string, size, ctime int64) {
	s.tb.Helper()
	s.pass(2 * time.Second)
	s.sim.DropVolume(node, volid)
	s.must(s.sim.AddVolume(pvesim.Volume{VolID: volid, Node: node, VMID: 105, Size: size, CTime: ctime}))
}

func (s *binSite) requestApproved(spec request.Spec) request.Request {
	s.tb.Helper()
	r, err := s.service.Desk.Make(s.tb.Context(), loadCaller, spec)
	s.must(err)
	return sitetest.Sign(s.tb, s.service.Desk, faultSigner(), r)
}

// remove puts the guest into the recycle bin, and approves its destroy.
func (s *binSite) remove() {
	s.tb.Helper()
	s.requestApproved(sitetest.Destroy105())
	s.wantState(bin.GuestStream(105), bin.StateWaiting, "")
	s.pass(2 * time.Second)
}

// check is the guest's daily check.
func (s *binSite) check() { s.must(s.service.Desk.Refresh(s.tb.Context(), 105)) }

// forgetList leaves the guest without a list of its disks, as older versions did.
func (s *binSite) forgetList() {
	s.must(bin.RecordDisks(s.tb.Context(), s.service.Store, clock.System{}, &bin.DisksListed{VMID: 105}))
}

func (s *binSite) wantState(stream string, state bin.State, reason string) {
	s.tb.Helper()
	g, err := bin.Load(s.tb.Context(), s.service.Store, stream)
	s.must(err)
	if g.State != state || !strings.Contains(g.Reason, reason) {
		s.tb.Fatalf("got %s (%s), want %s (%s)", g.State, g.Reason, state, reason)
	}
}

// wantOnItsDay checks that the guest is stranded for a reason; without one, that it is destroyed.
func (s *binSite) wantOnItsDay(stranded string) {
	s.tb.Helper()
	s.pass(diskUndo + 10*time.Second)
	state := bin.StateGone
	if stranded != "" {
		state = bin.StateStranded
	}
	s.wantState(bin.GuestStream(105), state, stranded)
	if _, exists := s.sim.Guest(105); exists != (stranded != "") {
		s.tb.Errorf("the guest exists: got %v", exists)
	}
}

func TestRoundedSizesDontStrandGuest(t *testing.T) {
	for name, create := range map[string]func(*binSite){
		"LVM-thin":     func(s *binSite) { s.createVM("scsi0", "local-lvm:0.01") },
		"ZFS":          func(s *binSite) { s.createVM("scsi0", "local-zfs:0.01") },
		"qcow2 on LVM": func(s *binSite) { s.createVM("scsi0", "thick:0.0625,format=qcow2") },
		"EFI disk that was migrated to LVM-thin": func(s *binSite) {
			s.createVM("efidisk0", "local:1,efitype=4m")
			s.call("POST", onPVE1+"/migrate", "target", "pve2", "targetstorage", "local-lvm")
		},
	} {
		withDisks(t, name, func(s *binSite) {
			create(s)
			s.remove()
			s.check()
			s.wantOnItsDay("")
		})
		withDisks(t, name+", removed by an older version", func(s *binSite) {
			create(s)
			s.remove()
			s.forgetList()
			s.wantOnItsDay("")
		})
	}
}

func TestMovesOfDisksInBin(t *testing.T) {
	const moved = "its disk local-lvm:vm-105-disk-0 was moved or removed"
	for name, c := range map[string]struct {
		path     string
		params   []string
		stranded string
	}{
		"migration":                    {"/migrate", []string{"target", "pve2"}, ""},
		"migration to another storage": {"/migrate", []string{"target", "pve2", "targetstorage", "thick"}, moved},
		"move that deletes the source": {"/move_disk", []string{"disk", "scsi0", "storage", "local-zfs", "delete", "1"}, moved},
		"move that keeps the source":   {"/move_disk", []string{"disk", "scsi0", "storage", "local-zfs"}, "its configuration has changed"},
		"reassignment":                 {"/move_disk", []string{"disk", "scsi0", "target-vmid", "100", "target-disk", "scsi1"}, moved},
	} {
		withDisks(t, name, func(s *binSite) {
			// A migration corrects both sizes in the configuration.
			s.createVM("scsi0", "local-lvm:0.01", "efidisk0", "local-lvm:1,efitype=4m")
			s.remove()
			s.call("POST", onPVE1+c.path, c.params...)
			s.wantOnItsDay(c.stranded)
		})
	}
	withDisks(t, "migration after the host's upgrade, which adds a uid", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:0.01")
		s.remove()
		s.must(s.sim.Upgrade("9.3"))
		s.call("POST", onPVE1+"/migrate", "target", "pve2")
		s.call("POST", onPVE2+"/snapshot", "snapname", "last")
		s.wantOnItsDay("")
	})
	withDisks(t, "migration on a shared storage", func(s *binSite) {
		s.createVM("scsi0", "san:1")
		s.remove()
		s.call("POST", onPVE1+"/migrate", "target", "pve2")
		s.wantOnItsDay("")
	})
	withDisks(t, "migration to a node that has the disk's name", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		s.setVolume("pve2", "local-lvm:vm-105-disk-0", 1<<30, 0)
		s.call("POST", onPVE1+"/migrate", "target", "pve2")
		s.wantOnItsDay(moved)
	})
}

func TestMigrationBeforeLaterDay(t *testing.T) {
	const efi, rounded = "local-lvm:1,efitype=4m", "local-lvm:0.01"
	for name, drives := range map[string][]string{
		"an EFI disk":    {"efidisk0", efi},
		"a rounded disk": {"scsi0", rounded},
		"both":           {"efidisk0", efi, "scsi0", rounded},
	} {
		withDisks(t, name, func(s *binSite) {
			s.call("POST", "/nodes/pve1/qemu", append([]string{"vmid", "106"}, drives...)...)
			spec := sitetest.Destroy105()
			spec.Intent.Target.Guest.VMID, spec.In = 106, diskUndo
			s.requestApproved(spec)
			s.call("POST", "/nodes/pve1/qemu/106/migrate", "target", "pve2")
			s.pass(diskUndo + 10*time.Second)
			s.wantState(bin.GuestStream(106), bin.StateGone, "")
		})
	}
}

func TestReplacedOrResizedDiskStrandsGuest(t *testing.T) {
	const gib, replaced, resized = 1 << 30, "was replaced by a new one", "has another size"
	replace := func(s *binSite, volid string) { s.setVolume("pve1", volid, gib, 0) }
	for name, c := range map[string]struct {
		storage  string
		change   func(s *binSite, volid string)
		stranded string
	}{
		"replaced on LVM-thin": {"local-lvm", replace, replaced},
		"replaced on LVM":      {"thick", replace, replaced},
		"a file's time":        {"local", replace, ""},
		"grown by 1 MiB on ZFS": {"local-zfs", func(s *binSite, volid string) {
			s.setVolume("pve1", volid, gib+1<<20, 0)
		}, resized},
		"resized through the host": {"local-lvm", func(s *binSite, _ string) {
			s.call("PUT", onPVE1+"/resize", "disk", "scsi0", "size", "+1M")
		}, "its configuration has changed"},
		"migrated and back": {"local-lvm", func(s *binSite, _ string) { s.migrateAndBack() }, ""},
		"replaced after a migration": {"local-lvm", func(s *binSite, volid string) {
			s.call("POST", onPVE1+"/migrate", "target", "pve2")
			s.check()
			s.setVolume("pve2", volid, gib, 0)
		}, replaced},
		"replaced after a migration and back": {"local-lvm", func(s *binSite, volid string) {
			s.migrateAndBack()
			s.check()
			replace(s, volid)
		}, replaced},
		"replaced on a shared storage, which no migration copies": {"san", func(s *binSite, volid string) {
			s.call("POST", onPVE1+"/migrate", "target", "pve2")
			replace(s, volid)
		}, replaced},
		"replaced without an earlier list": {"local-lvm", func(s *binSite, volid string) {
			replace(s, volid)
			s.forgetList()
		}, ""},
		"replaced after the first check of a newer version": {"local-lvm", func(s *binSite, volid string) {
			s.forgetList()
			s.check()
			replace(s, volid)
		}, replaced},
	} {
		withDisks(t, name, func(s *binSite) {
			s.createVM("scsi0", c.storage+":1")
			g, _ := s.sim.Guest(105)
			s.remove()
			c.change(s, g.Disks[0])
			s.wantOnItsDay(c.stranded)
		})
	}
	withDisks(t, "the daily check finds it, and a new request starts again", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		replace(s, "local-lvm:vm-105-disk-0")
		s.check()
		s.wantState(bin.GuestStream(105), bin.StateStranded, replaced)
		s.remove()
		s.wantOnItsDay("")
	})
}

func TestIgnoredHAResourceIsFoundAtRequest(t *testing.T) {
	withDisks(t, "only purge removes it", func(s *binSite) {
		s.createVM()
		s.sim.SetHA(105, "ignored")
		spec := sitetest.Destroy105()
		_, err := s.service.Desk.Make(s.tb.Context(), loadCaller, spec)
		if err == nil || !strings.Contains(err.Error(), "in the state ignored") {
			s.tb.Fatalf("without purge: got %v, want a refusal that names the state", err)
		}
		spec.Intent.Params.Purge = new(true)
		lost := s.requestApproved(spec).Plan.TakesAway
		if last := lost[len(lost)-1]; last.Kind != op.PlanHA {
			s.tb.Errorf("with purge: got %+v, want the HA resource among the losses", lost)
		}
		s.wantOnItsDay("")
	})
	withDisks(t, "added later, it holds the guest", func(s *binSite) {
		s.createVM()
		s.remove()
		s.sim.SetHA(105, "ignored")
		s.pass(diskUndo + 10*time.Second)
		s.wantState(bin.GuestStream(105), bin.StateDue, "")
	})
}

func TestMountPointWithoutLimitHasUnknownSize(t *testing.T) {
	withDisks(t, "ZFS", func(s *binSite) {
		s.call("POST", "/nodes/pve1/lxc", "vmid", "105", "hostname", "files", "ostemplate", "local:vztmpl/x.tar.gz",
			"rootfs", "local-lvm:1", "mp0", "local-zfs:0,mp=/data")
		spec := sitetest.Destroy105()
		spec.Intent.Target.Guest.Type = op.LXC
		s.requestApproved(spec)
		all, _, err := s.service.Desk.UpdateAndListBin(s.tb.Context(), request.Caller{Name: "test", ReadsAll: true})
		s.must(err)
		if g := all[0]; g.Size != 0 || !g.Unmeasured["local-zfs"] || g.Unmeasured["local-lvm"] {
			s.tb.Errorf("got size %d, unknown on %v, want an unknown size on local-zfs", g.Size, g.Unmeasured)
		}
		d, _, err := s.service.Host.DescribeGuest(s.tb.Context(), 105)
		if err != nil || d.Size != nil {
			s.tb.Errorf("the guest's size: got %v, %v, want none", d.Size, err)
		}
		s.wantOnItsDay("")
	})
}

func deletionOf(volid string) request.Spec {
	return request.Spec{Intent: op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: volid}}, Reason: "left over"}
}

func TestRecreatedVolumeIsNotDeleted(t *testing.T) {
	const zfs, rbd, gib = "local-zfs:vm-105-disk-0", "rbd:vm-105-disk-0", 1 << 30
	free := func(s *binSite, node, volid string) {
		storage, _, _ := strings.Cut(volid, ":")
		s.call("DELETE", "/nodes/"+node+"/storage/"+storage+"/content/"+volid)
	}
	for name, c := range map[string]struct {
		volid   string
		owned   bool // guest 105 exists at the request
		change  func(*binSite)
		refusal string
	}{
		"nothing happened": {zfs, true, func(*binSite) {}, ""},
		"its owner was edited, and lost another volume": {zfs, true, func(s *binSite) {
			s.call("POST", onPVE1+"/config", "scsi1", "local-zfs:1")
			s.call("PUT", onPVE1+"/config", "delete", "scsi1")
			free(s, "pve1", "local-zfs:vm-105-disk-1")
		}, ""},
		"its owner was destroyed": {zfs, true, func(s *binSite) { s.call("DELETE", onPVE1) }, ""},
		"a new guest has made it": {zfs, false, func(s *binSite) {
			free(s, "pve1", zfs)
			s.createVM("scsi0", "local-zfs:1")
			s.call("PUT", onPVE1+"/config", "delete", "scsi0")
		}, "is a new guest"},
		"a new guest has it, without any task": {zfs, false, func(s *binSite) {
			s.setVolume("pve1", zfs, gib, 0)
			_, err := s.sim.AddGuest(pvesim.Guest{VMID: 105, Node: "pve1"})
			s.must(err)
		}, "is a new guest"},
		"a new container has it": {zfs, false, func(s *binSite) {
			s.setVolume("pve1", zfs, gib, 0)
			s.call("POST", "/nodes/pve1/lxc", "vmid", "105", "ostemplate", "local:vztmpl/x.tar.gz")
		}, "created or restored its owner"},
		"a clone has taken its owner's place": {zfs, true, func(s *binSite) {
			s.call("DELETE", onPVE1)
			s.setVolume("pve1", zfs, gib, 0)
			s.call("POST", "/nodes/pve1/qemu/100/clone", "newid", "105")
		}, "destroyed an earlier guest"},
		"its owner has made it again": {zfs, true, func(s *binSite) {
			s.sim.DropVolume("pve1", zfs)
			s.call("POST", onPVE1+"/config", "scsi0", "local-zfs:1")
			s.call("PUT", onPVE1+"/config", "delete", "scsi0")
		}, "a task has created it"},
		"deleted through another node of Ceph": {rbd, false, func(s *binSite) {
			free(s, "pve2", rbd)
			s.setVolume("pve1", rbd, gib, 0)
		}, "a task has deleted it"},
		"the history is too short": {zfs, true, func(s *binSite) {
			s.pass(2 * time.Second)
			for range 1500 {
				s.must(s.sim.MoveGuest(100, "pve2"))
				s.must(s.sim.MoveGuest(100, "pve1"))
			}
		}, "don't reach back"},
	} {
		withDisks(t, name, func(s *binSite) {
			if c.owned {
				s.createVM()
			}
			s.setVolume("pve1", c.volid, gib, 0)
			r, err := s.service.Desk.Make(s.tb.Context(), loadCaller, deletionOf(c.volid))
			s.must(err)
			s.pass(2 * time.Second)
			c.change(s)
			sitetest.Sign(s.tb, s.service.Desk, faultSigner(), r)
			a := s.service.Engine.Wait(s.tb.Context(), r.Nonce)
			if (a.Outcome == job.Succeeded) != (c.refusal == "") || !strings.Contains(a.Detail, c.refusal) {
				s.tb.Errorf("got %v (%s), want the refusal %q", a.Outcome, a.Detail, c.refusal)
			}
			if exists := s.sim.DropVolume("pve1", c.volid); exists != (c.refusal != "") {
				s.tb.Errorf("the volume exists: got %v", exists)
			}
		})
	}
	for name, state := range map[string]bin.State{"while it waits": bin.StateStranded, "waits, and stays the same": bin.StateGone} {
		withDisks(t, name, func(s *binSite) {
			s.setVolume("pve1", zfs, gib, 0)
			spec := deletionOf(zfs)
			spec.In = diskUndo
			s.requestApproved(spec)
			s.pass(2 * time.Second)
			if state == bin.StateStranded {
				free(s, "pve1", zfs)
				s.setVolume("pve1", zfs, gib, 0)
			}
			s.pass(diskUndo + 10*time.Second)
			s.wantState(bin.StreamOf(spec.Intent.Target), state, "")
		})
	}
}
