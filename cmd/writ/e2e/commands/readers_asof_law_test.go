//go:build slow || long

package commands_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pastapi"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
)

// A snapshot holds what a running service answered while its ledger didn't change.
type snapshot struct {
	position eventstore.Position
	at       time.Time
	answers  map[string]string // by command
}

// recordedFacts returns a command's answer without its cursor, and without what the service has just read from the host.
func recordedFacts(t *testing.T, command string, flags ...string) string {
	t.Helper()
	var members map[string]any
	code, said := writtest.Run(t, commands, append(writtest.Words("--json "+command), flags...)...)
	if err := json.Unmarshal([]byte(said), &members); err != nil || (code != 0 && members["phase"] == nil) {
		t.Fatalf("writ %s %s: got exit code %d and\n%s", command, flags, code, said)
	}
	members["exit code"] = code
	for _, name := range []string{"as_of", "moment", "obstacles", "advice"} {
		delete(members, name)
	}
	listed, _ := members["ops"].([]any)
	for _, item := range listed {
		if entry, ok := item.(map[string]any); ok {
			delete(entry, "advice")
		}
	}

	text, err := json.MarshalIndent(members, "", " ")
	sitetest.NoError(t, err)
	return string(text)
}

func askService(t *testing.T, w *servicetest.World, more ...string) (s snapshot) {
	t.Helper()
	lists := []string{"ops", "ops --all", "requests", "requests --all", "bin", "applied", "recovery ls", "standing ls", "people", "policy show"}
	w.Until("a quiet ledger", func() bool {
		s.position, _ = w.Service.Store.Newest(t.Context())
		for view, filter := range map[string]eventstore.Filter{
			"status": status.View{}.Filter(), "appliedkeys": appliedkeys.View{}.Filter(),
			"requests": requests.View{}.Filter(), "recoveryqueue": new(recoveryqueue.Queue).Filter(),
		} {
			sitetest.NoError(t, w.Service.View(view).WaitCaughtUp(t.Context()))
			for e, err := range w.Service.Store.ReadAll(t.Context(), eventstore.Cursor{}, filter) {
				sitetest.NoError(t, err)
				sitetest.NoError(t, w.Service.View(view).WaitFor(t.Context(), e.Position))
			}
		}
		s.at, s.answers = time.Now(), make(map[string]string)
		for _, command := range append(lists, more...) {
			s.answers[command] = recordedFacts(t, command, "--url", w.Service.URL)
		}
		after, _ := w.Service.Store.Newest(t.Context())
		return after == s.position
	})
	return s
}

func compare(t *testing.T, s snapshot, flags ...string) {
	t.Helper()
	for command, then := range s.answers {
		if got := recordedFacts(t, command, flags...); got != then {
			for i := strings.IndexByte(got, '\n') + 1; i > 0 && strings.HasPrefix(then, got[:i]); i = strings.IndexByte(got, '\n') + 1 {
				got, then = got[i:], then[i:]
			}
			t.Errorf("writ %s %s: got\n%.200s\nbut the service said\n%.200s", command, flags, got, then)
		}
	}
}

// The law: in every recorded fact, the answer as of a moment equals what the running service said then.
// Each event needs a moment of its own, so this test uses the real clock.
func TestAnswerAsOfAMomentEqualsWhatTheServiceSaidThen(t *testing.T) {
	w := servicetest.NewRecyclingWorld(t)
	moments := []snapshot{askService(t, w)}
	nonces := w.FillLedger()
	shows := []string{"standing show " + nonces[len(nonces)-1][:8], "ops show " + nonces[1][:8], "ops --guest app-207"}
	for _, n := range nonces[:len(nonces)-1] {
		shows = append(shows, "requests show "+n[:8], "status "+n[:8])
	}
	moments = append(moments, askService(t, w, shows...))

	w.Keep(206)
	w.Remove(911)
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	sitetest.NoError(t, err)
	sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, []byte(strings.ReplaceAll(string(policy), "bob", "robert")), 0o600))
	_, err = w.Service.ReloadPolicy(t.Context())
	sitetest.NoError(t, err)
	want(t, 0, "", "standing", "void", nonces[len(nonces)-1], "--reason", "over", "--url", w.Service.URL)
	moments = append(moments, askService(t, w, shows...))
	for _, command := range []string{"ops --all", "requests", "bin", "applied", "standing ls", "people"} {
		if moments[1].answers[command] == moments[2].answers[command] {
			t.Errorf("writ %s doesn't tell the moments apart", command)
		}
	}

	compare(t, moments[1], "--url", w.Service.URL, "--as-of", moments[1].at.Format(time.RFC3339Nano))
	export := filepath.Join(t.TempDir(), "ledger.ndjson")
	want(t, 0, "", "audit", "export", "--url", w.Service.URL, "--out", export)
	sitetest.Stop(t, w.Service)
	w.Service = nil
	want(t, 1, "not-found", "ops", "show", nonces[1], "--export", export, "--as-of", fmt.Sprint("position:", moments[0].position))
	for _, s := range moments {
		position := fmt.Sprint("position:", s.position)
		compare(t, s, "--export", export, "--as-of", position)
		want(t, 0, fmt.Sprintf(`"moment":{"position":%d,`, s.position), "--json", "bin", "--export", export, "--as-of", position)
	}
}

func TestAnswerAsOfAMomentWithAnOpInFlightAndADueGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.AllowRemovals("terraform@pve!tf", "1s")
		task, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy", VMID: 105})
		sitetest.NoError(t, err)
		defer task.Release()
		await := func(command, text string) {
			w.Until(text, func() bool { return strings.Contains(recordedFacts(t, command, "--url", w.Service.URL), text) })
		}
		w.Remove(105)
		await("ops", `"task-running"`)
		w.Remove(911) // which waits for the same storage
		await("bin", `"due"`)
		guests, _, err := w.Service.Desk.ListBin(t.Context(), request.Caller{ReadsAll: true})
		sitetest.NoError(t, err)
		running, due := string(guests[0].Nonce[:8]), string(guests[1].Nonce[:8])
		shows := []string{"ops show " + running, "recovery show " + running, "status " + running, "status " + due, "requests show " + due}
		for line, text := range map[string]string{
			"recovery ls --state task-running --guest 105": running, "recovery ls --state indeterminate": "No matching",
			"recovery ls --guest 911": "No matching", "bin --state running": "qemu 105", "ops --state running": running,
			"standing ls --state active": "terraform", "standing ls --state void": "No matching",
		} {
			want(t, 0, text, append(writtest.Words(line), "--url", w.Service.URL)...)
		}
		queued := askService(t, w, shows...)

		_, err = w.Service.StandingDesk.Freeze(t.Context(), "bob", "strange deletes")
		sitetest.NoError(t, err)
		task.Release()
		await("bin", "nothing is destroyed unattended")
		frozen := askService(t, w, shows[2:]...)
		for _, s := range []snapshot{queued, frozen} {
			compare(t, s, "--url", w.Service.URL, "--as-of", fmt.Sprint("position:", s.position))
		}
	})
}

// A late no is an objection although its op isn't void.
func TestAnswerAsOfAMomentHasTheSameObjections(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		first := askRemoval(w, op.QEMU, 200)
		failNextDestroy(w, "free:1", "")
		release := approveAndHold(w, first)
		voidAs(w, "carol", first.Nonce)
		release()

		second := askRemoval(w, op.QEMU, 200)
		show := "requests show " + string(second.Nonce)
		then := askService(t, w, show)
		if !strings.Contains(then.answers[show], "carol needs it") {
			t.Fatalf("the service shows no objection: %s", then.answers[show])
		}

		export := filepath.Join(t.TempDir(), "ledger.ndjson")
		want(t, 0, "", "audit", "export", "--url", w.Service.URL, "--out", export)
		compare(t, then, "--export", export, "--as-of", fmt.Sprint("position:", then.position))
	})
}

// For a guest in the recycle bin, the search for objections is the first reader of the list of ops, and it has a timeout.
func TestSlowReplayFindsAllObjections(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.Remove(911)
		guests, _, err := w.Service.Desk.ListBin(t.Context(), request.Caller{ReadsAll: true})
		sitetest.NoError(t, err)

		export := filepath.Join(t.TempDir(), "ledger.ndjson")
		want(t, 0, "", "audit", "export", "--url", w.Service.URL, "--out", export)

		path := "/v1/requests/" + string(guests[0].Nonce)
		quick, slow := askPast(t, export, path, 0), askPast(t, export, path, time.Minute)
		if slow != quick || !strings.Contains(quick, `"state":"open"`) {
			t.Errorf("after slow builds, got\n%s\nwant an open request, as in\n%s", slow, quick)
		}
	})
}

// askPast answers a read from an export, and delays the build of each view, as a large ledger does.
func askPast(t *testing.T, export, path string, delay time.Duration) string {
	t.Helper()
	data, err := os.ReadFile(export)
	sitetest.NoError(t, err)
	src, err := audit.OpenExport(bytes.NewReader(data), int64(len(data)))
	sitetest.NoError(t, err)

	slowMeter := func(verb string) *console.ProgressMeter {
		clocktest.Pass(delay)
		return (&console.Console{Now: time.Now, Err: io.Discard}).NewProgressMeter(verb)
	}
	past, release, err := pastapi.Load(t.Context(), src, pastapi.Moment{}, slowMeter)
	sitetest.NoError(t, err)
	defer release()

	call, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
	sitetest.NoError(t, err)
	reply, err := past.RoundTrip(call)
	sitetest.NoError(t, err)
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)
	sitetest.NoError(t, err)
	return string(body)
}
