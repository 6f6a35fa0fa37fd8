//go:build slow || long

package commands

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/internal/slowtest"
)

// composeFile is docker-compose.yml as far as the tests look at it.
type composeFile struct {
	Include           []string
	Services          map[string]composeService
	Networks, Volumes map[string]any
	Configs, Secrets  map[string]struct{ File, Name string }
}

type composeService struct {
	Image, User, Restart, Hostname string
	StopSignal                     string `yaml:"stop_signal"`
	PullPolicy                     string `yaml:"pull_policy"`
	Build                          struct{ Args []string }
	Command, Entrypoint, Ports     []string
	Profiles, Networks             []string
	CapDrop                        []string `yaml:"cap_drop"`
	SecurityOpt                    []string `yaml:"security_opt"`
	ReadOnly                       bool     `yaml:"read_only"`
	NetworkMode                    string   `yaml:"network_mode"`
	Environment                    map[string]string
	Healthcheck                    struct{ Test []string }
	DependsOn                      map[string]map[string]any `yaml:"depends_on"`
	EnvFile                        []struct{ Path string }   `yaml:"env_file"`
	Volumes, Configs, Secrets      []composeMount
}

// A composeMount is something that a container is given, under a path.
type composeMount struct{ Type, Source, Target string }

// UnmarshalYAML takes the short form too: SOURCE, or SOURCE:TARGET.
func (m *composeMount) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		m.Source, m.Target, _ = strings.Cut(n.Value, ":")
		m.Target = strings.TrimSuffix(m.Target, ":ro")
		if strings.HasPrefix(m.Source, "./") {
			m.Type = "bind"
		}
		return nil
	}
	type plain composeMount
	return n.Decode((*plain)(m))
}

const composeWrit = "writ:local" // the image that is built here

func readCompose(t *testing.T) (c composeFile, text string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(repository, "docker-compose.yml"))
	must(t, err)
	must(t, yaml.Load(data, &c))
	text = string(data)
	for _, name := range c.Include {
		included := read(t, filepath.Join(repository, name))
		text += included
		// Its paths start from its own folder. Loading adds to the maps.
		must(t, yaml.Load([]byte(strings.NewReplacer("file: ../", "file: ", " ..", " .").Replace(included)), &c))
	}
	for name, s := range c.Services {
		s.Image = withDefaults(s.Image)
		c.Services[name] = s
		for i, arg := range s.Command {
			s.Command[i] = strings.ReplaceAll(arg, "$$", "$")
		}
		for key, value := range s.Environment {
			s.Environment[key] = withDefaults(value)
		}
	}
	return c, text
}

func TestComposeFileOnlyHasContainersThatRun(t *testing.T) {
	t.Parallel()
	var c composeFile
	text := read(t, filepath.Join(repository, "docker-compose.yml"))
	must(t, yaml.Load([]byte(text), &c))
	if lines := strings.Count(text, "\n"); lines > 200 || len(c.Services) != 2 {
		t.Errorf("got %d lines and %d services, want writ and its database in at most 200 lines", lines, len(c.Services))
	}
}

// No test can check whether the database's image has openssl.
func TestComposeImagesMatch(t *testing.T) {
	t.Parallel()
	c, text := readCompose(t)
	if image := c.Services["prepare"].Image; !strings.Contains(read(t, filepath.Join(repository, "Dockerfile")), "\nFROM "+image+" AS") {
		t.Errorf("the service prepare has the image %s, want the one that the Dockerfile builds with", image)
	}
	if want := "${KURRENTDB_IMAGE:-" + c.Services["eventstore"].Image + "}"; strings.Count(text, want) != strings.Count(text, "/kurrentdb:2") {
		t.Errorf("want every database's image to be %s", want)
	}
}

// containersPage is the page with the steps for docker-compose.yml.
func containersPage(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, "docs", "containers.md"))
	must(t, err)
	return string(text)
}

// The volumes of EventStoreDB 24.10 must keep working: KurrentDB looks elsewhere for its data, and runs
// as another user.
func TestComposeUpgradesDatabase(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	nodes := 0
	for name, s := range c.Services {
		if !strings.Contains(s.Image, "/kurrentdb:") || s.Restart == "no" {
			continue
		}
		nodes++
		if !strings.HasPrefix(s.Image, "docker.kurrent.io/kurrent-lts/kurrentdb:26.0.") || s.User != "1001:1001" {
			t.Errorf("%s: image %s with user %s, want the long-term release 26.0 with its own user", name, s.Image, s.User)
		}
		if s.Environment["KURRENTDB__SECONDARY_INDEXING__ENABLED"] != "false" {
			t.Errorf("%s: secondary indexes are on, so copied files are no safe backup", name)
		}
		old := []composeMount{{Source: name + "-data", Target: "/var/lib/kurrentdb"}, {Source: name + "-log", Target: "/var/log/kurrentdb"}}
		if !slices.Equal(s.Volumes[:2], old) || s.Hostname != name {
			t.Errorf("%s: host name %s with volumes %v, want those of older versions, %v", name, s.Hostname, s.Volumes, old)
		}
		owner := c.Services[name+"-owner"]
		chown := []string{"chown", "-R", s.User, old[0].Target, old[1].Target}
		if !slices.Equal(owner.Entrypoint, chown) || !slices.Equal(owner.Volumes, old) ||
			s.DependsOn[name+"-owner"]["condition"] != "service_completed_successfully" {
			t.Errorf("%s: nothing hands the old volumes over before it starts", name)
		}
	}
	if nodes != 4 {
		t.Errorf("got %d database nodes, want a single one and a cluster of three", nodes)
	}
}

// Existing installations keep their services, profiles and volumes. Those without a profile are now in that of .env.
func TestComposeKeepsReleasedNames(t *testing.T) {
	t.Parallel()
	c, text := readCompose(t)
	env, err := os.ReadFile(filepath.Join(repository, ".env"))
	must(t, err)
	_, standard, _ := strings.Cut(strings.TrimSpace(string(env)), "\nCOMPOSE_PROFILES=")
	for name, old := range map[string]struct{ profile, volume string }{
		"setup": {"setup", "home"}, "writ-home": {"home", "home"},
		"eventstore": {standard, "eventstore-data"}, "writ": {standard, "writ"}, "init": {"setup", "writ"},
		"node1": {"cluster", "node1-data"}, "node2": {"cluster", "node2-data"}, "node3": {"cluster", "node3-data"},
		"writ-cluster": {"cluster", "writ-cluster"}, "init-cluster": {"setup-cluster", "writ-cluster"},
		"pvesim": {"sim", "pvesim"}, "writ-sim": {"sim", "writ-sim"}, "init-sim": {"setup-sim", "writ-sim"},
	} {
		s := c.Services[name]
		if !slices.Contains(s.Profiles, old.profile) ||
			!slices.ContainsFunc(s.Volumes, func(m composeMount) bool { return m.Source == old.volume }) {
			t.Errorf("%s: got profiles %v and volumes %v, want also %+v", name, s.Profiles, s.Volumes, old)
		}
	}
	if !strings.Contains(text, "\nname: writ\n") {
		t.Error("the volumes' names no longer begin with writ_")
	}
}

// docker compose down --volumes deletes every volume that a service of the profile mounts. The marker holds no data.
func TestComposeProfilesShareNoVolume(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	owners := make(map[string]string)
	for name, s := range c.Services {
		for _, m := range s.Volumes {
			profile := s.Profiles[0]
			if m.Type == "bind" || strings.HasSuffix(m.Source, "-marker") || strings.HasPrefix(profile, "setup") {
				continue
			}
			if other, ok := owners[m.Source]; ok && other != profile {
				t.Errorf("%s: the profiles %s and %s share the volume %s", name, profile, other, m.Source)
			}
			owners[m.Source] = profile
		}
	}
}

// Without --no-deps, Compose also replaces the database, and all of its nodes at once.
func TestUpgradePageNamesServices(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	page, err := os.ReadFile(filepath.Join(repository, "docs", "upgrade.md"))
	must(t, err)
	row := regexp.MustCompile("(?m)^\\| image .*`docker compose up -d --build --no-deps SERVICE`.*$").FindString(string(page))
	for name, s := range c.Services {
		serves := s.Image == composeWrit && len(s.Healthcheck.Test) > 0 && name != "writ-sim"
		if strings.Contains(row, "`"+name+"`") != serves {
			t.Errorf("%s: is it among the services to upgrade in %q? Want %t", name, row, serves)
		}
	}
}

// A signal other than SIGTERM, a crash, and a restart of the Docker daemon must leave the automatic restart intact.
func TestComposeRestartsServices(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	for name, s := range c.Services {
		if s.Restart != "no" && (s.Restart != "always" || s.StopSignal != "SIGTERM") {
			t.Errorf("%s: restart %s with stop signal %q, want always with SIGTERM", name, s.Restart, s.StopSignal)
		}
		if s.Image == composeWrit && s.PullPolicy != "never" {
			t.Errorf("%s: Compose tries to pull %s", name, s.Image)
		}
		if len(s.Command) > 0 && s.Command[0] == "serve" && !slices.Contains(s.Command, "--await-files") {
			t.Errorf("%s: Docker restarts it again and again while it can't read a file", name)
		}
	}
}

// Compose only finds a dependency if a profile of the service selects it, too. .ci/compose-profiles asks Compose itself.
func TestComposeProfilesAreComplete(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	for name, s := range c.Services {
		if len(s.Profiles) == 0 {
			t.Errorf("%s has no profile, so it also starts with each other profile", name)
		}
		for _, profile := range s.Profiles {
			for other := range s.DependsOn {
				if !slices.Contains(c.Services[other].Profiles, profile) {
					t.Errorf("%s: with the profile %s there is no service %s", name, profile, other)
				}
			}
		}
	}
}

// docker compose up and down only act on the profile in .env.
func TestComposeLeadsToTheRightProfile(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	if !strings.Contains(strings.Join(c.Services["setup"].Command, "\n"), "COMPOSE_PROFILES=home in .env") {
		t.Error("after setup, docker compose down leaves writ-home running")
	}
	for _, profile := range []string{"home", "cluster", "sim"} {
		if !strings.Contains(containersPage(t), "`COMPOSE_PROFILES="+profile+"` in `.env`") {
			t.Errorf("the page doesn't select the profile %s", profile)
		}
	}
	if first := c.Services["node1"].Secrets[0].Source; !strings.Contains(c.Secrets[first].Name, "docs/containers.md") {
		t.Errorf("in a new clone, the profile cluster misses the secret %s without a hint", first)
	}
}

func TestComposeDeclaresWhatItUses(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	used := map[string]map[string]bool{"volume": {}, "config": {}, "secret": {}, "network": {}}
	for name, s := range c.Services {
		for _, m := range s.Volumes {
			if m.Type != "bind" {
				used["volume"][m.Source] = true
			}
			if !filepath.IsAbs(m.Target) {
				t.Errorf("%s: volume %s is put at %q, want an absolute path", name, m.Source, m.Target)
			}
		}
		for _, m := range s.Configs {
			used["config"][m.Source] = true
		}
		for _, m := range s.Secrets {
			used["secret"][m.Source] = true
		}
		for _, n := range s.Networks {
			used["network"][n] = true
		}
		others := slices.Collect(maps.Keys(s.DependsOn))
		if of, ok := strings.CutPrefix(s.NetworkMode, "service:"); ok {
			others = append(others, of)
		}
		for _, other := range others {
			if _, ok := c.Services[other]; !ok {
				t.Errorf("%s: there is no service %s", name, other)
			}
			if s.DependsOn[other]["condition"] == "service_healthy" && len(c.Services[other].Healthcheck.Test) == 0 {
				t.Errorf("%s waits for %s to be healthy, which has no health check", name, other)
			}
		}
	}
	for kind, declared := range map[string][]string{
		"volume": slices.Sorted(maps.Keys(c.Volumes)), "network": slices.Sorted(maps.Keys(c.Networks)),
		"config": slices.Sorted(maps.Keys(c.Configs)), "secret": slices.Sorted(maps.Keys(c.Secrets)),
	} {
		if got := slices.Sorted(maps.Keys(used[kind])); !slices.Equal(got, declared) {
			t.Errorf("%ss in use:\n got %v\nwant %v, those declared", kind, got, declared)
		}
	}
}

func TestComposeIsolatesContainers(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	tag := regexp.MustCompile(`:[0-9]+\.[0-9]+\.[0-9]+(-[a-z-]+)?$`)
	uid := regexp.MustCompile(`^[1-9][0-9]*:[1-9][0-9]*$`)
	// The simulators have no health check.
	unasked := []string{"pvesim", "demo"}
	for name, s := range c.Services {
		owner := strings.HasSuffix(name, "-owner") || name == "prepare"
		isDatabase := !owner && s.Image != composeWrit // it may need a writable root
		if s.ReadOnly == isDatabase || !slices.Equal(s.CapDrop, []string{"ALL"}) || !slices.Equal(s.SecurityOpt, []string{"no-new-privileges:true"}) {
			t.Errorf("%s: read_only %v, cap_drop %v, security_opt %v: not confined", name, s.ReadOnly, s.CapDrop, s.SecurityOpt)
		}
		if (owner && s.NetworkMode != "none") || (!owner && !uid.MatchString(s.User)) {
			t.Errorf("%s: runs as %q, want a number that is not root's", name, s.User)
		}
		if s.Image != composeWrit && !tag.MatchString(s.Image) {
			t.Errorf("%s: image %s names no version", name, s.Image)
		}
		once := slices.ContainsFunc(s.Profiles, func(p string) bool { return strings.HasPrefix(p, "setup") })
		if has := len(s.Healthcheck.Test) > 1; has == ((once && s.Image == composeWrit) || owner || slices.Contains(unasked, name)) {
			t.Errorf("%s: has a health check: %v", name, has)
		}
		for _, port := range s.Ports {
			if !strings.HasPrefix(port, "127.0.0.1:") {
				t.Errorf("%s: port %s is open to other machines", name, port)
			}
		}
		for key, value := range s.Environment {
			if secretish := regexp.MustCompile(`PASSWORD|SECRET`).MatchString(key); secretish && !strings.HasPrefix(value, "/run/") {
				t.Errorf("%s: %s holds a secret itself, want the path of a file", name, key)
			}
		}
	}
}

// checkSecrets checks that the script has created everything that is mounted.
func checkSecrets(t *testing.T, made string) {
	t.Helper()
	c, text := readCompose(t)
	files := maps.Collect(maps.All(c.Secrets))
	maps.Copy(files, c.Configs)
	for name, f := range files {
		base, ok := strings.CutPrefix(f.File, "secrets/")
		if !ok || base != name {
			t.Errorf("%s is taken from %s, want secrets/%s", name, f.File, name)
			continue
		}
		info, err := os.Stat(filepath.Join(made, base))
		must(t, err)
		if info.Mode().Perm()&^0o200 != 0o444 {
			t.Errorf("%s has mode %v: the container's user can't read it", f.File, info.Mode())
		}
	}
	for path, want := range map[string]fs.FileMode{".": 0o700, "ca.key": 0o400} {
		if info, err := os.Stat(filepath.Join(made, path)); err != nil || info.Mode().Perm() != want {
			t.Errorf("secrets/%s: got %v, %v, want mode %v", path, info, err, want)
		}
	}
	if _, ok := files["ca.key"]; ok {
		t.Error("a container is given the authority's key")
	}
	script := filepath.Join(repository, "docs", "examples", "compose-secrets.sh")
	if out, err := exec.Command("sh", script, made).CombinedOutput(); err == nil {
		t.Errorf("the script overwrote what was there:\n%s", out)
	}
	for _, path := range regexp.MustCompile(`(?m)\b(?:docs|cmd)/[a-z_/.-]+[a-z]`).FindAllString(text, -1) {
		if _, err := os.Stat(filepath.Join(repository, path)); err != nil {
			t.Errorf("the file names %s: %v", path, err)
		}
	}
}

// Services, health checks and instructions contain command lines of writ.
func TestComposeCommandsAreValid(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	text := containersPage(t) + strings.Join(c.Services["setup"].Command, "\n")
	lines := make(map[string][]string)
	for name, s := range c.Services {
		if s.Image != composeWrit {
			continue
		}
		lines[name] = s.Command
		if test := s.Healthcheck.Test; len(test) > 0 {
			if test[0] != "CMD" || test[1] != "writ" {
				t.Errorf("%s: health check %v: there is nothing but writ in the image", name, test)
			}
			lines[name+", health check"] = test[2:]
		}
	}
	for _, m := range regexp.MustCompile(`docker compose .*\b(?:run --rm|exec)(?: -T)? ([a-z-]+) ([^<>\n`+"`"+
		`]+)`).FindAllStringSubmatch(text, -1) {
		if strings.Contains(c.Services[m[1]].Image, "/kurrentdb:") {
			continue
		}
		if c.Services[m[1]].Image != composeWrit {
			t.Errorf("%s: no service of this program has the name %s", m[0], m[1])
		}
		lines[m[0]] = strings.Fields(strings.TrimPrefix(m[2], "writ "))
	}
	if len(lines) < 10 {
		t.Fatalf("got %d command lines, want those of every service", len(lines))
	}
	for name, args := range lines {
		var out bytes.Buffer
		code := run(t.Context(), append(slices.Clone(args), "--help"), strings.NewReader(""), &out, &out)
		if code != console.ExitOK || !strings.Contains(out.String(), "Usage:\n  writ "+firstWord(args)) {
			t.Errorf("%s: writ %s: exit code %d\n%s", name, strings.Join(args, " "), code, out.String())
		}
	}
}

func firstWord(args []string) string {
	i := slices.IndexFunc(args, func(a string) bool { return !strings.HasPrefix(a, "-") })
	if i < 0 {
		return ""
	}
	return args[i]
}

// Variables are keys of the configuration, or options of KurrentDB 26.0.
func TestComposeVariablesAreValid(t *testing.T) {
	t.Parallel()
	c, _ := readCompose(t)
	site := siteSettings(t)
	database := strings.Fields(`CERTIFICATE_FILE CERTIFICATE_PRIVATE_KEY_FILE TRUSTED_ROOT_CERTIFICATES_PATH RUN_PROJECTIONS
		TELEMETRY_OPTOUT CLUSTER_SIZE DISCOVER_VIA_DNS GOSSIP_SEED NODE_HOST_ADVERTISE_AS REPLICATION_HOST_ADVERTISE_AS
		DEFAULT_ADMIN_PASSWORD DEFAULT_OPS_PASSWORD _SECONDARY_INDEXING__ENABLED START_STANDARD_PROJECTIONS DB`)
	for name, s := range c.Services {
		environ := slices.Clone(site)
		for key, value := range s.Environment {
			environ = append(environ, key+"="+value)
		}
		if s.Image == composeWrit {
			conf := config.Default()
			if _, err := conf.ApplyEnviron(environ); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		for _, word := range regexp.MustCompile(`KURRENTDB_[A-Z_]+`).FindAllString(strings.Join(append(environ, s.Entrypoint...), "\n"),
			-1) {
			if !slices.Contains(database, strings.TrimPrefix(word, "KURRENTDB_")) {
				t.Errorf("%s: the database has no option %s", name, word)
			}
		}
	}
}

// siteSettings returns the example of writ.env.
func siteSettings(t *testing.T) (site []string) {
	t.Helper()
	for _, m := range regexp.MustCompile(`(?m)^(WRIT_[A-Z_]+=\S+)$`).FindAllStringSubmatch(containersPage(t), -1) {
		site = append(site, m[1])
	}
	if len(site) == 0 {
		t.Fatal("the page has no example of writ.env")
	}
	return site
}

// The build copies all sources and creates a static program.
func TestDockerfileIsComplete(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join(repository, "Dockerfile"))
	must(t, err)
	base := regexp.MustCompile(`(?m)^FROM golang:(\d+\.\d+)\.\d+ AS build$`).FindSubmatch(text)
	mod, err := os.ReadFile(filepath.Join(repository, "go.mod"))
	must(t, err)
	if base == nil || !regexp.MustCompile(`(?m)^go `+string(base[1])).Match(mod) {
		t.Errorf("the Dockerfile builds with Go %q, want a version that go.mod allows, to the patch", base)
	}
	if !regexp.MustCompile(`(?m)^FROM scratch\n(?s:.*)^USER 65532:65532$`).Match(text) {
		t.Error("the image is not from scratch, or runs as root")
	}
	// The folder's mode is that of new volumes. COPY creates its target with mode 0755.
	if !regexp.MustCompile(`(?m)^RUN .*mkdir -m 0700 /out/lib/writ\n(?s:.*)^COPY --from=build --chown=65532:65532 /out/lib /var/lib$`).Match(text) {
		t.Error("other users can enter the folder of the ledger")
	}
	build := regexp.MustCompile(`(?s)\n((?:ARG [A-Z]+\n)+)RUN (go build [^\n]*)\n.*\nFROM scratch\n((?:ARG [A-Z]+\n)+)`).FindSubmatch(text)
	if build == nil {
		t.Fatal("the Dockerfile has no go build with arguments, which the image's labels have too")
	}
	notices := regexp.MustCompile(`(?m)^RUN (go run \S+/notices .*) >/out/NOTICES.txt\n(?s:.*)^COPY --from=build /out/NOTICES.txt `).FindSubmatch(text)
	if notices == nil {
		t.Fatal("the image lacks the licences of the program's parts")
	}
	c, _ := readCompose(t)
	args := strings.Fields(strings.ReplaceAll(string(build[1]), "ARG ", ""))
	if passed := c.Services["writ"].Build.Args; !bytes.Equal(build[1], build[3]) || !slices.Equal(args, passed) {
		t.Errorf("arguments of the build: %s, of the labels: %s, passed by docker-compose.yml: %v", build[1], build[3], passed)
	}
	number := read(t, filepath.Join(repository, "cmd/writ/VERSION"))
	if version := `org.opencontainers.image.version="` + strings.TrimSpace(number) + `"`; !bytes.Contains(text, []byte(version)) {
		t.Errorf("the image is not labelled %s", version)
	}
	slowtest.OnlyInLongRun(t) // compiles everything once more, as the image does
	source := buildContext(t)
	program := filepath.Join(t.TempDir(), "writ")
	command := strings.ReplaceAll(string(build[2]), "/out/writ", program) + "\n" + string(notices[1])
	cmd := exec.Command("sh", "-ec", command)
	cmd.Dir = source
	cmd.Env = append(os.Environ(), "GOTOOLCHAIN=local", "GOFLAGS=-mod=readonly", "CGO_ENABLED=0")
	given := map[string]string{"COMMIT": strings.Repeat("c0", 20), "DATE": "2026-12-22T09:05:34+01:00"}
	for _, name := range args {
		cmd.Env = append(cmd.Env, name+"="+given[name])
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	want := "writ " + strings.TrimSpace(number) + ", commit " + given["COMMIT"] + " of 2026-12-22T08:05:34Z ("
	if out, err := exec.Command(program, "version").CombinedOutput(); err != nil || !strings.HasPrefix(string(out), want) {
		t.Errorf("the program that was built: %v\n%s", err, out)
	}
	if out, err := exec.Command("go", "version", "-m", program).CombinedOutput(); err != nil ||
		!strings.Contains(string(out), "CGO_ENABLED=0") {
		t.Errorf("the program was built with C: %v\n%s", err, out)
	}
}

// buildContext copies what .dockerignore lets through to a folder of its own.
func buildContext(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, ".dockerignore"))
	must(t, err)
	var roots []string
	for line := range strings.Lines(string(text)) {
		if root, ok := strings.CutPrefix(strings.TrimSpace(line), "!"); ok {
			roots = append(roots, root)
		}
	}
	for _, rule := range []string{"\n*\n", "\n**/testdata\n", "\n**/*_test.go\n"} {
		if !strings.Contains(string(text), rule) {
			t.Fatalf(".dockerignore lacks the line %q, which this test follows", strings.TrimSpace(rule))
		}
	}
	dir := t.TempDir()
	for _, root := range roots {
		err := filepath.WalkDir(filepath.Join(repository, root), func(path string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.IsDir() && d.Name() == "testdata":
				return fs.SkipDir
			case d.IsDir() || strings.HasSuffix(path, "_test.go"):
				return nil
			}
			rel, err := filepath.Rel(repository, path)
			if err != nil {
				return err
			}
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			to := filepath.Join(dir, rel)
			return errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, data, 0o644))
		})
		must(t, err)
	}
	return dir
}

// innermostVariable matches a variable whose default has no further one.
var innermostVariable = regexp.MustCompile(`\$\{\w+:-([^{}]*)\}`)

// withDefaults replaces each variable in a value of a Compose file by its default.
func withDefaults(value string) string {
	for innermostVariable.MatchString(value) {
		value = innermostVariable.ReplaceAllString(value, "$1")
	}
	return value
}
