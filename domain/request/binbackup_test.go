package request_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// backups is what a fake host knows of a guest's newest backup.
type backups struct {
	mu    sync.Mutex // guards what follows
	seen  *op.BackupSeen
	away  error // why they can't be listed
	looks int
	gone  int // the look from which on the backup is deleted; 0: none

	protects int   // requests to protect it
	answer   error // to them, without an effect
}

func (b *backups) change(f func(*backups)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(b)
}

func (h *fakeHost) FindBackup(_ context.Context, q host.BackupQuery) (host.Backup, error) {
	b := &h.backups
	b.mu.Lock()
	defer b.mu.Unlock()
	b.looks++
	if b.looks == b.gone {
		b.seen = nil
	}
	switch {
	case b.away != nil:
		return host.Backup{}, b.away
	case b.seen == nil || !time.Unix(b.seen.Began, 0).After(q.Since):
		return host.Backup{Lacks: "none was made since"}, nil
	case q.Verified && !b.seen.Verified:
		return host.Backup{Lacks: "it is not verified yet"}, nil
	}
	return host.Backup{Seen: op.CloneOf(b.seen), Node: "pve1"}, nil
}

// backUp backs up guest 105.
func (w *world) backUp(verified bool) {
	seen := &op.BackupSeen{ID: "pbs:backup/vm/105/2000-01-03T00:00:00Z", Began: time.Now().Unix(), Verified: verified, Volumes: w.host.See(105).Volumes}
	w.host.backups.change(func(b *backups) { b.seen = seen })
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
		"none": {demand: gate.BackupExists, before: func(*world) {}, none: true, why: "none was made since", then: func(w *world) { w.backUp(false) }},
		"not verified": {
			demand: gate.BackupVerified, before: func(w *world) { w.backUp(false) }, none: true, why: "not verified yet", then: func(w *world) { w.backUp(true) },
		},
		"an outage": {
			demand: gate.BackupExists, before: func(w *world) {
				w.host.backups.change(func(b *backups) { b.away = errors.New("storage pbs is not online") })
			},
			why: "can't be checked: storage pbs is not online", then: func(w *world) {
				w.backUp(false)
				w.host.backups.change(func(b *backups) { b.away = nil })
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBackupWorld(t, c.demand)
				r := w.recycle()
				time.Sleep(time.Minute)
				c.before(w)
				w.passHours(27)
				want := func(when string) {
					t.Helper()
					got := w.inBin()
					if got == nil || got.State != request.StateOpen || got.NoBackup != c.none || !strings.Contains(got.Why, c.why) || w.host.Launched(r.Nonce) != 0 {
						t.Fatalf("%s: got %+v, destroyed %d times; want it to wait: %s", when, got, w.host.Launched(r.Nonce), c.why)
					}
				}
				want("a day before")
				w.restart()
				w.reconcileUntilIdle()
				want("after a restart")
				w.passHours(27)
				want("on its day")
				looks := w.host.backups.looks
				for range 300 { // ten minutes
					_ = w.desk.Reconcile(t.Context())
					time.Sleep(request.ReconcileEvery)
				}
				if more := w.host.backups.looks - looks; more > 2 {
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
		w.host.lose(errors.New("the host is away"))
		w.restart()
		w.reconcileUntilIdle()
		w.host.lose(nil)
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
				time.Sleep(time.Minute)
				w.passHours(45)
				w.backUp(false)
				w.host.backups.change(func(b *backups) { b.looks, b.gone = 0, look })
				time.Sleep(3*time.Hour + time.Minute)
				w.reconcileUntilIdle()
				if got := w.inBin(); got == nil || w.host.backups.looks < look || w.host.Launched(r.Nonce) != 0 || !w.host.See(105).Protection {
					t.Errorf("got %+v after %d looks, destroyed %d times; want it still there", got, w.host.backups.looks, w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

func TestGuestWithoutBackupStaysInTheRecycleBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBackupWorld(t, gate.BackupExists)
		w.backUp(true) // before it is put there
		time.Sleep(time.Minute)
		r := w.recycle()
		w.passHours(96)
		got := w.inBin()
		if got == nil || got.State != request.StateExpired || !strings.Contains(got.Why, "none was made since") || !w.host.See(105).Protection || w.host.Launched(r.Nonce) != 0 {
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

// A fakeProtector protects the backup of a fake host.
type fakeProtector struct {
	host.Executor

	backups *backups
}

func (fakeProtector) Observe(_ context.Context, a host.Attempt) (op.Observed, error) {
	v := &op.VolumeSeen{ID: a.Intent.Target.Volume, Size: 9, Content: "backup", VMID: 105}
	return op.Observed{Found: true, Node: "pve1", NodeOnline: true, Quorate: true, Volume: v}, nil
}

func (fakeProtector) Request(host.Attempt, op.Observed) (op.Request, string, error) {
	return op.Request{Method: "PUT", Path: "/content"}, "writ@pve!launch", nil
}

func (p fakeProtector) Launch(context.Context, host.Attempt, *op.Launching) (_ string, err error) {
	p.backups.change(func(b *backups) { b.protects, b.seen.Protected, err = b.protects+1, b.answer == nil, b.answer })
	return "", err
}

func (p fakeProtector) Probe(context.Context, *op.Launching, string, []string) (f host.Finding, _ error) {
	p.backups.change(func(b *backups) {
		if f.Evidence = (op.Evidence{Effect: op.EffectNone, Reasons: []string{"listed"}}); b.seen.Protected {
			f.Evidence.Effect = op.EffectDone
		}
	})
	return f, nil
}

func (fakeProtector) Fence(context.Context, *op.Launching, *op.Fenced) (host.Fence, error) {
	return host.Fence{Reasons: []string{"nothing holds it back"}}, nil
}

func TestGuestStaysUntilItsBackupIsProtected(t *testing.T) {
	for name, c := range map[string]struct {
		answer error
		why    string
		once   bool
		then   func(*backups)
	}{
		"refused": {host.Definite(errors.New("limited to 5")), "limited to 5", false, func(b *backups) { b.answer = nil }},
		"lost":    {errors.New("the connection broke"), "is unknown: protect the backup", true, func(b *backups) { b.seen.Protected = true }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBinWorld(t)
				w.policy.Roles["operator"].Allow[0].Backup, w.policy.Roles["operator"].Allow[0].ProtectBackup = gate.BackupExists, true
				w.restart()
				r := w.recycle()
				time.Sleep(time.Minute)
				w.backUp(false)
				w.host.backups.change(func(b *backups) { b.answer = c.answer })
				w.passHours(27)
				if n := w.host.backups.protects; n != 0 {
					t.Fatalf("before its day: got %d requests to protect the backup", n)
				}
				w.passHours(27)
				got := w.inBin()
				if got == nil || !strings.Contains(got.Why, "its backup can't be protected") || !strings.Contains(got.Why, c.why) || w.host.Launched(r.Nonce) != 0 {
					t.Fatalf("got %+v, destroyed %d times; want it to stay: %s", got, w.host.Launched(r.Nonce), c.why)
				}
				if n := w.host.backups.protects; c.once != (n == 1) {
					t.Errorf("got %d requests to protect the backup", n)
				}
				w.host.backups.change(c.then)
				w.passHours(4)
				if w.host.Launched(r.Nonce) != 1 || !w.host.backups.seen.Protected {
					t.Errorf("destroyed %d times, with backup %+v; want once, and protected", w.host.Launched(r.Nonce), w.host.backups.seen)
				}
			})
		})
	}
}
