//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
)

// This file holds policy show, changes, doctor and the report to law 6. It compares them with what people did.

// judgeAnswers runs after some steps, and after the last one.
func (w *world) judgeAnswers() {
	if !w.leads || !w.healthy() {
		return
	}
	for _, g := range w.guests {
		if g.goneAt.IsZero() && len(g.deeds) > 0 {
			w.judgePowers(g)
		}
	}
	w.judgeChanges()
	w.judgeFileAdvice()
}

func (w *world) judgePowers(g *guest) {
	type power struct{ Way, Takes, Sentence string }
	var shown struct {
		Powers []power
		Orders []orderStatus
	}
	if !w.ask(&shown, fmt.Sprint("policy show --guest ", g.VMID)) {
		w.breach("law 6, powers", "policy show has no answer about %s", g)
	}
	isBarred := !g.keptAt.IsZero() && !g.forgotten // laws 1 and 2 check that no standing order then destroys it
	if g.waits() {
		now, _ := w.statusAt(w.at, g.row.Nonce)
		isBarred = now.Phase == "waiting"
		if now.WillRun && !slices.ContainsFunc(shown.Orders, func(s orderStatus) bool { return s.Nonce == now.Nonce }) {
			w.breach("law 6, powers", "policy show omits the order that will destroy %s", g)
		}
	}
	for _, p := range shown.Powers {
		if isBarred && p.Way == "standing-order" && p.Takes == "guest" {
			w.breach("law 6, barred power", "%s waits or was kept, but policy show says: %s", g, p.Sentence)
		}
	}
}

func (w *world) judgeChanges() {
	var list struct {
		Items []struct{ Op struct{ Nonce, Name string } }
	}
	w.ask(&list, "changes --class guest-destroy")
	for _, g := range w.guests {
		for _, item := range list.Items {
			// The judge assigns orders by VMID, and a restore can bring back that of an earlier guest.
			if _, isOwn := g.statuses[item.Op.Nonce]; isOwn && !g.wasCalled(item.Op.Name) && !w.excused(lostRecords, g.forgotten) {
				w.breach("law 6, wrong guest", "order %.8s was for %s, but writ changes names %q", item.Op.Nonce, g, item.Op.Name)
			}
		}
	}
	for _, person := range []string{alice, ben} {
		signed := w.execute(alice, "changes --signer "+person).text
		for _, o := range w.orders {
			if o.addedAt.After(w.replacedAt) && o.namedIn(signed) != strings.HasPrefix(o.key, person) {
				w.breach("law 6, signers", "%s has signed standing order %s, but the changes of %s are:\n%s", o.key, o.id, person, signed)
			}
		}
	}
}

// judgeFileAdvice checks what status and doctor say about a policy file that isn't in force.
func (w *world) judgeFileAdvice() {
	i := slices.IndexFunc(w.status.Attention, func(e entry) bool { return e.Kind == "policy" && e.Subject != "rejected" })
	if i < 0 {
		return
	}
	e, file := w.status.Attention[i], w.policyFile()
	if w.policy.HasPerson(ben, time.Now()) && !file.HasPerson(ben, time.Now()) && !regexp.MustCompile(`in force: .*ben`).MatchString(e.Text) {
		w.breach("law 6, leaver", "only the file has dropped ben, but writ status says: %s", e.Text)
	}
	type check struct{ Check, Remedy string }
	var diagnosis struct{ Checks []check }
	if w.ask(&diagnosis, "doctor"); !slices.Contains(diagnosis.Checks, check{"policy in force", e.Remedy}) {
		w.breach("law 6, advice", "writ status advises %q, and doctor %v", e.Remedy, diagnosis.Checks)
	}
}

// judgeReportedFacts checks the skipped waits in a report's CSV, and the standing orders and approvals on its page.
func (w *world) judgeReportedFacts(page string, rows [][]string) {
	for _, o := range w.orders {
		if o.addedAt.After(w.replacedAt) && !o.namedIn(page) {
			w.breach("law 6, unreported order", "the report lacks standing order %s", o.id)
		}
	}
	for _, g := range w.guests {
		for _, cells := range rows {
			cell := func(column string) string { return cells[slices.Index(rows[0], column)] }
			if cell("class") == "guest-destroy" && cell("outcome") == "done" && g.wasCalled(cell("name")) && !g.goneAt.IsZero() {
				w.judgeSkippedWait(g, strings.Contains(cell("exceptions"), "skipped-wait"))
			}
		}
		var now struct {
			Phase      string
			ApprovedBy []string `json:"approved_by"`
		}
		if g.waits() && w.get(w.at, "/v1/orders/"+g.row.Nonce, &now) && now.Phase == "waiting" {
			m := regexp.MustCompile(`Request ` + g.row.Nonce[:8] + ` by .*Approved by ([^.]+)`).FindStringSubmatch(page)
			if m != nil && m[1] != strings.Join(now.ApprovedBy, ", ") {
				w.breach("law 6, approvals", "the report says that %s approved the destroy of %s, and its status %v", m[1], g, now.ApprovedBy)
			}
		}
	}
}

func (w *world) judgeSkippedWait(g *guest, isMarked bool) {
	hasSkipped := w.hasBin() && (!g.hasWaited || g.goneAt.Sub(g.orderedAt) < shortUndo-inFlight)
	mayHaveSkipped := slices.ContainsFunc(g.approvals, func(a approval) bool { return a.atOnce }) || g.markedAt.IsZero()
	if isMarked != hasSkipped && (hasSkipped || !mayHaveSkipped) {
		w.breach("law 6, skipped wait", "%s has skipped its wait: %t. The report says the opposite", g, hasSkipped)
	}
}

func TestAnswersAreTrueInKnownHistories(t *testing.T) {
	for name, steps := range map[string]string{
		"a wait and a keep bar a standing order":       "1 sign:0 remove:0 remove:1 keep:0",
		"a tool destroys at once":                      "1 sign:60 remove:0",
		"an approver leaves, and the old file returns": "1 invite:0 request:0 approve:36 remove-person:0 old-file:0",
	} {
		t.Run(name, func(t *testing.T) { check(t, parseHistory(t, steps), false) })
	}
}

func TestListsNameTheGuestThatPeopleSignedFor(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		g := w.guests[0]
		w.sign(alice, "stale.writ", "--role owner --class guest-destroy "+g.flag())
		g.keptAt = time.Now() // so that it gets an heir
		w.reuse(new(dice))
		clocktest.Pass(time.Minute)
		w.execute(alice, "submit stale.writ")
		w.wantAnswer("changes --signer alice", g.Name, "heir")
		w.wantAnswer("--json ops --all", `"name":"`+g.Name, `"name":"heir`)
		w.wantAnswer("audit why heir0", "heir0 was spared", "was protected")
	})
}

func TestStandingListSaysWhenItLeavesOutOldOrders(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.signAndAdd(alice, terms{client: "retired", undo: shortUndo, limit: 2, validFor: time.Hour})
		w.stopAll()
		clocktest.Pass(60 * 24 * time.Hour)
		w.startAll()
		clocktest.Pass(time.Minute)
		w.wantAnswer("standing ls", "--all", "retired")
		w.wantAnswer("standing ls --all", "retired", "--all")
		w.wantAnswer("--json standing ls", "retired", "")
	})
}

func TestNameThatMeansNoClientIsPointedOut(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		for name, want := range map[string]string{toolToken: "now called " + tool, "teraform": "no client of that name"} {
			w.signAndAdd(alice, terms{client: name, undo: shortUndo, limit: 2, validFor: year})
			for _, shown := range w.outputs[len(w.outputs)-2:] {
				if !strings.Contains(shown.text, want) {
					w.T.Errorf("want %q in:\n%s", want, shown.text)
				}
			}
			w.wantAnswer("standing ls", want, "")
			w.wantAnswer("policy show", want, name+" can ")
		}
	})
}

func TestPeopleReadWhatWritCannotKnowOrHasNotDone(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		alone := w.policyFile()
		w.mustRun("people add-key --yes ben", w.newKey(ben)+".pub")
		w.mustRun("invite ben --no-passkey --approve-shell no --destroy-now yes --second-person yes --void-clicks no")
		w.Sim.AddUser("alice.smith@pve", "")
		w.wantAnswer("doctor", `logins .*alice.smith@pve`, `logins .*(terraform|writ)@`)
		w.must(w.call(clicker, http.MethodDelete, fmt.Sprint("/nodes/pve1/qemu/", w.guests[0].VMID), "", nil))
		clocktest.Pass(settling)
		w.execute(ben, "request --reason unused", w.guests[1].flag())
		w.wantAnswer("requests show "+w.guests[0].Name, "can't tell who", "")
		w.wantAnswer("requests show "+w.guests[1].Name, "", "can't tell who")

		w.writePolicy(w.at, alone)
		w.stopAll()
		w.wantAnswer("doctor", `still in force: ben`, "systemctl reload")
		w.startAll()
		clocktest.Pass(noticing)
		namesBen := func(text string) bool { return strings.Contains(text, "still in force: ben") }
		if said := w.execute(alice, "status").text; !namesBen(said) || !w.notified(time.Time{}, namesBen) {
			w.T.Errorf("writ status or the notice doesn't name ben:\n%s\n%v", said, w.notices)
		}
	})
}

func TestApproveFitsOneScreen(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		g := w.guests[0]
		w.Sim.AddSnapshot(g.VMID, "monday", "")
		w.mustRun("request --reason unused", g.flag())
		clocktest.Pass(settling)
		said := w.execute(alice, "approve --yes --key", w.keys[alice], g.Name).text
		inOrder := regexp.MustCompile(`(?s)^Guest: [^\n]*\n *No backup.*DESTROY.*firewall.*monday.*signed: `)
		if strings.Count(said, "\n") > 24 || strings.Count(said, g.disk()) != 1 || !inOrder.MatchString(said) {
			w.T.Errorf("want 24 lines at most, with the guest and its warning first, and each loss once:\n%s", said)
		}
	})
}

func TestNotifyTestNamesAStuckQueue(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.wantAnswer("notify test hook", "taken", "BUT")
		w.mustRun("request --reason "+breaksHook, w.guests[0].flag())
		clocktest.Pass(longUndo)
		w.wantAnswer("notify test hook", "BUT: Notices haven't reached hook", "taken")
	})
}

func TestVoidNamesTheGuestsThatItStrands(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.play(parseHistory(w.T, "1 sign:0 remove:0 request:1").steps)
		w.wantAnswer("standing void --reason runaway "+w.orders[0].id, "stranded .*"+w.guests[0].Name, w.guests[1].Name)
	})
}
