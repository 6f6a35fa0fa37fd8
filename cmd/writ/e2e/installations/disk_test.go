//go:build slow || long

package installations

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
)

// diskFills lets another program fill the disk of writ's machine until the views stop. Meanwhile, alice keeps a guest, and may
// freeze. Then the other program's files are deleted, and the service is left alone.
func (w *world) diskFills(d *dice) bool {
	if !w.healthy() || !w.leads || w.mayHalt {
		return false
	}
	w.say("The disk of instance %s is full.", w.at.name)
	w.fillable.Fill(w.at.Conf, 0)
	w.trouble(w.fillable.Free)
	w.stopViews()

	if g := w.pickGuest(d, (*guest).waits); g != nil {
		a := w.run(alice, "keep", g.flag())
		g.did("kept", alice, a.ok() || a.saysSafe())
		w.judgeKeep(g, a)
		w.afterKeep(g, a)
	}
	if d.roll(2) == 1 && w.freeze(d) && w.frozenAt.IsZero() {
		w.breach("law 1, full disk", "the freeze has failed: %s", w.lastAnswer.text)
	}
	clocktest.Pass(oneOf(d, 10*time.Second, 3*time.Minute, 25*time.Minute))
	w.judgeFullDisk()

	w.repair(d)
	clocktest.Pass(time.Minute)
	w.judgeFreedDisk()
	return true
}

// stopViews makes the views write until the disk refuses. They buffer small commits.
func (w *world) stopViews() {
	before := w.fillable.Refused()
	for range 100 {
		w.execute(alice, "store rebuild-views")
		clocktest.Pass(100 * time.Millisecond)
		if w.fillable.Refused() > before {
			return
		}
	}
	w.T.Fatal("the views have written nothing")
}

func (w *world) judgeFullDisk() {
	for _, command := range []string{"status", "doctor"} {
		a := w.execute(alice, command)
		namesIt := strings.Contains(a.text, "disk is full") || strings.Contains(a.text, "disk has 0 bytes free")
		if a.ok() || !namesIt {
			w.breach("law 5, full disk", "writ %s exits with %d, and says: %s", command, a.code, a.text)
		}
	}
}

func (w *world) judgeFreedDisk() {
	select {
	case err := <-w.at.Service.Failed:
		w.breach("law 7, full disk", "the service has ended: %v", err)
	default:
	}

	w.readStatus()
	isBroken := func(e entry) bool { return e.Kind == "background" || e.Kind == "unknown" }
	if !w.leads || len(w.status.Unknown) > 0 || slices.ContainsFunc(w.status.Attention, isBroken) {
		w.breach("law 7, full disk", "the disk has had room for a minute, but status says: %v", w.status.Attention)
	}
}

// Of two guests in the recycle bin, alice keeps one while the disk is full. The other one must go afterwards, unless she freezes.
func TestFullDiskPasses(t *testing.T) {
	for name, tt := range map[string]struct {
		steps    string
		destroys int
	}{
		"keep":            {"1 sign:0 remove:0 remove:1 disk-fills:0 wait-out:0", 1},
		"keep and freeze": {"1 sign:0 remove:0 remove:1 disk-fills:36 wait:3 wait:3", 0},
		"beyond its day":  {"1 sign:0 remove:0 remove:1 disk-fills:48 wait-out:0", 1},
		"twice":           {"1 sign:0 disk-fills:24 remove:0 remove:1 disk-fills:0 restart:1 wait-out:0", 1},
		"database":        {"2 sign:0 remove:0 remove:1 disk-fills:48 wait-out:0", 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := check(t, parseHistory(t, tt.steps), false)
			if len(r.Skipped) > 0 || r.Destroys != tt.destroys {
				t.Errorf("got %d destroys, want %d, and skipped the steps %v:\n%s", r.Destroys, tt.destroys, r.Skipped, strings.Join(r.Story, "\n"))
			}
		})
	}
}
