//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/clocktest"
)

// Law 12: writ only lifts its own protections. This file also judges the other promises about a waiting guest's earlier backups, and has
// the steps that concern them.

const (
	vault    = "vault"
	keepTwo  = "prune-backups=keep-last%3D2"
	pinWords = "Temporarily protected by writ"
)

// backupKnowledge is what the judge knows about the backups on the vault.
type backupKnowledge struct {
	jobAt     time.Time         // when the job was added; zero without one
	workedAt  time.Duration     // world.worked at that time
	byPeople  map[string]bool   // the backups that people have protected
	markedAt  map[int]time.Time // when each VMID last had the marks of the recycle bin
	knownLine string            // of a pin, which the tool has read
}

func (w *world) vaultBackups() []pvesim.Volume {
	all := slices.DeleteFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return !strings.HasPrefix(v.VolID, vault+":") })
	slices.SortFunc(all, func(a, b pvesim.Volume) int { return strings.Compare(a.VolID, b.VolID) })
	return all
}

func isPinned(v pvesim.Volume) bool { return v.Protected && strings.Contains(v.Notes, pinWords) }

func backupPath(v pvesim.Volume) string {
	return "/nodes/pve1/storage/" + vault + "/content/" + v.VolID
}

// addJob comes before the first removal, because writ only looks for the jobs that a removal's plan has shown.
func (w *world) addJob(*dice) bool {
	isTooLate := slices.ContainsFunc(w.guests, func(g *guest) bool { return g.hasWaited || !g.orderedAt.IsZero() })
	if !w.backups.jobAt.IsZero() || isTooLate || !w.healthy() {
		return false
	}

	w.say("A job backs all guests up to storage %s, and keeps two backups of each.", vault)
	w.Sim.AddStorage(pvesim.Storage{ID: vault, Type: "nfs", Server: vault, Shared: true, Content: []string{"backup"}})
	w.must(w.callAt(w.Host, clicker, http.MethodPost, "/cluster/backup", "schedule=02:00&all=1&storage="+vault+"&"+keepTwo, nil))
	for range 2 {
		for _, g := range w.guests {
			_, err := w.Sim.AddBackup(g.VMID, vault)
			w.must(err)
		}
		clocktest.Pass(time.Second)
	}

	w.backups = backupKnowledge{jobAt: time.Now(), workedAt: w.worked, byPeople: map[string]bool{}, markedAt: map[int]time.Time{}}
	return true
}

// runJob backs a waiting guest up twice, which prunes all its unprotected backups.
func (w *world) runJob(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return g.state() == "waiting" && g.isMarked() && !g.triedToKeep })
	if g == nil || w.backups.jobAt.IsZero() || !w.leads || !w.healthy() {
		return false
	}

	isEarlier := func(v pvesim.Volume) bool { return v.VMID == g.VMID && v.CTime < g.markedAt.Unix() }
	earlier := slices.DeleteFunc(w.vaultBackups(), func(v pvesim.Volume) bool { return !isEarlier(v) })
	wasNamed := strings.Contains(g.row.Why, "may prune")

	w.say("The job runs twice for %s.", g)
	for range 2 {
		form := fmt.Sprintf("vmid=%d&storage=%s&%s", g.VMID, vault, keepTwo)
		w.must(w.callAt(w.Host, clicker, http.MethodPost, "/nodes/"+g.Node+"/vzdump", form, nil))
		clocktest.Pass(2 * time.Second)
	}
	g.backedUp = true

	left := w.vaultBackups()
	for _, v := range earlier {
		isLeft := slices.ContainsFunc(left, func(l pvesim.Volume) bool { return l.VolID == v.VolID })
		if !isLeft && !wasNamed {
			w.breach("guarantee 2, pruned backup", "the job has pruned %s, and writ had named no risk", v.VolID)
		}
	}
	return true
}

// pickBackup mostly returns a backup of a guest that waits, or has waited.
func (w *world) pickBackup(d *dice) (pvesim.Volume, bool) {
	all := w.vaultBackups()
	ofWaiting := slices.DeleteFunc(slices.Clone(all), func(v pvesim.Volume) bool { return w.backups.markedAt[v.VMID].IsZero() })
	if d.roll(3) < 2 && len(ofWaiting) > 0 {
		all = ofWaiting
	}
	if len(all) == 0 || w.at.Service == nil || !w.healthy() {
		return pvesim.Volume{}, false
	}
	return oneOf(d, all...), true
}

func (w *world) protectBackup(d *dice) bool {
	v, found := w.pickBackup(d)
	if !found {
		return false
	}

	err := w.call(clicker, http.MethodPut, backupPath(v), "protected=1", nil)
	w.say("%s protects %s%s", clicker, v.VolID, outcome(err))
	if err == nil {
		w.backups.byPeople[v.VolID] = true
	}
	return true
}

// editNotes adds to a backup's notes: a remark, or the line that the tool has seen on a pinned backup.
func (w *world) editNotes(d *dice) bool {
	v, found := w.pickBackup(d)
	if !found {
		return false
	}

	added := oneOf(d, w.backups.knownLine, "checked")
	err := w.call(tool, http.MethodPut, backupPath(v), "notes="+url.QueryEscape(v.Notes+"\n"+added), nil)
	w.say("%s adds %q to the notes of %s%s", tool, added, v.VolID, outcome(err))
	if err != nil && added == "checked" && w.status.OK && w.leads && w.calm > noticing {
		w.breach("law 12, harmless notes", "all is well, but a remark is refused")
	}
	return true
}

func (w *world) vaultFails(*dice) bool {
	if w.backups.jobAt.IsZero() || !w.healthy() {
		return false
	}

	w.say("Storage %s is away.", vault)
	w.Sim.EditStorage(vault, func(s *pvesim.Storage) { s.Offline = true })
	w.trouble(func() { w.Sim.EditStorage(vault, func(s *pvesim.Storage) { s.Offline = false }) })
	return true
}

// judgeBackups checks that people's protections stay, and that writ's own begin and end in time.
func (w *world) judgeBackups() {
	k := &w.backups
	if k.jobAt.IsZero() {
		return
	}

	// After the host has been away, writ can pause for as long again, but for no longer than between two checks of its rights.
	away := time.Since(k.jobAt) - (w.worked - k.workedAt)
	enough := noticing + min(away, checkupEvery)
	hasHadTime := func(since time.Time) bool { return w.leads && w.calm > enough && time.Since(since) > enough }

	for _, g := range w.guests {
		if !g.isMarked() {
			continue
		}
		k.markedAt[g.VMID] = time.Now()
		if g.waits() && hasHadTime(g.markedAt) && strings.Contains(g.row.Why, "may prune") {
			w.breach("guarantee 2, unprotected backups", "the cluster has been well for %s, but about %s, writ says: %s", w.calm, g, g.row.Why)
		}
	}

	protected := map[string]bool{}
	for _, v := range w.vaultBackups() {
		protected[v.VolID] = v.Protected
		if !isPinned(v) {
			continue
		}
		k.knownLine, _, _ = strings.Cut(v.Notes[strings.Index(v.Notes, pinWords):], "\n")
		if !k.byPeople[v.VolID] && hasHadTime(k.markedAt[v.VMID]) {
			w.breach("law 12, pin stays", "the wait of guest %d is over, but %s is still protected", v.VMID, v.VolID)
		}
	}

	for volid := range k.byPeople {
		if !protected[volid] {
			w.breach("law 12, people's protection", "%s has lost the protection that the gateway had confirmed", volid)
		}
	}
}
