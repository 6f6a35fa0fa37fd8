package audit_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

const setAside = op.Nonce("1f2e3d4c5b6a79880716253443526170")

// recycled records a guest that was destroyed after some days in the recycle bin, for which the policy demands two weeks.
func recycled(t *testing.T, days int, change func(*op.SetAside, *op.Observed)) *record {
	t.Helper()
	return recycledWith(t, days, "", change, func(int64) (_, _ *op.BackupSeen) { return nil, nil })
}

// recycledWith also records a backup that began after the guest was put there, with the claim and with the launch.
func recycledWith(
	t *testing.T, days int, demand gate.Backup, change func(*op.SetAside, *op.Observed), backup func(began int64) (claim, launch *op.BackupSeen),
) *record {
	t.Helper()
	r := newRecord(t)
	r.takeOver("node-a")
	p := policyDocument("100-199")
	p.Roles["operator"].Allow[0].Undo, p.Roles["operator"].Allow[0].Backup = "14d", demand
	p.Roles["recycler"] = p.Roles["operator"]
	r.load(p)
	marked := r.telling(deedNamed(t, "guest-set-aside of qemu"))
	marked.done()
	e := &op.SetAside{
		SetAside: setAside, OpID: marked.opID, Guest: *target(105).Guest, Agent: "lab", Instance: r.agents, Epoch: r.epoch, At: r.tick(),
	}
	seen := observed(105)
	seen.Protection = true
	change(e, &seen)
	r.journal(op.BinStream(setAside), string(setAside), op.TypeSetAside, e)
	for range days {
		r.now = r.now.Add(24 * time.Hour)
		r.journal(op.BinStream(setAside), string(setAside), bin.TypeStayedOff,
			bin.StayedOff{SetAside: setAside, Agent: "lab", Instance: r.agents, Epoch: r.epoch, At: r.now})
	}
	s := r.story("recycled", 105)
	s.doc.SetAside = setAside
	claimed, launched := backup(e.At.Unix() + 3600)
	s.doc.Expect.Volumes = seen.Volumes
	start := s.started()
	start.Facts.Backup = claimed
	s.put(start)
	l := s.launching()
	l.Observed, l.Facts.Backup = seen, launched
	s.put(l)
	s.put(s.running())
	s.put(s.succeeded())
	return r
}

func TestVerifyRecycleBin(t *testing.T) {
	for name, c := range map[string]struct {
		days   int
		change func(*op.SetAside, *op.Observed)
		want   map[audit.Kind]int
	}{
		"after its days": {14, func(*op.SetAside, *op.Observed) {}, nil},
		"a day too early": {
			13, func(*op.SetAside, *op.Observed) {}, map[audit.Kind]int{audit.DecisionDiffers: 1},
		},
		"another guest's bin": {
			14, func(e *op.SetAside, _ *op.Observed) { e.Guest.VMID++ },
			map[audit.Kind]int{audit.DecisionDiffers: 1, audit.Contradiction: 1},
		},
		"a guest that no op put there": {
			14, func(e *op.SetAside, _ *op.Observed) { e.OpID = "other" }, map[audit.Kind]int{audit.Contradiction: 1},
		},
		"a record that is dated back": {
			0, func(e *op.SetAside, _ *op.Observed) { e.At = e.At.Add(-14 * 24 * time.Hour) }, map[audit.Kind]int{audit.Contradiction: 1},
		},
		"a guest that was kept": {
			14, func(_ *op.SetAside, seen *op.Observed) { seen.Protection = false }, map[audit.Kind]int{audit.ExpectationUnmet: 1},
		},
		"a record by an instance that did not lead": {
			14, func(e *op.SetAside, _ *op.Observed) { e.Instance = "other" }, map[audit.Kind]int{audit.WrongEpoch: 1},
		},
		"a record under the wrong name": {
			14, func(e *op.SetAside, _ *op.Observed) { e.SetAside = nonce("x") },
			map[audit.Kind]int{audit.BadEvent: 1, audit.DecisionDiffers: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := recycled(t, c.days, c.change)
			if rep := verify(t, r.memory, audit.Options{}); !maps.Equal(rep.FindingsByKind, c.want) {
				t.Errorf("got %+v, want %v", rep.Findings, c.want)
			}
		})
	}
}

func TestVerifyOpThatPutGuestIntoTheRecycleBin(t *testing.T) {
	for name, c := range map[string]struct {
		deed string
		end  func(*telling)
		want map[audit.Kind]int
	}{
		"succeeded": {"guest-set-aside of qemu", (*telling).done, nil},
		"failed": {"guest-set-aside of qemu", func(s *telling) {
			s.put(s.started()).put(s.failed(op.KindPrecondition, op.EffectNone, "status: the guest is running"))
		}, map[audit.Kind]int{audit.Contradiction: 1}},
		"in flight": {
			"guest-set-aside of qemu", func(s *telling) { s.put(s.started()).put(s.launching()) },
			map[audit.Kind]int{audit.Contradiction: 1},
		},
		"of another guest": {"guest-set-aside of lxc", (*telling).done, map[audit.Kind]int{audit.Contradiction: 1}},
		"of another class": {"guest-keep of qemu", (*telling).done, map[audit.Kind]int{audit.Contradiction: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.load(everyClass())
			s := r.telling(deedNamed(t, c.deed))
			c.end(s)
			r.journal(op.BinStream(setAside), string(setAside), op.TypeSetAside, &op.SetAside{
				SetAside: setAside, OpID: s.opID, Guest: *target(105).Guest, Agent: "lab", Instance: r.agents, Epoch: r.epoch, At: r.tick(),
			})
			if rep := verify(t, r.memory, audit.Options{}); !maps.Equal(rep.FindingsByKind, c.want) {
				t.Errorf("got %+v, want %v", rep.Findings, c.want)
			}
		})
	}
}

func deedNamed(t *testing.T, name string) deed {
	t.Helper()
	all := deeds()
	i := slices.IndexFunc(all, func(d deed) bool { return d.name == name })
	if i < 0 {
		t.Fatalf("there is no %s", name)
	}
	return all[i]
}

// The wait of a kept guest starts over.
func TestVerifyDestroyOfAKeptGuest(t *testing.T) {
	for _, kept := range []bool{false, true} {
		r := recycled(t, 14, func(*op.SetAside, *op.Observed) {})
		if kept {
			r.telling(deedNamed(t, "guest-keep of qemu")).done()
		}
		s := r.story("again", 105)
		s.doc.SetAside = setAside
		s.put(s.started())
		want := map[audit.Kind]int{}
		if kept {
			want[audit.DecisionDiffers] = 1
		}
		if rep := verify(t, r.memory, audit.Options{}); !maps.Equal(rep.FindingsByKind, want) {
			t.Errorf("kept: %t: got %+v, want %v", kept, rep.Findings, want)
		}
	}
}

// People withdraw a request while its guest is on its way into the recycle bin.
func TestVerifyWithdrawalOnTheWayIntoTheRecycleBin(t *testing.T) {
	for _, withdrawn := range []bool{true, false} {
		r, d := newRecord(t), deedNamed(t, "guest-set-aside of qemu")
		r.load(everyClass())
		s := r.telling(d)
		s.put(s.started())
		want := map[audit.Kind]int{audit.DecisionDiffers: 1}
		if withdrawn {
			n := nonce("request for " + d.name)
			r.put(n, &op.Voided{
				Header: op.Header{
					Nonce: n, Agent: "lab", Instance: r.agents, Epoch: r.epoch, At: r.tick(),
				}, Reason: "needed", VoidedBy: "terraform",
			})
			want = nil
		}
		refused := s.failed(op.KindRefused, op.EffectNone, "withdrawn")
		refused.Reason = string(gate.NotPermitted)
		s.put(refused)
		if rep := verify(t, r.memory, audit.Options{}); !maps.Equal(rep.FindingsByKind, want) {
			t.Errorf("withdrawn: %t: got %+v, want %v", withdrawn, rep.Findings, want)
		}
	}
}

func TestVerifyBackupOfRecycledGuest(t *testing.T) {
	for name, c := range map[string]struct {
		demand gate.Backup
		claim  func(*op.BackupSeen) *op.BackupSeen // the backup on record for the claim and the launch
		launch func(*op.BackupSeen) *op.BackupSeen // another one for the launch
		want   map[audit.Kind]int
	}{
		"verified": {demand: gate.BackupVerified},
		"none, which is needed": {
			gate.BackupExists, func(*op.BackupSeen) *op.BackupSeen { return nil }, nil, map[audit.Kind]int{audit.DecisionDiffers: 1},
		},
		"none, and none needed": {"", func(*op.BackupSeen) *op.BackupSeen { return nil }, nil, nil},
		"not verified": {
			gate.BackupVerified, func(b *op.BackupSeen) *op.BackupSeen { b.Verified = false; return b },
			nil,
			map[audit.Kind]int{audit.DecisionDiffers: 1},
		},
		"gone at the launch": {
			gate.BackupExists, nil, func(*op.BackupSeen) *op.BackupSeen { return nil },
			map[audit.Kind]int{audit.ExpectationUnmet: 1, audit.LaunchNotAllowed: 1},
		},
		"an older one at the launch": {
			gate.BackupExists, nil, func(b *op.BackupSeen) *op.BackupSeen { b.Began -= 100 * 86400; return b },
			map[audit.Kind]int{audit.ExpectationUnmet: 1, audit.LaunchNotAllowed: 1},
		},
		"without a disk at the launch": {
			gate.BackupExists, nil, func(b *op.BackupSeen) *op.BackupSeen { b.Volumes = nil; return b },
			map[audit.Kind]int{audit.ExpectationUnmet: 1, audit.LaunchNotAllowed: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := recycledWith(t, 14, c.demand, func(*op.SetAside, *op.Observed) {}, func(began int64) (claim, launch *op.BackupSeen) {
				seen := func() *op.BackupSeen {
					return &op.BackupSeen{
						ID: "pbs:backup/vm/105/2026-11-30T00:00:00Z", Began: began, Verified: true, Volumes: observed(105).Volumes,
					}
				}
				claim = seen()
				if c.claim != nil {
					claim = c.claim(claim)
				}
				if launch = claim; c.launch != nil {
					launch = c.launch(seen())
				}
				return claim, launch
			})
			if rep := verify(t, r.memory, audit.Options{}); !maps.Equal(rep.FindingsByKind, c.want) {
				t.Errorf("got %+v, want %v", rep.Findings, c.want)
			}
		})
	}
}

func TestWhyOfARecycledGuest(t *testing.T) {
	r := recycled(t, 14, func(*op.SetAside, *op.Observed) {})
	for name, src := range map[string]audit.Reader{
		"a store": audit.NewStoreReader(r.memory), "events": audit.NewStoreReader(list(r.events())),
	} {
		s, err := audit.Why(t.Context(), src, string(nonce("recycled")))
		if err != nil || len(s.Findings) > 0 || !strings.Contains(strings.Join(s.Steps[0].Details, "\n"), "the audit's own verdict is signed") {
			t.Errorf("%s: got %+v, %v", name, s, err)
		}
	}
}
