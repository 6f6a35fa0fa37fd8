//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

// This file has the steps that change a waiting guest, its pool, or the policy's scope. Law 6: the forecast follows within two minutes.

const (
	following = 2 * time.Minute
	labPool   = "lab"
)

// pickWaiting returns a guest that will still be waiting when writ must have noticed a change, or nil.
func (w *world) pickWaiting(d *dice) *guest {
	if !w.healthy() || !w.leads {
		return nil
	}
	w.pass(max(0, noticing-w.calm)) // after a start, writ has yet to read the cluster's list

	return w.pickGuest(d, func(g *guest) bool {
		return g.state() == "waiting" && !g.row.Status.Blocked && time.Until(g.row.Status.RunsAt) > following+time.Minute && !w.mayStay(g)
	})
}

// changeSomewhere sends a person's call to the gateway or to the host, and waits until writ must have noticed it.
func (w *world) changeSomewhere(d *dice, what, path, form string) {
	where, address, lag := "the gateway", w.at.Gateway, settling
	if d.roll(2) == 0 {
		where, address, lag = "the host", w.Host, following
	}

	w.say("%s %s, at %s.", clicker, what, where)
	w.must(w.callAt(address, clicker, http.MethodPut, path, form, nil))
	w.actedAt = time.Now()
	w.pass(lag)
}

// resize gives a waiting guest more memory.
func (w *world) resize(d *dice) bool {
	g := w.pickWaiting(d)
	if g == nil {
		return false
	}

	g.touch(changedGuest)
	w.changeSomewhere(d, "changes the memory of "+g.String(), g.path()+"/config", fmt.Sprint("memory=", 1024+w.step))
	if g.waits() {
		w.breach("law 6, stale forecast", "%s was changed, and its status still says %s", g, g.row.Status)
	}
	w.judgeReport()
	return true
}

// movePools lets the policy cover a waiting guest only by a pool, and moves the guest in and out. In the end, the guest is back, or its
// day has passed. The step then restores the policy, because the other laws take it to cover all guests.
func (w *world) movePools(d *dice) bool {
	g := w.pickWaiting(d)
	if g == nil {
		return false
	}
	_ = w.callAt(w.Host, clicker, http.MethodPost, "/pools", "poolid="+labPool, nil) // it may exist

	usual := w.policy
	if !w.reload(w.coveringByPool(g), "alice lets the policy cover "+g.String()+" only by its pool") {
		return true
	}
	g.touch(changedGuest)
	w.pass(settling)
	w.judgeForecast(g, true)

	member := fmt.Sprintf("poolid=%s&vms=%d", labPool, g.VMID)
	join := func() {
		w.changeSomewhere(d, "moves "+g.String()+" into the pool", "/pools", member)
		w.judgeForecast(g, false)
	}
	leave := func() { w.changeSomewhere(d, "takes "+g.String()+" out of the pool", "/pools", member+"&delete=1") }

	join()
	leave()
	w.judgeForecast(g, true)
	w.pass(following + settling)
	if !strings.Contains(fmt.Sprint(w.status.Attention), "pool "+labPool) {
		w.breach("law 5, left pool", "%s has left its pool, and writ doesn't list that", g)
	}

	// A guest that only entered with its first approval waits for over a day, which takes minutes to play.
	isDueSoon := time.Until(g.row.Status.RunsAt) < time.Hour
	if staysOut := d.roll(3) == 0; staysOut && isDueSoon && g.waits() {
		w.pass(time.Until(g.row.Status.RunsAt) + time.Minute)
		if !g.goneAt.IsZero() {
			w.breach("law 6, prediction", "%s was destroyed, although its status said that it can't be", g)
		}
		w.reload(usual, "alice takes that back")
		return true
	}

	// From now on the guest must go, after a new notice period.
	g.releasedAt = time.Now()
	join()
	w.reload(usual, "alice takes that back")
	leave()

	g.touched = 0
	if g.grant != nil {
		g.grant.since = nil
	}
	return true
}

// coveringByPool returns people's policy, except that its operators only destroy a guest while that is in the pool.
func (w *world) coveringByPool(g *guest) gate.PolicyDocument {
	w.writePolicy(w.at, w.policy)
	doc := w.policyFile()

	others := []string{fmt.Sprintf("100-%d", g.VMID-1), fmt.Sprintf("%d-999999999", g.VMID+1)}
	for i, rule := range doc.Roles[operator].Allow {
		if destroys(rule) {
			doc.Roles[operator].Allow[i].On = gate.On{VMIDs: others, Pools: []string{labPool}}
		}
	}
	return doc
}

// reload puts a policy in force, and reports whether that worked.
func (w *world) reload(doc gate.PolicyDocument, story string) bool {
	w.writePolicy(w.at, doc)
	w.copyToStandby(policyName)
	_, err := w.at.Service.ReloadPolicy(w.T.Context())
	w.say("%s%s", story, outcome(err))
	if err != nil {
		w.writePolicy(w.at, w.policy)
		w.copyToStandby(policyName)
		return false
	}

	w.chose(doc)
	w.actedAt = time.Now()
	return true
}

// judgeForecast checks that a guest still waits, and that the service and the report know whether the policy covers it.
func (w *world) judgeForecast(g *guest, isUncovered bool) {
	switch {
	case !g.waits():
		w.breach("law 6, stale forecast", "%s has only changed its pool, but no longer waits", g)
	case g.row.Status.Blocked != isUncovered, isUncovered && g.row.Status.WillRun:
		w.breach("law 6, stale forecast", "the policy covers %s: %t, but its status says %s", g, !isUncovered, g.row.Status)
	}
	w.judgeReport()
}
