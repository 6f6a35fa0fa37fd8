package request_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func (w *world) setNodeOff(off bool) { w.host.Do(func(h *hosttest.Host) { h.History.NodeOff = off }) }

// passMinutes reconciles the requests once a minute.
func (w *world) passMinutes(n int) {
	for range n {
		w.reconcileUntilIdle()
	}
}

func TestNodeThatIsOffOnlyHoldsAGuest(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*world)
		hours  int // for which the node is off
		held   bin.State
	}{
		"on its way in":    {func(w *world) { w.setNodeOff(true); w.recycle() }, 3, bin.StateEntering},
		"at a daily check": {func(w *world) { w.recycle() }, 30, bin.StateWaiting},
		"on its day":       {func(w *world) { w.recycle() }, 54, bin.StateDue},
		"outside the recycle bin": {func(w *world) {
			w.setUndo("")
			w.enforce(w.service)
			w.requestIn(aDay)
		}, 30, bin.StateDue},
	} {
		for outcome, want := range map[string]bin.State{"unused": bin.StateGone, "started there": bin.StateKept} {
			t.Run(name+", "+outcome, func(t *testing.T) {
				inWeekWorld(t, func(_ *testing.T, w *world) {
					c.before(w)
					w.setNodeOff(true)
					soonAfter := time.Now().Add(time.Hour)
					w.passHours(c.hours)
					w.wantState(c.held, "It goes on once that node is back")
					w.setNodeOff(false)
					if want == bin.StateKept {
						w.host.Do(func(h *hosttest.Host) { h.History.Starts[105] = soonAfter })
						w.restart() // so that only the guest's stream says where the search begins
					}
					w.passHours(54)
					w.wantState(want, "")
				})
			})
		}
	}
}

func TestHeldGuestGoesSoonAfterTheNodeIsBack(t *testing.T) {
	for name, byTheSurvey := range map[string]bool{"its tasks are needed": false, "a survey has found an obstacle": true} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(_ *testing.T, w *world) {
				setOff := func(off bool) {
					w.host.Do(func(h *hosttest.Host) { h.NodeOff, h.History.NodeOff = off, off && !byTheSurvey })
					w.host.Change(105, func(g *op.Observed) { g.Replication = nil })
					if off && byTheSurvey {
						w.host.Change(105, func(g *op.Observed) { g.Replication = []string{"to pve2, which is off"} })
					}
				}
				w.recycle()
				setOff(true)
				w.passHours(60)
				w.wantState(bin.StateDue, "is off")
				setOff(false)
				w.passMinutes(2)
				w.wantState(bin.StateGone, "")
			})
		})
	}
}

func TestHeldGuestIsTriedBeforeItsOrderExpires(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		r := w.recycleTemplate()
		w.passHours(69)
		w.wantState(bin.StateDue, cloneOf105)
		w.host.Change(105, func(g *op.Observed) { g.Clones = nil }) // the clone has got a full copy
		clocktest.Pass(time.Until(r.ExpiresAt) - 15*time.Minute)
		w.passMinutes(10)
		w.wantState(bin.StateGone, "")
	})
}

func TestGuestIsNotPolledWhileANodeIsOff(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"due":      func(*world) {},
		"frozen":   func(w *world) { w.frozen = errors.New("an incident") },
		"stranded": func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Name = "shop" }) },
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				w.recycle()
				prepare(w)
				w.setNodeOff(true)
				w.passHours(54)
				reads := w.host.Reads
				w.passMinutes(60)
				if reads = w.host.Reads - reads; reads > 6 {
					t.Errorf("got %d reads in an hour", reads)
				}
			})
		})
	}
}

func TestLockOnTheWayIntoTheRecycleBinOnlyHoldsAGuest(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		r := w.make(claude, destroy(105))
		w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
		w.approveBoth(r)
		w.passHours(30)
		w.wantState(bin.StateEntering, "can't be put into the recycle bin yet")
		w.host.Change(105, func(g *op.Observed) { g.Lock = "" })
		w.passHours(54)
		w.wantState(bin.StateGone, "")
	})
}

// People may have kept the guest since the backup.
func TestRequestFromBeforeARestoreMarksNoGuest(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		r := w.make(claude, destroy(105))
		w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
		w.approveBoth(r)
		w.passHours(3)
		w.wantState(bin.StateEntering, "")
		w.acceptRollback()
		w.host.Change(105, func(g *op.Observed) { g.Lock = "" })
		_ = w.desk.Refresh(t.Context(), 105) // before the desk has closed the request
		w.passHours(3)
		w.wantState(bin.StateStranded, "restored from a backup")
		w.host.Change(105, func(g *op.Observed) {
			if g.Protection {
				t.Error("the guest was put into the recycle bin")
			}
		})
	})
}

const cloneOf105 = "local-lvm:base-105-disk-0/vm-106-disk-0"

// planClone lets the plans of new requests name a linked clone of guest 105, guest 106.
func (w *world) planClone() {
	w.host.Losses.Remains = []op.PlanItem{{Kind: op.PlanClone, Name: cloneOf105}}
}

// recycleTemplate is recycle for a template whose clone, which its approvers knew, stays.
func (w *world) recycleTemplate() request.Request {
	w.planClone()
	r := w.recycle()
	w.host.Change(105, func(g *op.Observed) { g.Clones = []string{cloneOf105} })
	return r
}

func TestTemplateGoesSoonAfterItsClone(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycleTemplate()
		w.passHours(60)
		w.wantState(bin.StateDue, cloneOf105)
		w.host.Change(106, func(g *op.Observed) { *g = op.Observed{} })
		w.host.Change(105, func(g *op.Observed) { g.Clones = nil })
		w.passMinutes(2)
		w.wantState(bin.StateGone, "")
	})
}

func TestOnlyNewUsersOfItsDisksStrandAGuest(t *testing.T) {
	share := func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Users = []string{"qemu/106 scsi1"} }) }
	nothing := func(*world) {}
	for name, c := range map[string]struct {
		before, meanwhile func(*world)
		onItsDay, later   bin.State
	}{
		"a disk that was shared before": {func(w *world) {
			share(w)
			w.host.Losses.Obstacles = op.Obstacles{op.Obstaclef(op.FieldUsers, "qemu/106 uses its disk")}
		}, nothing, bin.StateDue, bin.StateGone},
		"a disk that is shared since": {nothing, share, bin.StateStranded, bin.StateStranded},
		"a second clone": {(*world).planClone, func(w *world) {
			w.host.Change(105, func(g *op.Observed) { g.Clones = []string{cloneOf105, "local-lvm:base-105-disk-0/vm-107-disk-0"} })
		}, bin.StateStranded, bin.StateStranded},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(_ *testing.T, w *world) {
				c.before(w)
				w.recycle()
				c.meanwhile(w)
				w.passHours(51)
				w.wantState(c.onItsDay, "")
				w.host.Change(105, func(g *op.Observed) { g.Users, g.Clones = nil, nil })
				w.passHours(27)
				w.wantState(c.later, "")
			})
		})
	}
}

// The new request must be valid for long enough, or it would strand the guest again at once.
func TestDaysOfAStrandedGuestThatIsRequestedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*world)
		days      int
	}{
		"as it was": {func(*world) {}, 1},
		"changed":   {func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "tags" }) }, 3},
		"a disk resized on its storage": {func(w *world) {
			size := int64(2 << 30)
			w.host.Losses.TakesAway[0].Size = &size
			w.host.Change(105, func(g *op.Observed) {
				g.Disks = &op.DisksSeen{Volumes: []op.ListedVolume{{VolumeSeen: op.VolumeSeen{ID: g.Volumes[0], Size: size}}}}
			})
		}, 3},
		"its tasks are forgotten": {func(w *world) { w.host.Do(func(h *hosttest.Host) { h.History.Retention = 30 * time.Hour }) }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(_ *testing.T, w *world) {
				w.setUndo("3d")
				w.enforce(w.service)
				w.approveAs("alice", w.request())
				w.passHours(6 * 24)
				w.wantState(bin.StateStranded, "expired")
				c.meanwhile(w)
				w.recycle()
				w.passHours(c.days*24 - 3)
				w.wantState(bin.StateWaiting, "")
				w.passHours(6)
				w.wantState(bin.StateGone, "")
			})
		})
	}
}

func TestListShowsThePresentNode(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"waiting": func(*world) {},
		"stranded": func(w *world) {
			w.host.Change(105, func(g *op.Observed) { g.Name = "shop" })
			w.passHours(27)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.recycle()
				prepare(w)
				w.passMinutes(2)
				w.host.Change(105, func(g *op.Observed) { g.Node = "pve2" })
				w.passMinutes(2)
				if got := w.inBin(); got.Node != "pve2" {
					t.Errorf("it is listed on %s", got.Node)
				}
			})
		})
	}
}

// The service's clock may be 30 s off the host's. Once it is set, a start after the request seems to lie before it.
func TestStartRightAfterTheRequestCountsWhateverTheClockDoes(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		ahead, aheadLater time.Duration // the service's clock, compared with the node's
		start             time.Duration // after the request
		want              bin.State
	}{
		"ahead at the request, then corrected":    {25 * s, 0, 5 * s, bin.StateKept},
		"right at the request, then behind":       {0, -25 * s, 5 * s, bin.StateKept},
		"ahead, and the next leader's is behind":  {25 * s, -25 * s, 40 * s, bin.StateKept},
		"started before the request":              {25 * s, 0, -10 * s, bin.StateGone},
		"started before, by a node that is ahead": {-25 * s, -25 * s, -10 * s, bin.StateGone},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				w.host.Do(func(h *hosttest.Host) { h.ClockBehind = c.ahead })
				r := w.recycle()
				onNode := r.MadeAt.Add(c.start - c.ahead)
				clocktest.Pass(time.Minute)
				w.host.Do(func(h *hosttest.Host) { h.ClockBehind, h.History.Starts[105] = c.aheadLater, onNode.Add(c.aheadLater) })
				w.passHours(51)
				w.wantState(c.want, "")
				if g := w.guest(); c.want == bin.StateKept && !strings.Contains(g.Reason, "was started") {
					t.Errorf("it was kept because %s", g.Reason)
				}
			})
		})
	}
}

func TestStorageDisabledAfterTheReleaseHoldsTheGuest(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.host.OnLook = func() {
			if w.guest().State == bin.StateDestroying {
				w.host.Change(105, func(g *op.Observed) { g.Stays = op.VolumeProblems{{Volume: g.Volumes[0], Why: "it is disabled"}} })
			}
		}
		w.passHours(51)
		w.wantState(bin.StateDue, "would stay behind")
		w.host.OnLook = nil
		w.host.Change(105, func(g *op.Observed) { g.Stays = nil })
		w.passHours(3)
		w.wantState(bin.StateGone, "")
	})
}

func turnNeighbourOff(g *op.Observed) {
	g.Skipped.Offline = op.UnreadList{{Node: "pve2", Guests: []string{"qemu/300"}}}
	g.NotSeen = g.Skipped.Offline.Texts()
}

func turnNeighbourOn(g *op.Observed) { g.Skipped, g.NotSeen = op.SkippedGuests{}, nil }

func TestNodeThatFailsAfterTheReleaseHoldsTheGuest(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.host.OnLook = func() {
			if w.guest().State == bin.StateDestroying {
				w.host.Change(105, turnNeighbourOff)
			}
		}
		w.passHours(51)
		w.wantState(bin.StateDue, "start the node, move its guests")
		w.host.OnLook = nil
		w.host.Change(105, turnNeighbourOn)
		w.passHours(3)
		w.wantState(bin.StateGone, "")
	})
}

func TestUnreadGuestHoldsPostDatedFile(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		file := w.signFile(destroy(105).Intent, time.Hour)
		w.host.Change(105, turnNeighbourOff)
		clocktest.Pass(2 * time.Hour)
		if a := w.run(file); !strings.Contains(a.Detail, "qemu/300") || !w.host.See(105).Found {
			t.Fatalf("got %s: %s, want the writ held", a.Outcome, a.Detail)
		}
		w.host.Change(105, turnNeighbourOn)
		if a := w.run(file); w.host.See(105).Found {
			t.Errorf("with the node back: got %s: %s", a.Outcome, a.Detail)
		}
	})
}
