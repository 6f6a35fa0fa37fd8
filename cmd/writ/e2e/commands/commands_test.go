//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestHelpGroupsCommands(t *testing.T) {
	t.Parallel()
	help := mustRun(t, "--help")
	first, rest, _ := strings.Cut(help, "\nMore commands:\n")
	if described := regexp.MustCompile(`(?m)^  [a-z]+ +[A-Z]`).FindAllString(first, -1); len(described) != 22 {
		t.Errorf("writ --help describes %d commands, want 22:\n%s", len(described), help)
	}
	for _, named := range []string{"unfreeze", "restore", "store"} {
		if !strings.Contains(rest, " "+named) {
			t.Errorf("writ --help doesn't name %s:\n%s", named, help)
		}
	}
	for _, hidden := range []string{"healthcheck", "eventstore", "enrol", "completion"} {
		if strings.Contains(help, " "+hidden) {
			t.Errorf("writ --help lists %s, which most people never need", hidden)
		}
		mustRun(t, hidden, "--help")
	}
}

// As doctor does, they use the configuration of the machine without being told.
func TestCommandsFindConfiguration(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var asked atomic.Value
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked.Store(r.URL.Path)
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		defer service.Close()
		path := sitetest.New(t, filepath.Join(t.TempDir(), "w"))
		text := read(t, path) + "listen: " + strings.TrimPrefix(service.URL, "http://") + "\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("WRIT_CONFIG", path)
		// The token's secret is missing there, so the host is not asked.
		secret := filepath.Join(filepath.Dir(path), "token-secret")
		for _, line := range []string{
			"plan --qemu 100", "sign --qemu 100 --audience lab/3f9c2ab41d6e4a70 --requested-by alice --reason x --unsigned --out " +
				filepath.Join(t.TempDir(), "x.writ"),
			"sign --class volume-delete --node pve1 --volume local-lvm:vm-100-disk-0 --audience lab/3f9c2ab41d6e4a70 " +
				"--requested-by alice --reason x --unsigned",
		} {
			if said, code := runs(t, writtest.Words(line)...); code == 0 || !strings.Contains(said, secret) {
				t.Errorf("writ %s: exit code %d, and it does not look for %s:\n%s", line, code, secret, said)
			}
		}
		if said, code := runs(t, "request", "--qemu", "100", "--reason", "x"); code == 0 || asked.Load() != "/v1/requests" {
			t.Errorf("writ request: exit code %d, and the service was asked for %v:\n%s", code, asked.Load(), said)
		}
	})
}

func TestHelpFits80Columns(t *testing.T) {
	t.Parallel()
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		help := mustRun(t, append(strings.Fields(c.CommandPath())[1:], "--help")...)
		for line := range strings.Lines(help) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
				t.Errorf("%s --help has a line of %d columns: %s", c.CommandPath(), n, line)
			}
		}
		if strings.Contains(help, "[=true|false]") {
			t.Errorf("%s --help gives its switches a value:\n%s", c.CommandPath(), help)
		}
		for _, below := range c.Commands() {
			check(below)
		}
	}
	check(newRootCmd(&console.Console{}))
}

func TestWrongCommandLines(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"ops ls --vmid abc":                    `--vmid "abc" is not a whole number`,
		"plan --qemu web-2":                    `--qemu "web-2" is not a whole number: give the guest's number (VMID), such as 105, or its name without a flag`,
		"sign --qemu 0200":                     `--qemu "0200": numbers are decimal: write 200`,
		"enrol --lxc 0o200":                    `--lxc "0o200" is not a whole number`,
		"ops ls --vmid 0x80":                   `--vmid "0x80" is not a whole number`,
		"sign --expect-size 1_000":             `--expect-size "1_000" is not a whole number`,
		"inspect x.writ --polcy p.yaml":        "writ inspect has no flag --polcy; did you mean --policy? See writ inspect --help",
		"inspect x.writ --verify":              "writ inspect has no flag --verify. See writ inspect --help",
		"ops show 00000000 --wait":             "has no flag --wait. To wait for the op, run writ status ID --wait end.",
		"requests show 00000000 --wait":        "writ status ID --wait end",
		"audit report --guest web-1":           "number with --vmid",
		"audit verify --until 1d":              "--as-of TIME",
		"events tail --export x":               "writ ops show ID --export FILE",
		"inspect x.writ -p":                    "writ inspect has no flag -p. See writ inspect --help",
		"inspect x.writ -policy p.yaml":        "writ inspect has no flag -policy; did you mean --policy? See writ inspect --help",
		"inspect x.writ --policy":              "--policy needs a value; see writ inspect --help",
		"token remvoke bot --config writ.yaml": `writ token has no command "remvoke"; did you mean revoke? See writ token --help`,
		"token --config writ.yaml":             "writ token has no flag --config. See writ token --help",
		"sign --class guest-destroi --qemu 100 --node pve1 --audience lab/3f9c2ab41d6e4a70 --requested-by alice --reason x --unsigned": `--class: unknown class "guest-destroi"; did you mean guest-destroy?`,
		"recovery sign 00000000 --verdict ok":   `--verdict: "ok" is neither succeeded nor failed`,
		"serve --grace soon":                    `--grace "soon" is not a duration such as 5m, 12h, 14d or 2w`,
		"request --in 2weeks":                   `--in "2weeks" is not a duration such as 5m, 12h, 14d or 2w`,
		"request --qemu 110-105":                "a range begins with the lower VMID: write 105-110",
		"changes ls --from 24.12.2026":          `--from "24.12.2026": not a time such as 2026-11-23 or`,
		"enrol 101":                             "writ enrol takes the guest's number as --qemu 101, or --lxc 101 for a container",
		"keep web-1 --qemu 101":                 `writ keep takes either a guest, such as "web-1", or --qemu`,
		"plan web-1 web-2":                      "writ plan takes at most 1 guest, got 2",
		"bin restore web-1":                     "writ keep GUEST",
		"cancel web-1":                          "did you mean decline?",
		"audit replay":                          "writ audit verify",
		"policy reload":                         "SIGHUP",
		"audit report --to 2027-01-01":          "did you mean --until?",
		"invite ben --number 7452 9589":         "--number 7452-9589",
		"invite --number 7452 9589 ben":         "--number 7452-9589",
		"status missing.writ":                   "not a file",
		"bin web-1":                             `writ bin has no command "web-1"`,
		"changes ls --outcome finished":         `--outcome "finished" is not one of running, started, done,`,
		"changes ls --state failed,done":        `--state "done" is not one of in-flight, started,`,
		"ops ls --url http://127.0.0.1:1":       "does writ serve run there? --url names another place",
		"audit verify --url http://127.0.0.1:1": "does writ serve run there? --url names another place",
		"store rebuild-views everything":        `there is no view "everything": they are appliedkeys, attempts, guests, keys, orders, recoveryqueue, refusals, requests, seal, status, stories, traces`,
	} {
		ctx, cancel := context.WithCancel(t.Context())
		if !strings.Contains(line, "--url") {
			cancel() // if such a line is taken after all, it doesn't call a service at the default address
		}
		var errs strings.Builder
		code := run(ctx, writtest.Words(line), strings.NewReader(""), io.Discard, &errs)
		cancel()
		if code == 0 || !strings.Contains(errs.String(), want) || strings.Contains(errs.String(), "strconv") {
			t.Errorf("writ %s: exit code %d and %q, want %q", line, code, errs.String(), want)
		}
	}
}

func TestFlagsParseDecimalNumbersAndDays(t *testing.T) {
	t.Parallel()
	tried := make(map[string]int)
	var try func(*cobra.Command)
	try = func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			kind := f.Value.Type()
			tried[kind]++
			switch kind {
			case "duration":
				if err := f.Value.Set("1w2d"); err != nil || f.Value.String() != "216h0m0s" {
					t.Errorf("%s --%s 1w2d: %s, %v", c.CommandPath(), f.Name, f.Value, err)
				}
			case "int", "int64", "uint64":
				if err := f.Value.Set("0200"); err == nil || f.Value.Set("200") != nil || f.Value.String() != "200" {
					t.Errorf("%s --%s: 0200 is taken, or 200 is not: %s, %v", c.CommandPath(), f.Name, f.Value, err)
				}
			case "VMIDs":
				if err := f.Value.Set("0200"); err == nil || f.Value.Set("200,203-204") != nil {
					t.Errorf("%s --%s: 0200 is taken, or 200,203-204 is not: %s, %v", c.CommandPath(), f.Name, f.Value, err)
				}
			case "bool", "string", "stringArray", "stringSlice", "ID":
			default:
				t.Errorf("%s --%s is a %s: say here how people write that", c.CommandPath(), f.Name, kind)
			}
		})
		for _, below := range c.Commands() {
			try(below)
		}
	}
	try(newRootCmd(&console.Console{}))
	if tried["duration"] < 5 || tried["int"] < 5 {
		t.Errorf("got flags of the types %v, want those of all commands", tried)
	}
}

func TestNotifyTestTriesEveryRecipient(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var sent atomic.Int32
		hooks := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sent.Add(1)
			if r.URL.Path == "/wrong" {
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(hooks.Close)
		path := sitetest.New(t, filepath.Join(t.TempDir(), "w"))
		notify := func(args ...string) (code int, out string) {
			var stdout, stderr bytes.Buffer
			code = run(context.Background(), append([]string{"notify", "test", "--config", path}, args...),
				strings.NewReader(""), &stdout, &stderr)
			return code, stdout.String() + stderr.String()
		}
		if code, out := notify(); code != 1 || !strings.Contains(out, "lists no recipients") {
			t.Errorf("without recipients: got %d and %q", code, out)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, "\nnotify:\n"+
			"  - {name: good, type: slack, url_file: "+writtest.File(t, "good", hooks.URL+"/right\n")+"}\n"+
			"  - {name: bad, type: slack, url_file: "+writtest.File(t, "bad", hooks.URL+"/wrong\n")+"}\n"...)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if code, out := notify(); code != 1 || !strings.Contains(out, "good  taken") ||
			!strings.Contains(out, "bad   FAILED: ") || strings.Contains(out, "/wrong") {
			t.Errorf("got %d and %q", code, out)
		}
		if code, out := notify("good"); code != 0 || sent.Load() != 3 {
			t.Errorf("one by name: got %d and %q, %d sent in all", code, out, sent.Load())
		}
		if code, out := notify("nobody"); code != 2 || !strings.Contains(out, `"nobody"`) {
			t.Errorf("an unknown name: got %d and %q", code, out)
		}
	})
}

func TestHelpSaysWhereTheManualIs(t *testing.T) {
	t.Parallel()
	help := mustRun(t, "--help")
	folder := regexp.MustCompile(`/usr/share/[\w/]+`).FindString(help)
	if !strings.Contains(read(t, repository+"/packaging/nfpm.yaml"), `docs/*.md", dst: `+folder+"/,") || !strings.Contains(help, "https://") {
		t.Errorf("want the manual's address, and its folder in the package:\n%s", help)
	}
}

func TestSynonymsSuggestTheirCommand(t *testing.T) {
	t.Parallel()
	for word, want := range map[string]string{"undo": "keep", "remove": "request", "subscribe": "events", "replay": "audit"} {
		if said, code := runs(t, word, "100"); code == 0 || !strings.Contains(said, " "+want+"?") {
			t.Errorf("writ %s: exit code %d, want it to suggest %s: %s", word, code, want, said)
		}
	}
}

func TestListOfGuestsMayComeFromWindows(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		url := inprocesstest.New(t).Open(inprocess.Options{Listen: true}).URL()
		for _, guests := range [][]string{{"\ufeff100\r", "\r", "db-1\r", "\r"}, {"--qemu", "100\r,101\r"}} {
			for _, command := range []string{"request", "keep"} {
				said := mustRun(t, append([]string{command, "--url", url, "--reason", "x"}, guests...)...)
				if !strings.Contains(said, "web-1") || !strings.Contains(said, "db-1") {
					t.Errorf("writ %s %q doesn't name both guests:\n%s", command, guests, said)
				}
			}
		}
	})
}

func TestDoctorWarnsOnceForOneAddress(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		path := inprocesstest.New(t).Config
		withNode := regexp.MustCompile(`url: (.*)`).ReplaceAllString(read(t, path), "$0\n    nodes: {pve1: $1}")
		must(t, os.WriteFile(path, []byte(withNode), 0o600))
		if said, _ := runs(t, "doctor", "--config", path); strings.Count(said, "is plain HTTP") != 1 {
			t.Errorf("want one warning about plain HTTP:\n%s", said)
		}
	})
}
