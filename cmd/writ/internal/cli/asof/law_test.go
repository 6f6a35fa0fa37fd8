package asof_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/appliedkeys"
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
	code, said := writtest.Run(t, commands, append(strings.Fields("--json "+command), flags...)...)
	if err := json.Unmarshal([]byte(said), &members); err != nil || (code != 0 && members["phase"] == nil) {
		t.Fatalf("writ %s %s: got exit code %d and\n%s", command, flags, code, said)
	}
	members["exit code"] = code
	for _, name := range []string{"as_of", "moment", "obstacles"} {
		delete(members, name)
	}
	text, err := json.MarshalIndent(members, "", " ")
	sitetest.NoError(t, err)
	return string(text)
}

func askService(t *testing.T, w *servicetest.World, more ...string) (s snapshot) {
	t.Helper()
	lists := []string{"ops", "ops --all", "requests", "requests --all", "bin", "applied", "recovery ls", "standing ls", "people"}
	w.Until("a quiet ledger", func() bool {
		sitetest.NoError(t, w.Service.Desk.Reconcile(t.Context())) // until then, an ended request shows the reader's time as its end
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

// The law: in every recorded fact, the answer as of a moment equals what the running service said then.
func TestAnswerAsOfAMomentEqualsWhatTheServiceSaidThen(t *testing.T) {
	slowtest.OnlyInCI(t)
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

	compare := func(s snapshot, flags ...string) {
		for command, then := range s.answers {
			if got := recordedFacts(t, command, flags...); got != then {
				for i := strings.IndexByte(got, '\n') + 1; i > 0 && strings.HasPrefix(then, got[:i]); i = strings.IndexByte(got, '\n') + 1 {
					got, then = got[i:], then[i:]
				}
				t.Errorf("writ %s %s: got\n%.200s\nbut the service said\n%.200s", command, flags, got, then)
			}
		}
	}
	compare(moments[1], "--url", w.Service.URL, "--as-of", moments[1].at.Format(time.RFC3339Nano))
	export := filepath.Join(t.TempDir(), "ledger.ndjson")
	want(t, 0, "", "audit", "export", "--url", w.Service.URL, "--out", export)
	sitetest.Stop(t, w.Service)
	w.Service = nil
	want(t, 1, "not-found", "ops", "show", nonces[1], "--export", export, "--as-of", fmt.Sprint("position:", moments[0].position))
	for _, s := range moments {
		position := fmt.Sprint("position:", s.position)
		compare(s, "--export", export, "--as-of", position)
		want(t, 0, fmt.Sprintf(`"moment":{"position":%d,`, s.position), "--json", "bin", "--export", export, "--as-of", position)
	}
}
