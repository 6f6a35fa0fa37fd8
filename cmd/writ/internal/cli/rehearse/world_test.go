package rehearse

import (
	"context"
	"encoding/json"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/signing"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A world is a simulated host with LVM-thin, ZFS and a template, and a service with the policy that writ setup writes.
type world struct {
	t       *testing.T
	dir     string
	sim     *pvesim.Sim
	conf    *config.Config
	service *service.Service

	// decide answers each call for an approval. By default, alice approves.
	decide      func(ids []string)
	stepTimeout time.Duration

	mu     sync.Mutex            // is held while the host serves a request
	before func(r *http.Request) // is called before the host gets a request
}

func TestMain(m *testing.M) {
	machinetest.Isolate()
	// Rehearsals mostly wait, so more of them run at once than there are processors.
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newWorld(t *testing.T, release string, options map[string]string) *world {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{Release: release, AuthDelay: -1})
	must(t, err)
	t.Cleanup(sim.Close)
	dir, err := os.MkdirTemp("", "writ") //nolint:usetesting // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	w := &world{t: t, dir: dir, sim: sim, stepTimeout: time.Minute}
	w.decide = func(ids []string) { w.approve("alice", ids) }

	sim.AddZFS()
	sim.SetPassword("root@pam", "root-password")
	must(t, os.WriteFile(w.at("password"), []byte("root-password\n"), 0o600))
	must(t, sim.AddVolume(pvesim.Volume{VolID: "local:vztmpl/alpine.tar.xz", Node: "pve1", Size: 3 << 20, Content: "vztmpl"}))
	for name, value := range options {
		sim.SetOption(name, value)
	}
	api := sim.Handler()
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.before != nil {
			w.before(r)
		}
		api.ServeHTTP(rw, r)
	}))
	t.Cleanup(server.Close)

	w.writ("keygen", "--out", w.at("alice"), "--person", "alice", "--no-passphrase")
	w.writ("setup", "--config", w.at("site/writ.yaml"), "--url", server.URL, "--person", "alice", "--key", w.at("alice.pub"),
		"--admin-password-file", w.at("password"), "--yes", "--no-guest",
		"--recycle-bin", "14d", "--approve-stop", "no", "--complete-policy", "yes")
	w.conf, err = config.Load(w.at("site/writ.yaml"), []string{"WRIT_LISTEN=127.0.0.1:0"})
	must(t, err)
	w.start()
	t.Cleanup(w.stop)
	return w
}

func (w *world) at(name string) string { return filepath.Join(w.dir, name) }

func (w *world) start() {
	w.t.Helper()
	var err error
	w.service, err = service.Start(w.t.Context(), service.Options{Config: w.conf, Log: slog.New(slog.DiscardHandler), Version: "test"})
	must(w.t, err)
	<-w.service.Ready()
}

func (w *world) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := w.service.Stop(ctx); err != nil {
		w.t.Errorf("stop the service: %v", err)
	}
}

func (w *world) intercept(before func(r *http.Request)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.before = before
}

// try runs another command.
func (w *world) try(args ...string) (code int, said string) {
	w.t.Helper()
	return writtest.Run(w.t, func(c *console.Console) []*cobra.Command {
		return slices.Concat(setup.Commands(c), signing.Commands(c), requests.Commands(c, "test"))
	}, args...)
}

// writ runs another command, which must succeed.
func (w *world) writ(args ...string) string {
	w.t.Helper()
	code, said := w.try(args...)
	if code != console.ExitOK {
		w.t.Fatalf("writ %s: exit code %d\n%s", strings.Join(args, " "), code, said)
	}
	return said
}

func (w *world) approve(person string, ids []string) {
	w.t.Helper()
	w.writ(append([]string{"approve", "--url", w.service.URL, "--key", w.at(person), "--yes"}, ids...)...)
}

// changePolicy edits the policy, and puts it in force.
func (w *world) changePolicy(change func(doc *gate.PolicyDocument)) {
	w.t.Helper()
	file, err := config.ReadPolicy(w.conf.Policy.Path)
	must(w.t, err)
	change(&file.Document)
	text, err := op.Marshal(file.Document)
	must(w.t, err)
	must(w.t, os.WriteFile(w.conf.Policy.Path, text, 0o600))
	_, err = w.service.ReloadPolicy(w.t.Context())
	must(w.t, err)
}

// An outcome is what a rehearsal has printed.
type outcome struct {
	code      int
	out, errs string
	approvals int
	report    report // with --json
}

// A listener collects standard error, and plays the people whom it asks for approvals.
type listener struct {
	w *world
	o *outcome
}

func (l listener) Write(text []byte) (int, error) {
	l.o.errs += string(text)
	if ids, asks := strings.CutPrefix(string(text), "  writ approve "); asks {
		l.o.approvals++
		l.w.decide(strings.Fields(ids))
	}
	return len(text), nil
}

// rehearse runs the command as alice, unless the arguments name another person.
func (w *world) rehearse(ctx context.Context, args ...string) *outcome {
	w.t.Helper()
	o := new(outcome)
	var out strings.Builder
	c := &console.Console{In: strings.NewReader(""), Out: &out, Err: listener{w, o}, Now: time.Now}
	cmd := newCommand(c, "writ test", w.stepTimeout)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.Flags().BoolVar(&c.JSON, "json", false, "")
	cmd.SetArgs(append([]string{"--config", w.at("site/writ.yaml"), "--admin-password-file", w.at("password"), "--as", "alice"}, args...))
	if err := cmd.ExecuteContext(ctx); err != nil {
		o.code = c.End(err)
	}
	if o.out = out.String(); c.JSON && o.out != "" {
		must(w.t, json.Unmarshal([]byte(o.out), &o.report))
	}
	return o
}

// oneMachine are the arguments of the smallest rehearsal.
var oneMachine = []string{"--storage", "local-lvm", "--no-container", "--json"}

// want checks the exit code, and the results of each row, such as "passed failed skipped skipped skipped -".
func (o *outcome) want(t *testing.T, code int, rows ...string) {
	t.Helper()
	var got []string
	for _, g := range o.report.Guests {
		var cells []string
		for _, s := range steps {
			cells = append(cells, console.OrDash(string(g.Steps[s].Result)))
		}
		got = append(got, strings.Join(cells, " "))
	}
	if o.code != code || strings.Join(got, "\n") != strings.Join(rows, "\n") {
		t.Fatalf("got exit code %d and %q, want %d and %q\n%s%s", o.code, got, code, rows, o.errs, o.out)
	}
}

const (
	allPassed = "passed passed passed passed passed passed"
	removed   = "- - - - - passed"
)

// testGuest returns a guest that a rehearsal has made.
func (w *world) testGuest() (pvesim.Guest, bool) {
	for _, g := range w.sim.Guests() {
		if strings.HasPrefix(g.Name, "writ-rehearsal-") {
			return g, true
		}
	}
	return pvesim.Guest{}, false
}

// wantNothingLeft checks that the host has no test guest and no disk of one.
func (w *world) wantNothingLeft() {
	w.t.Helper()
	if g, found := w.testGuest(); found {
		w.t.Errorf("%s is still on the host", g.Name)
	}
	for _, v := range w.sim.Volumes() {
		if _, owned := w.sim.Guest(v.VMID); v.VMID != 0 && !owned {
			w.t.Errorf("%s is still on the host", v.VolID)
		}
	}
}

// byAdministrator reports whether the command itself has sent a request, and not the service.
func byAdministrator(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Authorization"), "=root@pam!")
}

// changesGuest reports whether a request creates or changes a guest.
func changesGuest(r *http.Request) bool {
	return r.Method != http.MethodGet && strings.Contains(r.URL.Path, "/nodes/")
}
