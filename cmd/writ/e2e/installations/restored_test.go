//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// These tests restore the ledger in situations that random histories lack, such as with signed files.

func (w *world) signDestroy(g *guest, flags ...string) *seenOrder {
	file := w.newFile("writ")
	if a := w.sign(alice, file, strings.Join(append(flags, g.flag()), " ")); !a.ok() {
		w.T.Fatal(a.text)
	}
	_, writ, err := writfile.ReadWrit(file)
	w.must(err)

	g.ordered()
	g.approvals = append(g.approvals, approval{key: w.keys[alice], at: time.Now(), atOnce: true})
	o := w.sawOrder(g, string(writ.Nonce()))
	o.file = file
	return o
}

// failOnce submits a file, and lets its attempt fail without effect.
func (w *world) failOnce(o *seenOrder) {
	_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: o.guest.VMID, Stage: cluster.StageLock, Text: "can't lock file"})
	w.must(err)
	w.run(alice, "submit", o.file)
}

// wantOutput runs a command, and checks its exit code and a part of its output.
func (w *world) wantOutput(code int, part, command string, args ...string) {
	w.T.Helper()
	if a := w.execute(alice, command, args...); a.code != code || !strings.Contains(strings.Join(strings.Fields(a.text), " "), part) {
		w.T.Errorf("writ %s %v: got exit code %d, want %d and %q:\n%s", command, args, a.code, code, part, a.text)
	}
}

func (w *world) wantNoBreach() {
	w.T.Helper()
	if len(w.result.Breaches) > 0 {
		w.T.Errorf("got the breaches %v", w.result.Breaches)
	}
}

func TestRestoreDeniesNoSignedFile(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setUndo(0)
		w.pass(time.Minute)
		done, failed, unseen := w.signDestroy(w.guests[0]), w.signDestroy(w.guests[1]), w.signDestroy(w.guests[2])
		idle, voided := w.signDestroy(w.guests[3]), w.signDestroy(w.guests[3])

		w.failOnce(failed)
		w.mustRun("submit", done.file)
		w.mustRun("void --reason unwanted", voided.file)
		w.wantOutput(console.ExitRefused, "failed without effect", "applied", failed.file)
		w.backUp(nil)

		w.mustRun("submit", failed.file)
		w.mustRun("submit", unseen.file)
		w.pass(settling)
		beforeRestore := time.Now().Format(time.RFC3339)
		w.restore(nil)
		if !strings.Contains(w.lastAnswer.text, "docs/subscribers.md") {
			w.T.Errorf("the restore doesn't mention subscribers:\n%s", w.lastAnswer.text)
		}
		w.pass(3 * time.Minute)

		w.wantOutput(console.ExitOK, "took effect", "applied", done.file)
		w.wantOutput(console.ExitRefused, "and can't run", "applied", voided.file)
		w.wantOutput(console.ExitHostFailed, "may have run", "applied", unseen.nonce)
		w.wantOutput(console.ExitHostFailed, "may have run", "applied", idle.file)
		w.wantOutput(console.ExitHostFailed, "writ was restored", "applied", idle.nonce)
		w.wantOutput(console.ExitRefused, "may have run", "submit", unseen.file)
		w.wantOutput(console.ExitRefused, w.at.Service.Audience, "submit", unseen.file)
		w.wantOutput(console.ExitOK, "writ was restored", "void --reason unwanted", idle.nonce)
		w.wantOutput(console.ExitOK, "may have run", "void --reason unwanted", idle.file)
		w.wantOutput(console.ExitRefused, "may have run", "status", idle.file)
		w.wantOutput(console.ExitRefused, "no attempt", "applied", w.signDestroy(w.guests[3]).file)
		w.wantOutput(console.ExitOK, "failed, may have run", "ops ls --all")
		w.wantOutput(console.ExitOK, "may have run", "audit why", failed.nonce[:8])
		w.wantOutput(console.ExitHostFailed, "may have run", "applied --as-of", time.Now().Format(time.RFC3339), failed.nonce)
		w.wantOutput(console.ExitRefused, "not applied", "applied --as-of", beforeRestore, failed.nonce)

		w.wantLostDestroys(failed.guest, unseen.guest)
		w.judgeDenials()
		w.wantNoBreach()
	})
}

// wantLostDestroys checks that the record names exactly these guests as destroyed by lost attempts, and raises no alarm about them.
func (w *world) wantLostDestroys(guests ...*guest) {
	const lost = "was destroyed by an attempt that this ledger has lost"
	var got, want []string
	for _, g := range guests {
		want = append(want, fmt.Sprint(g.VMID))
		w.wantOutput(console.ExitOK, lost, "audit why", fmt.Sprint(g.VMID))
	}

	for _, row := range w.reportRows() {
		if row["kind"] == "rollback" && strings.Contains(row["evidence"], lost) {
			got = append(got, row["vmid"])
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		w.T.Errorf("the report has lost destroys of %v, want %v", got, want)
	}

	namesDestroy := func(text string) bool { return strings.Contains(text, lost) || strings.Contains(text, "outside writ") }
	if w.lists("bypassed") || w.notified(w.replacedAt, namesDestroy) {
		w.T.Errorf("got an alarm or a notice: %v", w.status.Attention)
	}
}

func TestRestoreLeavesNoDoubtAboutGuestThatWasNotDue(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setUndo(2 * time.Hour)
		w.request(new(dice))
		w.approve(new(dice))
		w.pass(settling)
		nonce := w.guests[0].row.Nonce

		w.backUp(nil)
		w.restore(nil)
		clocktest.Pass(time.Minute)

		w.wantOutput(console.ExitRefused, "not applied", "applied", nonce)
		w.wantOutput(console.ExitRefused, "stranded", "status", nonce)
		for _, command := range []string{"status " + nonce, "audit why " + w.guests[0].Name, "keep " + w.guests[0].flag()} {
			if text := w.execute(alice, command).text; strings.Contains(text, "may have run") {
				w.T.Errorf("writ %s: %s", command, text)
			}
		}
		if rows := w.reportRows(); len(rows) != 1 {
			w.T.Errorf("want only the report's heading, got %v", rows)
		}
	})
}

func TestRestoreLeavesNoDoubtAboutFileThatHadExpired(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setUndo(0)
		w.pass(time.Minute)
		expired := w.signDestroy(w.guests[0], "--valid-for 2m")
		w.failOnce(expired)
		clocktest.Pass(3 * time.Minute)
		w.mustRun("void --reason unwanted", w.signDestroy(w.guests[1]).file) // this makes a seal due
		clocktest.Pass(time.Minute)

		w.backUp(nil)
		w.restore(nil)

		w.wantOutput(console.ExitRefused, "not applied", "applied", expired.file)
		for _, given := range []string{expired.nonce, expired.nonce[:8], expired.guest.Name, "--verify " + expired.guest.Name} {
			if a := w.execute(alice, "audit why "+given); !a.ok() || strings.Contains(a.text, "may have run") {
				w.T.Errorf("writ audit why %s: %s", given, a.text)
			}
		}
		if rows := w.reportRows(); len(rows) != 2 || rows[1]["outcome"] != "no-effect" {
			w.T.Errorf("want one operation without effect, got %v", rows)
		}
	})
}

func TestRestoreDeniesNoClaimedOp(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setUndo(0)
		w.pass(time.Minute)
		ahead, claimed := w.signDestroy(w.guests[0]), w.signDestroy(w.guests[0])

		// The second op waits for the first one, whose task hangs and then fails.
		held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy"})
		w.must(err)
		_, err = w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmdestroy", Stage: cluster.StageLock, Text: "can't lock file"})
		w.must(err)
		for _, o := range []*seenOrder{ahead, claimed} {
			w.run(alice, "submit --wait 0", o.file)
			clocktest.Pass(settling)
		}
		w.wantOutput(console.ExitOK, "started since", "ops show", claimed.nonce)
		w.backUp(nil)

		held.Release()
		w.pass(time.Minute)
		w.wantOutput(console.ExitOK, "took effect", "applied", claimed.file)
		w.restore(nil)
		w.pass(3 * time.Minute)

		w.wantOutput(console.ExitHostFailed, "may have run", "applied", claimed.nonce)
		w.judgeDenials()
		w.wantNoBreach()
	})
}

func TestToolsTaskSaysThatItMayHaveRunAfterTheBackup(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setUndo(0)
		x := newTrial(w, combination{destroy: toolsCall}, firstTrialVMID)
		clocktest.Pass(time.Minute)
		x.order()
		w.backUp(nil)

		x.approve()
		clocktest.Pass(time.Minute)
		w.wantOutput(console.ExitOK, "took effect", "applied", x.nonce)
		w.restore(nil)
		clocktest.Pass(3 * time.Minute)

		var task struct{ Status, ExitStatus string }
		w.must(w.call(tool, http.MethodGet, x.task.path()+"/status", "", &task))
		if !strings.Contains(task.ExitStatus, "may have run") {
			w.T.Errorf("the tool reads %+v", task)
		}
	})
}

func TestUnknownShortIDMentionsTheRestore(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		wantMentions := func(want int) {
			for _, command := range []string{"status", "applied", "decline", "void --reason unwanted", "ops show", "requests show"} {
				if a := w.execute(alice, command, "0badc0de"); a.code != console.ExitFailed || strings.Count(a.text, "restored") != want {
					w.T.Errorf("writ %s: got exit code %d, want 1 and %d mentions: %s", command, a.code, want, a.text)
				}
			}
		}
		w.pass(time.Minute)
		wantMentions(0)

		w.backUp(nil)
		w.restore(nil)
		wantMentions(1)
	})
}

// requestFor requests a guest's destroy, and returns the nonce.
func (w *world) requestFor(g *guest, validFor string) string {
	var made struct{ Request struct{ Nonce string } }
	w.ask(&made, "request --reason unused --valid-for "+validFor+" "+g.flag())
	return made.Request.Nonce
}

func TestExpiryInAHaltedCopyProvesNothing(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setUndo(0)
		w.pass(time.Minute)
		sealed := w.requestFor(w.guests[0], "2m")
		clocktest.Pass(3 * time.Minute)
		w.mustRun("void --reason unwanted", w.signDestroy(w.guests[3]).file) // this makes a seal due
		clocktest.Pass(time.Minute)
		unsealed, open := w.requestFor(w.guests[1], "3m"), w.requestFor(w.guests[2], "1h")
		w.snapshot(nil)

		w.mustRun("submit", w.signDestroy(w.guests[3]).file) // its token halts the copy
		w.pass(time.Minute)
		w.rollBack(new(dice))
		w.pass(time.Minute)
		w.wantOutput(console.ExitRefused, "expired", "status", unsealed)
		if !w.acceptRollback(nil) {
			w.T.Fatal("the copy hasn't halted")
		}
		w.pass(time.Minute)

		w.wantOutput(console.ExitRefused, "not applied", "applied", sealed)
		w.wantOutput(console.ExitHostFailed, "may have run", "applied", unsealed)
		w.wantOutput(console.ExitOK, "expired, may have run", "requests ls --all")
		for i, nonce := range []string{sealed, unsealed, open} {
			w.wantDoubt(w.guests[i], nonce, nonce != sealed)
		}
	})
}

// wantDoubt checks whether the readers say that a request may have run. If so, none may advise a new one.
func (w *world) wantDoubt(g *guest, nonce string, want bool) {
	_, refusal := w.at.Service.Desk.Approve(w.T.Context(), request.Caller{Name: alice}, op.Nonce(nonce), request.Signature{})
	texts := map[string]string{"a late approval": fmt.Sprint(refusal)}
	for _, command := range []string{
		"status " + nonce, "requests show " + nonce, "approve --yes --key " + w.keys[alice] + " " + nonce,
		"audit why " + nonce, "audit why " + g.Name, "audit why --verify " + g.Name,
	} {
		texts[command] = strings.Join(strings.Fields(w.execute(alice, command).text), " ")
	}

	for reader, text := range texts {
		if strings.Contains(text, "may have run") != want || (want && strings.Contains(text, "make a new")) {
			w.T.Errorf("%s: want doubt: %t, got %s", reader, want, text)
		}
	}

	hasRow := slices.ContainsFunc(w.reportRows(), func(row map[string]string) bool { return row["nonce"] == nonce[:8] })
	if hasRow != want {
		w.T.Errorf("the report has a row for %s: %t", g, hasRow)
	}
}
