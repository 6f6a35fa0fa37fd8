//go:build slow || long

package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/porttest"
)

// startCheaply saves processor time in a script's many short commands: their runtime starts no idle threads, and rarely
// collects garbage. Services return to the defaults.
func startCheaply(env *testscript.Env) {
	env.Setenv("GOGC", "400")
	env.Setenv("GOMAXPROCS", "1")
}

// writCommand returns a command that runs writ in its own process.
func writCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self, args...)
	cmd.Args[0] = "writ" // under this name the test program is writ
	return cmd
}

// TestScript runs testdata/script/*.txtar: the program as people use it.
//
// Beside the commands of testscript there are:
//
//	cluster [guests [nodes]]
//	                     start a simulated cluster with those nodes (pve1,pve2 if not
//	                     said) and so many guests (3 if not
//	                     said: qemu 100 web-1, qemu 101 db-2, lxc 102 cache-3) and
//	                     set SIM_URL, SIM_NODES, SIM_TOKEN_ID, SIM_SECRET_FILE, SIM_USER,
//	                     SIM_PASSWORD_FILE, SIM_CA_FILE and SIM_FINGERPRINT
//	jsonenv VAR FILE KEY set an environment variable to a member of a JSON object;
//	                     FILE may be stdout
func TestScript(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Files:               findScripts(t, "script", []string{"*"}),
		Condition:           scriptCondition,
		UpdateScripts:       golden.Updating(),
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			startCheaply(env)
			env.Setenv("NO_SERVICE", porttest.Refusing(t))
			return requireTools("ssh-keygen", "ssh-agent", "ssh-add")
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"cluster": scriptCluster,
			"jsonenv": scriptJSONEnv,
		},
	})
}

// scriptCondition adds [root] to the conditions of testscript.
func scriptCondition(name string) (bool, error) {
	if name != "root" {
		return false, fmt.Errorf("unknown condition %q", name)
	}
	return os.Geteuid() == 0, nil
}

// requireTools fails if a tool is missing.
func requireTools(names ...string) error {
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			return err
		}
	}
	return nil
}

func scriptCluster(ts *testscript.TestScript, neg bool, args []string) {
	f := simcluster.Options{
		Listen: "127.0.0.1:0", ListenEach: true, Nodes: []string{"pve1", "pve2"}, Guests: 3, Seed: 1,
		TaskTime: time.Millisecond, AuthDelay: 10 * time.Millisecond,
	}
	if neg || len(args) > 2 {
		ts.Fatalf("usage: cluster [guests [nodes]]")
	}
	if len(args) > 0 {
		ts.Check(json.Unmarshal([]byte(args[0]), &f.Guests))
	}
	if len(args) > 1 {
		f.Nodes = strings.Split(args[1], ",")
	}

	dir := ts.MkAbs("cluster")
	ts.Check(os.MkdirAll(dir, 0o700))
	ready, stop, err := f.Start(dir)
	ts.Check(err)
	ts.Defer(func() { ts.Check(stop()) })
	nodes, err := json.Marshal(ready.URLs)
	ts.Check(err)
	ts.Setenv("SIM_URL", ready.URL)
	ts.Setenv("SIM_NODES", string(nodes))
	ts.Setenv("SIM_TOKEN_ID", ready.TokenID)
	ts.Setenv("SIM_SECRET_FILE", ready.SecretFile)
	ts.Setenv("SIM_USER", ready.User)
	ts.Setenv("SIM_PASSWORD_FILE", ready.PasswordFile)
	ts.Setenv("SIM_CA_FILE", ready.CAFile)
	ts.Setenv("SIM_FINGERPRINT", ready.Fingerprints["pve1"])
	// What writ init names for its own ledger is named otherwise there.
	ts.Setenv("WRIT_HOST_PROXMOX_TOKEN_ID", ready.TokenID)
	ts.Setenv("WRIT_HOST_PROXMOX_ROLE_PREFIX", proxmox.DefaultRolePrefix)
}

func scriptJSONEnv(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: jsonenv VAR FILE KEY")
	}
	var object map[string]any
	ts.Check(json.Unmarshal([]byte(strings.TrimSpace(ts.ReadFile(args[1]))), &object))
	value, ok := object[args[2]].(string)
	if !ok {
		ts.Fatalf("%s: no text under %q", args[1], args[2])
	}
	ts.Setenv(args[0], value)
}

// newServiceConfig returns the configuration of a fresh ledger on a simulated
// cluster.
func newServiceConfig(t *testing.T) *config.Config {
	t.Helper()
	c, err := config.Load(sitetest.New(t, filepath.Join(t.TempDir(), "w")), sitetest.Cluster(t))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// start starts a service, and waits until it is ready.
func start(t *testing.T, c *config.Config, l net.Listener) (*service.Service, error) {
	t.Helper()
	s, err := startUnready(t, c, l)
	if err == nil {
		sitetest.AwaitReady(t, s)
	}
	return s, err
}

func TestServeTLSWithOwnListener(t *testing.T) {
	t.Parallel()
	c := newServiceConfig(t)
	c.TLS = selfSigned(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := start(t, c, l)
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, s)
	if s.URL != "https://"+l.Addr().String() {
		t.Errorf("URL %s, want that of the listener", s.URL)
	}
	var out, errs strings.Builder
	if code := run(t.Context(), []string{"ops", "ls", "--url", s.URL, "--service-ca-file", c.TLS.CertFile},
		strings.NewReader(""), &out, &errs); code != 0 {
		t.Errorf("ops ls: exit code %d: %s", code, errs.String())
	}
	if code := run(t.Context(), []string{"ops", "ls", "--url", s.URL}, strings.NewReader(""), &out, &errs); code != console.ExitFailed {
		t.Errorf("without the authority: exit code %d, want %d", code, console.ExitFailed)
	}
}

func selfSigned(t *testing.T) config.TLS {
	t.Helper()
	cert, key := writtest.Certificate(t)
	return config.TLS{CertFile: cert, KeyFile: key}
}

// TestServiceScript runs testdata/service/*.txtar: the service as people run
// it, on a simulated cluster.
//
// Beside the commands of testscript, cluster, and those in script_service_test.go, there are:
//
//	await FILE REGEXP    wait until a file is there and its text matches
//	grepenv VAR FILE RE  set an environment variable to what the first group matches
//	sim METHOD PATH FILE send the simulator's own interface, below /sim, a file
//	eventually RE CMD... run a command again and again until its output matches
//	account EFFECT...    as in TestClassScript
//	backup VMID STORAGE VAR
//	                     as in TestClassScript
//	settings VMID FILE   write a guest's notes, protection and configuration to a file
//	tool METHOD PATH FORM
//	                     call the API of Proxmox VE through $GATEWAY
//	printed PAGE HEADING FILE
//	                     write the commands below a heading of a page in docs to a
//	                     file; the process whose id is in the file pid ends with the
//	                     script
func TestServiceScript(t *testing.T) {
	t.Parallel()
	runServiceScripts(t, "*")
}

// TestLongScript runs further cases of features that TestServiceScript already covers.
func TestLongScript(t *testing.T) {
	t.Parallel()
	runServiceScripts(t, "long/*")
}

// findScripts returns the scripts in a folder of testdata whose names match the patterns.
func findScripts(t *testing.T, dir string, patterns []string) (scripts []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := filepath.Glob(filepath.Join("testdata", dir, pattern+".txtar"))
		if len(found) == 0 {
			t.Fatalf("no script matches %s: %v", pattern, err)
		}
		scripts = append(scripts, found...)
	}
	return scripts
}

func runServiceScripts(t *testing.T, patterns ...string) {
	t.Helper()
	must(t, requireTools("ssh-keygen", "tar", "curl"))
	testscript.Run(t, testscript.Params{
		Files:               findScripts(t, "service", patterns),
		Condition:           scriptCondition,
		Setup:               briefCommandsBy(t, os.Getenv(plainVariable)),
		UpdateScripts:       golden.Updating(),
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Cmds:                serviceCommands(),
	})
}

// serviceCommands are the commands of scripts in which a service runs.
func serviceCommands() map[string]func(*testscript.TestScript, bool, []string) {
	return map[string]func(*testscript.TestScript, bool, []string){
		"cluster":    scriptCluster,
		"start":      scriptStart,
		"end":        scriptEnd,
		"await":      scriptAwait,
		"hangup":     scriptHangup,
		"grepenv":    scriptGrepEnv,
		"sim":        scriptSim,
		"eventually": scriptEventually,
		"account":    scriptAccount,
		"backup":     scriptBackup,
		"settings":   scriptSettings,
		"printed":    scriptPrinted,
		"tool":       scriptTool,
	}
}

func scriptSettings(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: settings VMID FILE")
	}
	var guests []pvesim.Guest
	ts.Check(json.Unmarshal(askSim(ts, http.MethodGet, "/guests", ""), &guests))
	for _, g := range guests {
		if strconv.Itoa(g.VMID) == args[0] {
			ts.Check(os.WriteFile(ts.MkAbs(args[1]),
				fmt.Appendf(nil, "notes %q\nprotected %t\n%q\n", g.Description, g.Protection, g.Config), 0o600))
			return
		}
	}
	ts.Fatalf("the cluster has no guest %s", args[0])
}

// plainVariable names a writ that was built without the race detector.
const plainVariable = "WRIT_TEST_PLAIN"

// briefCommandsBy makes scripts run by another program what does one thing and ends. The
// race detector makes each start of a program slow, and has little to find there: it is
// services in which goroutines share memory.
func briefCommandsBy(t *testing.T, plain string) func(*testscript.Env) error {
	t.Helper()
	if plain == "" {
		return func(env *testscript.Env) error {
			startCheaply(env)
			allowServices(env)
			return nil
		}
	}
	own, err := exec.LookPath("writ")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	text := fmt.Sprintf("#!/bin/sh\ncase $1 in\nserve | pvesim) exec '%s' \"$@\" ;;\n*) exec '%s' \"$@\" ;;\nesac\n", own, plain)
	if err := os.WriteFile(filepath.Join(dir, "writ"), []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return func(env *testscript.Env) error {
		startCheaply(env)
		allowServices(env)
		env.Setenv("PATH", dir+string(filepath.ListSeparator)+env.Getenv("PATH"))
		return nil
	}
}

// scriptAwait looks at the file again and again: another process writes it.
func scriptAwait(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: await FILE REGEXP")
	}
	re := regexp.MustCompile("(?m)" + args[1])
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(30 * time.Second); ; <-tick.C {
		text, err := os.ReadFile(ts.MkAbs(args[0]))
		if err == nil && re.Match(text) {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("%s never came to match %s; it holds:\n%s", args[0], args[1], text)
		}
	}
}

func scriptGrepEnv(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: grepenv VAR FILE REGEXP")
	}
	m := regexp.MustCompile("(?m)" + args[2]).FindStringSubmatch(ts.ReadFile(args[1]))
	if len(m) != 2 {
		ts.Fatalf("%s does not match %s", args[1], args[2])
	}
	ts.Setenv(args[0], strings.TrimSpace(m[1]))
}

func scriptSim(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: sim METHOD PATH FILE")
	}
	askSim(ts, args[0], args[1], ts.ReadFile(args[2]))
}

// scriptEventually asks again and again: another process has to get there.
func scriptEventually(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: eventually REGEXP COMMAND...")
	}
	re := regexp.MustCompile("(?m)" + args[0])
	deadline := time.Now().Add(time.Minute)
	for pause := 250 * time.Millisecond; ; pause = min(pause*5/4, 2*time.Second) { // each command costs processor time
		err := ts.Exec(args[1], args[2:]...)
		out := ts.ReadFile("stdout")
		if err == nil && re.MatchString(out) {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("%q never came to match %s: %v\n%s", args[1:], args[0], err, out)
		}
		<-time.After(pause)
	}
}

func scriptTool(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 3 {
		ts.Fatalf("usage: tool METHOD PATH FORM")
	}
	r, err := http.NewRequestWithContext(context.Background(), args[0],
		ts.Getenv("GATEWAY")+"/api2/json"+args[1], strings.NewReader(args[2]))
	ts.Check(err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Authorization", "PVEAPIToken="+ts.Getenv("SIM_TOKEN_ID")+"="+strings.TrimSpace(ts.ReadFile(ts.Getenv("SIM_SECRET_FILE"))))
	resp, err := writtest.Client.Do(r)
	ts.Check(err)
	resp.Body.Close()
	if refused := resp.StatusCode > 299; refused != neg {
		ts.Fatalf("%q: %s", args, resp.Status)
	}
}

// scriptPrinted takes what operators copy from the page, to the letter.
func scriptPrinted(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: printed PAGE HEADING FILE")
	}
	page, err := os.ReadFile(filepath.Join(repository, "docs", args[0]))
	ts.Check(err)
	_, section, found := strings.Cut(string(page), "# "+args[1]+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	_, commands, printed := strings.Cut(section, "```\n")
	commands, _, whole := strings.Cut(commands, "```\n")
	if !found || !printed || !whole {
		ts.Fatalf("docs/%s has no commands below %q", args[0], args[1])
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[2]), []byte(commands), 0o600))
	pid := filepath.Join(ts.Getenv("WORK"), "pid")
	ts.Defer(func() {
		data, err := os.ReadFile(pid)
		if err != nil {
			return // it was stopped
		}
		n, err := strconv.Atoi(strings.TrimSpace(string(data)))
		ts.Check(err)
		if left, err := os.FindProcess(n); err == nil {
			_ = left.Kill()
		}
	})
}
