//go:build slow || long

package commands

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/porttest"
)

var (
	codeForm     = regexp.MustCompile("(?s)```.*?\n(.*?)```|`([^`\n]+)`")
	commandForm  = regexp.MustCompile(`(?m)(?:^|[ (])(?:\./)?writ((?: +(?:--)?[a-z][^ \n|&;#>)]*)(?: +[^ \n|&;#>)]+)*)`)
	flagForm     = regexp.MustCompile(`^--?([a-zA-Z][\w-]*)`)
	quotedForm   = regexp.MustCompile(`'[^']*'|"[^"]*"`)
	subcommandIn = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

func TestDocsNameValidCommands(t *testing.T) {
	t.Parallel()
	pages := []string{"README.md", "CONTRIBUTING.md"}
	err := filepath.WalkDir(filepath.Join(repository, "docs"), func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			rel, _ := filepath.Rel(repository, path)
			pages = append(pages, rel)
		}
		return err
	})
	must(t, err)
	root := newRootCmd(&console.Console{})
	checked := 0
	for _, page := range pages {
		for _, m := range codeForm.FindAllStringSubmatch(read(t, filepath.Join(repository, page)), -1) {
			code := strings.ReplaceAll(m[1]+m[2], "\\\n", " ")
			code = strings.ReplaceAll(code, "compose exec writ ", "compose exec SERVICE ")
			for _, line := range commandForm.FindAllStringSubmatch(quotedForm.ReplaceAllString(code, "TEXT"), -1) {
				checked++
				if wrong := wrongIn(root, strings.Fields(line[1])); wrong != "" {
					t.Errorf("%s: writ%s: %s", page, line[1], wrong)
				}
			}
		}
	}
	if checked < 100 {
		t.Errorf("%d commands, want those of all pages", checked)
	}
}

// wrongIn tells what of a command line the program does not have.
func wrongIn(root *cobra.Command, words []string) string {
	c, rest, err := root.Find(words)
	if err != nil {
		return err.Error()
	}
	for i, word := range rest {
		if i == 0 && c.HasSubCommands() && subcommandIn.MatchString(word) {
			return "there is no " + word
		}
		m := flagForm.FindStringSubmatch(word)
		if m != nil && c.Flag(m[1]) == nil && (len(m[1]) > 1 || c.Flags().ShorthandLookup(m[1]) == nil) &&
			m[1] != "help" && m[1] != "version" {
			return "it has no " + m[0]
		}
	}
	return ""
}

func TestDocsCurlCommands(t *testing.T) {
	needTools(t, "curl", "jq", "ssh-keygen")
	page, err := os.ReadFile(filepath.Join(repository, "docs/http.md"))
	must(t, err)
	lines := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1)
	wants := []string{`"ready":true`, `"ops":[`, `"state":"open"`, `"outcome":"succeeded"`, ``, `"outcome":"succeeded"`}
	if len(lines) != len(wants) {
		t.Fatalf("%d commands, want %d", len(lines), len(wants))
	}
	ready, interrupt := startPvesim(t, "--guests", "4")
	defer interrupt()
	dir := t.TempDir()
	key := filepath.Join(dir, "alice.key")
	do := func(args ...string) {
		t.Helper()
		var out bytes.Buffer
		if code := run(t.Context(), args, strings.NewReader(""), &out, &out); code != 0 {
			t.Fatalf("writ %s: exit code %d\n%s", strings.Join(args, " "), code, out.String())
		}
	}
	site := filepath.Join(dir, "site", "writ.yaml")
	do("keygen", "--out", key, "--person", "alice", "--no-passphrase")
	do("setup", "--config", site, "--url", ready.URL, "--fingerprint", ready.Fingerprints["pve1"], "--key", key+".pub",
		"--person", "alice", "--admin-password-file", ready.RootFile, "--yes", "--no-guest")
	t.Setenv("WRIT_LISTEN", "127.0.0.1:0")
	c, err := config.Load(site, os.Environ())
	must(t, err)
	s, err := start(t, c, nil)
	must(t, err)
	defer stop(t, s)
	do("sign", "--config", site, "--audience", s.Audience, "--qemu", "101", "--requested-by", "alice", "--reason", "retired",
		"--key", key, "--yes", "--out", filepath.Join(dir, "web-1.writ"))
	for i, line := range lines {
		command := string(line[1])
		if strings.Contains(command, "/v1/events") { // which goes on for ever
			command = strings.Replace(command, "curl ", "curl --max-time 1 ", 1) + "test $? = 28"
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "WRIT_URL="+s.URL, "WRIT_TOKEN=none")
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), wants[i]) {
			t.Errorf("%s\n%v\n%s\nwant %s", command, err, out, wants[i])
		}
	}
}

// The test pastes all commands of the README's walk into a shell at once. It fails if a command
// fails or reads the following line as input.
func TestReadmeCommands(t *testing.T) {
	t.Parallel()
	needTools(t, "bash", "curl")
	walk, outputs := readmesWalk(t)
	walk = strings.ReplaceAll(walk, "127.0.0.1:7426", porttest.Free(t))
	const theEnd = "kill %1 %2"

	dir := t.TempDir()
	shell := exec.CommandContext(t.Context(), "bash", "-e")
	shell.Dir, shell.WaitDelay = dir, 10*time.Second
	shell.Env = append(os.Environ(), config.ListenVariable+"="+porttest.Free(t))
	shell.Cancel = func() error { return shell.Process.Signal(syscall.SIGTERM) }
	in, err := shell.StdinPipe()
	must(t, err)
	out, err := shell.StdoutPipe()
	must(t, err)
	shell.Stderr = shell.Stdout
	must(t, shell.Start())
	const done = "the walk is done"
	// Whatever fails, nothing is left running.
	if _, err := io.WriteString(in, "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n"+walk+"echo "+done+"\n"); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	lines := bufio.NewScanner(out)
	for lines.Scan() && lines.Text() != done {
		said.WriteString(lines.Text() + "\n")
	}
	if lines.Text() != done {
		t.Fatalf("a command has failed:\n%s", said.String())
	}
	checkOutputs(t, said.String(), outputs)
	checkDestroyedOnce(t, filepath.Join(dir, "sim"))

	if _, err := io.WriteString(in, theEnd+"\nwait\n"); err != nil {
		t.Fatal(err)
	}
	_ = in.Close()
	if _, err := io.Copy(io.Discard, out); err != nil { // until all processes have closed it
		t.Fatal(err)
	}
	if err := shell.Wait(); err != nil {
		t.Error(err)
	}
}

// checkOutputs compares what each step of a walk has printed with what its page shows.
func checkOutputs(t *testing.T, said string, outputs []string) {
	t.Helper()
	for i, printed := range strings.Split(said, endOfStep+"\n")[:len(outputs)] {
		if !shortenedForm(outputs[i]).MatchString(printed) {
			t.Errorf("step %d prints\n%s\nand the page shows\n%s", i+1, printed, outputs[i])
		}
	}
}

// shortenedForm matches an output that has some lines, in this order. An ellipsis stands for any part of a line.
func shortenedForm(shown string) *regexp.Regexp {
	var lines []string
	for line := range strings.Lines(shown) {
		words := strings.Fields(regexp.QuoteMeta(line))
		lines = append(lines, "^ *"+strings.ReplaceAll(strings.Join(words, " +"), "…", ".*")+"$")
	}
	return regexp.MustCompile("(?m)" + strings.Join(lines, "(?s:.*)"))
}

const endOfStep = "the step is done"

func readmesWalk(t *testing.T) (walk string, outputs []string) {
	t.Helper()
	_, section, _ := strings.Cut(read(t, filepath.Join(repository, "README.md")), "\n## Walk through it\n")
	section, _, _ = strings.Cut(section, "\n## ")
	return stepsIn(t, section)
}

// stepsIn returns the commands of a walk, and the output that it shows for each step. The commands have to work where
// people paste them: zsh, unless told otherwise, takes a comment for arguments.
func stepsIn(t *testing.T, section string) (walk string, outputs []string) {
	t.Helper()
	var commands strings.Builder
	for _, step := range regexp.MustCompile("(?s)```\n(.*?)```\n\n```text\n(.*?)```").FindAllStringSubmatch(section, -1) {
		commands.WriteString(step[1] + "echo " + endOfStep + "\n")
		outputs = append(outputs, step[2])
	}
	walk = commands.String()
	if len(outputs) == 0 || strings.Count(section, "```") != 4*len(outputs) {
		t.Fatal("each step of a walk must be followed by its output")
	}

	for line := range strings.Lines(walk) {
		if strings.Contains(line, "#") || len(line) > 80 {
			t.Errorf("%q: want no comment, and 80 columns at most", line)
		}
	}
	return walk, outputs
}

// checkDestroyedOnce asks the cluster of a folder what really happened there.
func checkDestroyedOnce(t *testing.T, dir string) {
	t.Helper()
	c, err := config.Load(filepath.Join(dir, simcluster.ConfigName), nil)
	must(t, err)
	client := new(http.Client)
	if n := guestsOf(t, client, c.Host.Proxmox.URL); n != 2 {
		t.Errorf("%d guests are left, want 2 of 3", n)
	}
	resp, err := client.Get(c.Host.Proxmox.URL + "/sim/effects") //nolint:noctx // the server ends with the test
	must(t, err)
	defer resp.Body.Close()
	var effects []cluster.Effect
	must(t, json.NewDecoder(resp.Body).Decode(&effects))
	destroyed := 0
	for _, e := range effects {
		if e.Kind == cluster.GuestDestroyed {
			destroyed++
		}
	}
	if destroyed != 1 {
		t.Errorf("got %d destroys, want one: %+v", destroyed, effects)
	}
}

// logCalls are the methods of a logger, and at which argument their keys begin.
var logCalls = map[string]int{
	"Debug": 1, "Info": 1, "Warn": 1, "Error": 1, "With": 0,
	"DebugContext": 2, "InfoContext": 2, "WarnContext": 2, "ErrorContext": 2, "Log": 3,
}

// logKeys returns the keys of all log lines that the program can write, from its
// source.
func logKeys(t *testing.T) []string {
	t.Helper()
	found := map[string]bool{}
	err := filepath.WalkDir(repository, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			first, ok := logCalls[method.Sel.Name]
			if !ok || (first > 0 && (len(call.Args) < first || !isText(call.Args[first-1]))) {
				return true
			}
			for i := first; i < len(call.Args); i += 2 {
				if key, err := strconv.Unquote(textOf(call.Args[i])); err == nil && len(call.Args) > i+1 {
					found[key] = true
				}
			}
			return true
		})
		return nil
	})
	must(t, err)
	keys := make([]string, 0, len(found))
	for k := range found {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// isText reports whether an expression is a string literal.
func isText(e ast.Expr) bool {
	if b, ok := e.(*ast.BinaryExpr); ok {
		return isText(b.X)
	}
	return textOf(e) != ""
}

func textOf(e ast.Expr) string {
	if lit, ok := e.(*ast.BasicLit); ok && lit.Kind == token.STRING {
		return lit.Value
	}
	return ""
}

// Searches and alerts depend on stable keys.
func TestLogKeysStay(t *testing.T) {
	t.Parallel()
	keys := logKeys(t)
	golden.Compare(t, "testdata/logkeys.txt", strings.Join(keys, "\n")+"\n")
	form := regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	for _, k := range keys {
		if !form.MatchString(k) {
			t.Errorf("%q is not a key such as op_id", k)
		}
	}
}

// runInShell runs commands in an empty folder, and stops their background jobs.
func runInShell(t *testing.T, commands string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	shell := exec.CommandContext(ctx, "bash", "-e")
	shell.Dir, shell.WaitDelay = t.TempDir(), 10*time.Second
	shell.Env = append(os.Environ(), config.ListenVariable+"="+porttest.Free(t))
	shell.Cancel = func() error { return shell.Process.Signal(syscall.SIGTERM) }
	shell.Stdin = strings.NewReader("trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n" + commands)

	said, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	return said
}

func TestManualsStandingOrderHasUndo(t *testing.T) {
	t.Parallel()
	needTools(t, "bash", "curl")
	_, section, _ := strings.Cut(read(t, filepath.Join(repository, "docs", "gateway.md")), "\n### Make one\n")
	blocks := regexp.MustCompile("(?s)```\n(.*?)```").FindAllStringSubmatch(section, 3)
	role, terms, commands := blocks[0][1], blocks[1][1], blocks[2][1]

	said := runInShell(t, strings.NewReplacer(
		"SIM", porttest.Free(t), "GATEWAY", porttest.Free(t), "TERMS", terms,
		"ROLE", strings.ReplaceAll(role, "\n", "\n  "), "COMMANDS", strings.ReplaceAll(commands, "--key ~/.ssh/", "--yes --key "),
	).Replace(`
writ pvesim --dir sim --http --listen SIM &
for person in alice bob; do writ keygen --out writ_$person --person $person --no-passphrase; done
writ init --pvesim sim
curl -s SIM/sim/guests -d '{"vmid":105,"name":"old","disks":["local-lvm:1"],"macs":[""]}'
cat >policy.yaml <<END
version: 1
people:
  alice: {keys: [{key: $(cat writ_alice.pub), format: ssh}]}
  bob: {keys: [{key: $(cat writ_bob.pub), format: ssh}]}
roles:
  ROLE
END
cat >terms.yaml <<END
TERMS
END
export WRIT_SERVE_PROXMOX_LISTEN=GATEWAY
writ gateway client add terraform --credential 'writ@pve!writ' --yes
writ serve &
curl -sf --retry 60 --retry-delay 1 --retry-all-errors $WRIT_LISTEN/readyz
COMMANDS
tool="Authorization: PVEAPIToken=writ@pve!writ=$(cat sim/pvesim-token-secret)"
curl -sf -H "$tool" GATEWAY/api2/json/nodes/pve1/qemu/105/config
curl -sf -X DELETE -H "$tool" GATEWAY/api2/json/nodes/pve1/qemu/105
until writ bin | grep 'old.* waiting'; do :; done
writ --json bin
writ keep old
`))

	for _, want := range []string{`"will_run":true`, "kept: "} {
		if !strings.Contains(string(said), want) {
			t.Errorf("%s is missing:\n%s", want, said)
		}
	}
}

func TestGuideForTwoPeopleRunsAsPrinted(t *testing.T) {
	t.Parallel()
	needTools(t, "bash")

	walk, outputs := stepsIn(t, read(t, filepath.Join(repository, "docs", "guides", "two-people.md")))
	said := runInShell(t, strings.ReplaceAll(walk, "127.0.0.1:7426", porttest.Free(t)))
	checkOutputs(t, string(said), outputs)
}
