//go:build slow || long

package installations

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/eventstore"
)

// Law 7: every order ends, or says why it doesn't.

// callTimeout is how long a call may take to reach people or a standing order.
const callTimeout = 15 * time.Minute

// patience has the times from docs/http.md after which a wait needs attention.
var patience = map[string]time.Duration{
	"target": time.Minute, "retry": time.Minute, "entry": 2 * time.Minute, "launch": 2 * time.Minute, "task": 10 * time.Minute,
	"obstacle": 0, "backup": 0,
}

// A sentCall is a call whose task is still running.
type sentCall struct {
	client, upid string
	at           time.Time
}

func (c sentCall) path() string {
	return "/nodes/" + strings.Split(c.upid, ":")[1] + "/tasks/" + url.PathEscape(c.upid)
}

// A seenWait is what the judge has seen an order wait for, at every look since some time.
type seenWait struct {
	need  string
	since time.Time
}

// order sends a destructive call about a guest to the gateway. The judge follows its task, or checks its refusal.
func (w *world) order(client string, vmid int, method, path, form string) (upid string, _ error) {
	before, _ := w.Sim.Guest(vmid)
	err := w.call(client, method, path, form, &upid)
	if upid != "" {
		w.calls = append(slices.DeleteFunc(w.calls, func(c sentCall) bool { return c.upid == upid }), sentCall{client, upid, time.Now()})
	}
	after, _ := w.Sim.Guest(vmid)
	changed := before.Running != after.Running || before.Protection != after.Protection || len(before.Disks) != len(after.Disks)
	if err != nil && strings.HasPrefix(err.Error(), "400") && changed {
		w.breach("law 7, refusal", "%s %s was refused, but has changed guest %d", method, path, vmid)
	}
	return upid, err
}

// judgeWaits follows the orders of the recycle bin, and those of the gateway's tasks.
func (w *world) judgeWaits() {
	before := w.seenWaits
	w.seenWaits = map[string]seenWait{}
	if !w.leads || w.mayNotKnow(len(w.status.Unknown) > 0 || w.lists("host") || w.lists("quorum")) { // that entry explains all waits
		return
	}
	for _, r := range w.status.Bin {
		w.judgeWait(r.Status, before)
	}
	w.calls = slices.DeleteFunc(w.calls, func(c sentCall) bool { return time.Since(c.at) > time.Minute && w.judgeCall(c, before) })
}

func (w *world) judgeWait(s orderStatus, before map[string]seenWait) {
	if s.Phase == "" || s.isOver() {
		return
	}
	if s.WaitsFor == "" || s.WaitingSince.IsZero() || s.WaitingSince.After(time.Now()) {
		w.breach("law 7, silent status", "order %.8s is %s since %s", s.Nonce, s, s.WaitingSince)
	}
	wait := before[s.Nonce]
	beforeItsDay := s.Guest == "waiting"
	if wait.need != s.WaitsFor || beforeItsDay || wait.since.Before(w.interruptedAt) {
		wait = seenWait{s.WaitsFor, time.Now()}
	}
	w.seenWaits[s.Nonce] = wait
	limit, limited := patience[s.WaitsFor]
	if strings.Contains(s.Why, "locked (backup)") {
		limit = 24 * time.Hour
	}
	namesIt := func(e entry) bool { return e.Kind == "overdue" && strings.Contains(e.Text, s.Nonce[:8]) }
	switch late := time.Since(wait.since) - limit; {
	case slices.Contains([]string{"day", "approval", "unfreeze"}, s.WaitsFor):
		if before[s.Nonce].need == s.WaitsFor && slices.ContainsFunc(w.status.Attention, namesIt) {
			w.breach("law 7, false alarm", "order %.8s is listed as overdue, but is %s", s.Nonce, s)
		}
	case !limited || late <= noticing:
	case !w.lists("overdue") || s.Remedy == "":
		w.breach("law 7, unlisted wait", "order %.8s has been %s since %s, with the remedy %q", s.Nonce, s, wait.since, s.Remedy)
	case late > noticeWithin:
		w.judgeAlarms(s)
	}
}

// judgeAlarms checks that the recipient has an alarm about overdue orders, and got none twice for this one.
func (w *world) judgeAlarms(s orderStatus) {
	w.mu.Lock()
	notices := slices.Clone(w.notices)
	w.mu.Unlock()
	open, same := 0, 0
	for _, n := range notices {
		switch {
		case strings.Contains(n.text, "an overdue order is over"):
			open, same = max(0, open-1), 0
		case strings.Contains(n.text, "is overdue: "):
			if open++; strings.Contains(n.text, s.Nonce[:8]) && n.at.After(w.replacedAt) {
				same++
			}
		}
	}
	if open == 0 || same > 1 {
		w.breach("law 7, notice", "order %.8s is overdue: %d alarms are open, and %d name it", s.Nonce, open, same)
	}
}

// judgeCall compares a task with its order, and reports whether the judge is done with it.
func (w *world) judgeCall(c sentCall, before map[string]seenWait) (done bool) {
	if !w.cutAt.IsZero() || !w.expiredAt.IsZero() {
		return false // its client can't ask
	}
	s, known := w.statusAt(w.at, w.nonceOf(c)) // before the task is polled, which would also move it on
	if !known || s.isOver() {
		return true
	}
	w.judgeWait(s, before)
	if s.Phase == "preparing" && (w.calm > noticing || min(time.Since(c.at)-callTimeout, time.Since(w.interruptedAt)) > noticing) {
		w.breach("law 7, endless call", "the call of %s at %s is still %s", c.client, c.at.Format(time.TimeOnly), s)
	}
	if s.WaitsFor == "day" || before[s.Nonce].need != s.WaitsFor || time.Since(s.WaitingSince) < time.Minute {
		return false
	}
	var log []struct{ T string }
	err := w.call(c.client, http.MethodGet, c.path()+"/log?limit=500", "", &log)
	want := map[string]string{"approval": "approv", "unfreeze": "freeze", "task": "to finish it", "backup": "a backup"}[s.WaitsFor]
	if err == nil && !strings.Contains(fmt.Sprint(log), cmp.Or(want, "waiting for")) {
		w.breach("law 7, silent task", "order %.8s is %s, but its task's log says %q", s.Nonce, s, log)
	}
	return false
}

// nonceOf finds a task's order as a subscriber would.
func (w *world) nonceOf(c sentCall) string {
	for e, err := range w.at.Service.Store.ReadStream(w.T.Context(), eventstore.StreamID("client-"+c.client), 0) {
		var ordered struct{ Nonce, UPID string }
		if err == nil && json.Unmarshal(e.Data, &ordered) == nil && ordered.UPID == c.upid {
			return ordered.Nonce
		}
	}
	return "none"
}

func (a answer) saysSafe() bool { return strings.Contains(a.text, "can't be destroyed any more") }

// judgeKeep checks that an undecided keep says whether the guest is safe.
func (w *world) judgeKeep(g *guest, a answer) {
	safe, unsafe := a.saysSafe(), strings.Contains(string(a.out), "NOT SAFE")
	switch {
	case a.code != console.ExitTryAgain:
	case safe == unsafe:
		w.breach("law 7, unclear keep", "people can't tell whether %s is safe: %s", g, a.text)
	case strings.Contains(fmt.Sprint(w.status.Attention), "accept-rollback") && unsafe && strings.Contains(a.text, " again"):
		w.breach("law 7, useless retry", "the service has halted, but the keep of %s says: %s", g, a.text)
	}
}
