//go:build slow || long

package commands

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/internal/porttest"
)

// prepare runs the script of the service prepare, with the stage's folder as the clone.
func (s *stage) prepare(environ ...string) (said string, err error) {
	s.t.Helper()
	service, mounts := s.file.Services["prepare"], s.t.TempDir()
	must(s.t, os.MkdirAll(s.path("secrets"), 0o700)) // as Docker does
	for _, m := range service.Volumes {
		must(s.t, os.Symlink(s.here(service).Replace(m.Target), filepath.Join(mounts, filepath.Base(m.Target))))
	}
	cmd := exec.Command("sh", "clone/packaging/compose-prepare.sh")
	cmd.Dir, cmd.Env = mounts, append(environ, "PATH="+os.Getenv("PATH"), "STACK_PROJECT="+service.Environment["STACK_PROJECT"])
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// mustPrepare checks the kind of stack, and returns the database's password.
func (s *stage) mustPrepare(kind string, environ ...string) (password string) {
	s.t.Helper()
	if said, err := s.prepare(environ...); err != nil || read(s.t, s.path("volumes/writ-secrets/kind")) != kind+"\n" {
		s.t.Fatalf("want a %s stack, got %v\n%s", kind, err, said)
	}
	return strings.TrimSpace(read(s.t, s.path("volumes/eventstore-secrets/eventstore-admin-password")))
}

// databaseSettings runs a database's entrypoint beside a server of that name, which only prints its environment.
func (s *stage) databaseSettings(name, server string) map[string]string {
	s.t.Helper()
	service := s.file.Services[name]
	printEnvironment, err := filepath.Abs("testdata/print-environment")
	must(s.t, err)
	s.moved["/opt/kurrentdb"] = s.t.TempDir()
	must(s.t, os.Symlink(printEnvironment, filepath.Join(s.moved["/opt/kurrentdb"], server)))
	cmd := exec.Command("sh", "-ec", s.here(service).Replace(strings.ReplaceAll(service.Entrypoint[2], "$$", "$")))
	cmd.Env = append(s.command(name, nil, "KURRENTDB_DB=/var/lib/kurrentdb").Env, "PATH="+os.Getenv("PATH"))
	out, err := cmd.Output()
	must(s.t, err)
	env := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		env[strings.TrimPrefix(key, "KURRENTDB_")] = value
	}
	return env
}

// startDatabase starts writ's own event store with the settings of the service eventstore.
func (s *stage) startDatabase() (projections string, stop func()) {
	s.t.Helper()
	env := s.databaseSettings("eventstore", "kurrentd")
	projections = env["RUN_PROJECTIONS"] + " " + env["START_STANDARD_PROJECTIONS"]
	database, stop := startEventstore(s.t, "--store", env["DB"], "--create", "--writable",
		"--tls-cert", env["CERTIFICATE_FILE"], "--tls-key", env["CERTIFICATE_PRIVATE_KEY_FILE"],
		"--user", "admin", "--password-file", writtest.File(s.t, "password", env["DEFAULT_ADMIN_PASSWORD"]))
	s.moved["eventstore:2113"] = strings.TrimSuffix(strings.TrimPrefix(database.URL, "esdb://"), "?tls=true")
	return strings.TrimSpace(projections), stop
}

func TestComposeStartsDatabaseUnderEitherName(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	want := strings.TrimSpace(read(t, s.path("secrets/eventstore-admin-password")))
	for _, service := range []string{"eventstore", "node1"} {
		for _, server := range []string{"kurrentd", "KurrentDB"} {
			if got := s.databaseSettings(service, server)["DEFAULT_ADMIN_PASSWORD"]; got != want {
				t.Errorf("%s starts %s with the password %q, want %q", service, server, got, want)
			}
		}
	}
}

func TestComposeInstallationNeverGetsNewSecrets(t *testing.T) {
	t.Parallel()
	const selectProfile, removeSimulator = "select the profile", "docker volume rm writ_simulator writ_simulator-data\n"
	for trace, advice := range map[string]string{
		"secrets/.gitignore": selectProfile, "secrets/ca.crt": selectProfile, "site/policy.yaml": selectProfile, "writ.env": selectProfile,
		"volumes/writ/writ.yaml": "another clone", "volumes/eventstore-data/writer.chk": "another clone",
		"volumes/generated-secrets/guided/ca.crt": "Restore the volume writ_generated-secrets",
		"volumes/simulator/writ.yaml":             removeSimulator, "volumes/simulator-data/writer.chk": removeSimulator,
	} {
		s := newClone(t)
		must(t, os.MkdirAll(filepath.Dir(s.path(trace)), 0o700))
		must(t, os.WriteFile(s.path(trace), nil, 0o600))
		said, err := s.prepare()
		if err == nil || !strings.Contains(said, "eventstore-admin-password is missing") || !strings.Contains(said, advice) {
			t.Errorf("with %s: got %v, want a missing secret and %q\n%s", trace, err, advice, said)
		}
	}
}

func TestComposeInstallationOfOtherProfileNeverBecomesSimulator(t *testing.T) {
	t.Parallel()
	refuses := func(s *stage, profile string) {
		t.Helper()
		if said, err := s.prepare(); err == nil || !strings.Contains(said, "COMPOSE_PROFILES="+profile) {
			t.Errorf("got %v, want advice to select the profile %s\n%s", err, profile, said)
		}
	}
	s := newClone(t)
	must(t, os.WriteFile(s.path("shell.token"), nil, 0o600))
	refuses(s, "home")

	// Docker fills an empty volume with what the image has at its place.
	_, inImage, _ := strings.Cut(read(t, filepath.Join(repository, "Dockerfile")), "RUN mkdir -p /out")
	inImage, _, _ = strings.Cut(inImage, "\n")
	for service, profile := range map[string]string{"writ-home": "home", "writ-cluster": "cluster", "init-cluster": "cluster"} {
		s := newClone(t)
		marker := s.here(s.file.Services[service]).Replace("/var" + inImage)
		if !strings.HasPrefix(marker, s.dir) {
			t.Fatalf("no volume of %s covers %s", service, marker)
		}
		must(t, os.Mkdir(marker, 0o700))
		refuses(s, profile)
	}
}

func TestComposeNamesLostVolume(t *testing.T) {
	t.Parallel()
	const removeSimulator = "docker volume rm writ_simulator writ_simulator-data\n"
	for _, c := range []struct {
		kind, simulator, volume      string
		commands                     []string
		withoutLedger, withoutConfig string
	}{
		{"simulated", "yes", "simulator", []string{"serve"}, removeSimulator, removeSimulator},
		{"guided", "no", "writ", []string{"serve", "setup"}, "Restore the volume writ_eventstore-data", "Restore the volume writ_writ."},
	} {
		t.Run(c.kind, func(t *testing.T) {
			s := newClone(t)
			s.mustPrepare(c.kind, "SIMULATOR="+c.simulator)
			_, stop := s.startDatabase()
			defer stop()
			wantAdvice := func(advice string) {
				t.Helper()
				for _, command := range c.commands {
					said, err := s.command("writ", []string{command}).CombinedOutput()
					if err == nil || !strings.Contains(string(said), advice) {
						t.Errorf("writ %s: got %v, want %q\n%s", command, err, advice, said)
					}
					if c.kind == "guided" && strings.Contains(string(said), "volume rm") {
						t.Errorf("writ %s suggests deleting real data:\n%s", command, said)
					}
				}
			}
			configFile := s.path("volumes/" + c.volume + "/writ.yaml")
			must(t, os.WriteFile(configFile, nil, 0o600))
			wantAdvice(c.withoutLedger)

			must(t, os.Remove(configFile))
			s.run("writ", []string{
				"init", "--eventstoredb=kurrentdb://eventstore:2113?tlsCAFile=/run/stack/ca.crt",
				"--eventstoredb-username=admin", "--eventstoredb-password-file=/run/stack/" + c.kind + "-password",
			})
			must(t, os.Remove(configFile))
			wantAdvice(c.withoutConfig)
		})
	}
}

func TestComposeRenewsCertificatesAndKeepsPassword(t *testing.T) {
	t.Parallel()
	s := newClone(t)
	password := s.mustPrepare("guided", "SIMULATOR=no")
	oldAuthority := read(t, s.path("volumes/writ-secrets/ca.crt"))

	if s.mustPrepare("guided", "RENEW=yes") != password {
		t.Error("the database's password has changed")
	}

	authority, roots := read(t, s.path("volumes/writ-secrets/ca.crt")), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority))
	pair, err := tls.LoadX509KeyPair(s.path("volumes/eventstore-secrets/node.crt"), s.path("volumes/eventstore-secrets/node.key"))
	must(t, err)
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "eventstore"}); err != nil || authority == oldAuthority {
		t.Errorf("got %v, want a certificate from a new authority that writ trusts", err)
	}
}

func TestComposeInstallationKeepsItsDatabase(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	must(t, os.Remove(s.path("secrets/writ.key")))
	must(t, os.Symlink("/outside/of/the/container", s.path("secrets/writ.key")))
	said, err := s.prepare("SIMULATOR=no")
	if copies, _ := filepath.Glob(s.path("volumes/*-secrets/*")); err != nil || len(copies) > 0 {
		t.Errorf("got %v and the files %v, want no new or copied secret\n%s", err, copies, said)
	}
	projections, stop := s.startDatabase()
	defer stop()
	if data, _ := os.ReadDir(s.path("volumes/eventstore-data")); projections != "None" || len(data) == 0 {
		t.Errorf("got the projections %q, and %d files in the old volume", projections, len(data))
	}
}

func TestComposeGoesFromSimulatorToRealHost(t *testing.T) {
	t.Parallel()
	s := newClone(t)
	for _, address := range []string{"0.0.0.0:7420", "0.0.0.0:7423", "0.0.0.0:7424", "127.0.0.1:7425"} {
		s.moved[address] = porttest.Free(t)
	}
	expect := func(said string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if !strings.Contains(said, text) {
				t.Errorf("want %q in:\n%s", text, said)
			}
		}
	}
	refuses := func(why, command string, environ ...string) {
		t.Helper()
		said, err := s.command("writ", []string{command}, environ...).CombinedOutput()
		if expect(string(said), why); err == nil {
			t.Errorf("writ %s has succeeded", command)
		}
	}
	// serve checks health and the subscribers' port, and returns the log, the page and the status.
	serve := func() string {
		url, stop := s.start("writ")
		ask, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		must(t, err)
		reply, err := writtest.Client.Do(ask)
		must(t, err)
		defer reply.Body.Close()
		page, err := io.ReadAll(reply.Body)
		must(t, err)
		s.run("writ", s.file.Services["writ"].Healthcheck.Test[2:])
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(read(t, s.path("volumes/writ-secrets/ca.crt"))))
		dialer := tls.Dialer{Config: &tls.Config{RootCAs: roots, ServerName: "localhost", NextProtos: []string{"h2"}}}
		subscriber, err := dialer.DialContext(t.Context(), "tcp", s.moved["0.0.0.0:7423"])
		must(t, err)
		must(t, subscriber.Close())
		status, _ := s.command("writ", []string{"status"}).Output() // exits with 1 if anything needs attention
		stop()
		return s.log.String() + string(page) + string(status)
	}
	expectQuietStart := func() {
		t.Helper()
		if log, _, _ := strings.Cut(s.log.String(), "path=/v1/status"); strings.Contains(log, "level=WARN") {
			t.Errorf("a new stack logs a warning:\n%s", log)
		}
		expect(s.log.String(), "docker compose exec writ writ token create ")
	}
	must(t, os.MkdirAll(s.path("secrets/ca.crt"), 0o700)) // Docker creates it for the mount

	simulated := s.mustPrepare("simulated")
	projections, stop := s.startDatabase()
	expect(projections, "System true")
	must(t, os.WriteFile(s.path("volumes/simulator/alice.key"), nil, 0o600)) // as after a kill during the first start
	for range 2 {
		expect(serve(), "SIMULATED", `id="simulated">`, "</html>\nThis cluster is simulated.",
			"http://localhost:7420/#/sign-in/", "kurrentdb://admin:"+simulated+"@localhost:7423")
		expectQuietStart()
		s.mustPrepare("simulated")
	}
	expect(s.run("writ", []string{"token", "ls"}), "This cluster is simulated.")
	expect(read(t, s.path("volumes/simulator/writ.yaml")), "agent: simulator")
	_, stopWrit := s.start("writ")
	writ := func(command string) string { return s.run("writ", strings.Fields(command)) } // as .ci/try-compose does
	writ("request --qemu 101 --reason test --as alice")
	advice, err := s.command("writ", strings.Fields("bin destroy 101 --as alice")).Output()
	must(t, err)
	ids := regexp.MustCompile(`writ approve ([0-9a-f]+)`).FindAllStringSubmatch(string(advice), -1)
	if len(ids) != 1 {
		t.Fatalf("want one command that approves the destroy:\n%s", advice)
	}
	writ("approve " + ids[0][1] + " --key alice.key --yes")
	expect(writ("status "+ids[0][1]+" --wait end"), "succeeded")
	stopWrit()
	const binOn, binOff = "\n        undo: 14d", "\n#        undo: 14d"
	policy := s.path("volumes/simulator/policy.yaml")
	expect(read(t, policy), binOn)
	must(t, os.WriteFile(policy, []byte(strings.Replace(read(t, policy), binOn, binOff, 1)), 0o600))
	serve()
	expect(read(t, policy), binOff)                                         // the user's edit stays
	diagnosis, _ := s.command("writ", []string{"doctor", "--all"}).Output() // fails, because the simulator has stopped
	expect(string(diagnosis), " can be used\n")                             // doctor can't know whether a service uses the database
	host, interrupt := startPvesim(t)
	defer interrupt()
	refuses("belongs to the simulator", "setup")
	refuses("belongs to the simulator", "serve", "WRIT_HOST_PROXMOX_URL="+host.URL)
	stop()

	password := s.mustPrepare("guided", "SIMULATOR=no")
	projections, stop = s.startDatabase() // fails unless its volume is empty
	defer stop()
	expect(projections, "System true")
	refuses("docker compose run --rm writ setup", "serve")
	expect(s.run("writ", []string{
		"setup", "--url", host.URL, "--fingerprint", host.Fingerprints["pve1"], "--admin-password-file", host.RootFile,
		"--person", "alice", "--key", s.path("volumes/simulator/alice.key.pub"), "--yes",
	}), "docker compose up")
	s.mustPrepare("guided") // even if .env loses its line
	log := serve()
	expectQuietStart()
	expect(log, `id="simulated" hidden`, "The page: ")
	if strings.Contains(log, "</html>\nThis cluster is simulated.") {
		t.Error("the status calls the real host simulated")
	}
	if password == simulated || strings.Contains(log, password) || strings.Contains(log, "SIMULATED") {
		t.Errorf("the real host's password is in a log, or the host is simulated:\n%s", log)
	}
	must(t, os.Remove(s.path("volumes/writ/proxmox-token-secret"))) // as after an interrupted setup
	refuses("docker compose run --rm writ setup", "serve")
}
