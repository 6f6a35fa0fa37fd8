//go:build slow || long

package ops

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

// writFile returns a writ that may run. The service signs no files, so this takes one whose first attempt the host has refused.
func writFile(w *servicetest.World, s subject) (file string, n op.Nonce) {
	n, _ = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskFail, Stage: "start", Text: "VM is locked (backup)"})

	file = w.Path("app.writ")
	sitetest.NoError(w.T, os.WriteFile(file, loadOp(w, n).Started.Envelope, 0o600))
	return file, n
}

func TestSubmitLeadsToTheAdvice(t *testing.T) {
	withDestroy(t, "pve1", 1, func(t *testing.T, w *servicetest.World, destroy subject) {
		file, n := writFile(w, destroy)
		inject(w, cluster.Fault{Kind: cluster.TaskKill, Stage: destroy.middle})

		began := time.Now()
		said := writ(w, console.ExitIndeterminate, "submit", file, "--retry", "10m")
		if took := time.Since(began); took > time.Minute {
			t.Errorf("it has retried for %s, although the op needs people", took)
		}

		first, _, _ := strings.Cut(said, "\n")
		if want := "indeterminate: " + queued(w, n).Advice.Why; first != want {
			t.Errorf("got %q, want %q", first, want)
		}
		wantAll(t, said, "\n  state ", "\n  upid ", "unexpected status")

		command := regexp.MustCompile(`writ (recovery show .*)`).FindStringSubmatch(said)
		if command == nil {
			t.Fatalf("no command is suggested:\n%s", said)
		}
		wantAll(t, writ(w, console.ExitOK, writtest.Words(command[1])...), "Next: ")
	})
}

func TestRetryOutlastsTheFenceOfALostCall(t *testing.T) {
	withDestroy(t, "pve1", 1, func(t *testing.T, w *servicetest.World, destroy subject) {
		file, n := writFile(w, destroy)
		lost := inject(w, destroy.onCall(cluster.Fault{Kind: cluster.FaultCut}))

		writ(w, console.ExitOK, "submit", file, "--retry", "10m")
		if attempts := loadOp(w, n).Attempt; lost.Hits() != 1 || attempts != 3 {
			t.Errorf("got %d lost calls and %d attempts", lost.Hits(), attempts)
		}
	})
}

// A token that may only submit can't read the advice.
func TestRetryWithoutAdviceWaitsForAUsualRecovery(t *testing.T) {
	since := time.Unix(1795416000, 0)
	last := apiclient.OpOutcome{Code: console.ExitIndeterminate, Answer: &ops.Answer{Since: since}}

	if !mayEndByRetry(last, since.Add(time.Minute)) || mayEndByRetry(last, since.Add(time.Hour)) {
		t.Error("want a retry after a minute, and none after an hour")
	}
}

func TestRecoveryShowExplainsAFence(t *testing.T) {
	withDestroy(t, "pve1", 1, func(t *testing.T, w *servicetest.World, destroy subject) {
		n := getInto(w, destroy, "call")
		wantAll(t, writ(w, console.ExitOK, "recovery"), "No op is in flight", string(n)[:8])

		for _, given := range []string{string(n)[:8], "app"} {
			wantAll(t, writ(w, console.ExitOK, "recovery", "show", given), "app", "still protected", "ends by itself")
		}
		wantAll(t, writ(w, console.ExitOK, "--json", "recovery", "show", "app"), `"left_to_people":false`)
	})
}

func TestAppliedNamesAnUnclearEffect(t *testing.T) {
	for _, effect := range []string{"unknown", "partial"} {
		t.Run(effect, func(t *testing.T) {
			withDestroy(t, "pve1", 1, func(t *testing.T, w *servicetest.World, destroy subject) {
				n := getInto(w, destroy, "half")
				writ(w, console.ExitOK, as(w, "ann", "recovery", "settle", "app", effect)...)
				clocktest.Pass(time.Second)

				wantAll(t, writ(w, console.ExitOK, "applied"), "failed, effect "+effect)
				wantAll(t, writ(w, console.ExitHostFailed, "applied", string(n)), "failed: ", effect+" effect")
			})
		})
	}
}
