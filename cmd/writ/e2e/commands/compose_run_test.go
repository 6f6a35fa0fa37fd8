//go:build slow || long

package commands

import (
	"bufio"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// A stage plays docker-compose.yml without containers: each service of this
// program is a process that gets the same command line and environment, with
// what is mounted in the container where it is on this machine.
type stage struct {
	t       *testing.T
	file    composeFile
	dir     string // holds volumes/, secrets/ and site/
	program string
	// moved are addresses of the compose network, each with where it is here.
	moved map[string]string
	uses  []func(url string) // of a service while it is running
	// gateway is the URL of the gateway of the service that was started last.
	gateway string
	log     *lockedBuffer // of the same service
}

// newClone returns a stage on which nothing is set up.
func newClone(t *testing.T) *stage {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	s := &stage{t: t, dir: t.TempDir(), moved: map[string]string{"0.0.0.0:7420": "127.0.0.1:0", "0.0.0.0:8006": "127.0.0.1:0"}}
	s.file, _ = readCompose(t)
	s.program = filepath.Join(s.dir, "writ") // under this name the test program is writ
	must(t, os.Symlink(self, s.program))
	for _, name := range []string{"site/.gitkeep", "packaging/compose-prepare.sh", "docs/examples/compose-secrets.sh"} {
		must(t, os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
		s.copy(filepath.Join(repository, name), name)
	}
	return s
}

// newStage returns a stage with secrets and a policy that were made by hand.
func newStage(t *testing.T) *stage {
	t.Helper()
	s := newClone(t)
	secrets := makeSecrets(t)
	checkSecrets(t, secrets)
	must(t, os.Rename(secrets, s.path("secrets")))
	s.copy(filepath.Join(repository, "cmd/writ/internal/cli/setup/init_policy.yaml"), "site/policy.yaml")
	return s
}

// within is the same stage for a part of the test.
func (s *stage) within(t *testing.T) *stage {
	t.Helper()
	part := *s
	part.t = t
	return &part
}

func (s *stage) path(name string) string { return filepath.Join(s.dir, filepath.FromSlash(name)) }

func (s *stage) copy(from, to string) {
	s.t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(s.path(to), data, 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// here says where a container's paths and addresses are on this machine.
func (s *stage) here(service composeService) *strings.Replacer {
	at := maps.Clone(s.moved)
	// As the Dockerfile says, this is always a volume.
	for _, m := range append([]composeMount{{Source: "unnamed", Target: "/var/lib/writ"}}, service.Volumes...) {
		at[m.Target] = s.path("volumes/" + m.Source)
		if m.Type == "bind" {
			at[m.Target] = s.path(m.Source)
		} else if err := os.MkdirAll(at[m.Target], 0o700); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, m := range service.Secrets {
		target := m.Target
		if target == "" {
			target = "/run/secrets/" + m.Source
		}
		at[target] = s.path(s.file.Secrets[m.Source].File)
	}
	for _, m := range service.Configs {
		at[m.Target] = s.path(s.file.Configs[m.Source].File)
	}
	// A path may begin with another one: the longest counts.
	targets := slices.SortedFunc(maps.Keys(at), func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, target := range targets {
		pairs = append(pairs, target, at[target])
	}
	return strings.NewReplacer(pairs...)
}

// command is a command line of this program in a service. environ adds to the
// service's environment.
func (s *stage) command(name string, args []string, environ ...string) *exec.Cmd {
	s.t.Helper()
	service := s.file.Services[name]
	here := s.here(service)
	cmd := exec.Command(s.program)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, here.Replace(arg))
	}
	// As the Dockerfile says.
	_, ofImage, _ := strings.Cut(read(s.t, filepath.Join(repository, "Dockerfile")), "\nENV PATH=/usr/bin ")
	ofImage, _, _ = strings.Cut(ofImage, "\n")
	environ = append(strings.Fields(ofImage), environ...)
	cmd.Dir = here.Replace("/var/lib/writ")
	for key, value := range service.Environment {
		environ = append(environ, key+"="+value)
	}
	for _, kv := range environ {
		cmd.Env = append(cmd.Env, here.Replace(kv))
	}
	return cmd
}

// start runs a service until stop is called, and returns the URL that it tells as
// soon as it answers.
func (s *stage) start(name string, environ ...string) (url string, stop func()) {
	s.t.Helper()
	cmd := s.command(name, append([]string{"--json"}, s.file.Services[name].Command...), environ...)
	var log lockedBuffer
	cmd.Stderr, s.log = &log, &log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Process.Kill() })
	line, err := bufio.NewReader(out).ReadBytes('\n')
	var ready struct{ URL, Gateway string }
	if err != nil || json.Unmarshal(line, &ready) != nil {
		_ = cmd.Wait()
		s.t.Fatalf("%s: it said %q, %v:\n%s", name, line, err, log.String())
	}
	s.gateway = ready.Gateway
	return ready.URL, func() {
		s.t.Helper()
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			s.t.Errorf("%s: ended: %v\n%s", name, err, log.String())
		}
	}
}

func (s *stage) run(name string, args []string, environ ...string) (said string) {
	s.t.Helper()
	out, err := s.command(name, args, environ...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: writ %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// A fakeDocker plays docker compose run, exec and cp for the services of a stage. In docker compose exec, each service
// has the environment and folder that the stage gives it.
const fakeDocker = `#!/bin/sh
set -eu
[ "$1" = compose ]
what=$2
shift 2
case $what in
up) ;; # the test has started it
cp)
	case $1 in
	*:/usr/bin/writ) ln -s PROGRAM "$2" ;;
	*) . "SERVICES/${1%%:*}"; cp "$PWD/${1##*/}" "$OLDPWD/$2" ;;
	esac
	;;
run) . "SERVICES/$2"; shift 2; exec PROGRAM "$@" ;;
exec)
	over= dir=
	while :; do
		case $1 in
		-w) dir=$2 ;;
		-e) over="$over $2" ;;
		*) break ;;
		esac
		shift 2
	done
	. "SERVICES/$1"
	[ -z "$dir" ] || cd "$dir"
	[ -z "$over" ] || export $over
	shift 2
	exec PROGRAM "$@"
	;;
*) exit 2 ;;
esac
`

// shell runs commands that are shown to users, in a new folder of their machine.
func (s *stage) shell(commands string, services ...string) (said string) {
	s.t.Helper()
	bin, dir := s.t.TempDir(), s.t.TempDir()
	for _, name := range services {
		cmd := s.command(name, nil)
		settings := "cd '" + cmd.Dir + "'\n"
		for _, kv := range cmd.Env {
			key, value, _ := strings.Cut(kv, "=")
			settings += "export " + key + "='" + value + "'\n"
		}
		if err := os.WriteFile(filepath.Join(bin, name), []byte(settings), 0o600); err != nil {
			s.t.Fatal(err)
		}
	}
	docker := strings.NewReplacer("PROGRAM", s.program, "SERVICES", bin).Replace(fakeDocker)
	if err := os.WriteFile(filepath.Join(bin, "docker"), []byte(docker), 0o700); err != nil {
		s.t.Fatal(err)
	}
	cmd := exec.Command("sh", "-euc", commands)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
	return string(out)
}

// serve starts a service, which must say that it is healthy.
func (s *stage) serve(name string, environ ...string) {
	s.t.Helper()
	// It listens here on loopback; in the container on all addresses, which the
	// configuration has to allow.
	listening := s.command(name, nil, environ...)
	for i, kv := range listening.Env {
		if key, _, _ := strings.Cut(kv, "="); strings.HasSuffix(key, "_LISTEN") {
			listening.Env[i] = key + "=" + s.file.Services[name].Environment[key]
		}
	}
	if _, err := config.Load(filepath.Join(listening.Dir, config.FileName), listening.Env); err != nil {
		s.t.Fatal(err)
	}

	url, stop := s.start(name, environ...)
	scheme, _, _ := strings.Cut(url, "://")
	test := s.file.Services[name].Healthcheck.Test[2:]
	asks := strings.TrimPrefix(test[1], "--url=")
	if asks != scheme+"://127.0.0.1:7420" {
		s.t.Errorf("%s: its health check asks %s, it answers %s", name, asks, url)
	}
	s.moved[asks] = url
	s.run(name, test, environ...)
	s.run(name, []string{"ops", "ls"}, environ...) // docker compose exec needs no token
	for _, use := range s.uses {
		use(url)
	}
	stop()
	if err := s.command(name, test, environ...).Run(); err == nil {
		s.t.Errorf("%s: its health check finds it healthy when it is not there", name)
	}
}

// The services in docker-compose.yml start one after the other, and report that
// they are healthy. They use the simulated host. writ's own event store replaces
// the database, with the same certificates, user and password.
func TestWithComposeServices(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.moved["--listen=127.0.0.1:8006"] = "--listen=127.0.0.1:0"
	host, stop := s.start("pvesim")
	defer stop()
	s.moved["https://127.0.0.1:8006"] = host
	s.moved["https://127.0.0.2:8006"] = strings.Replace(host, "127.0.0.1", "127.0.0.2", 1)

	t.Run("profile sim", func(t *testing.T) {
		s := s.within(t)
		steps := read(t, filepath.Join(repository, "packaging", "compose-services.yml"))
		for _, m := range regexp.MustCompile(`run --rm init-sim (.*)`).FindAllStringSubmatch(steps, -1) {
			s.run("init-sim", strings.Fields(m[1]))
		}
		s.copy(s.path("volumes/writ-sim/policy.yaml"), "site/policy.yaml")
		if !strings.Contains(read(t, s.path("site/policy.yaml")), "holders: [alice]\n    quorum: 1") {
			t.Error("no one can approve")
		}
		if said := s.run("writ-sim", []string{"token", "create", "me", "--web"}); !strings.Contains(said, "http://localhost:7421/") {
			t.Errorf("there is no link to the web page:\n%s", said)
		}
		s.uses = append(s.uses, func(string) {
			status, _ := s.command("writ-sim", []string{"status"}).Output() // exits with 1 if anything needs attention
			if !strings.Contains(string(status), "This cluster is simulated.") {
				t.Errorf("the status doesn't mention the simulator:\n%s", status)
			}
			if strings.Contains(string(status), "node") {
				t.Errorf("the status has a problem with a node:\n%s", status)
			}
		})
		s.serve("writ-sim")
	})
	t.Run("profile demo", func(t *testing.T) { s.within(t).demo() })
	t.Run("profile home", func(t *testing.T) {
		s := s.within(t)
		s.run("writ-sim", []string{"keygen", "--out", "key", "--person", "alice", "--no-passphrase"})
		public, err := os.ReadFile(s.path("volumes/writ-sim/key.pub"))
		must(t, err)
		certificate, err := api.ShownCertificate(t.Context(), host)
		must(t, err)
		// These are the answers of a person without files in the container.
		said := s.run("setup", append(s.file.Services["setup"].Command, "--url", host, "--fingerprint", certificate.Fingerprint,
			"--person", "alice", "--key", string(public), "--admin-password-file", s.path("volumes/pvesim/"+simcluster.RootName), "--yes"))
		// Everything that it prints at the end works as it is, except for the two words that it explains.
		_, next, _ := strings.Cut(said, "All is set up. Next:\n")
		next, _, _ = strings.Cut(next, "\n\nThe guest ")
		next = strings.NewReplacer("'my first request'", "'my first request' --json | tee request",
			"ID", `"$(grep -oE '"nonce":"[0-9a-f]+' request | head -n 1 | cut -d'"' -f4)" --yes`,
			"--key KEY", "--key "+s.path("volumes/writ-sim/key")).Replace(next)
		before, after, _ := strings.Cut(next, "docker compose up")
		s.shell(before, "writ-home")
		s.uses = append(s.uses, func(url string) {
			said := s.shell("docker compose up"+strings.ReplaceAll(after, "http://localhost:7420", url), "writ-home")
			if !strings.Contains(said, "has all signatures that it needs") {
				t.Errorf("the first order is not approved:\n%s", said)
			}
			if ports := s.file.Services["writ-home"].Ports; s.gateway == "" || !slices.Contains(ports, "127.0.0.1:8007:8006") {
				t.Errorf("got the gateway %q and the ports %v, want a published gateway", s.gateway, ports)
			}
			s.run("writ-home", []string{"backup", s.path("backup.tar.gz")})
		})
		s.serve("writ-home")
		if said := s.run("writ-home", []string{"token", "create", "me", "--web"}); !strings.Contains(said, "http://localhost:7420/") {
			t.Errorf("there is no link to the web page:\n%s", said)
		}
	})
	files := s.path("volumes/pvesim")
	s.copy(filepath.Join(files, simcluster.SecretName), "secrets/proxmox-token-secret")
	s.copy(filepath.Join(files, simcluster.PasswordName), "secrets/proxmox-password")
	s.copy(filepath.Join(files, simcluster.CAName), "site/pve-root-ca.pem")
	for _, way := range []struct {
		name, init, serve string
		nodes             []string
	}{
		{"default", "init", "writ", []string{"eventstore"}},
		// One node replaces all three, and reports that it is the leader.
		{"profile cluster", "init-cluster", "writ-cluster", []string{"node1", "node2", "node3"}},
	} {
		t.Run(way.name, func(t *testing.T) {
			s := s.within(t)
			node := "secrets/" + way.nodes[0]
			database, interrupt := startEventstore(t, "--store", s.path("database-of-"+way.serve), "--create", "--writable",
				"--tls-cert", s.path(node+".crt"), "--tls-key", s.path(node+".key"),
				"--user", "admin", "--password-file", s.path("secrets/eventstore-admin-password"))
			defer interrupt()
			for _, node := range way.nodes {
				s.moved[node+":2113"] = strings.TrimSuffix(strings.TrimPrefix(database.URL, "esdb://"), "?tls=true")
			}
			if said := s.run(way.init, s.file.Services[way.init].Command); strings.Contains(said, s.dir) {
				t.Errorf("init prints paths of its container:\n%s", said)
			}
			// The service prepare never runs here, as after an upgrade with --no-deps.
			s.firstSteps(way.serve, host)
			s.serve(way.serve,
				"WRIT_HOST_PROXMOX_URL="+host, "WRIT_HOST_PROXMOX_TOKEN_ID="+simcluster.TokenID,
				"WRIT_HOST_PROXMOX_USER="+simcluster.ServiceUser, "WRIT_HOST_PROXMOX_ROLE_PREFIX=Writ",
				"WRIT_HOST_PROXMOX_CA_FILE=/etc/writ/pve-root-ca.pem", "WRIT_SELF_GUESTS=[qemu/100]")
		})
	}
}

// demo starts the demo and does what it prints.
func (s *stage) demo() {
	s.t.Helper()
	cmd := s.command("demo", s.file.Services["demo"].Command)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			s.t.Errorf("the demo ended: %v", err)
		}
	}()
	var steps []string
	page := ""
	for lines := bufio.NewScanner(out); lines.Scan(); {
		line := lines.Text()
		if strings.HasPrefix(line, "  writ() {") || strings.HasPrefix(line, "  writ approve ") {
			steps = append(steps, strings.TrimSpace(line))
		}
		if _, at, ok := strings.Cut(line, "The web page:"); ok {
			page = strings.TrimSpace(at)
		}
		if link, ok := strings.CutPrefix(line, "  carol "); ok { // the last line
			if who := signInWith(s.t, page, page, strings.TrimSpace(link)); who.Name != "carol" {
				s.t.Errorf("carol's link signs in %+v", who)
			}
			break
		}
	}
	if len(steps) != 3 {
		s.t.Fatalf("the demo shows the commands %q, want a function and two approvals", steps)
	}
	for i := 1; i < len(steps); i++ {
		steps[i] += " --yes"
	}
	steps = append(steps, "writ keep old-shop", "! writ passkey confirm bob 0000-0000 --config writ.yaml")
	said := s.shell(strings.Join(steps, "\n"), "demo")
	if !strings.Contains(said, "enough people have signed") || !strings.Contains(said, "no new passkey with this number") {
		s.t.Errorf("bob and carol approve: %s", said)
	}
}

// firstSteps does what the page says between init and the start of a service with a database.
func (s *stage) firstSteps(name, host string) {
	s.t.Helper()
	site := siteSettings(s.t)
	for i, kv := range site {
		if strings.HasPrefix(kv, "WRIT_HOST_PROXMOX_URL=") {
			site[i] = "WRIT_HOST_PROXMOX_URL=" + host
		}
	}
	// The secret of a token that doesn't exist yet.
	secret := s.path("secrets/proxmox-token-secret")
	known, err := os.ReadFile(secret)
	if err == nil {
		err = os.WriteFile(secret, nil, 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	said, _ := s.command(name, []string{"doctor"}, site...).CombinedOutput()
	for _, command := range []string{"pveum role add Writ-", "pveum user token add writ@pve look-", "pveum passwd writ-"} {
		if !strings.Contains(string(said), command) {
			s.t.Errorf("%s: doctor doesn't print %s:\n%s", name, command, said)
		}
	}
	if err := os.WriteFile(secret, known, 0o600); err != nil {
		s.t.Fatal(err)
	}
	if said := s.run(name, []string{"token", "create", "me", "--web"}, site...); !strings.Contains(said, "https://localhost:7420/") {
		s.t.Errorf("%s: there is no link to the web page:\n%s", name, said)
	}
	s.uses = append(s.uses, func(string) {
		s.run(name, []string{"ops", "ls", "--service-ca-file", "/run/tls/ca.crt"}, site...) // as older manuals say
	})
}
