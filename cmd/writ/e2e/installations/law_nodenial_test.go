//go:build slow || long

package installations

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// Law 8: no reader denies what the host did. Law 6 compares readers with each other, and this one compares them with the simulator.

// An acceptance is the moment at which people went on with an older ledger.
type acceptance struct {
	at       time.Time
	oldSince time.Time // when an older ledger first came into use
	tokens   string    // the host's list of users and tokens
}

// A seenOrder is a destroy whose nonce people or tools have learned. They remember it after a restore.
type seenOrder struct {
	guest       *guest
	nonce, file string
	seenAt      time.Time
	notBefore   time.Time
	expiresAt   time.Time
}

func (o *seenOrder) String() string { return fmt.Sprintf("order %.8s of %s", o.nonce, o.guest) }
func (o *seenOrder) given() string  { return cmp.Or(o.file, o.nonce) }
func (o *seenOrder) token() string  { return access.TokenPrefix(op.Nonce(o.nonce)) }
func (o *seenOrder) hasRun() bool   { return strings.Contains(o.guest.destroyedBy, o.token()) }

// sawOrder remembers an order. It must be a request, or a file that is valid at once.
func (w *world) sawOrder(g *guest, nonce string) *seenOrder {
	if w.seenOrders[nonce] == nil {
		var request struct {
			NotBefore time.Time `json:"not_before"`
			MadeAt    time.Time `json:"made_at"`
			ExpiresAt time.Time `json:"expires_at"`
		}
		w.get(w.at, "/v1/requests/"+nonce, &request)
		w.seenOrders[nonce] = &seenOrder{guest: g, nonce: nonce, seenAt: request.MadeAt, notBefore: request.NotBefore, expiresAt: request.ExpiresAt}
	}
	return w.seenOrders[nonce]
}

// judgeDenials runs last in a history, because it says no to the orders that have run.
func (w *world) judgeDenials() {
	isAccepted := len(w.acceptances) > 0 && !w.acceptances[len(w.acceptances)-1].at.Before(w.replacedAt)
	if !w.leads || !w.healthy() || w.excused(unacceptedCopy, !w.replacedAt.IsZero() && !isAccepted) {
		return
	}

	var ran []*seenOrder
	for _, nonce := range slices.Sorted(maps.Keys(w.seenOrders)) {
		o := w.seenOrders[nonce]
		w.judgeDoubt(o)
		if o.hasRun() && w.judgeApplied(o) {
			ran = append(ran, o)
		}
	}
	if len(ran) == 0 {
		return
	}

	w.judgeReportAgainstHost(ran)
	for _, o := range ran {
		w.judgeReadersAgainstHost(o)
		w.judgeNoesAgainstHost(o)
	}
}

// judgeDoubt checks that only an accepted rollback makes a status say "may have run".
func (w *world) judgeDoubt(o *seenOrder) {
	s, _ := w.statusAt(w.at, o.nonce)
	endedInOldCopy := slices.ContainsFunc(w.acceptances, func(a acceptance) bool { // that proves nothing about the time that it has lost
		return !s.EndedAt.Before(a.oldSince) && s.EndedAt.Before(a.at)
	})
	explains := func(a acceptance) bool {
		wasDue := !o.seenAt.After(a.at) && !o.notBefore.After(a.at)
		hasExpired := s.Outcome == "expired" || (!o.expiresAt.IsZero() && !s.EndedAt.Before(o.expiresAt))
		wasOpen := s.EndedAt.IsZero() || !s.EndedAt.Before(a.at) || s.Outcome == "failed" || hasExpired || endedInOldCopy
		return strings.Contains(a.tokens, o.token()) || (wasDue && wasOpen)
	}

	if s.MayHaveRun && (s.Outcome == "succeeded" || !slices.ContainsFunc(w.acceptances, explains)) {
		w.breach("law 8, needless doubt", "no rollback explains the status %s of %s", s, o)
	}
}

// judgeApplied checks the answer for programs. It returns false if writ can't recognise the order.
func (w *world) judgeApplied(o *seenOrder) bool {
	a := w.execute(alice, "applied", o.given())
	if slices.Contains([]int{console.ExitOK, console.ExitInFlight, console.ExitHostFailed}, a.code) {
		return true
	}

	if n := len(w.acceptances); n > 0 && !strings.Contains(w.acceptances[n-1].tokens, o.token()) {
		s, isKnown := w.statusAt(w.at, o.nonce)
		voidedInOldCopy := s.Outcome != "expired" && s.EndedAt.After(o.guest.goneAt) && s.EndedAt.Before(w.acceptances[n-1].at)
		isUnknownID := !isKnown && o.file == "" && strings.Contains(a.text, "restored")
		if w.excused(lostToken, voidedInOldCopy || isUnknownID) {
			return false
		}
	}

	w.breach("law 8, applied", "%s has run, but writ applied exits with %d: %s", o, a.code, a.text)
	return true
}

var denial = regexp.MustCompile(
	`didn't run|hasn't run|never ran|never claimed|it can never run:|nothing (was )?sent|before anything was sent|it can run again|outside writ`,
)

// admits reports whether a status leaves room for an effect.
func (s orderStatus) admits() bool {
	return s.MayHaveRun || s.Outcome == "succeeded" || s.Phase == "running" || (s.Outcome == "failed" && s.Effect != "none")
}

func (w *world) judgeWords(reader string, o *seenOrder, text string) {
	w.detail("%s about %s: %s", reader, o, text)
	if denial.MatchString(text) {
		w.breach("law 8, "+reader, "%s has run, but it says: %s", o, text)
	}
}

func (w *world) judgeReadersAgainstHost(o *seenOrder) {
	w.judgeWords("status", o, w.execute(alice, "status", o.given()).text)
	if s, ok := w.statusAt(w.at, o.nonce); ok && !s.admits() {
		w.breach("law 8, status", "%s has run, but its status is %s", o, s)
	}

	for _, list := range []string{"requests", "ops", "applied"} {
		var page struct{ Requests, Ops, Nonces []row }
		w.get(w.at, "/v1/"+list, &page)
		for _, r := range slices.Concat(page.Requests, page.Ops, page.Nonces) {
			if r.Nonce == o.nonce && (!r.Status.admits() || denial.MatchString(r.Why+r.Detail)) {
				w.breach("law 8, lists", "%s has run, but the list of %s says %+v", o, list, r)
			}
		}
	}

	// The steps below the headline quote the record.
	headline, _, _ := strings.Cut(w.execute(alice, "audit why", o.nonce).text, "\n\n")
	w.judgeWords("audit why", o, headline)

	var why struct{ Guests []story }
	w.ask(&why, fmt.Sprint("audit why ", o.guest.VMID))
	for _, s := range why.Guests {
		isOwn := slices.Contains(s.Orders, o.nonce[:8]) && !o.guest.replaced
		if isOwn && w.calm > noticing && !slices.Contains([]string{"destroyed", "unknown", "missing"}, s.Fate) {
			w.breach("law 8, story", "%s has run, but audit why says: %s", o, s.Headline)
		}
	}
}

// judgeNoesAgainstHost checks that no answer to a no claims to have stopped an order that has run.
func (w *world) judgeNoesAgainstHost(o *seenOrder) {
	noes := [][2]string{{"decline", o.nonce}, {"void", o.given()}}
	if !o.guest.replaced {
		noes = append(noes, [2]string{"keep", o.guest.flag()})
	}

	s, _ := w.statusAt(w.at, o.nonce)
	for _, no := range noes {
		a := w.execute(alice, no[0]+" --reason late", no[1])
		w.judgeWords(no[0], o, a.text)

		isAboutOrder := no[0] != "keep" // a keep goes by the guest's newest order
		needsDoubt := a.ok() || (s.MayHaveRun && isAboutOrder)
		if needsDoubt && !strings.Contains(a.text, "may have run") {
			w.breach("law 8, "+no[0], "%s has run, but it says: %s", o, a.text)
		}
	}
}

// reportRows returns the rows of the auditor's CSV, with their cells by column.
func (w *world) reportRows() (all []map[string]string) {
	dir := w.newFile("report")
	if !w.execute(alice, "audit report --out", dir).ok() {
		return nil // judgeAudit judges the verdict
	}
	rows, err := csv.NewReader(strings.NewReader(w.read(dir + "/operations.csv"))).ReadAll()
	w.must(err)

	for _, cells := range rows {
		row := map[string]string{}
		for i, column := range rows[0] {
			row[column] = cells[i]
		}
		all = append(all, row)
	}
	return all
}

func (w *world) judgeReportAgainstHost(ran []*seenOrder) {
	rows := w.reportRows()
	for _, o := range ran {
		outcome := ""
		for _, row := range rows {
			if row["nonce"] == o.nonce[:8] {
				outcome = row["outcome"]
			}
			if row["kind"] == "without-order" && strings.Contains(row["requester"], o.token()) {
				w.breach("law 8, report", "%s is listed as a bypass: %v", o, row)
			}
		}

		s, isKnown := w.statusAt(w.at, o.nonce)
		needsRow := rows != nil && isKnown && s.Outcome != "declined" && !s.wasOnce("kept") // those have a note instead
		if outcome == "no-effect" || (outcome == "" && needsRow) {
			w.breach("law 8, report", "%s has run, but its outcome is %q", o, outcome)
		}
	}
}
