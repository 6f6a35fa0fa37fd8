//go:build slow || long

package commands_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// writOf signs a request's document after a change, and returns the file's path.
func writOf(w *servicetest.World, r request.Request, change func(*signedop.Document)) string {
	doc, err := request.ParseDocument(r.Document)
	sitetest.NoError(w.T, err)
	change(&doc)

	raw, err := signedop.Seal(doc, w.Bob)
	sitetest.NoError(w.T, err)
	return writtest.File(w.T, "a.writ", string(raw))
}

func refuseWrits(w *servicetest.World, vmid, times int) {
	intent := sitetest.Destroy105().Intent
	intent.Target.Guest.VMID = vmid
	for i := range times {
		intent.Target.Node = fmt.Sprint("pve", i) // identical repeats would only be counted
		w.Service.Engine.RunSignedJob(w.T.Context(), job.Submission{Intent: intent, SubmittedBy: "<mallory>"})
	}
}

func TestReadersShowRefusedWrits(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		askDestroy(w, "alice")
		story := get[ops.Stories](w, "/v1/stories?guest=105").Guests[0]
		refuseWrits(w, 105, 21)
		refuseWrits(w, 106, 1)
		clocktest.Pass(time.Minute)

		next := get[ops.RefusalList](w, "/v1/refusals?limit=19").Next
		for line, rows := range map[string]int{
			"refusals": 22, "refusals --vmid 106 --from 1h": 1, "refusals --cursor " + next: 3, "refusals --as-of 1s": 22,
			"audit why 106": 1, "audit why 106 --verify": 1, "audit why web-3": 20, "audit why web-3 --verify": 20,
		} {
			said := outputOf(w, line)
			pointsToMore := strings.Contains(said, "writ refusals --vmid 105")
			if strings.Count(said, "<mallory>") != rows || !strings.Contains(said, audit.OnlyClaimed) || pointsToMore != (rows == 20) {
				t.Errorf("writ %s: want %d refusals, got\n%s", line, rows, said)
			}
		}
		if after := get[ops.Stories](w, "/v1/stories?guest=105").Guests[0]; len(after.Entries) != len(story.Entries) {
			t.Errorf("refusals have changed the story: %+v", after)
		}
		run(w, "refusals --until 1h", console.ExitOK, "No matching refusal")
		run(w, "refusals --cursor x"+next, console.ExitFailed, "another ledger")
		run(w, "ops ls --state refused", console.ExitOK, "writ refusals")

		dir := filepath.Join(t.TempDir(), "report")
		run(w, "audit report --vmid 105 --out "+dir, console.ExitOK, "")
		page, err := os.ReadFile(filepath.Join(dir, "report.html"))
		if want := "<td>21</td><td>unsigned</td><td>&lt;mallory&gt;</td>"; !strings.Contains(string(page), want) {
			t.Errorf("the report lacks %s: %v", want, err)
		}

		for range 6 {
			refuseWrits(w, 107, 1)
		}
		clocktest.Pass(2 * time.Minute)
		run(w, "refusals --limit 1", console.ExitOK, "5 refusals, only counted")
		for _, line := range []string{"refusals --vmid 108", "audit why 106", "audit why 106 --verify"} {
			run(w, line, console.ExitOK, "Some refusals were only counted")
		}
	})
}

func TestFileIsNotMistakenForAnotherDocumentWithItsNonce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		r := askDestroy(w, "alice")
		requested := writOf(w, r, func(*signedop.Document) {})
		other := writOf(w, r, func(d *signedop.Document) { d.Reason = "another reason" })
		unknown := writOf(w, r, func(d *signedop.Document) { d.Nonce = writtest.Order().Nonce })
		run(w, "status "+requested, console.ExitInFlight, "waiting")
		run(w, "status "+other, console.ExitRefused, "another document")
		run(w, "status "+unknown, console.ExitFailed, "writ refusals")

		time.AfterFunc(time.Second, func() { run(w, "submit "+other, console.ExitOK, "succeeded") })
		run(w, "status --wait end "+requested, console.ExitRefused, "another document")
		clocktest.Pass(time.Second)

		for _, command := range []string{"applied ", "status "} {
			run(w, command+requested, console.ExitRefused, "another document")
			run(w, command+other, console.ExitOK, "")
			run(w, command+string(r.Nonce), console.ExitOK, "")
		}

		older := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"applied":true,"state":"succeeded"}`)
		}))
		want(t, console.ExitFailed, "too old", "applied", other, "--url", older.URL)
	})
}

func TestFailedAttemptStaysVisible(t *testing.T) {
	for _, next := range []string{"submit", "void --reason enough"} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			nonce := writtest.Order().Nonce
			r := askDestroy(w, "alice")
			file := writOf(w, r, func(d *signedop.Document) { d.Nonce = nonce })
			_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 105, Text: "storage timed out"})
			sitetest.NoError(t, err)

			run(w, "submit "+file, console.ExitHostFailed, "storage timed out")
			if log := get[ops.TaskLog](w, "/v1/ops/"+string(nonce)+"/log"); !slices.Contains(log.Lines, "TASK ERROR: storage timed out") {
				t.Errorf("got the log %q", log.Lines)
			}

			clocktest.Pass(time.Minute)
			run(w, next+" "+file, console.ExitOK, "")
			decline(w, request.Caller{Name: "alice"}, r.Nonce, "an op without any attempt")

			all := get[ops.OpList](w, "/v1/ops").Ops
			failed := get[ops.Activity](w, "/v1/activity?ever_failed=true&decisions=true").Items
			if len(all) != 2 || len(failed) != 1 {
				t.Errorf("after %s, %d of %d ops have ever failed, want 1 of 2", next, len(failed), len(all))
			}
			run(w, "ops ls --ever-failed", console.ExitOK, nonce.Short())
			run(w, "ops ls --state failed", console.ExitOK, "--ever-failed")
			run(w, "ops show "+string(nonce), console.ExitOK, "failed after ")

			o := get[ops.Op](w, "/v1/ops/"+string(nonce))
			if len(o.Attempts) != o.Attempt || slices.ContainsFunc(o.Attempts, func(a ops.Attempt) bool { return *a.Seconds >= 60 }) {
				t.Errorf("after %s, got the attempts %+v", next, o.Attempts)
			}
		})
	}
}

func TestPrintedStreamNamesCanBePasted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		r := askDestroy(w, "alice")
		w.Sign(r)
		clocktest.Pass(time.Minute)

		printed := func(typ string) string { return strings.Fields(outputOf(w, "events tail --types "+typ))[1] }
		for _, name := range []string{printed("OpStarted"), printed(request.TypeMade), r.Nonce.Stream()} {
			for _, command := range []string{"events tail --streams ", "ops show ", "applied ", "audit why "} {
				run(w, command+name, console.ExitOK, string(r.Nonce[:8]))
			}
			run(w, "status "+name, console.ExitOK, "succeeded")
		}
		run(w, "ops ls --op-id "+r.Nonce.Short(), console.ExitOK, "writ ops show")
	})
}

func TestRecoveredAttemptIsLoggedAndTimed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, VMID: 105})
		sitetest.NoError(t, err)
		r := askDestroy(w, "alice")
		w.Sign(r)
		clocktest.Pass(time.Minute)
		run(w, "ops show "+string(r.Nonce), console.ExitOK, "in flight since")

		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_ = w.Service.Stop(brief) // it can't wait for the task
		held.Release()
		var seen strings.Builder
		w.Log = slog.New(slog.NewTextHandler(&seen, nil))
		w.Start()
		clocktest.Pass(time.Minute)

		resp, err := http.Get(w.Service.URL + "/metrics")
		sitetest.NoError(t, err)
		metrics, err := io.ReadAll(resp.Body)
		sitetest.NoError(t, err)
		w.Stop()
		for _, pattern := range []string{
			`recovery is checking.* count=1`, `recovery found.* found=task-running`, `recovery ended.* outcome=succeeded`,
			`writ_attempt_seconds_sum\{class="guest-destroy",outcome="succeeded"\} [67]\d\b`,
		} {
			if !regexp.MustCompile(pattern).MatchString(seen.String() + string(metrics)) {
				t.Errorf("neither the metrics nor the log match %s:\n%s", pattern, &seen)
			}
		}
	})
}
