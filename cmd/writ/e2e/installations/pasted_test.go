//go:build slow || long

package installations

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zones

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
)

// destroyOneGuest takes a guest through the recycle bin, and returns the nonce of its order.
func (w *world) destroyOneGuest() string {
	w.mustRun("gateway client add --yes --load-draft=no --undo 10m", tool, "--credential", toolToken, "--key", w.keys[alice])
	clocktest.Pass(time.Minute + 250*time.Millisecond)
	w.must(w.call(tool, http.MethodPost, "/nodes/pve1/qemu", "vmid=300&name=runner&scsi0="+storage+":1", nil))
	clocktest.Pass(time.Minute)
	w.must(w.call(tool, http.MethodDelete, "/nodes/pve1/qemu/300", "", nil))
	clocktest.Pass(shortUndo + 2*time.Minute)
	var list struct{ Ops []struct{ Nonce string } }
	if w.ask(&list, "ops --state succeeded --class guest-destroy"); len(list.Ops) != 1 {
		w.T.Fatalf("no guest was destroyed: %s", w.execute(alice, "bin").text)
	}
	return list.Ops[0].Nonce
}

// found returns the different matches of a pattern in the output of some commands.
func (w *world) found(pattern string, commands ...string) (all []string) {
	for _, command := range commands {
		matches := regexp.MustCompile(pattern).FindAllString(w.execute(alice, command).text, -1)
		if all = append(all, matches...); len(matches) == 0 {
			w.T.Errorf("writ %s shows nothing like %s", command, pattern)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (w *world) mustGet(path string) string {
	var answer json.RawMessage
	if err := w.client(w.at).Get(w.T.Context(), path, &answer); err != nil {
		w.T.Errorf("GET %s: %v", path, err)
	}
	return string(answer)
}

const shownTime = `(\d{4}-\d\d-\d\d|\d\d?\s[A-Z][a-z]+(\s\d{4})?,?)(T|\s+|\sat\s)\d\d:\d\d(:\d\d(\.\d+)?)?(Z|\s+[A-Z]{3,5}|\s?[+-][\d:]+\d)?`

func TestEveryShownTimeIsAccepted(t *testing.T) {
	for name, zone := range map[string]string{"Berlin": "Europe/Berlin", "Chicago": "America/Chicago", "Kathmandu": "Asia/Kathmandu"} {
		t.Run(name, func(t *testing.T) {
			local, err := time.LoadLocation(zone)
			if err != nil {
				t.Fatal(err)
			}
			inOwnProcess(t, 1, func(w *world) {
				time.Local = local
				began, order := time.Now().Add(-time.Minute), w.destroyOneGuest()
				shown := w.found(shownTime, "status "+order, "ops --all", "ops show "+order, "requests show "+order, "changes", "standing ls",
					"audit why "+order, "--json ops --all")
				for _, m := range w.notices {
					shown = append(shown, regexp.MustCompile(shownTime).FindAllString(m.text, -1)...)
				}
				for _, typed := range shown {
					w.feedTime(typed, began)
					clocktest.Pass(time.Second) // for the rate limit
				}
				w.wantWarningsOfSameTime(order)
			})
		})
	}
}

// feedTime gives a time to every command and route that takes one. All events are from a few minutes, so a wrong zone shows.
func (w *world) feedTime(typed string, began time.Time) {
	for _, command := range []string{"ops --from", "ops --until", "changes --from", "changes --until"} {
		w.mustRun(command, typed)
	}
	w.mustRun("audit report --out "+w.newFile("report")+" --until", typed)
	if a := w.execute(alice, "keep --removed-by nobody --since", typed); a.code == console.ExitUsage {
		w.T.Errorf("writ keep: %s", a.text)
	}
	for _, list := range []string{"ops", "requests", "applied", "activity"} {
		w.mustGet("/v1/" + list + "?from=" + url.QueryEscape(typed))
	}
	a := w.execute(alice, "--json sign --unfreeze 1 --role operator --reason test --yes --requested-by alice --key "+w.keys[alice]+
		" --config one/writ.yaml --out "+w.newFile("writ")+" --not-before", typed)
	if !a.ok() {
		w.T.Errorf("writ sign: %s", a.text)
	}
	var answer struct{ Moment struct{ Time time.Time } }
	a = w.execute(alice, "--json bin --as-of", typed)
	_ = json.Unmarshal(a.out, &answer) // an error leaves the time zero
	isOfToday := strings.Contains(typed, "2026-11-23") || strings.Contains(typed, "23 November 2026")
	if isOfToday && !answer.Moment.Time.After(began) && !strings.Contains(a.text, "of the same") {
		w.T.Errorf("--as-of %q: %s", typed, a.text)
	}
}

// wantWarningsOfSameTime asks for the very time that lists show for an order, and follows the advice in the answer.
func (w *world) wantWarningsOfSameTime(order string) {
	for command, typed := range map[string]string{
		"status " + order + " --as-of":      w.found(shownTime, "status "+order)[0],
		"ops --class guest-destroy --until": w.found(shownTime, "ops --class guest-destroy")[0],
	} {
		said := w.execute(alice, command, typed).text
		advice := regexp.MustCompile(`Warning: .* use --\S+ (\S+)`).FindStringSubmatch(said)
		if advice == nil || strings.Contains(said, "succeeded") {
			w.T.Fatalf("writ %s %q gives no warning: %s", command, typed, said)
		}
		if said = w.execute(alice, command, advice[1]).text; !strings.Contains(said, "succeeded") {
			w.T.Errorf("writ %s %s: %s", command, advice[1], said)
		}
	}
}

func TestEveryShownIDIsAccepted(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		order := w.destroyOneGuest()
		ids := slices.Concat(
			w.found(order[:8]+`[^\s"]*`, "ops --all", "requests --all", "ops show "+order, "--json status "+order),
			w.found(`\b[0-9a-f]{20},`, "ops show "+order),
		)
		for _, id := range ids {
			for _, command := range []string{"status", "ops show", "requests show", "audit why"} {
				if a := w.execute(alice, command, id); !a.ok() || !strings.Contains(a.text, "runner") {
					w.T.Errorf("writ %s %s: %s", command, id, a.text)
				}
			}
			if a := w.execute(alice, "void --reason test", id); !strings.Contains(a.text, "spent") {
				w.T.Errorf("writ void %s: %s", id, a.text)
			}
			for _, path := range []string{"orders/", "ops/", "requests/", "applied/", "ops?id=", "requests?id=", "applied?id="} {
				if got := w.mustGet("/v1/" + path + url.PathEscape(id)); !strings.Contains(got, order[:8]) {
					w.T.Errorf("GET /v1/%s%s: %s", path, id, got)
				}
			}
		}
		for _, id := range w.found(`(?m)^[0-9a-f]{8}\S*`, "standing ls") {
			w.mustRun("standing show", id)
			w.mustGet("/v1/standing/" + url.PathEscape(id))
		}
		for _, moment := range slices.Concat(w.found(`[0-9a-f]{16}:\w+:\d+`, "--json ops"), w.found(`position \d+`, "bin --as-of now")) {
			w.mustRun("status "+order+" --as-of", moment)
		}
	})
}

func TestExportGivesTheSameResultHoweverItWasSaved(t *testing.T) {
	packed := func(text string) string {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write([]byte(text))
		_ = z.Close()
		return b.String()
	}
	byEditor := func(text string) string { return "\ufeff\r\n" + strings.ReplaceAll(text, "\n", "\r\n\r\n") }
	inOwnProcess(t, 1, func(w *world) {
		w.destroyOneGuest()
		w.mustRun("audit export --out x")
		verify := func() answer { return w.execute(alice, "audit verify --export x") }
		want := verify()
		for _, file := range []string{"x", "x-changes"} {
			written := w.read(file)
			altered := strings.Replace(written, `"2026-`, `"2025-`, 1)
			for how, c := range map[string]struct {
				text string
				code int
				says string
			}{
				"by an editor":       {byEditor(written), console.ExitOK, string(want.out)},
				"without a line end": {strings.TrimSpace(written), console.ExitOK, string(want.out)},
				"packed":             {packed(byEditor(written)), console.ExitOK, string(want.out)},
				"altered":            {packed(byEditor(altered)), console.ExitUnsound, "NOT SOUND"},
				"half a gzip file":   {packed(written)[:len(packed(written))*3/4], console.ExitFailed, "gzip"},
				"in UTF-16":          {"\xff\xfe" + strings.Join(strings.Split(written, ""), "\x00") + "\x00", console.ExitFailed, "UTF-16"},
			} {
				w.write(file, c.text)
				if got := verify(); got.code != c.code || !strings.Contains(got.text, c.says) {
					w.T.Errorf("%s, %s: got exit code %d: %s", file, how, got.code, got.text)
				}
			}
			w.write(file, written)
		}
		for _, file := range []string{"x", "x-changes"} {
			w.write(file+".gz", packed(w.read(file)))
			w.must(os.Remove(file))
		}
		if got := w.execute(alice, "audit verify --export x.gz"); !bytes.Equal(got.out, want.out) {
			w.T.Errorf("after gzip x*: %s", got.text)
		}
	})
}
