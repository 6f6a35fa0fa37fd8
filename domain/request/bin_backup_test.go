package request_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// backUp backs up guest 105.
func (w *world) backUp(verified bool) {
	seen := &op.BackupSeen{
		ID: "pbs:backup/vm/105/2000-01-03T00:00:00Z", Began: time.Now().Unix(), Verified: verified, Volumes: w.host.See(105).Volumes,
	}
	w.host.Do(func(h *hosttest.Host) { h.Backups.Newest = seen })
}

func newBackupWorld(t *testing.T, demand gate.Backup) *world {
	t.Helper()
	w := newBinWorld(t)
	w.policy.Roles["operator"].Allow[0].Backup = demand
	w.restart() // the next service reads the new policy
	return w
}

func TestDestroyWaitsForABackup(t *testing.T) {
	for name, c := range map[string]struct {
		demand gate.Backup
		before func(*world) // its day
		none   bool
		why    string
		then   func(*world)
	}{
		"none": {
			demand: gate.BackupExists, before: func(*world) {}, none: true,
			why: "none was made since", then: func(w *world) { w.backUp(false) },
		},
		"not verified": {
			demand: gate.BackupVerified, before: func(w *world) { w.backUp(false) },
			none: true, why: "not verified yet", then: func(w *world) { w.backUp(true) },
		},
		"an outage": {
			demand: gate.BackupExists, before: func(w *world) {
				w.host.Do(func(h *hosttest.Host) { h.Backups.ListError = errors.New("storage pbs is not online") })
			},
			why: "can't be checked: storage pbs is not online", then: func(w *world) {
				w.backUp(false)
				w.host.Do(func(h *hosttest.Host) { h.Backups.ListError = nil })
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBackupWorld(t, c.demand)
				r := w.recycle()
				clocktest.Pass(time.Minute)
				c.before(w)
				w.passHours(27)
				want := func(when string) {
					t.Helper()
					got := w.inBin()
					if got == nil || got.State != request.StateOpen || got.NoBackup != c.none ||
						!strings.Contains(got.Why, c.why) || w.host.Launched(r.Nonce) != 0 {
						t.Fatalf("%s: got %+v, destroyed %d times; want it to wait: %s", when, got, w.host.Launched(r.Nonce), c.why)
					}
				}
				want("a day before")
				w.restart()
				w.reconcileUntilIdle()
				want("after a restart")
				w.passHours(27)
				want("on its day")
				looks := w.host.Backups.Searches
				for range 300 { // ten minutes
					_ = w.desk.Reconcile(t.Context())
					clocktest.Pass(request.ReconcileEvery)
				}
				if more := w.host.Backups.Searches - looks; more > 2 {
					t.Errorf("the host was asked %d times within ten minutes", more)
				}
				c.then(w)
				w.passHours(3)
				if w.host.Launched(r.Nonce) != 1 || w.inBin() != nil {
					t.Errorf("backed up: destroyed %d times, listed %+v", w.host.Launched(r.Nonce), w.inBin())
				}
				w.wantNoRefusals()
			})
		})
	}
}

// After a power failure, writ often starts before the host answers.
func TestMissingBackupIsShownOnceTheHostAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBackupWorld(t, gate.BackupExists)
		w.recycle()
		w.passHours(27)
		w.host.SetUnreachable(errors.New("the host is away"))
		w.restart()
		w.reconcileUntilIdle()
		w.host.SetUnreachable(nil)
		w.passHours(3)
		if got := w.inBin(); got == nil || !got.NoBackup {
			t.Errorf("got %+v, want a warning about its backup", got)
		}
	})
}

// The desk looks first, then the gate, and the gate once more right before the launch.
func TestBackupDeletedAtTheLastMoment(t *testing.T) {
	for when, look := range map[string]int{"before the gate decides": 2, "right before the launch": 3} {
		t.Run(when, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBackupWorld(t, gate.BackupExists)
				r := w.recycle()
				clocktest.Pass(time.Minute)
				w.passHours(45)
				w.backUp(false)
				w.host.Do(func(h *hosttest.Host) { h.Backups.Searches, h.Backups.DeletedAt = 0, look })
				clocktest.Pass(3*time.Hour + time.Minute)
				w.reconcileUntilIdle()
				got := w.inBin()
				if got == nil || w.host.Backups.Searches < look || w.host.Launched(r.Nonce) != 0 || !w.host.See(105).Protection {
					t.Errorf("got %+v after %d looks, destroyed %d times; want it still there",
						got, w.host.Backups.Searches, w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

func TestGuestWithoutBackupStaysInTheRecycleBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBackupWorld(t, gate.BackupExists)
		w.backUp(true) // before it is put there
		clocktest.Pass(time.Minute)
		r := w.recycle()
		w.passHours(96)
		got := w.inBin()
		if got == nil || got.State != request.StateExpired || !strings.Contains(got.Why, "none was made since") ||
			!w.host.See(105).Protection || w.host.Launched(r.Nonce) != 0 {
			t.Fatalf("got %+v, want it still there", got)
		}
		w.backUp(false)
		again := w.recycle()
		w.passHours(27)
		if w.host.Launched(again.Nonce) != 1 {
			t.Errorf("requested again: got %+v, want it destroyed", w.inBin())
		}
	})
}

func TestGuestStaysUntilItsBackupIsProtected(t *testing.T) {
	for name, c := range map[string]struct {
		answer error
		why    string
		once   bool
		then   func(*hosttest.Host)
	}{
		"refused": {
			host.Definite(errors.New("limited to 5")), "limited to 5", false, func(h *hosttest.Host) { h.Backups.ProtectError = nil },
		},
		"lost": {
			errors.New("the connection broke"), "is unknown: protect the backup",
			true, func(h *hosttest.Host) { h.Backups.Newest.Protected = true },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBinWorld(t)
				w.policy.Roles["operator"].Allow[0].Backup, w.policy.Roles["operator"].Allow[0].ProtectBackup = gate.BackupExists, true
				w.restart()
				r := w.recycle()
				clocktest.Pass(time.Minute)
				w.backUp(false)
				w.host.Do(func(h *hosttest.Host) { h.Backups.ProtectError = c.answer })
				w.passHours(27)
				if n := w.host.Backups.Protects; n != 0 {
					t.Fatalf("before its day: got %d requests to protect the backup", n)
				}
				w.passHours(27)
				got := w.inBin()
				if got == nil || !strings.Contains(got.Why, "its backup can't be protected") ||
					!strings.Contains(got.Why, c.why) || w.host.Launched(r.Nonce) != 0 {
					t.Fatalf("got %+v, destroyed %d times; want it to stay: %s", got, w.host.Launched(r.Nonce), c.why)
				}
				if n := w.host.Backups.Protects; c.once != (n == 1) {
					t.Errorf("got %d requests to protect the backup", n)
				}
				w.host.Do(c.then)
				w.passHours(4)
				if w.host.Launched(r.Nonce) != 1 || !w.host.Backups.Newest.Protected {
					t.Errorf("destroyed %d times, with backup %+v; want once, and protected",
						w.host.Launched(r.Nonce), w.host.Backups.Newest)
				}
			})
		})
	}
}
