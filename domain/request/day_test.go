package request_test

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/slowtest"
)

// inWeekWorld is inBinWorld with orders that stay valid for a week after their day.
func inWeekWorld(t *testing.T, do func(*testing.T, *world)) {
	t.Helper()
	inBinWorld(t, func(t *testing.T, w *world) {
		role := w.policy.Roles["operator"]
		role.MaxLifetime = "30d"
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		do(t, w)
	})
}

// wantDestroyedIn checks that guest 105 is destroyed in so many hours from now, and not earlier.
func (w *world) wantDestroyedIn(hours int) {
	w.t.Helper()
	day := time.Now().Add(time.Duration(hours) * time.Hour)
	w.reconcileUntilIdle()
	if got := w.inBin(); got == nil || got.RunsAt.Sub(day).Abs() > 30*time.Minute {
		w.t.Fatalf("got %+v, want it listed for %s", got.Wait, day)
	}
	w.passUntil(day.Add(-time.Hour))
	w.wantState(bin.StateWaiting, "")
	w.passHours(3)
	w.wantState(bin.StateGone, "")
}

func TestNoDestroyComesAsASurprise(t *testing.T) {
	slowtest.OnlyInCI(t)
	down := func(from, until time.Duration) func(*world, request.Request) {
		return func(w *world, r request.Request) {
			w.approveBoth(r)
			w.passUntil(r.NotBefore.Add(from))
			clocktest.Pass(until - from)
			w.restart()
		}
	}
	stranded := func(change func(*op.Observed)) func(*world, request.Request) {
		return func(w *world, r request.Request) {
			w.approveAs("alice", r)
			w.passHours(45)
			w.host.Change(105, change)
			w.recycle()
		}
	}
	for name, c := range map[string]struct {
		happens func(*world, request.Request)
		hours   int
		why     string
	}{
		"approved early":       {func(w *world, r request.Request) { w.passHours(12); w.approveBoth(r) }, 36, ""},
		"approved late":        {func(w *world, r request.Request) { w.passHours(45); w.approveBoth(r) }, 24, "it was approved late"},
		"approved after it":    {func(w *world, r request.Request) { w.passHours(60); w.approveBoth(r) }, 24, "it was approved late"},
		"down until the day":   {down(-40*time.Hour, time.Hour), 24, "writ was down"},
		"back right before it": {down(-40*time.Hour, -time.Minute), 24, "writ was down"},
		"down around its hour": {down(-5*time.Hour, time.Hour), 5, "writ was down"},
		"down early":           {down(-45*time.Hour, -30*time.Hour), 30, ""},
		"restarted before it":  {down(-5*time.Hour-time.Minute, -5*time.Hour), 5, ""},
		"requested again":      {stranded(func(*op.Observed) {}), 24, ""},
		"a new disk":           {stranded(func(g *op.Observed) { g.Volumes = append(g.Volumes, spareDisk) }), 48, ""},
		"new notes":            {stranded(func(g *op.Observed) { g.Config.Fingerprint = "notes" }), 48, ""},
		"a smaller quorum": {func(w *world, r request.Request) {
			w.approveAs("alice", r)
			w.passHours(60)
			role := w.policy.Roles["operator"]
			role.Quorum = 1
			w.policy.Roles["operator"] = role
			w.enforce(w.service)
		}, 24, "it was approved late"},
		"a longer undo": {
			func(w *world, r request.Request) { w.approveBoth(r); w.setUndo("3d"); w.enforce(w.service) },
			72, "a policy has demanded 3 days",
		},
		"a shorter undo": {func(w *world, r request.Request) { w.approveBoth(r); w.setUndo("1h"); w.enforce(w.service) }, 48, ""},
		"a longer undo, taken back": {func(w *world, r request.Request) {
			w.approveBoth(r)
			for _, undo := range []string{"3d", "2d"} {
				w.setUndo(undo)
				w.enforce(w.service)
				w.reconcile(w.t)
			}
		}, 72, "a policy has demanded 3 days"},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				r := w.request()
				if valid := r.ExpiresAt.Sub(r.NotBefore); valid != 7*aDay {
					t.Errorf("it is valid for %s after its day, want a week", valid)
				}
				c.happens(w, r)
				w.reconcile(t)
				w.wantState(bin.StateWaiting, c.why)
				w.wantDestroyedIn(c.hours)
			})
		})
	}
}

func TestLongerUndoCountsAlthoughItEndedDuringHostOutage(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		r := w.request()
		w.host.Do(func(h *hosttest.Host) { h.Failures["Time"] = math.MaxInt })
		w.setUndo("3d")
		w.enforce(w.service)
		told := w.approveBoth(r).RunsAt
		if !told.After(r.NotBefore) {
			t.Fatalf("approvers read %s, want a day after %s", told, r.NotBefore)
		}

		for _, undo := range []string{"1d", "2d"} {
			w.setUndo(undo)
			w.enforce(w.service)
		}
		w.host.Do(func(h *hosttest.Host) { h.Failures["Time"] = 0 })

		w.passUntil(told.Add(-time.Hour))
		w.wantState(bin.StateWaiting, "a policy has demanded 3 days")
		w.passHours(3)
		w.wantState(bin.StateGone, "")
	})
}

func TestLongerUndoFromBeforeTheRequestDoesNotCount(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		for _, undo := range []string{"3d", "2d"} {
			w.setUndo(undo)
			w.enforce(w.service)
		}
		w.approveBoth(w.request())

		for _, undo := range []string{"1d", "2d"} {
			w.setUndo(undo)
			w.enforce(w.service)
		}
		w.wantDestroyedIn(48)
	})
}

func TestApproverReadsTheRealDay(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		r := w.request()
		w.passHours(60)
		r, err := w.desk.Get(t.Context(), desk, r.Nonce)
		if left := time.Until(r.RunsAt).Round(time.Minute); err != nil || left != aDay {
			t.Errorf("people read that it runs in %s, %v; want a day", left, err)
		}
		if got := w.approveBoth(r); got.RunsAt.Before(r.RunsAt) {
			t.Errorf("it runs at %s, and people have read %s", got.RunsAt, r.RunsAt)
		}
	})
}

// The days count from the marks, even if the start of the wait is recorded hours later.
func TestApproverReadsTheRealDayBeforeTheWaitBegins(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.store.Change(func(f *storetest.Faulty) {
			f.OnAppend = func(c storetest.AppendCall) (none storetest.Fault) {
				if c.Events[0].Type == bin.TypeBegan {
					return storetest.Lost
				}
				return none
			}
		})
		nonce := w.request().Nonce
		w.passHours(3)
		read, err := w.desk.Get(t.Context(), desk, nonce)
		if err != nil || read.Wait.State != bin.StateEntering || read.Since.IsZero() {
			t.Fatalf("got %+v, %v; want a guest that is marked, and doesn't wait yet", read, err)
		}
		w.store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
		w.passHours(6) // the keeper backs off after each failure
		w.wantState(bin.StateWaiting, "")
		if got := w.approveBoth(read); got.RunsAt.Before(read.RunsAt) {
			t.Errorf("it runs at %s, and people have read %s", got.RunsAt, read.RunsAt)
		}
	})
}

func TestDayThatMovesPastTheExpiryStrandsTheGuest(t *testing.T) {
	for name, happens := range map[string]func(*world, request.Request){
		"a longer undo": func(w *world, _ request.Request) { w.setUndo("30d"); w.enforce(w.service) },
		"an outage":     func(w *world, r request.Request) { clocktest.Pass(time.Until(r.NotBefore) + time.Hour); w.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				r := w.recycle()
				happens(w, r)
				w.reconcileUntilIdle()
				w.wantState(bin.StateStranded, "its request expires before that. It stays until you request it again, or keep it")
				if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("carol"))); err == nil {
					t.Error("it was approved, although it can never run")
				}
			})
		})
	}
}

func TestRequestThatExpires(t *testing.T) {
	for name, c := range map[string]struct {
		by        request.Caller
		approvals []string
		want      bin.State
	}{
		"a person's, never approved":        {agent, nil, bin.StateKept},
		"a person's, partly approved":       {agent, []string{"alice"}, bin.StateStranded},
		"a tool's, which thinks it is gone": {tool, nil, bin.StateStranded},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.host.Change(105, func(g *op.Observed) { g.Config.Autostart = true })
				r := w.make(c.by, destroy(105))
				for _, who := range c.approvals {
					w.approveAs(who, r)
				}
				w.restart()
				w.passHours(75)
				w.wantState(c.want, "")
				if g, kept := w.host.See(105), c.want == bin.StateKept; g.Config.Autostart != kept || g.Protection == kept {
					t.Errorf("got %+v", g)
				}
			})
		})
	}
}

func TestPeopleEmptyTheRecycleBin(t *testing.T) {
	now := destroy(105)
	now.AtOnce = true
	for name, c := range map[string]struct {
		before, then func(*world, request.Request)
		want         bin.State
	}{
		"approved": {want: bin.StateGone},
		"a stranded guest": {before: func(w *world, _ request.Request) {
			w.host.Change(105, func(g *op.Observed) { g.Name = "shop" })
			w.passHours(27)
		}, want: bin.StateGone},
		"frozen, and without a backup": {before: func(w *world, _ request.Request) {
			w.frozen, w.policy.Roles["operator"].Allow[0].Backup = errors.New("an incident"), gate.BackupExists
			w.enforce(w.service)
		}, want: bin.StateGone},
		"declined": {then: func(w *world, r request.Request) { w.withdrawToKeep(r.Nonce) }, want: bin.StateWaiting},
		"kept meanwhile": {then: func(w *world, _ request.Request) {
			_, _ = w.desk.Keep(w.t.Context(), desk, guest105, "")
		}, want: bin.StateKept},
		"started meanwhile": {then: func(w *world, _ request.Request) { w.startAndStop() }, want: bin.StateKept},
		"changed meanwhile": {then: func(w *world, _ request.Request) {
			w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "tags" })
		}, want: bin.StateStranded},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				first := w.recycle()
				if c.before != nil {
					c.before(w, first)
				}
				r := w.make(agent, now)
				if w.reconcileUntilIdle(); !r.AtOnce || !r.GuestInBin || w.guest().Request != first.Nonce {
					t.Fatalf("before its approval: got %+v, and the guest's order is %s", r, w.guest().Request)
				}
				if c.then != nil {
					c.then(w, r)
				}
				for _, who := range []string{"alice", "bob"} {
					_, _ = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer(who)))
				}
				w.reconcileUntilIdle()
				if w.wantState(c.want, ""); (w.host.Launched(r.Nonce) == 1) != (c.want == bin.StateGone) {
					t.Errorf("destroyed %d times", w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

func TestKeptGuestHasItsOldConfiguration(t *testing.T) {
	for name, prepare := range map[string]func(*op.Observed){
		"plain":                func(*op.Observed) {},
		"autostart":            func(g *op.Observed) { g.Config.Autostart = true },
		"no room in its notes": func(g *op.Observed) { g.Config.Autostart, g.Config.NotesFull = true, true },
		"a container without room": func(g *op.Observed) {
			g.Type, g.SMBIOSUUID, g.MACs, g.Config.NotesFull = op.LXC, "", []string{"BC:24:11:00:00:05"}, true
		},
	} {
		for how, lost := range map[string]error{"": nil, ", answers lost": errors.New("the connection broke")} {
			t.Run(name+how, func(t *testing.T) {
				inBinWorld(t, func(t *testing.T, w *world) {
					w.host.Change(105, prepare)
					before, spec := w.host.See(105), destroy(105)
					spec.Intent.Target.Guest.Type = before.Type
					w.host.Do(func(h *hosttest.Host) { h.Marks.Answer = lost })
					r := w.make(agent, spec)
					w.restart()
					w.passHours(3)
					if w.wantState(bin.StateWaiting, ""); w.guest().Began.Fingerprint.Line == before.Config.NotesFull {
						t.Errorf("the record says %+v", w.guest().Began.Fingerprint)
					}
					w.withdrawToKeep(r.Nonce)
					w.restart()
					w.passHours(3)
					w.wantState(bin.StateKept, "we need it")
					got := w.host.See(105)
					if got.Digest = before.Digest; !reflect.DeepEqual(got, before) {
						t.Errorf("got %+v, want %+v", got, before)
					}
				})
			})
		}
	}
}

// Each clock may be 30 s off the host's. So the next leader's clock can date a later start before the last check.
func TestStartRightAfterACheckByAFastClockKeepsTheGuest(t *testing.T) {
	start := func(w *world) {
		at := w.guest().Check.OffAt.Add(-59 * time.Second)
		w.host.Do(func(h *hosttest.Host) { h.History.Starts[105] = at })
	}
	for name, then := range map[string]func(*world){
		"a daily check": func(w *world) { start(w); w.restart() },
		"the last check of a replaced order": func(w *world) {
			start(w)
			w.host.Do(func(h *hosttest.Host) { h.History.Slow = true })
			w.request()
			w.host.Do(func(h *hosttest.Host) { h.History.Slow = false })
		},
		"the release": func(w *world) {
			w.store.Change(func(f *storetest.Faulty) {
				f.OnAppend = func(c storetest.AppendCall) (none storetest.Fault) {
					if c.Events[0].Type == op.TypeStarted {
						w.host.Do(func(h *hosttest.Host) { h.History.Starts[105] = time.Now().Add(-59 * time.Second) })
					}
					return none
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(_ *testing.T, w *world) {
				w.recycle()
				w.passHours(30)
				then(w)
				w.passHours(30)
				w.wantState(bin.StateKept, "was started")
			})
		})
	}
}

// The write of a fence can arrive late, too.
func TestLateFenceLineIsRemovedFromAKeptGuest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.withdrawToKeep(w.request().Nonce)
		w.host.Change(105, func(g *op.Observed) { g.Config.FenceLine, g.Protection = true, true })
		w.passHours(3)
		if g := w.host.See(105); g.Config.FenceLine || !g.Protection {
			t.Errorf("got the line: %t, protection: %t; want only the protection that people have set", g.Config.FenceLine, g.Protection)
		}
	})
}

// The kept guest has its old digest again, so a late copy of the first write succeeds.
func TestLateMarksAreRemovedFromAKeptGuest(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){"served": func(*world) {}, "killed": (*world).restart} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				r := w.request()
				marked := w.host.See(105)
				w.withdrawToKeep(r.Nonce)
				w.host.Change(105, func(g *op.Observed) { *g = marked })
				meanwhile(w)
				w.passHours(3)
				w.wantKept(r.Nonce, "we need it")
			})
		})
	}
}

func TestProtectionThatPeopleSetAfterAKeepStays(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.request()
		w.store.Change(func(f *storetest.Faulty) {
			f.Before = func(c storetest.AppendCall) {
				if c.Events[0].Type == bin.TypeMarksRemoved {
					w.store.Cut()
				}
			}
		})
		_, _ = w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
		w.host.Change(105, func(g *op.Observed) { g.Protection = true })
		w.restart()
		w.passHours(3)
		if w.wantState(bin.StateKept, ""); !w.host.See(105).Protection {
			t.Error("writ has removed their protection")
		}
	})
}

func TestObstaclesAreNamedBeforeAnythingIsWritten(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.policy.Roles["operator"].Allow[0].Backup = gate.BackupExists
		w.enforce(w.service)
		for why, config := range map[string]op.ConfigSeen{
			"no backup will hold mp0": {NotBackedUp: []string{"mp0"}},
			"memory":                  {Pending: []string{"memory"}},
		} {
			w.host.Change(105, func(g *op.Observed) { g.Config = config })
			_, err := w.desk.Make(t.Context(), agent, destroy(105))
			if no, ok := errors.AsType[*request.RefusedError](err); !ok || !strings.Contains(no.Why, why) || w.host.See(105).Protection {
				t.Errorf("got %v, want it refused: %s", err, why)
			}
		}
	})
}

func TestBackupConditionCanOnlyBeTightened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBackupWorld(t, gate.BackupExists)
		w.recycle()
		w.policy.Roles["operator"].Allow[0].Backup = gate.BackupNone
		w.enforce(w.service)
		w.passHours(51)
		w.wantState(bin.StateDue, "none was made since")
	})
}

// The host dates tasks in whole seconds, so the guest's creation can seem to follow the request.
func TestGuestRequestedRightAfterItsCreationWaits(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		w.host.Do(func(h *hosttest.Host) { h.History.Starts[105] = time.Now().Add(time.Second) })
		w.recycle()
		w.passHours(27)
		w.wantState(bin.StateWaiting, "")
	})
}

// A survey reads every guest of the cluster.
func TestGuestsThatCannotGoAreNotPolled(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*op.Observed)
		reads  int
	}{
		"renamed":                 {func(g *op.Observed) { g.Name = "shop" }, 1},
		"its disk is used":        {func(g *op.Observed) { g.Users = []string{"qemu/106 scsi1"} }, 1},
		"its lock is left behind": {func(g *op.Observed) { g.Lock = "migrate" }, 15},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				w.recycle()
				w.host.Change(105, c.change)
				w.passHours(54)
				reads, surveys := w.host.Reads, w.host.Surveys
				for range 6 * 24 {
					clocktest.Pass(10 * time.Minute)
					_ = w.desk.Reconcile(t.Context())
				}
				if reads, surveys = w.host.Reads-reads, w.host.Surveys-surveys; reads > c.reads || reads == 0 || surveys > 0 {
					t.Errorf("got %d reads and %d surveys in a day, want 1 to %d reads", reads, surveys, c.reads)
				}
			})
		})
	}
}

// The desk has released the order, and the guest is changed before the engine looks at it.
func TestEngineRefusesAGuestThatHasJustChanged(t *testing.T) {
	for name, change := range map[string]func(*op.Observed){
		"tagged":       func(g *op.Observed) { g.Config.Fingerprint = "tags" },
		"line removed": func(g *op.Observed) { g.InBin = "" },
		"resized": func(g *op.Observed) {
			g.Disks = &op.DisksSeen{Volumes: []op.ListedVolume{{VolumeSeen: op.VolumeSeen{ID: g.Volumes[0], Size: 2 << 30}}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(_ *testing.T, w *world) {
				w.recycle()
				w.store.Change(func(f *storetest.Faulty) {
					f.Before = func(c storetest.AppendCall) {
						if c.Events[0].Type == bin.TypeReleased {
							w.host.Change(105, change)
						}
					}
				})
				w.passHours(51)
				w.wantState(bin.StateStranded, "not as it was when its wait began")
			})
		})
	}
}

// The fence against the lost write adds a line to the guest's notes. The ledger doesn't show every fence.
func TestKeepCleansUpAfterALostWrite(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.host.Do(func(h *hosttest.Host) { h.Marks.Lossy = true })
		r := w.request()
		clocktest.Pass(time.Hour)
		w.host.Do(func(h *hosttest.Host) { h.Marks.Lossy = false })
		w.withdrawToKeep(r.Nonce)
		w.passHours(3)
		if w.wantKept(r.Nonce, "we need it"); len(w.host.Marks.Applied) != 1 || w.host.See(105).Config.FenceLine {
			t.Errorf("got %d writes, want the one that removes writ's lines", len(w.host.Marks.Applied))
		}
	})
}

func TestGuestThatRunsOnItsDayGetsAnotherDay(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.setUndo("")
		w.enforce(w.service)
		w.host.Change(105, func(g *op.Observed) { g.Status = "running" })
		w.host.Losses.Obstacles = op.Obstacles{op.Obstaclef(op.FieldStatus, "the guest is running")}
		w.requestIn(aDay)
		w.passHours(48)
		w.host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
		w.passHours(21)
		w.wantState(bin.StateWaiting, "")
		w.passHours(9)
		w.wantState(bin.StateGone, "")
	})
}

// Its wait changes nothing on the host, so it begins with the request, not with the first approval.
func TestChangeBeforeAnAgentsLaterOpIsApprovedCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		spec := destroy(105)
		spec.In = aDay
		r := w.make(claude, spec)
		w.restart()
		w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "tags" })
		w.approveBoth(r)
		w.passHours(51)
		w.wantState(bin.StateStranded, "its configuration has changed")
	})
}
