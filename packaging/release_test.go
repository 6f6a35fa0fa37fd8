//go:build slow || long

package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/internal/slowtest"
)

// A workflow is one of GitHub Actions.
type workflow struct {
	On struct {
		Push     struct{ Tags, Branches []string }
		Schedule []struct{ Cron string }
	}
	Jobs map[string]struct {
		Container   struct{ Image, Options string }
		Strategy    struct{ Matrix struct{ Steps []string } }
		Permissions map[string]string
		Steps       []struct{ Name, Uses, Run string }
	}
}

func readWorkflow(t *testing.T, name string) workflow {
	t.Helper()
	text, err := os.ReadFile("../.github/workflows/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	var w workflow
	if err := yaml.Load(text, &w); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestPushedTagPublishesPackages(t *testing.T) {
	w := readWorkflow(t, "release")
	if len(w.On.Push.Tags) != 1 || w.On.Push.Tags[0] != "v*" {
		t.Errorf("it begins with the tags %v", w.On.Push.Tags)
	}
	var runs []string
	for name, job := range w.Jobs {
		for _, s := range job.Steps {
			runs = append(runs, s.Run)
			if s.Uses != "" && !regexp.MustCompile(`^[\w-]+/[\w-]+@[0-9a-f]{40}$`).MatchString(s.Uses) {
				t.Errorf("%s is not pinned by its commit", s.Uses)
			}
			// What the tests download must not be able to publish.
			if strings.HasPrefix(s.Run, ".ci/") && job.Permissions["contents"] != "read" {
				t.Errorf("job %s runs %s with the permissions %v", name, s.Run, job.Permissions)
			}
		}
	}
	all := strings.Join(runs, "\n")
	for _, want := range []string{
		".ci/run\n", ".ci/run vulnerabilities", ".ci/run systems package upgrade simulation", ".ci/package --all dist",
		"gh release create",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("no step runs %q", want)
		}
	}
}

func TestWorkflowsUseTheGoOfTheDockerfile(t *testing.T) {
	for name, job := range map[string]string{"check": "check", "nightly": "long", "release": "build"} {
		container := readWorkflow(t, name).Jobs[job].Container
		if container.Image != "${{ needs.go.outputs.image }}" {
			t.Errorf("the workflow %s runs in %s", name, container.Image)
		}
		if container.Options != "--init" {
			t.Errorf("the workflow %s has no init process, so tests would wait for zombies", name)
		}
	}
	slowtest.Program(t, "bash")
	read, output := readWorkflow(t, "go").Jobs["read"].Steps[1].Run, filepath.Join(t.TempDir(), "output")
	said := sh(t, "bash", "-ec", `cd "$0"; GITHUB_OUTPUT=$1; `+read+`; cat "$1"`, repository(t), output)
	if !regexp.MustCompile(`^image=golang:\d+\.\d+\.\d+-bookworm\n$`).MatchString(said) {
		t.Errorf("the workflow go reports %q", said)
	}
}

// The pages name the files of the current version, as nfpm and .ci/package name them.
func TestPagesNameCurrentVersionAndNoDownload(t *testing.T) {
	number, err := os.ReadFile("../cmd/writ/VERSION")
	if err != nil {
		t.Fatal(err)
	}
	version := strings.Fields(string(number))[0]
	for _, page := range []string{"../README.md", "../docs/installing.md"} {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile(`(?:download/v|writ[_-])(\d+\.\d+\.\d+)`).FindAllSubmatch(text, -1)
		for _, m := range found {
			if string(m[1]) != version {
				t.Errorf("%s: %s is not of version %s", page, m[0], version)
			}
		}
		if strings.Contains(string(text), "/releases") { // remove this check with the first release
			t.Errorf("%s links to a release, and none is published", page)
		}
	}
}

// The workflow checks out the commit that was tagged, and refuses tags that don't name theirs.
func TestReleaseTagNamesItsCommit(t *testing.T) {
	dir := clone(t, "release")
	git := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(sh(t, "git",
			append([]string{"-C", dir, "-c", "user.name=a", "-c", "user.email=a@example.org"}, args...)...))
	}
	for name, value := range map[string]string{"AUTHOR": "a", "COMMITTER": "a"} {
		t.Setenv("GIT_"+name+"_NAME", value)
		t.Setenv("GIT_"+name+"_EMAIL", "a@example.org")
	}
	t.Setenv("GIT_CONFIG_SYSTEM", filepath.Join(t.TempDir(), "gitconfig")) // the step changes it
	number, err := os.ReadFile("../cmd/writ/VERSION")
	if err != nil {
		t.Fatal(err)
	}
	released, version := git("rev-parse", "HEAD"), strings.Fields(string(number))[0]
	check := func(tag string) error {
		t.Helper()
		git("checkout", "-q", tag)
		for _, s := range readWorkflow(t, "release").Jobs["build"].Steps {
			if s.Name == "check out the released commit" {
				cmd := exec.CommandContext(t.Context(), "bash", "-e", "-c", s.Run)
				cmd.Dir, cmd.Env = dir, append(os.Environ(), "GITHUB_REF_NAME="+tag)
				return cmd.Run()
			}
		}
		t.Fatal("no step checks the tag")
		return nil
	}
	git("tag", "v"+version+"-by-hand")
	if check("v"+version+"-by-hand") == nil {
		t.Error("a tag that was made by hand is published")
	}
	sh(t, filepath.Join(dir, ".ci", "release"))
	if err := check("v" + version); err != nil || git("rev-parse", "HEAD") != released || git("status", "--porcelain") != "" {
		t.Errorf("got %v at %s, want %s without changes", err, git("log", "-1", "--oneline"), released)
	}

	slowtest.OnlyInLongRun(t) // compiles the tag as go install does
	const module = "github.com/writ-pve/writ"
	modules := strings.TrimSpace(sh(t, "go", "env", "GOMODCACHE"))
	into := t.TempDir()
	for name, value := range map[string]string{
		"GOBIN": into, "GOMODCACHE": filepath.Join(into, "modules"), "GOFLAGS": "-modcacherw -trimpath", "CGO_ENABLED": "0",
		"GOPROXY": "file://" + modules + "/cache/download", "GOSUMDB": "off", "GOPRIVATE": module, // straight from the clone
		"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "url." + dir + ".insteadOf", "GIT_CONFIG_VALUE_0": "https://" + module,
	} {
		t.Setenv(name, value)
	}
	sh(t, "go", "install", module+"/cmd/writ@latest")
	got, want := sh(t, filepath.Join(into, "writ"), "--version"), "writ "+version+", commit "+released+" of 20"
	if !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}
