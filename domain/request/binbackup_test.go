package request_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/host"
	"github.com/writ-pve/writ/domain/gate"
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
}

func (b *backups) change(f func(*backups)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(b)
}

func (h *fakeHost) FindBackup(_ context.Context, q host.BackupQuery) (*op.BackupSeen, string, error) {
	b := &h.backups
	b.mu.Lock()
	defer b.mu.Unlock()
	b.looks++
	if b.looks == b.gone {
		b.seen = nil
	}
	switch {
	case b.away != nil:
		return nil, "", b.away
	case b.seen == nil || !time.Unix(b.seen.Began, 0).After(q.Since):
		return nil, "none was made since", nil
	case q.Verified && !b.seen.Verified:
		return nil, "it is not verified yet", nil
	}
	return b.seen, "", nil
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
	w.dies() // the next service reads the new policy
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
				w.hours(27)
				want := func(when string) {
					t.Helper()
					got := w.inBin()
					if got == nil || got.State != request.StateOpen || got.NoBackup != c.none || !strings.Contains(got.Why, c.why) || w.host.Launched(r.Nonce) != 0 {
						t.Fatalf("%s: got %+v, destroyed %d times; want it to wait: %s", when, got, w.host.Launched(r.Nonce), c.why)
					}
				}
				want("a day before")
				w.dies()
				w.calm()
				want("after a restart")
				w.hours(27)
				want("on its day")
				looks := w.host.backups.looks
				for range 300 { // ten minutes
					_ = w.desk.Tend(t.Context())
					time.Sleep(request.TendEvery)
				}
				if more := w.host.backups.looks - looks; more > 2 {
					t.Errorf("the host was asked %d times within ten minutes", more)
				}
				c.then(w)
				w.hours(3)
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
		w.hours(27)
		w.host.lose(errors.New("the host is away"))
		w.dies()
		w.calm()
		w.host.lose(nil)
		w.hours(3)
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
				w.hours(45)
				w.backUp(false)
				w.host.backups.change(func(b *backups) { b.looks, b.gone = 0, look })
				time.Sleep(3*time.Hour + time.Minute)
				w.calm()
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
		w.hours(96)
		got := w.inBin()
		if got == nil || got.State != request.StateExpired || !strings.Contains(got.Why, "none was made since") || !w.host.See(105).Protection || w.host.Launched(r.Nonce) != 0 {
			t.Fatalf("got %+v, want it still there", got)
		}
		w.backUp(false)
		again := w.recycle()
		w.hours(27)
		if w.host.Launched(again.Nonce) != 1 {
			t.Errorf("requested again: got %+v, want it destroyed", w.inBin())
		}
	})
}
