//go:build slow || long

package commands

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/internal/golden"
)

const doctorPassword = "correct horse"

// newDoctorWorld returns a cluster that knows nothing of writ, and a ledger with a policy that allows some classes.
func newDoctorWorld(t *testing.T) *servicetest.World {
	t.Helper()
	site := servicetest.NewStockSite(t, pvesim.Options{Nodes: []string{"pve1", "pve2"}}, pvesim.Listen{EachNode: true})
	w, server := site.AddMachine("w"), site.Cluster
	addPastTask(w, "pve1")
	addPastTask(w, "pve2")
	outputOf(w.T, console.ExitOK, "init", "--agent", "lab", w.Dir())
	outputOf(w.T, console.ExitOK, "keygen", "--out", w.Path("alice.key"), "--person", "alice", "--no-passphrase")
	key, err := os.ReadFile(w.Path("alice.key.pub"))
	must(w.T, err)
	writeIn(w, "policy.yaml", fmt.Sprintf(`version: 1
people:
  alice:
    keys:
      - {key: %s, format: ssh}
roles:
  operator:
    holders: [alice]
    quorum: 1
    max_lifetime: 24h
    requester_counts: true
    resolve: true
    allow:
      - classes: [guest-destroy, guest-stop]
        on: {vmids: [100-199]}
      - classes: [backup-delete]
        on: {storages: [local]}
`, strings.TrimSpace(string(key))))
	writeIn(w, "ca.pem", string(server.CAPEM))
	writeIn(w, "secret", "not-yet-made")
	writeIn(w, "password", doctorPassword)
	for name, value := range map[string]string{
		"WRIT_LISTEN": "127.0.0.1:1", "WRIT_INSTANCE": "test", "WRIT_HOST_PROXMOX_URL": server.URL,
		"WRIT_HOST_PROXMOX_NODES":             fmt.Sprintf("{pve1: %q, pve2: %q}", server.URLs["pve1"], server.URLs["pve2"]),
		"WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE": w.Path("secret"), "WRIT_HOST_PROXMOX_CA_FILE": w.Path("ca.pem"),
		"WRIT_HOST_PROXMOX_TOKEN_ID": "writ@pve!writ", "WRIT_HOST_PROXMOX_ROLE_PREFIX": "Writ",
		"WRIT_HOST_PROXMOX_USER": "writ-launch@pve", "WRIT_HOST_PROXMOX_PASSWORD_FILE": w.Path("password"),
	} {
		t.Setenv(name, value)
	}
	return w
}

func writeIn(w *servicetest.World, name, text string) {
	w.T.Helper()
	must(w.T, os.WriteFile(w.Path(name), []byte(text), 0o600))
}

// replaceIn replaces what matches in a file, which must hold it.
func replaceIn(w *servicetest.World, name, what, by string) {
	w.T.Helper()
	text, err := os.ReadFile(w.Path(name))
	must(w.T, err)
	re := regexp.MustCompile(what)
	if !re.Match(text) {
		w.T.Fatalf("%s has nothing like %s:\n%s", name, what, text)
	}
	writeIn(w, name, re.ReplaceAllString(string(text), by))
}

// addPastTask lets a node have a history.
func addPastTask(w *servicetest.World, node string) {
	w.T.Helper()
	vmid, err := w.Sim.AddGuest(pvesim.Guest{Node: node})
	must(w.T, err)
	secret, err := w.Sim.AddToken("root@pam!past", pvesim.Token{})
	must(w.T, err)
	got := w.Sim.Do(w.T.Context(), pvesim.Request{
		Node: node, Method: "POST", Path: fmt.Sprintf("/api2/json/nodes/%s/qemu/%d/status/start", node, vmid.VMID),
		Header: map[string][]string{"Authorization": {"PVEAPIToken=root@pam!past=" + secret}},
	})
	if got.Status != http.StatusOK {
		w.T.Fatalf("make a past task: got %d %s", got.Status, got.Reason)
	}
}

// outputOf runs the program, checks its exit code, and returns its standard output.
func outputOf(t *testing.T, code int, args ...string) string {
	t.Helper()
	out, _ := outputsOf(t, code, args...)
	return out
}

// outputsOf also returns standard error.
func outputsOf(t *testing.T, code int, args ...string) (out, errs string) {
	t.Helper()
	var outw, errw bytes.Buffer
	if got := run(t.Context(), args, strings.NewReader(""), &outw, &errw); got != code {
		t.Fatalf("writ %s: got exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, outw.String(), errw.String())
	}
	bubbletest.Tick()
	return outw.String(), errw.String()
}

// examine runs doctor for programs.
func examine(w *servicetest.World, code int, args ...string) doctor.Diagnosis {
	w.T.Helper()
	var d doctor.Diagnosis
	before := len(w.Sim.Requests())
	defer func() {
		w.T.Helper()
		for _, q := range w.Sim.Requests()[before:] {
			if q.Method != http.MethodGet && !strings.HasSuffix(q.Path, "/access/ticket") {
				w.T.Errorf("got %s %s sent, want nothing but questions and a login", q.Method, q.Path)
			}
		}
	}()
	text := outputOf(w.T, code, append([]string{"--json", "doctor", "--config", w.Path(config.FileName)}, args...)...)
	must(w.T, json.Unmarshal([]byte(text), &d))
	if d.OK != (code == console.ExitOK) {
		w.T.Errorf("got ok %t with exit code %d", d.OK, code)
	}
	return d
}

// setUpByDoctor does what doctor says.
func setUpByDoctor(w *servicetest.World) {
	w.T.Helper()
	for _, line := range examine(w, console.ExitFailed).Commands {
		secret, err := pveumtest.Run(w.Sim, line, doctorPassword)
		must(w.T, err)
		if secret != "" {
			writeIn(w, "secret", secret)
		}
	}
}

// rest are the findings that are not well. How fast the disk is does not count.
func rest(d doctor.Diagnosis) []doctor.Finding {
	return slices.DeleteFunc(slices.Clone(d.Checks), func(f doctor.Finding) bool { return f.State == doctor.OK || f.Check == "fsync" })
}

func TestDoctorCommandsSetUpHost(t *testing.T) {
	w := newDoctorWorld(t)
	first := examine(w, console.ExitFailed)
	if !first.FromNothing || len(first.Commands) == 0 || rest(first)[0].Check != "api" {
		t.Fatalf("before: got %+v, want the API to be unusable and commands that begin with nothing", first)
	}
	setUpByDoctor(w)
	d := examine(w, console.ExitOK)
	if rest := rest(d); len(rest) > 0 || len(d.Commands) > 0 || d.FromNothing {
		t.Errorf("after: got %+v and %q, want all well and nothing to do", rest, d.Commands)
	}
	var checks []string
	for _, f := range d.Checks {
		checks = append(checks, f.Check)
	}
	want := []string{
		"api", "version", "next-id", "certificate", "certificate", "quorum", "node pve1",
		"clock of pve1", "tasks of pve1", "node pve2", "clock of pve2", "tasks of pve2",
		"credentials", "service user", "attempt roles", "privileges", "least privilege", "guests", "backups", "user.cfg",
		"policy", "keys", "ledger", "policy in force", "ledger format", "high-water mark", "disk", "fsync",
	}
	if !slices.Equal(checks, want) {
		t.Errorf("checks: got %q, want %q", checks, want)
	}
	text := outputOf(w.T, console.ExitOK, "doctor", "--config", w.Path(config.FileName))
	for _, part := range []string{
		"ok    privileges       all that is needed for guest-destroy, backup-delete, guest-stop\n",
		"0 failures.\n",
	} {
		if !strings.Contains(text, part) {
			t.Errorf("text: got\n%s\nwant it to say %q", text, part)
		}
	}
	if strings.ContainsAny(text, "\x1b\r") {
		t.Errorf("text: got colours or progress, want none where there is no terminal:\n%s", text)
	}
}

func TestDoctorFindings(t *testing.T) {
	cases := map[string]struct {
		spoil func(w *servicetest.World)
		code  int
		want  string // check, state, then parts of what is said
		says  []string
	}{
		"a privilege too little": {
			func(w *servicetest.World) {
				w.Sim.AddRole("WritServiceGuests", "VM.Allocate", "VM.Config.Options", "VM.Backup")
			},
			console.ExitFailed, "privileges fail",
			[]string{"VM.PowerMgmt on /vms for writ-launch@pve: it is missing", "guest-stop"},
		},
		"a guest that is kept from it": {
			func(w *servicetest.World) { w.Sim.Grant("/vms/100", "writ-launch@pve", "NoAccess", false) },
			console.ExitOK, "privileges warn",
			[]string{"VM.Allocate on /vms/100 for writ-launch@pve: another entry overrides it there"},
		},
		"a privilege that is wanted": {
			func(w *servicetest.World) { w.Sim.AddRole("WritServiceHere") },
			console.ExitOK, "privileges warn",
			[]string{"Sys.Syslog on / for writ-launch@pve", "every class"},
		},
		"blind to what others destroy": {
			func(w *servicetest.World) {
				writeIn(w, "policy.yaml", "version: 1\npeople: {}\nroles: {}\n")
				w.Sim.Grant("/", "writ@pve!writ", "WritLook", false)
			},
			console.ExitFailed, "privileges fail",
			[]string{"Sys.Audit on / for writ@pve!writ", "all tasks"},
		},
		"no role that settles": {
			func(w *servicetest.World) { replaceIn(w, "policy.yaml", "    resolve: true\n", "") },
			console.ExitOK, "policy warn",
			[]string{"no role can settle an op", "add resolve: true"},
		},
		"a privilege too much": {
			func(w *servicetest.World) { w.Sim.AddRole("WritLookPools", "Pool.Audit", "Pool.Allocate") },
			console.ExitOK, "least privilege warn",
			[]string{"writ@pve!writ may do more than it needs", "on /pool: Pool.Allocate"},
		},
		"an attempt's role with more": {
			func(w *servicetest.World) { w.Sim.AddRole("WritAttempt", "VM.Allocate", "VM.Audit") },
			console.ExitFailed, "attempt roles fail",
			[]string{`role WritAttempt holds ["VM.Allocate" "VM.Audit"], and must hold VM.Allocate alone`},
		},
		"another password": {
			func(w *servicetest.World) { w.Sim.SetPassword("writ-launch@pve", "battery") },
			console.ExitFailed, "service user fail",
			[]string{"log in as writ-launch@pve", "pveum passwd writ-launch@pve"},
		},
		"a foreign token of the service user": {
			func(w *servicetest.World) {
				_, err := w.Sim.AddToken("writ-launch@pve!ansible", pvesim.Token{})
				must(w.T, err)
			},
			console.ExitOK, "service user warn",
			[]string{"writ-launch@pve!ansible"},
		},
		"no quorum": {
			func(w *servicetest.World) {
				no := false
				must(w.T, w.Sim.Node("pve1", pvesim.NodeControl{Quorate: &no}))
				must(w.T, w.Sim.Node("pve2", pvesim.NodeControl{Quorate: &no}))
			},
			console.ExitFailed, "quorum fail",
			[]string{"node pve1 has no quorum"},
		},
		"a quorum that is only claimed": {
			func(w *servicetest.World) {
				must(w.T, w.Sim.Node("pve1", pvesim.NodeControl{Corosync: cluster.CorosyncStopped}))
				must(w.T, w.Sim.Node("pve2", pvesim.NodeControl{Quorate: new(false)}))
			},
			console.ExitFailed, "quorum fail",
			[]string{"node pve1 has no quorum"},
		},
		"a key that ends soon": {
			func(w *servicetest.World) {
				policy, err := os.ReadFile(w.Path("policy.yaml"))
				must(w.T, err)
				end := time.Now().Add(48 * time.Hour).UTC().Format(time.RFC3339)
				writeIn(w, "policy.yaml", strings.Replace(string(policy), "format: ssh", "format: ssh, not_after: "+end, 1))
			},
			console.ExitOK, "keys warn",
			[]string{"of alice counts only until"},
		},
		"a role without enough valid keys": {
			func(w *servicetest.World) {
				policy, err := os.ReadFile(w.Path("policy.yaml"))
				must(w.T, err)
				writeIn(w, "policy.yaml", strings.Replace(string(policy), "format: ssh", "format: ssh, revoked_at: 2026-01-01T00:00:00Z", 1))
			},
			console.ExitFailed, "keys fail",
			[]string{"role operator requires 1 person, but none"},
		},
		"a policy that can't be meant": {
			func(w *servicetest.World) { writeIn(w, "policy.yaml", "version: 2\n") },
			console.ExitFailed, "policy fail",
			[]string{"policy.yaml"},
		},
		"no high-water mark": {
			func(w *servicetest.World) { must(w.T, os.Remove(config.DefaultHighWater(w.Path(config.LedgerFolder)))) },
			console.ExitFailed, "high-water mark fail",
			[]string{"is missing: nothing is launched"},
		},
		"a ledger that is not there": {
			func(w *servicetest.World) { must(w.T, os.RemoveAll(w.Path(config.LedgerFolder))) },
			console.ExitFailed, "ledger fail",
			[]string{"no service answers for it"},
		},
		"no service user": {
			func(w *servicetest.World) {
				must(w.T, os.Unsetenv("WRIT_HOST_PROXMOX_USER")) // set back when the test ends, as it was set by it
				must(w.T, os.Unsetenv("WRIT_HOST_PROXMOX_PASSWORD_FILE"))
				replaceIn(w, config.FileName, `(?m)^    (user|password_file): .*\n`, "")
			},
			console.ExitFailed, "credentials warn",
			[]string{"can't be voided"},
		},
		"a collector that refuses": {
			func(w *servicetest.World) {
				collector := httptest.NewServer(http.NotFoundHandler())
				w.T.Cleanup(collector.Close)
				w.T.Setenv("WRIT_TRACING_ENDPOINT", collector.URL)
			},
			console.ExitOK, "traces warn",
			[]string{"/v1/traces: 404 Not Found"},
		},
		"no headers for the collector": {
			func(w *servicetest.World) {
				w.T.Setenv("WRIT_TRACING_ENDPOINT", "http://127.0.0.1:1")
				w.T.Setenv("WRIT_TRACING_HEADERS_FILE", w.Path("none"))
			},
			console.ExitFailed, "traces fail",
			[]string{"tracing.headers_file"},
		},
		"a node without a URL": {
			func(w *servicetest.World) { w.T.Setenv("WRIT_HOST_PROXMOX_NODES", "{}") },
			console.ExitOK, "node pve2 warn",
			[]string{"a lost call there is harmless"},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newDoctorWorld(t)
			setUpByDoctor(w)
			c.spoil(w)
			d := examine(w, c.code)
			if strings.HasPrefix(c.want, "policy") && len(d.Commands) > 0 {
				t.Errorf("commands: got %q, want none that would take away what is there", d.Commands)
			}
			for _, f := range d.Checks {
				text := f.Found + f.Remedy
				if f.Check+" "+string(f.State) == c.want &&
					!slices.ContainsFunc(c.says, func(s string) bool { return !strings.Contains(text, s) }) {
					return
				}
			}
			t.Errorf("got %+v, want %s with %q", rest(d), c.want, c.says)
		})
	}
}

// The commands change nothing but what is missing or excessive.
func TestDoctorCommandsRepairHost(t *testing.T) {
	w := newDoctorWorld(t)
	setUpByDoctor(w)
	w.Sim.AddRole("WritAttempt-VM.PowerMgmt", "VM.PowerMgmt", "VM.Allocate")
	w.Sim.Grant("/", "writ-launch@pve", "Administrator", true)
	w.Sim.Revoke("/storage", "writ@pve!writ")
	replaceIn(w, "policy.yaml", `on: {vmids: `, "undo: 14d\n        on: {vmids: ")
	replaceIn(w, "policy.yaml", "    quorum: ", "    unfreeze: true\n    quorum: ")
	d := examine(w, console.ExitFailed)
	want := []string{
		"pveum role add WritAttempt-VM.Config.Options --privs 'VM.Config.Options'", // to put guests into the recycle bin
		"pveum role modify WritAttempt-VM.PowerMgmt --privs 'VM.PowerMgmt'",
		"pveum role modify WritServiceStorages --privs 'Datastore.Allocate Datastore.AllocateSpace Datastore.Audit'", // to pin their backups
		"pveum acl modify /storage --tokens 'writ@pve!writ' --roles WritLookStorages --propagate 1",
		"pveum acl delete / --users writ-launch@pve --roles Administrator",
	}
	if !slices.Equal(d.Commands, want) || d.FromNothing {
		t.Errorf("commands: got %q, want %q", d.Commands, want)
	}
	setUpByDoctor(w)
	if d := examine(w, console.ExitOK); len(rest(d)) > 0 {
		t.Errorf("after: got %+v, want all well", rest(d))
	}
}

// doctor asks a running service. Otherwise it opens the ledger without changing it.
func TestDoctorWithRunningService(t *testing.T) {
	w := newDoctorWorld(t)
	setUpByDoctor(w)
	t.Setenv("WRIT_LISTEN", "127.0.0.1:0")
	c, err := config.Load(w.Path(config.FileName), os.Environ())
	must(w.T, err)
	s, err := start(t, c, nil)
	must(w.T, err)
	findCheck := func(d doctor.Diagnosis, check string) doctor.Finding {
		i := slices.IndexFunc(d.Checks, func(f doctor.Finding) bool { return f.Check == check })
		if i < 0 {
			t.Fatalf("no check %q in %+v", check, d.Checks)
		}
		return d.Checks[i]
	}
	find := func(d doctor.Diagnosis) doctor.Finding { return findCheck(d, "ledger") }
	if f := find(examine(w, console.ExitOK, "--url", s.URL)); f.State != doctor.OK ||
		!strings.Contains(f.Found, "held by the service at "+s.URL) {
		t.Errorf("while it runs: got %+v, want the service's word", f)
	}
	if f := find(examine(w, console.ExitOK)); f.State != doctor.OK {
		t.Errorf("through the socket: got %+v, want the service's word", f)
	}
	must(w.T, os.Remove(c.SocketPath()))
	if f := find(examine(w, console.ExitFailed)); f.State != doctor.Fail || !strings.Contains(f.Remedy, "--url") {
		t.Errorf("without a known address: got %+v, want a mention of --url", f)
	}

	original, err := os.ReadFile(w.Path("policy.yaml"))
	must(w.T, err)
	replaceIn(w, "policy.yaml", `max_lifetime: 24h`, "max_lifetime: 12h")
	if f := findCheck(examine(w, console.ExitOK, "--url", s.URL), "policy in force"); f.State != doctor.Warn ||
		!strings.Contains(f.Remedy, "reload") {
		t.Errorf("after a change of the policy file: got %+v, want a warning that it isn't in force", f)
	}
	writeIn(w, "policy.yaml", string(original))

	unready := httptest.NewServer(http.HandlerFunc(func(res http.ResponseWriter, _ *http.Request) {
		res.WriteHeader(http.StatusServiceUnavailable)
		_, _ = res.Write([]byte(`{"ready": false, "checks": {"host": "failing", "ledger": "ok"}}`))
	}))
	defer unready.Close()
	d := examine(w, console.ExitFailed, "--url", unready.URL)
	if f := findCheck(d, "service"); f.State != doctor.Fail || !strings.Contains(f.Found, "host: failing") || find(d).State != doctor.OK {
		t.Errorf("without the host: got %+v and %+v, want the ledger not to be blamed", f, find(d))
	}
	stop(t, s)
	d = examine(w, console.ExitOK)
	if f := find(d); f.State != doctor.OK || len(rest(d)) > 0 {
		t.Errorf("once it has ended: got %+v, %+v, want all well", f, rest(d))
	}
	sitetest.LedgerIsFree(t, c.Store.Embedded.Path)
}

func TestDoctorBypass(t *testing.T) {
	w := newDoctorWorld(t)
	setUpByDoctor(w)
	w.Sim.AddUser("alice@pam", "", "admins")
	w.Sim.Grant("/", "@admins", "PVEAdmin", true)
	w.Sim.AddUser("bob@pve", "")
	w.Sim.DisableUser("bob@pve", true)
	w.Sim.Grant("/vms", "bob@pve", "PVEVMAdmin", true)
	w.Sim.Grant("/vms/100", "bob@pve", "NoAccess", false)
	_, err := w.Sim.AddToken("alice@pam!ci", pvesim.Token{Expire: time.Date(2099, 1, 2, 3, 4, 5, 0, time.UTC).Unix()})
	must(w.T, err)
	// The rules of a node come before the cluster's.
	w.Sim.AddUser("net@pve", "")
	w.Sim.AddRole("Network", "Sys.Modify")
	w.Sim.Grant("/nodes/pve1", "net@pve", "Network", true)
	_, err = w.Sim.AddToken("net@pve!powerless", pvesim.Token{Privsep: true})
	must(w.T, err)
	got := outputOf(w.T, console.ExitOK, "doctor", "--bypass", "--emergency", "192.0.2.10", "--config", w.Path(config.FileName))
	golden.Compare(t, "testdata/doctor-bypass.txt", got)

	// A token of which writ alone has the secret is no way around it, unless its holder can
	// make another one.
	w.Sim.AddUser("tf@pve", "")
	w.Sim.AddRole("Destroy", "VM.Allocate")
	w.Sim.Grant("/vms", "tf@pve", "Destroy", true)
	for name, id := range map[string]string{"terraform": "tf@pve!ci", "admin": "alice@pam!ci"} {
		secret, err := w.Sim.AddToken(id, pvesim.Token{})
		must(w.T, err)
		must(w.T, os.WriteFile(w.Path("ci.secret"), []byte(secret), 0o600))
		outputOf(w.T, console.ExitOK, "gateway", "client", "add", name, "--credential", id,
			"--secret-file", w.Path("ci.secret"), "--config", w.Path(config.FileName))
	}
	got = outputOf(w.T, console.ExitOK, "doctor", "--bypass", "--config", w.Path(config.FileName))
	for text, want := range map[string]bool{
		"only writ has its secret: client terraform": true, "token modify tf@pve ci": false,
		"only writ has its secret: client admin": true, "token modify alice@pam ci": true,
	} {
		if strings.Contains(got, text) != want {
			t.Errorf("%q: want %t in\n%s", text, want, got)
		}
	}

	// A token that sees less says so, and the exit code does.
	w.Sim.Revoke("/", "writ@pve!writ")
	got = outputOf(w.T, console.ExitFailed, "doctor", "--bypass", "--config", w.Path(config.FileName))
	if !strings.Contains(got,
		"not complete: the access control list: token writ@pve!writ sees only its own entries, give it Sys.Audit on /access\n") {
		t.Errorf("got\n%s\nwant it to say what is missing", got)
	}
}

func TestDoctorChecksUserConfig(t *testing.T) {
	for name, c := range map[string]struct {
		free, code int
		state      doctor.State
		says       string
	}{
		"half full":   {400_000, console.ExitOK, doctor.Warn, "launching stops"},
		"nearly full": {200_000, console.ExitFailed, doctor.Fail, "nothing is launched"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDoctorWorld(t)
			setUpByDoctor(w)
			w.Sim.FillUserConfig(c.free)
			rest := rest(examine(w, c.code))
			if len(rest) != 1 || rest[0].Check != "user.cfg" || rest[0].State != c.state ||
				!strings.Contains(rest[0].Found, c.says) || !strings.Contains(rest[0].Remedy, "pveum") {
				t.Errorf("got %+v, want %s of user.cfg that says %q", rest, c.state, c.says)
			}
		})
	}
}
