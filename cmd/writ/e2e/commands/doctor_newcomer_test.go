//go:build slow || long

package commands

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

// newNewcomer returns a world right after writ init: the host is reachable, but has nothing of
// writ.
func newNewcomer(t *testing.T) *servicetest.World {
	t.Helper()
	w := newDoctorWorld(t)
	for _, key := range []string{"TOKEN_ID", "TOKEN_SECRET_FILE", "ROLE_PREFIX", "USER", "PASSWORD_FILE"} {
		must(w.T, os.Unsetenv("WRIT_HOST_PROXMOX_"+key)) // set back when the test ends, as it was set by it
	}
	return w
}

// addInstallation creates a second ledger for the same cluster, like a second writ init.
func addInstallation(w *servicetest.World, flags ...string) *servicetest.World {
	w.T.Helper()
	o := w.AddMachine("o")
	outputOf(o.T, console.ExitOK, append([]string{"init", o.Dir()}, flags...)...)
	policy, err := os.ReadFile(w.Path("policy.yaml"))
	must(w.T, err)
	writeIn(o, "policy.yaml", string(policy))
	return o
}

// obeyDoctor does what doctor says: the commands, and what they show or ask for goes into the
// files that the configuration names.
func obeyDoctor(w *servicetest.World, d doctor.Diagnosis) {
	w.T.Helper()
	for _, line := range d.Commands {
		secret, err := pveumtest.Run(w.Sim, line, doctorPassword)
		if d.FromNothing && err != nil && strings.Contains(err.Error(), "already exists") {
			continue // as is said there
		}
		must(w.T, err)
		if secret != "" {
			writeIn(w, "proxmox-token-secret", secret+"\n")
		}
		if strings.HasPrefix(line, "pveum passwd") {
			writeIn(w, "proxmox-password", doctorPassword+"\n")
		}
	}
}

func has(d doctor.Diagnosis, check string, state doctor.State, says ...string) bool {
	return slices.ContainsFunc(d.Checks, func(f doctor.Finding) bool {
		return f.Check == check && f.State == state && !slices.ContainsFunc(says, func(s string) bool {
			return !strings.Contains(f.Found+"\n"+f.Remedy, s)
		})
	})
}

// Following doctor's advice after writ init leads to a working service, and never sends an invalid
// secret.
func TestDoctorGuidesSetup(t *testing.T) {
	w := newNewcomer(t)
	allows, err := os.ReadFile(w.Path("policy.yaml"))
	must(w.T, err)
	writeIn(w, "policy.yaml", "version: 1\npeople: {}\nroles: {}\n")
	before := len(w.Sim.Requests())
	first := examine(w, console.ExitFailed)
	if sent := w.Sim.Requests()[before:]; len(sent) > 0 {
		t.Errorf("without secrets: got %+v sent, want nothing", sent)
	}
	if !has(first, "secrets", doctor.Fail, pvehost.TokenFileKey, "no such file", "pveum user token remove writ@pve look-") ||
		!has(first, "secrets", doctor.Fail, pvehost.PasswordFileKey,
			"no such file", "pveum passwd writ-", "To go without a service user") ||
		!has(first, "api", doctor.OK, "can be reached") {
		t.Errorf("without secrets: got %+v, want both files named, and the host reachable", rest(first))
	}
	text := outputOf(w.T, console.ExitFailed, "doctor", "--config", w.Path(config.FileName))
	const lead = "They only let writ read the host, because the policy allows nothing yet.\n" +
		"They assume that the host isn't set up for writ.\n\n  pveum role add Writ-"
	if !strings.Contains(text, lead) ||
		!strings.Contains(text, "Run this again once the policy allows something") ||
		strings.Contains(text, "another ledger uses this cluster") {
		t.Errorf("got\n%s\nwant commands, and for what they are", text)
	}
	obeyDoctor(w, first)
	if d := examine(w, console.ExitOK); len(d.Commands) > 0 {
		t.Errorf("with users, tokens and a policy that allows nothing: got %q to do, want nothing", d.Commands)
	}
	writeIn(w, "policy.yaml", string(allows))
	obeyDoctor(w, examine(w, console.ExitFailed))
	if d := examine(w, console.ExitOK); len(rest(d)) > 0 || len(d.Commands) > 0 {
		t.Errorf("in the end: got %+v and %q, want all well and nothing to do", rest(d), d.Commands)
	}
}

// doctor explains why the host can't be read, and continues. It only prints commands if users and
// secrets are missing: run because a node is down, they would lock the service out.
func TestDoctorWithoutHost(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(w *servicetest.World)
		check string
		says  []string
		setup bool // users and secrets have to be made
	}{
		"no token secret": {
			func(w *servicetest.World) { must(w.T, os.Remove(w.Path("proxmox-token-secret"))) },
			"secrets",
			[]string{pvehost.TokenFileKey, "no such file", "which the host shows once"},
			true,
		},
		"the whole table in place of the secret": {
			func(w *servicetest.World) {
				writeIn(w, "proxmox-token-secret", "│ value │ 0badbeef-0000-4000-8000-000000000000 │\n")
			},
			"secrets",
			[]string{pvehost.TokenFileKey, "more than a token's secret"},
			true,
		},
		"no password": {
			func(w *servicetest.World) { must(w.T, os.Remove(w.Path("proxmox-password"))) },
			"secrets",
			[]string{pvehost.PasswordFileKey, "no such file", "pveum passwd"},
			false,
		},
		"no password of root@pam": {
			func(w *servicetest.World) { w.T.Setenv("WRIT_HOST_PROXMOX_WIPE_PASSWORD_FILE", w.Path("nowhere")) },
			"secrets",
			[]string{pvehost.WipeFileKey, "no such file", "to go without"},
			false,
		},
		"no authority": {
			func(w *servicetest.World) { w.T.Setenv("WRIT_HOST_PROXMOX_CA_FILE", w.Path("nowhere")) },
			"secrets",
			[]string{pvehost.CAFileKey, "no such file", "/etc/pve/pve-root-ca.pem"},
			false,
		},
		"an authority that the system does not know": {
			func(w *servicetest.World) { must(w.T, os.Unsetenv("WRIT_HOST_PROXMOX_CA_FILE")) },
			"api",
			[]string{"unknown authority", "pvenode cert info", "/etc/pve/pve-root-ca.pem"},
			false,
		},
		"another fingerprint": {
			func(w *servicetest.World) {
				must(w.T, os.Unsetenv("WRIT_HOST_PROXMOX_CA_FILE"))
				w.T.Setenv("WRIT_HOST_PROXMOX_FINGERPRINTS", `["`+strings.Repeat("00:", 31)+`00"]`)
			},
			"api",
			[]string{"has the fingerprint", "pvenode cert info"},
			false,
		},
		"no host at the address": {
			func(w *servicetest.World) {
				w.T.Setenv("WRIT_HOST_PROXMOX_URL", "https://127.0.0.1:1")
				w.T.Setenv("WRIT_HOST_PROXMOX_NODES", "{pve1: 'https://127.0.0.1:1', pve2: 'https://127.0.0.1:1'}")
			},
			"api",
			[]string{"connection refused", "correct host.proxmox.url"},
			false,
		},
		"a host only at the nodes' addresses": {
			func(w *servicetest.World) { w.T.Setenv("WRIT_HOST_PROXMOX_URL", "https://127.0.0.1:1") },
			"fallback",
			[]string{"using the fallback node pve1", "connection refused", "correct host.proxmox.url"},
			false,
		},
		"a token that the host does not know": {
			func(w *servicetest.World) {
				writeIn(w, "proxmox-token-secret", "0badbeef-0000-4000-8000-000000000000\n")
			},
			"api",
			[]string{"401", "rejects the API token"},
			true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newNewcomer(t)
			obeyDoctor(w, examine(w, console.ExitFailed))
			examine(w, console.ExitOK)
			c.spoil(w)
			d := examine(w, console.ExitFailed)
			if !has(d, c.check, doctor.Fail, c.says...) || !has(d, "policy", doctor.OK) || !has(d, "ledger", doctor.OK) {
				t.Errorf("got %+v, want %s to say %q, and the rest to be looked at", rest(d), c.check, c.says)
			}
			if (len(d.Commands) > 0) != c.setup {
				t.Errorf("got the commands %q; users and secrets have to be made: %t", d.Commands, c.setup)
			}
			if slices.ContainsFunc(d.Commands, func(line string) bool { return strings.HasPrefix(line, "pveum passwd") }) {
				t.Errorf("got the commands %q, one of which takes away the password that the service has", d.Commands)
			}
		})
	}
}

func TestDoctorCreatesUserForExistingPassword(t *testing.T) {
	w := newNewcomer(t)
	writeIn(w, "proxmox-password", "chosen before\n")
	d := examine(w, console.ExitFailed)
	if !slices.ContainsFunc(d.Commands, func(line string) bool { return strings.HasPrefix(line, "pveum passwd") }) {
		t.Errorf("got the commands %q, want one that sets the password", d.Commands)
	}
}

func TestDoctorChecksFilesForListening(t *testing.T) {
	w := newDoctorWorld(t)
	setUpByDoctor(w)
	for name, c := range map[string]struct {
		environ map[string]string
		says    string
	}{
		"a certificate": {map[string]string{"TLS_CERT_FILE": "none", "TLS_KEY_FILE": "none"}, "tls: "},
		"a password of subscribers": {
			map[string]string{
				"SERVE_EVENTS_LISTEN": "127.0.0.1:0", "SERVE_EVENTS_USER": "s", "SERVE_EVENTS_PASSWORD_FILE": "none",
			}, "serve.events_password_file: ",
		},
		"a tokens file that is none": {map[string]string{"TOKENS_FILE": "policy.yaml"}, "tokens_file: "},
	} {
		t.Run(name, func(t *testing.T) {
			for key, value := range c.environ {
				t.Setenv(config.EnvPrefix+key, value)
			}
			if d := examine(w, console.ExitFailed); !has(d, "listening", doctor.Fail, c.says) {
				t.Errorf("got %+v, want a mention of %s", rest(d), c.says)
			}
		})
	}
	t.Run("a tokens file that does not exist yet", func(t *testing.T) {
		t.Setenv(config.EnvPrefix+"TOKENS_FILE", "none.yaml")
		if d := examine(w, console.ExitOK); !has(d, "listening", doctor.Warn, "tokens_file: ", "none.yaml", "writ token create") {
			t.Errorf("got %+v, want a warning", rest(d))
		}
	})
}

// Ledgers on the same cluster don't change each other's rights.
func TestDoctorWithTwoLedgers(t *testing.T) {
	w := newNewcomer(t)
	o := addInstallation(w, "--shared-token") // its one token may destroy, which no token of w's may that looks
	for _, class := range []string{"guest-stop", "snapshot-rollback"} {
		for _, each := range []*servicetest.World{w, o} {
			replaceIn(each, "policy.yaml", `guest-destroy, [a-z-]+`, "guest-destroy, "+class)
		}
		for name, each := range map[string]*servicetest.World{"one": w, "the other": o} {
			if d := examine(each, console.ExitFailed); len(d.Commands) == 0 {
				t.Fatalf("%s: got nothing to do, want a host that knows nothing of it", name)
			} else {
				obeyDoctor(each, d)
			}
		}
		for name, each := range map[string]*servicetest.World{"one": w, "the other": o} {
			d := examine(each, console.ExitOK)
			if len(d.Commands) > 0 || !has(d, "least privilege", doctor.OK) {
				t.Errorf("%s: got %q to do and %+v, want that the other's commands changed nothing", name, d.Commands, rest(d))
			}
		}
	}
}

// Without role_prefix ledgers share roles. doctor doesn't change their rights, and says how to
// separate them.
func TestDoctorWithSharedRoles(t *testing.T) {
	w := newNewcomer(t)
	o := addInstallation(w, "--shared-token")
	for _, each := range []*servicetest.World{w, o} {
		replaceIn(each, config.FileName, `(?m)^    role_prefix: .*\n`, "")
	}
	obeyDoctor(w, examine(w, console.ExitFailed))
	text := outputOf(o.T, console.ExitFailed, "doctor", "--config", o.Path(config.FileName))
	if !strings.Contains(text, "If a role already exists") {
		t.Errorf("got\n%s\nwant a warning of roles that another ledger has", text)
	}
	obeyDoctor(o, examine(o, console.ExitFailed)) // who has nothing yet can't know: what is there is refused
	d := examine(o, console.ExitFailed)
	if !has(d, "roles", doctor.Warn, "WritLookGuests is given to writ@pve", "host.proxmox.role_prefix") ||
		slices.ContainsFunc(d.Commands, func(c string) bool { return strings.Contains(c, "WritLookGuests") }) {
		t.Errorf("got %+v and %q, want a mention of the role, and no command about it", rest(d), d.Commands)
	}
	if d := examine(w, console.ExitOK); len(d.Commands) > 0 {
		t.Errorf("the first: got %q to do, want nothing", d.Commands)
	}
	replaceIn(o, config.FileName, `(?m)^    token_id: `, "    role_prefix: Writ-lab2-\n$0")
	obeyDoctor(o, examine(o, console.ExitFailed))
	for name, each := range map[string]*servicetest.World{"the first": w, "the other": o} {
		if d := examine(each, console.ExitOK); len(d.Commands) > 0 || !has(d, "least privilege", doctor.OK) {
			t.Errorf("%s, parted: got %q to do and %+v, want all well", name, d.Commands, rest(d))
		}
	}
}
