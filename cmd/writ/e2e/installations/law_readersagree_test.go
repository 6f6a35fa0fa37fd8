//go:build slow || long

package installations

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
)

// Law 6: all readers say the same about an order, and what they predict comes true if no one acts.

// An orderStatus is what a reader says about an order.
type orderStatus struct {
	Nonce, Phase, Outcome, Effect, Guest, Why, Remedy string

	WaitsFor     string    `json:"waits_for"`
	WillRun      bool      `json:"will_run"`
	Blocked      bool      `json:"blocked"`
	MayHaveRun   bool      `json:"may_have_run"`
	RunsAt       time.Time `json:"runs_at"`
	EndedBy      string    `json:"ended_by"`
	EndedAt      time.Time `json:"ended_at"`
	WaitingSince time.Time `json:"waiting_since"`
}

func (s orderStatus) String() string {
	return fmt.Sprintf("{%s %s%s, will run: %t, blocked: %t, may have run: %t, guest: %s}",
		s.Phase, s.WaitsFor, s.Outcome, s.WillRun, s.Blocked, s.MayHaveRun, s.Guest)
}

func (s orderStatus) isOver() bool { return s.Phase == "ended" || s.Phase == "stranded" }

// wasOnce reports whether the order has an outcome, or had it before its keep turned out to be too late.
func (s orderStatus) wasOnce(outcome string) bool {
	return outcome == s.Outcome || (outcome == "kept" && s.Outcome == "vanished" && s.EndedBy != "")
}

// dependsOnHost reports whether the status rests on what the leader has found, or has yet to find.
func (s orderStatus) dependsOnHost() bool {
	return slices.Contains([]string{"backup", "obstacle", "queue"}, s.WaitsFor)
}

// statusAt asks the route for status programs.
func (w *world) statusAt(in *instance, nonce string) (s orderStatus, ok bool) {
	ok = w.get(in, "/v1/orders/"+nonce, &s)
	return s, ok
}

// judgeReaders follows each order that the recycle bin has listed for a guest.
func (w *world) judgeReaders(g *guest) {
	if g == w.guests[0] && (w.isOver || w.step%4 == 3 && !w.isQuiet()) {
		w.judgeStored()
	}
	if g.statuses == nil {
		g.statuses = map[string]orderStatus{}
	}
	if g.inBin() && g.row.Status.Phase != "" && g.statuses[g.row.Nonce].Phase == "" {
		g.statuses[g.row.Nonce] = orderStatus{}
	}
	for _, nonce := range slices.Sorted(maps.Keys(g.statuses)) {
		before := g.statuses[nonce]
		isListed := g.inBin() && g.row.Nonce == nonce
		if isListed && before.WillRun && g.row.Status.WillRun {
			w.judgeWillRun(g)
		}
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
	if g == w.guests[len(w.guests)-1] && (w.isOver || w.step%10 == 9 && !w.isQuiet()) { // a report replays the whole ledger
		w.judgeReport()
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
	if standby := w.other(); standby != nil && standby.Service != nil && want.Phase != "running" { // only the leader knows its doubts
		got, _ := w.statusAt(standby, nonce)
		if w.excused(unknownObstacle, got.dependsOnHost() || want.dependsOnHost()) {
			got.WaitsFor, got.WillRun = want.WaitsFor, want.WillRun
		}
		says["the standby"] = got
	}
	w.askPage(says, g, nonce)
	w.askPreview(says, want)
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
	if w.excused(lostRecords, g.forgotten) {
		return
	}
	if hooked.Outcome == "succeeded" && hooked.Guest == "destroying" {
		w.breach("law 6, webhook", "of order %.8s of %s, a webhook has said %s", nonce, g, hooked)
	}
	if hooked.Outcome != "" && hooked.Outcome != "failed" && !want.wasOnce(hooked.Outcome) {
		w.breach("law 6, readers differ", "of order %.8s of %s, a webhook has said %s, and its status says %s", nonce, g, hooked, want)
	}
	isAnnounced := want.Outcome == "succeeded" || want.Outcome == "kept"
	if isAnnounced && hooked.Outcome == "" && min(w.calm, time.Since(want.EndedAt)) > noticing {
		w.breach("law 6, webhook", "no webhook has said that order %.8s of %s is %s", nonce, g, want)
	}
}

// askPage adds the lists of the page's views. The page also shows the request, the op and the recycle bin.
func (w *world) askPage(says map[string]orderStatus, g *guest, nonce string) {
	var lists struct {
		Ops   []row
		Items []struct{ Op row }
	}
	if w.get(w.at, fmt.Sprintf("/v1/ops?vmid=%d&keeps_once=true&id=%s", g.VMID, nonce), &lists) && len(lists.Ops) > 0 {
		says["the guest's page"] = lists.Ops[0].Status
	}
	w.get(w.at, "/v1/activity?kind=operation&id="+nonce, &lists)
	for _, item := range lists.Items {
		if item.Op.Nonce == nonce {
			says["the page of activity"] = item.Op.Status
		}
	}
}

// askPreview adds the preview of a policy that changes nothing. For a guest that is still entering, the preview asks the host, and
// so knows more.
func (w *world) askPreview(says map[string]orderStatus, want orderStatus) {
	var inForce struct {
		Policy map[string]any `json:"policy"`
	}
	if want.Phase != "waiting" || want.Guest == "entering" || !w.healthy() || !w.get(w.at, "/v1/policy/document", &inForce) {
		return
	}
	type change struct {
		Before orderStatus `json:"before"`
		After  orderStatus `json:"after"`
	}
	preview, _ := apiclient.Post[struct {
		Orders []change `json:"orders"`
	}](w.T.Context(), w.client(w.at), "/v1/policy/preview", inForce, "")
	var got change
	if preview != nil {
		if i := slices.IndexFunc(preview.Orders, func(c change) bool { return c.After.Nonce == want.Nonce }); i >= 0 {
			got = preview.Orders[i]
		}
	}
	says["the preview's before"], says["the preview's after"] = got.Before, got.After
}

// judgeReport compares the auditor's report with the status of each order.
func (w *world) judgeReport() {
	before := map[string]orderStatus{}
	for _, g := range w.guests {
		for nonce := range g.statuses {
			before[nonce], _ = w.statusAt(w.at, nonce)
		}
	}
	dir := w.newFile("report")
	if (len(before) == 0 && !w.isOver) || !w.execute(alice, "audit report --out", dir).ok() {
		return // judgeAudit judges the verdict
	}
	page, table := w.read(dir+"/report.html"), w.read(dir+"/operations.csv")
	rows, err := csv.NewReader(strings.NewReader(table)).ReadAll()
	w.must(err)
	w.judgeReportedFacts(page, rows)
	outcomes := map[string]string{}
	for _, cells := range rows {
		outcomes[cells[slices.Index(rows[0], "nonce")]] = cells[slices.Index(rows[0], "outcome")]
	}
	for nonce, want := range before {
		if again, ok := w.statusAt(w.at, nonce); !ok || again.String() != want.String() {
			continue // it has moved on meanwhile
		}
		var notes []string
		for _, m := range regexp.MustCompile(`Request `+nonce[:8]+` by .*?”\. (?:Status: )?(\w+)`).FindAllStringSubmatch(page, -1) {
			notes = append(notes, strings.ToLower(m[1]))
		}
		if outcome := outcomes[nonce[:8]]; !want.fitsReport(outcome, notes) {
			w.breach("law 6, readers differ", "of order %.8s, the report's row says %q, its notes %q, and the status %s",
				nonce, outcome, notes, want)
		}

		forecast := regexp.MustCompile(`Request ` + nonce[:8] + ` by .*?”\. Status: waiting(, but it can)?`).FindStringSubmatch(page)
		if forecast != nil && (forecast[1] != "") != want.Blocked {
			w.breach("law 6, forecasts differ", "the report says %q, and the status %s", forecast[0], want)
		}
	}
}

// fitsReport compares a status with the outcome in its row of the CSV, and with its words in the lists of waiting and declined requests.
func (s orderStatus) fitsReport(outcome string, notes []string) bool {
	word := cmp.Or(s.Outcome, s.Phase)
	allowed, hasRun := map[string][]string{
		"succeeded": {"done"}, "running": {"not-ended"}, "failed": {"no-effect", "partial", "unknown"},
	}[word]
	if !hasRun {
		allowed = []string{"", "no-effect"}
	}
	if s.MayHaveRun {
		allowed = []string{"", "unknown", "not-ended"}
	}
	stillWaits := s.Outcome == "" && slices.Contains([]string{"waiting", "due", "stranded"}, s.Guest)
	contradicts := func(note string) bool {
		return note != word && !s.wasOnce(note) && slices.Contains([]string{"waiting", "kept", "declined"}, note)
	}
	return slices.Contains(allowed, outcome) && !slices.ContainsFunc(notes, contradicts) && (!stillWaits || slices.Contains(notes, word))
}

// judgeWillRun checks a prediction that has lasted for two looks.
func (w *world) judgeWillRun(g *guest) {
	s := g.row.Status
	byRule := g.isMarked() && g.grant != nil && g.grant.order == nil && !slices.ContainsFunc(g.approvals, func(a approval) bool { return a.atOnce })
	demanded := w.policyAt.Before(w.predictedAt) && w.policy.Roles[operator].Allow[0].Backup != ""
	lacksBackup := byRule && demanded && !g.backedUp
	if lacksBackup && w.isQuiet() && !w.mayStay(g) {
		w.breach("law 6, prediction", "%s lacks the backup that people demand, but its status says %s", g, s)
	}
	if late := min(w.calm, time.Since(w.actedAt), time.Since(s.RunsAt)); late > longUndo+lateBy && s.Phase != "running" {
		w.breach("law 6, prediction", "%s is %s overdue, but its status says %s", g, late, s)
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
	onHost, _ := w.Sim.Guest(g.VMID)
	exists := onHost.Instance == g.Instance
	cameTooLate := before.Outcome == "kept" && before.Guest == "leaving" && now.Outcome == "vanished" && now.EndedBy == before.EndedBy
	switch {
	case before.Outcome != "" && before.Outcome != "failed" && now.Outcome != before.Outcome && !cameTooLate:
		w.breach("law 6, outcome", "an order of %s has changed from %s to %s", g, before, now)
	case now.Outcome == "succeeded" && exists, now.WillRun && precedes(g.goneAt, time.Now().Add(-noticing)) && w.calm > noticing:
		w.breach("law 6, outcome", "the host disagrees with %s about %s", now, g)
	case before.WillRun && now.isOver() && exists && w.isUndisturbed(g):
		w.breach("law 6, prediction", "no one has acted, but an order of %s has changed from %s to %s", g, before, now)
	}
}

// judgePrediction checks that a status has predicted a destroy.
func (w *world) judgePrediction(g *guest) {
	predicts := func(s orderStatus) bool {
		mayRun := s.WillRun || s.WaitsFor == "obstacle" || s.WaitsFor == "backup" && g.backedUp
		return s.Phase == "running" || mayRun && !s.RunsAt.After(g.goneAt)
	}
	if w.isQuiet() && g.inBin() && !slices.ContainsFunc(slices.Collect(maps.Values(g.statuses)), predicts) {
		w.breach("law 6, prediction", "no one has acted, but no status has predicted the destroy of %s: %v", g, g.statuses)
	}
}

func (w *world) isUndisturbed(g *guest) bool { return w.isQuiet() && w.healthy() && !w.mayStay(g) }
