//go:build slow || long

package commands

import (
	"bufio"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/internal/porttest"
)

var snippetForm = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")

// paste runs a snippet in a shell at a terminal, and agrees to its changes. Like systemd, it then restarts the service after a
// setup. Exported variables last.
func paste(m *servicetest.World, snippet string) string {
	m.T.Helper()
	const sudo = `sudo() { env -u WRIT_URL -u WRIT_TOKEN "$@"; }; touch exported; . ./exported; trap 'export -p >exported' EXIT` + "\n"
	cmd := exec.CommandContext(m.T.Context(), "bash", "-ec", sudo+snippet)
	questions := []question{reply("Change it?", "y"), reply("Add your signature?", "y"), reply("User name at", "")}
	screen, code := runAtTerminal(m.T, cmd, questions)
	if code != 0 {
		m.T.Fatalf("%s\nexit code %d:\n%s", snippet, code, screen)
	}
	if strings.Contains(snippet, "writ setup") {
		restartService(m)
	}
	return screen
}

func restartService(m *servicetest.World) {
	m.T.Helper()
	m.Stop()
	var err error
	m.Conf, err = config.Load(m.Path("site/writ.yaml"), os.Environ())
	must(m.T, err)
	m.Start()
}

// runSubscriber runs a command until it has caught up, and returns its output.
func runSubscriber(m *servicetest.World, command string) (said string) {
	m.T.Helper()
	cmd := exec.CommandContext(m.T.Context(), "bash", "-c", ". ./exported; exec timeout 60 "+command)
	out, err := cmd.StdoutPipe()
	must(m.T, err)
	cmd.Stderr = cmd.Stdout
	must(m.T, cmd.Start())
	for lines := bufio.NewScanner(out); !strings.Contains(said, "caught up") && lines.Scan(); {
		said += lines.Text() + "\n"
	}
	_ = cmd.Process.Signal(syscall.SIGTERM)
	_ = cmd.Wait() // it was interrupted
	return said
}

// impatientProxy returns the address of a proxy that fails the test if a call could outlast nginx's default timeout.
func impatientProxy(t *testing.T, service string) string {
	t.Helper()
	target, err := url.Parse(service)
	must(t, err)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		if wait, _ := time.ParseDuration(r.In.URL.Query().Get("wait")); wait >= time.Minute {
			t.Errorf("%s would time out behind a proxy", r.In.URL)
		}
		r.SetURL(target)
	}})
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func TestSubmitSubscribeQueryAsPrinted(t *testing.T) {
	t.Parallel()
	needTools(t, "bash", "curl")
	walk, outputs := stepsIn(t, read(t, filepath.Join(repository, "docs/guides/submit-subscribe-query.md")))
	walk = strings.ReplaceAll(walk, "127.0.0.1:7426", porttest.Free(t))

	said := string(runInShell(t, walk+"curl -s $sim/sim/effects\nwrit status\n"))

	checkOutputs(t, said, outputs)
	for _, effect := range []string{`"guest-destroyed"`, `"pool-destroyed"`, `"guest-restored"`} {
		if n := strings.Count(said, effect); n != 1 {
			t.Errorf("the host has the effect %s %d times, want once:\n%s", effect, n, said)
		}
	}
	if strings.Contains(strings.ToLower(said), "recycle bin") {
		t.Errorf("a command mentions the recycle bin, which this policy lacks:\n%s", said)
	}
}

func TestFirstProgramAsPrinted(t *testing.T) {
	needTools(t, "bash", "curl", "timeout", "openssl", "node")
	t.Run("go", func(t *testing.T) {
		program := filepath.Join(t.TempDir(), "order-go")
		if out, err := exec.Command("go", "build", "-o", program, "github.com/writ-pve/writ/docs/examples/order-go").CombinedOutput(); err != nil {
			t.Fatalf("build the example: %v\n%s", err, out)
		}
		followProgramsGuide(t, "go run ./docs/examples/order-go", program, goExample(t))
	})
	t.Run("node", func(t *testing.T) {
		followProgramsGuide(t, "node docs/examples/order-node/order.mjs", "node order.mjs", nodeExample(t))
	})
}

// programSnippets returns what the manual prints to connect a program, a subscriber and an auditor to an installation.
func programSnippets(t *testing.T) string {
	t.Helper()
	page := func(name string) string { return read(t, filepath.Join(repository, "docs", name)) }

	_, snippets, _ := strings.Cut(page("http.md"), "\n## A first program\n")
	snippets, _, _ = strings.Cut(snippets, "\n## ")

	for _, snippet := range snippetForm.FindAllString(page("subscribers.md"), -1) {
		if strings.Contains(snippet, "setup --events") || strings.Contains(snippet, "subscribe-go") {
			snippets += "\n" + snippet
		}
	}

	seals := regexp.MustCompile("sudo writ setup --seals [^`]*").FindString(page("guides/auditors.md"))
	return snippets + "\n```\n" + seals + "\n```\n"
}

// followProgramsGuide pastes those snippets. It runs a program in place of one printed command, and leaves out the other language's.
func followProgramsGuide(t *testing.T, printed, program string, subscribe []string) {
	t.Helper()
	guide := programSnippets(t)
	inNode, subscriber := read(t, filepath.Join(repository, "docs/examples/order-node/order.mjs")), strings.Join(subscribe, " ")
	authority := filepath.Join(makeSecrets(t), "ca.crt")
	s := newLonelySite(t, "--no-guest=false", "--recycle-bin", "1s")
	must(t, os.WriteFile("order.mjs", []byte(inNode), 0o600))
	mailServer, mail := writtest.MailServer(t)
	guests := s.Sim.Guests()
	guest := guests[slices.IndexFunc(guests, func(g pvesim.Guest) bool { return g.Name == "writ-first-order" })]
	here := strings.NewReplacer(
		"/etc/pve/pve-root-ca.pem", authority,
		"https://writ.example.org:7420", s.Conf.Serve.URL, "mail.example.org:587", mailServer, " 9000 ", fmt.Sprintf(" %d ", guest.VMID),
	)
	var said string
	for _, snippet := range snippetForm.FindAllStringSubmatch(here.Replace(guide), -1) {
		checkpoint, subscribes := strings.CutPrefix(snippet[2], "go run ./docs/examples/subscribe-go -checkpoint")
		_, args, orders := strings.Cut(snippet[2], printed)
		switch {
		case orders:
			args, _, _ = strings.Cut(args, "\n")
			refusal := strings.TrimSpace(paste(s, "! "+program+args+"-renamed"))
			if strings.ContainsAny(refusal, "\n{") || !strings.Contains(refusal, "another name") {
				t.Errorf("want one line that explains the refusal:\n%s", refusal)
			}
			said += paste(s, "WRIT_URL="+impatientProxy(t, s.Conf.Serve.URL)+" "+program+args)
		case subscribes:
			said += runSubscriber(s, subscriber+checkpoint)
		default:
			said += paste(s, snippet[2])
		}
	}
	said += paste(s, "sudo writ audit verify")
	const results = `(?s)ended succeeded.*esdb://reader:.*writ-first-order \(\d+\) was destroyed at the request of alice, approved by alice\n` +
		`.*caught up.*\nSOUND: `
	if !regexp.MustCompile(results).MatchString(said) {
		t.Errorf("got\n%s", said)
	}
	if text := <-mail; !strings.Contains(text, "RCPT TO:<auditor@example.org>") {
		t.Errorf("got the mail\n%s", text)
	}
	const wrongPassword = `env SUBSCRIBE_TO="${SUBSCRIBE_TO/reader:/reader:x}" `
	if said := runSubscriber(s, wrongPassword+subscriber+" other"); strings.Contains(said, "caught up") || strings.Contains(said, "    at ") {
		t.Errorf("want a refusal of the wrong password, without a stack trace:\n%s", said)
	}
}

func TestServiceRunsAfterPastingSubscribersPage(t *testing.T) {
	needTools(t, "bash")
	snippets := snippetForm.FindAllStringSubmatch(read(t, filepath.Join(repository, "docs/subscribers.md")), -1)
	s := newLonelySite(t)
	for _, snippet := range snippets {
		if snippet[1] == "yaml" {
			must(t, os.WriteFile(s.Conf.Source, []byte(read(t, s.Conf.Source)+snippet[2]), 0o600))
			restartService(s)
		} else if strings.HasPrefix(snippet[2], "sudo writ setup") {
			paste(s, snippet[2])
		}
	}
	if s.Conf.Serve.EventsListen == "" {
		t.Error("the page doesn't turn the event stream on")
	}
}
