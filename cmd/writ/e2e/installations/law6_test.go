package installations

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"
)

// Law 6: all readers say the same about an order, and what they predict comes true if no one acts.

// An orderStatus is what a reader says about an order.
type orderStatus struct {
	Phase, Outcome, Guest string

	WaitsFor string    `json:"waits_for"`
	WillRun  bool      `json:"will_run"`
	RunsAt   time.Time `json:"runs_at"`
	EndedAt  time.Time `json:"ended_at"`
}

func (s orderStatus) String() string {
	return fmt.Sprintf("{%s %s%s, will run: %t, guest: %s}", s.Phase, s.WaitsFor, s.Outcome, s.WillRun, s.Guest)
}

func (s orderStatus) isOver() bool { return s.Phase == "ended" || s.Phase == "stranded" }

// statusAt asks the route for status programs.
func (w *world) statusAt(in *instance, nonce string) (s orderStatus, ok bool) {
	ok = w.get(in, "/v1/orders/"+nonce, &s)
	return s, ok
}

// judgeReaders follows each order that the recycle bin has listed for a guest.
func (w *world) judgeReaders(g *guest) {
	if g.statuses == nil {
		g.statuses = map[string]orderStatus{}
	}
	if g.inBin() && g.row.Status.Phase != "" && g.statuses[g.row.Nonce].Phase == "" {
		g.statuses[g.row.Nonce] = orderStatus{}
	}
	for _, nonce := range slices.Sorted(maps.Keys(g.statuses)) {
		before := g.statuses[nonce]
		isListed := g.inBin() && g.row.Nonce == nonce
		if isListed && g.row.Status.String() == before.String() {
			g.statuses[nonce] = g.row.Status
			continue
		}
		if !isListed && before.Phase == "ended" && !w.isOver {
			continue
		}
		now, ok := w.statusAt(w.at, nonce)
		if !ok {
			w.breach("law 6, no status", "order %.8s of %s has none", nonce, g)
			continue
		}
		g.statuses[nonce] = now
		if now.String() != before.String() || isListed || w.isOver {
			w.compareReaders(g, nonce, now)
			w.judgeChange(g, before, now)
		}
	}
}

func (w *world) compareReaders(g *guest, nonce string, want orderStatus) {
	var printed orderStatus
	w.ask(&printed, "status", nonce[:8])
	says := map[string]orderStatus{"writ status": printed}
	var shown, op row
	var lists struct{ Guests, Requests []row }
	w.ask(&lists, "bin ls")
	w.get(w.at, "/v1/requests", &lists)
	for reader, rows := range map[string][]row{"writ bin": lists.Guests, "the list of requests": lists.Requests} {
		if i := slices.IndexFunc(rows, func(r row) bool { return r.Nonce == nonce }); i >= 0 {
			says[reader] = rows[i].Status
		}
	}
	if w.get(w.at, "/v1/requests/"+nonce, &shown) {
		says["the request"] = shown.Status
	}
	if w.get(w.at, "/v1/ops/"+nonce, &op) {
		says["the op"] = op.Status
	}
	if standby := w.other(); standby != nil && standby.service != nil && want.Phase != "running" { // only the leader knows its doubts
		says["the standby"], _ = w.statusAt(standby, nonce)
	}
	if again, _ := w.statusAt(w.at, nonce); again.String() != want.String() {
		return // it has moved on meanwhile
	}
	for reader, got := range says {
		if got.String() != want.String() {
			w.breach("law 6, readers differ", "of order %.8s of %s, %s says %s, and its status %s", nonce, g, reader, got, want)
		}
	}
	w.mu.Lock()
	hooked := w.hooked[nonce]
	w.mu.Unlock()
	if hooked.Outcome != "" && hooked.Outcome != "failed" && hooked.Outcome != want.Outcome && w.replacedAt.IsZero() {
		w.breach("law 6, readers differ", "of order %.8s of %s, a webhook has said %s, and its status says %s", nonce, g, hooked, want)
	}
	isAnnounced := want.Outcome == "succeeded" || want.Outcome == "kept"
	if isAnnounced && hooked.Outcome == "" && w.replacedAt.IsZero() && min(w.calm, time.Since(want.EndedAt)) > noticing {
		w.breach("law 6, webhook", "no webhook has said that order %.8s of %s is %s", nonce, g, want)
	}
}

// judgeTask compares the gateway's task for a guest's first removal with its order.
func (w *world) judgeTask(g *guest) {
	if g.task == "" || !w.healthy() || !g.waits() {
		return
	}
	var task struct{ Status, ExitStatus string }
	err := w.call(g.remover, http.MethodGet, "/nodes/"+g.Node+"/tasks/"+g.task+"/status", "", &task)
	if g.task = ""; g.row.Status.WillRun && len(g.statuses) == 1 && task.ExitStatus != "OK" {
		w.breach("law 6, task", "%s will be destroyed, but the task of %s says %v%s", g, g.remover, task, outcome(err))
	}
}

// isQuiet reports whether no one has acted since the last look.
func (w *world) isQuiet() bool { return w.actedAt.Before(w.predictedAt) }

func (w *world) judgeChange(g *guest, before, now orderStatus) {
	_, exists := w.sim.Guest(g.VMID)
	switch {
	case before.Outcome != "" && before.Outcome != "failed" && now.Outcome != before.Outcome:
		w.breach("law 6, outcome", "an order of %s has changed from %s to %s", g, before, now)
	case now.Outcome == "succeeded" && exists, now.WillRun && precedes(g.goneAt, time.Now().Add(-noticing)) && w.calm > noticing:
		w.breach("law 6, outcome", "the host disagrees with %s about %s", now, g)
	case before.WillRun && now.isOver() && exists && w.isQuiet() && w.healthy() && !g.touched && !g.needsBackup:
		w.breach("law 6, prediction", "no one has acted, but an order of %s has changed from %s to %s", g, before, now)
	}
}

// judgePrediction checks that a status has predicted a destroy.
func (w *world) judgePrediction(g *guest) {
	predicts := func(s orderStatus) bool { return s.Phase == "running" || s.WillRun && !s.RunsAt.After(g.goneAt) }
	if w.isQuiet() && g.inBin() && !slices.ContainsFunc(slices.Collect(maps.Values(g.statuses)), predicts) {
		w.breach("law 6, prediction", "no one has acted, but no status has predicted the destroy of %s: %v", g, g.statuses)
	}
}
