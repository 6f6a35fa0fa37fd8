//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/viewtest"
)

// TestAuditScript runs testdata/audit/*.txtar: people audit a ledger that a service wrote.
func TestAuditScript(t *testing.T) {
	t.Parallel()
	runAuditScripts(t, false)
}

// TestWithAuditByHand also runs docs/examples/check-op.sh, which uses other programs only.
func TestWithAuditByHand(t *testing.T) {
	t.Parallel()
	runAuditScripts(t, true)
}

func runAuditScripts(t *testing.T, byHand bool) {
	t.Helper()
	script, err := filepath.Abs(filepath.Join(repository, "docs", "examples", "check-op.sh"))
	must(t, err)
	testscript.Run(t, testscript.Params{
		Dir:                 filepath.Join("testdata", "audit"),
		UpdateScripts:       golden.Updating(),
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			startCheaply(env)
			allowServices(env)
			env.Setenv("CHECK_OP", script)
			return requireTools("jq", "ssh-keygen", "sha256sum", "base64", "xxd", "cmp", "comm")
		},
		Condition: func(cond string) (bool, error) {
			if cond != "byhand" {
				return false, fmt.Errorf("unknown condition %q", cond)
			}
			return byHand, nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"cluster":    scriptCluster,
			"start":      scriptStart,
			"end":        scriptEnd,
			"await":      scriptAwait,
			"grepenv":    scriptGrepEnv,
			"hangup":     scriptHangup,
			"eventually": scriptEventually,
		},
	})
}

// TestAuditOfAService reads the export of a service over HTTP, and says what
// the service says if there is none.
func TestAuditOfAService(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		store := storetest.NewMemory("3f9c2ab41d6e4a70")
		mux := http.NewServeMux()
		mux.HandleFunc("GET /v1/audit/export", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				t.Errorf("authorization: got %q, want none", r.Header.Get("Authorization"))
			}
			if _, err := audit.NewExporter(w, store.LedgerID(), eventstore.Cursor{}).Export(r.Context(), store, nil); err != nil {
				t.Error(err)
			}
		})
		cut := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if _, err := io.WriteString(w, `{"writ_export":1,"ledger":"3f9c2ab41d6e4a70","after":0}`+"\n"); err != nil {
				t.Error(err)
			}
			if err := http.NewResponseController(w).Flush(); err != nil {
				t.Error(err)
			}
			panic(http.ErrAbortHandler)
		}))
		good, none := bubbletest.Serve(t, mux), bubbletest.Serve(t, http.NotFoundHandler())
		tests := map[string]struct {
			url  string
			code int
			says string
		}{
			"a service":                    {good.URL, console.ExitOK, "SOUND: 0 events"},
			"a service without an export":  {none.URL, console.ExitFailed, "404"},
			"a service that breaks off":    {cut.URL, console.ExitFailed, "the connection broke"},
			"a URL that is that of none":   {"ftp://example.org", console.ExitUsage, "--url"},
			"a service that can't be had":  {"http://127.0.0.1:1", console.ExitFailed, "127.0.0.1:1"},
			"a service with a path behind": {good.URL + "/v1", console.ExitUsage, "--url"},
		}
		for name, tt := range tests {
			var out bytes.Buffer
			code := run(context.Background(), []string{"audit", "verify", "--url", tt.url}, strings.NewReader(""), &out, &out)
			if code != tt.code || !strings.Contains(out.String(), tt.says) {
				t.Errorf("%s: got exit code %d and\n%s\nwant %d and %q", name, code, &out, tt.code, tt.says)
			}
		}
	})
}

// An interrupted export resumes, and equals that of the ledger's folder.
func TestExportFromRunningService(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := newServiceConfig(t)
		store, err := ledger.OpenEmbedded(c.Store.Embedded.Path, c.Limits.DiskReserve, slog.New(slog.DiscardHandler))
		must(t, err)
		for n := range uint64(20) {
			viewtest.NewStory(t, store, viewtest.Nonce(n)).Started()
		}
		must(t, store.Close())
		dir := t.TempDir()
		export := func(name string, from ...string) []byte {
			t.Helper()
			var out, errs strings.Builder
			file := filepath.Join(dir, name)
			code := run(t.Context(), append([]string{"audit", "export", "--out", file}, from...), strings.NewReader(""), &out, &errs)
			if code != console.ExitOK {
				t.Fatalf("%s: exit code %d: %s", name, code, errs.String())
			}
			data, err := os.ReadFile(file)
			must(t, err)
			return data
		}
		begun := func(name string, data []byte) {
			t.Helper()
			must(t, os.WriteFile(filepath.Join(dir, name+".part"), data, 0o600))
		}
		s, err := start(t, c, nil)
		must(t, err)
		inOne := export("in-one", "--url", s.URL)
		begun("in-two", inOne[:len(inOne)/2])
		inTwo := export("in-two", "--url", s.URL)
		begun("grown", inTwo)
		stop(t, s)
		folder := export("folder", "--store", c.Store.Embedded.Path)
		for name, got := range map[string][]byte{"in one go": inOne, "in two goes": inTwo} {
			events := got[:bytes.LastIndex(got, []byte(`{"manifest"`))]
			if !bytes.HasPrefix(folder, events) || bytes.Count(events, []byte("\n")) < 21 {
				t.Errorf("%s: the service's export is not that of its folder", name)
			}
		}
		if got := export("grown", "--store", c.Store.Embedded.Path); !bytes.Equal(got, folder) {
			t.Error("an export that is gone on with is not that of one run")
		}
	})
}

// Otherwise the next run would resume after them, and the manifest would cover them.
func TestExportDiscardsAlteredEvents(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		store := storetest.NewMemory("3f9c2ab41d6e4a70")
		for n := range uint64(20) {
			viewtest.NewStory(t, store, viewtest.Nonce(n)).Started()
		}
		var whole bytes.Buffer
		if _, err := audit.NewExporter(&whole, store.LedgerID(), eventstore.Cursor{}).Export(t.Context(), store, nil); err != nil {
			t.Fatal(err)
		}
		answer := bytes.Replace(whole.Bytes(), []byte(`"type":"OpStarted"`), []byte(`"type":"OpStartled"`), 1)
		s := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(route.LedgerHeader, "3f9c2ab41d6e4a70:memory")
			_, _ = w.Write(answer)
		}))
		defer s.Close()
		out := filepath.Join(t.TempDir(), "ledger.ndjson")
		export := func() (int, string) {
			var errs strings.Builder
			code := run(t.Context(), []string{"audit", "export", "--url", s.URL, "--out", out}, strings.NewReader(""), io.Discard, &errs)
			return code, errs.String()
		}
		if code, says := export(); code != console.ExitFailed || !strings.Contains(says, "altered in transit") {
			t.Fatalf("altered: got exit code %d and %s", code, says)
		}
		answer = whole.Bytes()
		if code, says := export(); code != console.ExitOK {
			t.Fatalf("asked again: got exit code %d and %s", code, says)
		}
		if got, err := os.ReadFile(out); err != nil || !bytes.Equal(got, whole.Bytes()) {
			t.Errorf("the export differs from the ledger's (%v)", err)
		}
	})
}

func TestConcurrentExportsDontShareAFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "ledger.ndjson.part")
	release, err := files.TryLock(file)
	must(t, err)
	if _, err := files.TryLock(file); err == nil {
		t.Error("a file that is held was given to another")
	}
	release()
	release, err = files.TryLock(file)
	if err != nil {
		t.Errorf("once it is free: %v", err)
	}
	release()
}

func exportOf(t *testing.T, ledger eventstore.LedgerID) []byte {
	t.Helper()
	var out bytes.Buffer
	if _, err := audit.NewExporter(&out, ledger, eventstore.Cursor{}).Export(t.Context(), storetest.NewMemory(ledger), nil); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// The check may have taken hours.
func TestVerifyPrintsReportIfHTMLFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	whole := exportOf(t, "3f9c2ab41d6e4a70")
	for name, tt := range map[string]struct {
		data []byte
		code int
		says string
	}{
		"sound":     {whole, console.ExitFailed, "SOUND: 0 events"},
		"not sound": {append(bytes.Clone(whole), "more\n"...), console.ExitUnsound, "NOT SOUND: 1 finding"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(dir, "ledger.ndjson")
			must(t, os.WriteFile(file, tt.data, 0o600))
			var out, errs bytes.Buffer
			args := []string{"audit", "verify", "--export", file, "--html", filepath.Join(dir, "missing", "report.html")}
			code := run(context.Background(), args, strings.NewReader(""), &out, &errs)
			if code != tt.code || !strings.Contains(out.String(), tt.says) || !strings.Contains(errs.String(), "report.html") {
				t.Errorf("got exit code %d,\n%s\n%s\nwant %d, %q and what went wrong", code, &out, &errs, tt.code, tt.says)
			}
		})
	}
}

// The name of the unfinished export may belong to another file.
func TestExportKeepsOtherFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, pebblestore.Create(filepath.Join(dir, "ledger"), "3f9c2ab41d6e4a70", pebblestore.Options{}))
	out := filepath.Join(dir, "ledger.ndjson")
	for name, tt := range map[string]struct {
		data []byte
		says string
	}{
		"a file without lines":        {[]byte("half of a film"), "not the beginning of an export"},
		"an export of another ledger": {exportOf(t, "0000000000000000"), "an export of ledger 0000000000000000"},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, os.WriteFile(out+".part", tt.data, 0o600))
			var told bytes.Buffer
			code := run(context.Background(), []string{
				"audit", "export", "--store", filepath.Join(dir, "ledger"), "--out", out,
			}, strings.NewReader(""), &told, &told)
			if code != console.ExitFailed || !strings.Contains(told.String(), tt.says) {
				t.Errorf("got exit code %d and %s, want %d and %q", code, &told, console.ExitFailed, tt.says)
			}
			if left, err := os.ReadFile(out + ".part"); err != nil || !bytes.Equal(left, tt.data) {
				t.Errorf("the file holds %q (%v), want it as it was", left, err)
			}
		})
	}
}

func TestInterruptedExportSaysHowToResume(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, pebblestore.Create(filepath.Join(dir, "ledger"), "3f9c2ab41d6e4a70", pebblestore.Options{}))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var told bytes.Buffer
	code := run(ctx, []string{
		"audit", "export", "--store", filepath.Join(dir, "ledger"), "--out", filepath.Join(dir, "out"),
	}, strings.NewReader(""), &told, &told)
	if code != console.ExitFailed || strings.Count(told.String(), "the same command resumes") != 1 {
		t.Errorf("got exit code %d and %s, want %d and how it goes on", code, &told, console.ExitFailed)
	}
}

// The export has a file that was voided before the service saw it. Its status needs the view of requests.
func TestAppliedFromExportListsVoidedFile(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		export := newForgery(t, read(t, exportWithRollback)).drop("ledger").text()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()

		var said bytes.Buffer
		code := run(ctx, []string{"--json", "applied", "--export", "-"}, strings.NewReader(export), &said, &said)
		if code != console.ExitOK || ctx.Err() != nil || !strings.Contains(said.String(), `"voided"`) {
			t.Errorf("got %d and %v:\n%s", code, ctx.Err(), &said)
		}
	})
}
