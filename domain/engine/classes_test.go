package engine_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/domain/signedop"
)

// A stillHost has one target that never changes, and carries out every request.
type stillHost struct {
	*hosttest.Host
	seen op.Observed
}

func newStillHost(seen op.Observed) *stillHost {
	h := &stillHost{Host: hosttest.New(), seen: seen}
	h.Tasks["UPID"] = host.Task{Phase: host.TaskEnded, ExitStatus: "OK"}
	h.Launcher = func(_ *hosttest.Host, l *op.Launching) (string, error) {
		if l.Class.On(l.Target).Synchronous(l.Target.Kind()) {
			return "", nil
		}
		return "UPID", nil
	}
	return h
}

func (h *stillHost) Facts(context.Context, op.Target) (op.Facts, error) {
	return op.Facts{Found: true, Node: h.seen.Node, Storages: []string{"tank"}}, nil
}

func (h *stillHost) Observe(_ context.Context, a host.Attempt) (op.Observed, error) {
	seen := h.seen
	if !a.Planned {
		seen.Plan = ""
	}
	return seen, nil
}

func (h *stillHost) Request(host.Attempt, op.Observed) (op.Request, string, error) {
	return op.Request{Method: "POST", Path: "/the/request"}, "writ@pve!launch", nil
}

func (h *stillHost) Probe(context.Context, *op.Launching, string, []string) (host.Finding, error) {
	return host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"seen"}}}, nil
}

// An undertaking is an order and a target that fits.
type undertaking struct {
	doc  signedop.Document
	seen op.Observed
}

func undertakingOf(c op.Class) undertaking {
	u := undertaking{seen: web3()}
	u.doc = order(u.seen)
	enginetest.Aim(c, &u.doc, &u.seen)
	return u
}

// wipeOf turns an order about a pool into one about a disk.
func wipeOf(u *undertaking) {
	u.doc.Target, u.doc.Params = op.Target{Node: "pve1", Disk: "/dev/sdb"}, op.Params{}
	u.doc.Expect = signedop.Expect{Disk: &signedop.DiskExpect{Serial: "S4EWNX0M", Size: 1 << 40}}
	u.seen.Pool = nil
	u.seen.Disk = &op.DiskSeen{Path: "/dev/sdb", Serial: "S4EWNX0M", WWN: "0x5002538e", Size: 1 << 40}
}

func (u undertaking) run(t *testing.T) (job.Answer, *stillHost) {
	t.Helper()
	h := newStillHost(u.seen)
	executors := make(map[op.Class]host.Executor)
	for _, c := range optest.Classes() {
		executors[c] = h
	}
	w := newWorld(t, func(c *setup) { c.Host, c.Executors = h, executors })
	p := policy()
	on := gate.On{VMIDs: []string{"100-199"}, Storages: []string{"tank"}}
	var withWrit, benign []op.Class
	for _, c := range op.Orderable() {
		if c.Benign() {
			benign = append(benign, c)
		} else {
			withWrit = append(withWrit, c)
		}
	}
	operator := p.Roles["operator"]
	operator.Allow = []gate.Rule{{Classes: withWrit, On: on}, {Classes: []op.Class{op.GuestDestroy}, On: on, Undo: "14d"}}
	p.Roles["operator"] = operator
	p.Benign = []gate.BenignRule{{Callers: []string{"ci"}, Classes: benign, On: on}}
	if _, err := w.book.Enforce(context.Background(), p, op.Digest{}); err != nil {
		t.Fatalf("enforce: %v", err)
	}
	if u.doc.Class.Benign() {
		in := u.doc.Intent()
		if in.Class.OrderedBy() != "" {
			recordStayFor(w, in)
		}
		return w.runToEnd(job.Submission{Intent: in, SubmittedBy: "ci", Recycling: enginetest.RecyclingFor(in), Pinning: in.Class.ChangesPin()}), h
	}
	return w.runToEnd(signed(t, u.doc)), h
}

// recordStayFor brings web-3 to the stage of the recycle bin that calls for an op of the request desk.
func recordStayFor(w *world, in op.Intent) {
	w.t.Helper()
	doc := order(web3())
	now := doc.NotBefore
	events := []bin.Event{&bin.Ordered{Order: bin.Order{
		Class: doc.Class, Target: doc.Target, MadeAt: now, NotBefore: now, ExpiresAt: doc.ExpiresAt, SetAside: op.Nonce(in.Params.SetAside),
	}}}

	if in.Class == op.GuestKeep {
		events = append(events, &bin.Kept{By: "alice", Cause: bin.KeptByPerson})
	} else if in.Class != op.GuestSetAside {
		events = append(events, &bin.Began{Since: now, Day: now, MarkedAt: now}, &bin.DayCame{})
	}
	recordForWeb3(w, doc.Nonce, events...)
}

func TestEveryClassRuns(t *testing.T) {
	for _, c := range optest.Classes() {
		t.Run(string(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got, h := undertakingOf(c).run(t)
				if got.Outcome != job.Succeeded || h.LaunchCount() != 1 {
					t.Errorf("got %s (%s: %s) after %d requests, want succeeded after one",
						got.Outcome, got.Reason, got.Detail, h.LaunchCount())
				}
			})
		})
	}
	t.Run("a disk", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			u := undertakingOf(op.StorageWipe)
			wipeOf(&u)
			if got, h := u.run(t); got.Outcome != job.Succeeded || h.LaunchCount() != 1 {
				t.Errorf("got %s (%s: %s) after %d requests, want succeeded after one",
					got.Outcome, got.Reason, got.Detail, h.LaunchCount())
			}
		})
	})
}

// Its lock belongs to no task.
func TestHibernatedGuestCanBeDestroyedOrStarted(t *testing.T) {
	for _, class := range []op.Class{op.GuestDestroy, op.GuestStart} {
		t.Run(string(class), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := undertakingOf(class)
				u.seen.Lock = "suspended"
				if got, h := u.run(t); got.Outcome != job.Succeeded || h.LaunchCount() != 1 {
					t.Errorf("got %s (%s: %s) after %d requests, want succeeded after one",
						got.Outcome, got.Reason, got.Detail, h.LaunchCount())
				}
			})
		})
	}
}

func TestUnmetPreconditionIsNamed(t *testing.T) {
	for _, tt := range []struct {
		name   string
		class  op.Class
		change func(*undertaking)
		want   string
	}{
		{
			"another machine is rolled back", op.SnapshotRollback,
			func(u *undertaking) { u.seen.SMBIOSUUID = "x" }, "expect.smbios_uuid: signed for",
		},
		{
			"another machine is restored over", op.RestoreOverwrite,
			func(u *undertaking) { u.seen.VMGenID = "x" }, "expect.vmgenid: signed for",
		},
		{"another machine is stopped", op.GuestStop, func(u *undertaking) { u.seen.Volumes = nil }, "expect.volumes: signed for"},
		{"no machine", op.GuestReboot, func(u *undertaking) { u.seen.Found = false }, "target: there is no qemu guest 105"},
		{"a benign op on a container instead", op.GuestStart, func(u *undertaking) { u.seen.Type = op.LXC }, "target: signed for"},
		{"no quorum", op.VolumeDelete, func(u *undertaking) { u.seen.Quorate = false }, "quorum: "},
		{"node away", op.StorageWipe, func(u *undertaking) { u.seen.NodeOnline = false }, "node: "},
		{"another node", op.StorageWipe, func(u *undertaking) { u.seen.Node = "pve2" }, "signed for node pve1"},

		{
			"a guest that is replicated", op.GuestDestroy, func(u *undertaking) {
				u.doc.Params.Purge = nil
				u.seen.Replication = []string{"105-0 to pve2"}
			}, "replication: the guest is replicated (105-0 to pve2)",
		},
		{
			"a template with clones", op.GuestDestroy,
			func(u *undertaking) { u.seen.Clones = []string{"local-zfs:vm-200-disk-0"} }, "clones: ",
		},
		{"a protected guest is restored over", op.RestoreOverwrite, func(u *undertaking) { u.seen.Protection = true }, "protection: "},
		{
			"a running guest is restored over", op.RestoreOverwrite,
			func(u *undertaking) { u.seen.Status = "running" }, "status: the guest is running; stop it first",
		},
		{"no archive", op.RestoreOverwrite, func(u *undertaking) { u.seen.Archive = nil }, "archive: the host has no local:backup/"},
		{"an archive of another size", op.RestoreOverwrite, func(u *undertaking) { u.seen.Archive.Size++ }, "expect.archive.size"},
		{"an archive of another time", op.RestoreOverwrite, func(u *undertaking) { u.seen.Archive.CTime++ }, "expect.archive.ctime"},

		{
			"no snapshot", op.SnapshotRollback, func(u *undertaking) { u.seen.Snapshot = nil },
			"params.snapshot: the guest has no snapshot before",
		},
		{
			"another snapshot of the name", op.SnapshotDelete, func(u *undertaking) { u.seen.Snapshot.Time++ },
			"expect.snapshot.time: signed for 2025-07-01 00:01:40 UTC, the host has 2025-07-01 00:01:41 UTC; it has changed, or it is another one",
		},
		{"half a snapshot", op.SnapshotRollback, func(u *undertaking) { u.seen.Snapshot.State = "delete" }, "incomplete (delete)"},
		{
			"a snapshot there already", op.SnapshotCreate, func(u *undertaking) {
				u.seen.Snapshot = &op.SnapshotSeen{Name: "before"}
			}, "has a snapshot before already",
		},
		{"a template is rolled back", op.SnapshotRollback, func(u *undertaking) { u.seen.Template = true }, "template: "},
		{"HA would start it again", op.SnapshotRollback, func(u *undertaking) { u.seen.HAManaged = true }, "ha: "},
		{"a locked guest", op.SnapshotDelete, func(u *undertaking) { u.seen.Lock = "backup" }, "lock: the guest is locked (backup)"},
		{
			"a lock that may be left over", op.SnapshotDelete,
			func(u *undertaking) { u.seen.Lock = "snapshot-delete" }, "run qm unlock 105 on node pve1",
		},
		{
			"a hibernated guest", op.SnapshotRollback, func(u *undertaking) { u.seen.Lock = "suspended" },
			"the guest is hibernated (suspended); start it first",
		},
		{
			"a hibernated guest is restored over", op.RestoreOverwrite,
			func(u *undertaking) { u.seen.Lock = "suspended" }, "the guest is hibernated (suspended); start it first",
		},
		{"a backup under way", op.BackupCreate, func(u *undertaking) { u.seen.Lock = "backup" }, "lock: "},

		{
			"a stopped guest is stopped", op.GuestStop, func(u *undertaking) { u.seen.Status = "stopped" },
			"status: the guest is stopped, there is nothing to do",
		},
		{
			"a running guest is started", op.GuestStart, func(u *undertaking) { u.seen.Status = "running" },
			"status: the guest is running, there is nothing to do",
		},
		{"a template is started", op.GuestStart, func(u *undertaking) { u.seen.Template = true }, "template: "},
		{"a guest under HA", op.GuestShutdown, func(u *undertaking) { u.seen.HAManaged = true }, "ha: "},

		{"no volume", op.VolumeDelete, func(u *undertaking) { u.seen.Volume = nil }, "target: there is no volume tank:vm-105-disk-1"},
		{
			"another volume was looked at", op.VolumeDelete,
			func(u *undertaking) { u.seen.Volume.ID = "tank:vm-106-disk-1" }, "target: there is no volume",
		},
		{"a volume that was made again", op.VolumeDelete, func(u *undertaking) { u.seen.Volume.CTime++ }, "expect.volume.ctime"},
		{
			"a volume whose time was not signed", op.VolumeDelete,
			func(u *undertaking) { u.doc.Expect.Volume.CTime = nil }, "expect.volume.ctime: signed for none",
		},
		{
			"a volume in use", op.VolumeDelete,
			func(u *undertaking) { u.seen.Volume.Users = []string{"qemu/105 scsi1"} }, "in use by qemu/105 scsi1",
		},
		{
			"a backup as a volume", op.VolumeDelete, func(u *undertaking) { u.seen.Volume.Content = "backup" },
			"which class volume-delete is not for",
		},
		{
			"a disk as a backup", op.BackupDelete, func(u *undertaking) { u.seen.Volume.Content = "images" },
			"which class backup-delete is not for",
		},
		{"a protected backup", op.BackupDelete, func(u *undertaking) { u.seen.Volume.Protected = true }, "protection: the backup"},

		{
			"another pool of the name", op.StorageWipe,
			func(u *undertaking) { u.seen.Pool.Members = []string{"/dev/sdb", "/dev/sdd"} }, "expect.pool.members",
		},
		{"a pool of another size", op.StorageWipe, func(u *undertaking) { u.seen.Pool.Size++ }, "expect.pool.size"},
		{"a pool of another kind", op.StorageWipe, func(u *undertaking) { u.seen.Pool.Kind = op.LVM }, "target: there is no zfs pool tank"},
		{
			"a pool with guests", op.StorageWipe,
			func(u *undertaking) { u.seen.Pool.Users = []string{"qemu/105 scsi0"} }, "in use by qemu/105 scsi0",
		},
		{
			"a pool with storages that were not signed away", op.StorageWipe,
			func(u *undertaking) { u.doc.Params.CleanupConfig = nil }, "storages are defined on it (tank)",
		},
		{
			"another disk at the path", op.StorageWipe,
			func(u *undertaking) { wipeOf(u); u.seen.Disk.Serial = "other" }, "expect.disk.serial",
		},
		{
			"a disk of another model", op.StorageWipe, func(u *undertaking) {
				wipeOf(u)
				u.doc.Expect.Disk.Model = "870"
				u.seen.Disk.Model = "860"
			}, "expect.disk.model",
		},
		{"another world wide name", op.StorageWipe, func(u *undertaking) { wipeOf(u); u.doc.Expect.Disk.WWN = "0x1" }, "expect.disk.wwn"},
		{"a disk of another size", op.StorageWipe, func(u *undertaking) { wipeOf(u); u.seen.Disk.Size++ }, "expect.disk.size"},
		{"a disk in use", op.StorageWipe, func(u *undertaking) { wipeOf(u); u.seen.Disk.Used = "LVM" }, "in use (LVM)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := undertakingOf(tt.class)
				tt.change(&u)
				kind := op.KindPrecondition
				if !u.seen.Quorate || !u.seen.NodeOnline {
					kind = op.KindInterrupted // no matter of the target: it passes
				}
				got, h := u.run(t)
				if got.Outcome != job.Failed || got.Failure.Kind != kind || got.Failure.Effect != op.EffectNone {
					t.Fatalf("got %s (%s: %s), want %s, effect none", got.Outcome, got.Reason, got.Detail, kind)
				}
				if !strings.Contains(got.Failure.Message, tt.want) || h.LaunchCount() != 0 {
					t.Errorf("got %q after %d requests, want %q after none", got.Failure.Message, h.LaunchCount(), tt.want)
				}
			})
		})
	}
}

func TestUnsignedOpsHaveStreamsOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := undertakingOf(op.GuestStart)
		h := newStillHost(u.seen)
		w := newWorld(t, func(c *setup) {
			c.Host, c.Executors = h, map[op.Class]host.Executor{op.GuestStart: h}
		})
		p := policy()
		p.Benign = []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: gate.On{VMIDs: []string{"105"}}}}
		if _, err := w.book.Enforce(context.Background(), p, op.Digest{}); err != nil {
			t.Fatalf("enforce: %v", err)
		}
		nonces := make(map[op.Nonce]bool)
		for range 2 {
			a := w.runToEnd(job.Submission{Intent: u.doc.Intent(), SubmittedBy: "ci"})
			w.wantOutcome(a, job.Succeeded)
			w.wantTypes(a.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded)
			o := w.op(a.Nonce)
			if s := o.Started; !s.Keyless || len(s.Envelope) != 0 || len(s.Signers) != 0 || s.SubmittedBy != "ci" {
				t.Errorf("on record: keyless %t, %d bytes of envelope, signers %v, by %q; want a keyless op by ci",
					s.Keyless, len(s.Envelope), s.Signers, s.SubmittedBy)
			}
			if o.Applied() {
				t.Error("an unsigned op has an applied key")
			}
			if _, err := op.ParseNonce(string(a.Nonce)); err != nil {
				t.Errorf("the op's name: %v", err)
			}
			nonces[a.Nonce] = true
		}
		if len(nonces) != 2 || h.LaunchCount() != 2 {
			t.Errorf("got %d ops and %d requests of two submissions, want two each", len(nonces), h.LaunchCount())
		}
		for _, l := range h.Launches() {
			a := l.Attempt
			if a.ExpiresAt.IsZero() {
				t.Error("an attempt without an end, want one by which the host can forget it")
			}
		}
	})
}

type slowHost struct{ *stillHost }

func (h slowHost) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	time.Sleep(30 * time.Second)
	return h.stillHost.Observe(ctx, a)
}

func TestAnswersToUnsignedOpsDontMentionWrits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := undertakingOf(op.GuestStart)
		h := slowHost{newStillHost(u.seen)}
		w := newWorld(t, func(c *setup) {
			c.Host, c.Executors = h, map[op.Class]host.Executor{op.GuestStart: h}
		})
		p := policy()
		p.Benign = []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: gate.On{VMIDs: []string{"105"}}}}
		if _, err := w.book.Enforce(context.Background(), p, op.Digest{}); err != nil {
			t.Fatalf("enforce: %v", err)
		}
		order := job.Submission{Intent: u.doc.Intent(), SubmittedBy: "ci"}
		says := func(want job.Outcome, next string) {
			t.Helper()
			a := w.runToEnd(order)
			w.wantOutcome(a, want)
			if strings.Contains(a.Detail, "writ") || !strings.Contains(a.Detail, next) {
				t.Errorf("got %q, want it to say %q and nothing of a writ", a.Detail, next)
			}
		}
		says(job.Failed, "Order it again")
		w.stop()
		says(job.Unavailable, "order it again")
	})
}

// An unequippedHost can read a target but not act on it.
type unequippedHost struct{ *stillHost }

func (unequippedHost) Request(host.Attempt, op.Observed) (op.Request, string, error) {
	return op.Request{}, "", fmt.Errorf("%w: the key of the cellar is missing", host.ErrNoExecutor)
}

func TestAnswerNamesWhatHostLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := undertakingOf(op.GuestDestroy)
		h := unequippedHost{newStillHost(u.seen)}
		w := newWorld(t, func(c *setup) {
			c.Host, c.Executors = h, map[op.Class]host.Executor{op.GuestDestroy: h}
		})
		got := w.runToEnd(signed(t, u.doc))
		w.wantOutcome(got, job.Failed)
		w.wantTypes(u.doc.Nonce, op.TypeStarted, op.TypeFailed)
		f := got.Failure
		if f.Kind != op.KindNoExecutor || f.Effect != op.EffectNone ||
			!strings.Contains(f.Message, "the key of the cellar is missing; nothing was sent") {
			t.Errorf("failure: got %+v, want %s, effect none, and what is missing", f, op.KindNoExecutor)
		}
		if h.LaunchCount() != 0 {
			t.Errorf("launches: got %d, want none", h.LaunchCount())
		}
	})
}

var (
	planSigned = strings.Repeat("0a", 32)
	planOther  = strings.Repeat("0b", 32)
)

func TestOpWithMatchingPlanRuns(t *testing.T) {
	for _, c := range optest.Classes() {
		if c.Benign() {
			continue
		}
		t.Run(string(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := undertakingOf(c)
				u.doc.Expect.Plan, u.seen.Plan = planSigned, planSigned
				got, h := u.run(t)
				if got.Outcome != job.Succeeded || h.LaunchCount() != 1 {
					t.Fatalf("got %s (%s: %s) after %d requests, want succeeded after one",
						got.Outcome, got.Reason, got.Detail, h.LaunchCount())
				}
				if l := h.Launches()[0].Announced; l.Observed.Plan != planSigned || !h.Launches()[0].Attempt.Planned {
					t.Errorf("announced: plan %q, planned %t, want %s and true",
						l.Observed.Plan, h.Launches()[0].Attempt.Planned, planSigned)
				}
			})
		})
	}
}

func TestOpWithOtherPlanIsNotLaunched(t *testing.T) {
	for name, seen := range map[string]string{"another plan": planOther, "no plan": ""} {
		for _, c := range optest.Classes() {
			if c.Benign() {
				continue
			}
			t.Run(name+" of "+string(c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					u := undertakingOf(c)
					u.doc.Expect.Plan, u.seen.Plan = planSigned, seen
					got, h := u.run(t)
					if got.Outcome != job.Failed || got.Failure.Kind != op.KindPrecondition ||
						got.Failure.Effect != op.EffectNone || h.LaunchCount() != 0 {
						t.Fatalf("got %s (%s: %s) after %d requests, want a precondition that is not met, effect none, after none",
							got.Outcome, got.Reason, got.Detail, h.LaunchCount())
					}
					for _, want := range []string{"expect.plan: signed for plan " + planSigned, seen, "plan again"} {
						if !strings.Contains(got.Failure.Message, want) {
							t.Errorf("got %q, want it to say %q", got.Failure.Message, want)
						}
					}
				})
			})
		}
	}
}

func TestPlanIsOnlyReadIfExpected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := undertakingOf(op.GuestDestroy)
		u.seen.Plan = planOther
		got, h := u.run(t)
		if got.Outcome != job.Succeeded || h.LaunchCount() != 1 || h.Launches()[0].Attempt.Planned ||
			h.Launches()[0].Announced.Observed.Plan != "" {
			t.Errorf("got %s, attempts %+v, want one that is not planned", got.Outcome, h.Launches())
		}
	})
}

func TestObstaclesEqualUnmetPreconditions(t *testing.T) {
	for _, c := range optest.Classes() {
		t.Run(string(c), func(t *testing.T) {
			u := undertakingOf(c)
			in := u.doc.Intent()
			if got := host.Obstacles(in, u.seen); len(got) > 0 {
				t.Errorf("obstacles: got %q, want none", got)
			}
			for name, change := range map[string]func(*op.Observed){
				"offline":     func(o *op.Observed) { o.NodeOnline = false },
				"no quorum":   func(o *op.Observed) { o.Quorate = false },
				"locked":      func(o *op.Observed) { o.Lock = "backup" },
				"not there":   func(o *op.Observed) { o.Found = false },
				"no snapshot": func(o *op.Observed) { o.Snapshot = nil },
				"half one": func(o *op.Observed) {
					if o.Snapshot != nil {
						o.Snapshot = &op.SnapshotSeen{Name: o.Snapshot.Name, Time: o.Snapshot.Time, State: "delete"}
					}
				},
				"no archive": func(o *op.Observed) { o.Archive = nil },
				"running":    func(o *op.Observed) { o.Status = "running" },
				"HA":         func(o *op.Observed) { o.HAManaged = true },
				"renamed":    func(o *op.Observed) { o.Name, o.Digest, o.VMGenID = "other", "x", "y" },
			} {
				seen := u.seen
				change(&seen)
				x := u.doc.Expect
				x.VMGenID, x.Name, x.Digest = seen.VMGenID, "", ""
				if got, want := host.Obstacles(in, seen), host.Unmet(in, signedop.Document{Expect: x}, seen); !slices.Equal(got, want) {
					t.Errorf("%s: got %q, want %q", name, got, want)
				}
			}
		})
	}
}
