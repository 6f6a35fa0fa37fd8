//go:build slow || long

package commands

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

var (
	// jargon is what a newcomer never has to learn.
	jargon = regexp.MustCompile(`(?i)\b(nonces?|quorate|fenc(e|es|ed|ing)|epochs?|(takes?|taken|took)( it| them| a guest)? out)\b`)
	// nonceLine is what scripts read from writ request.
	nonceLine = regexp.MustCompile(`(?m)^  nonce     ([0-9a-f]{8})[0-9a-f]{24}$`)
)

func TestEverydayHelpHasNoJargon(t *testing.T) {
	t.Parallel()
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		if word := jargon.FindString(mustRun(t, append(strings.Fields(c.CommandPath())[1:], "--help")...)); word != "" {
			t.Errorf("%s --help says %q", c.CommandPath(), word)
		}
		for _, below := range c.Commands() {
			if c.HasParent() || below.GroupID == "Everyday:" || below.Name() == "login" || below.Name() == "doctor" {
				check(below)
			}
		}
	}
	check(newRootCmd(&console.Console{}))
}

// An everyday is a person's terminal on the machine of a running service.
type everyday struct{ *testing.T }

// try runs a command line, checks its words, and returns the screen.
func (e everyday) try(line string) (*writtest.Screen, int) {
	e.Helper()
	screen := new(writtest.Screen)
	code := run(e.Context(), writtest.Words(line), strings.NewReader(""), screen, screen)
	text := screen.String()
	if strings.HasPrefix(line, "request ") || strings.HasPrefix(line, "bin destroy") {
		text = nonceLine.ReplaceAllString(text, "")
	}
	if word := jargon.FindString(text) + writtest.RawTime.FindString(text); word != "" {
		e.Errorf("writ %s says %q:\n%s", line, word, screen)
	}
	return screen, code
}

// do runs a command line, which must end with an exit code and print what each pattern matches.
func (e everyday) do(line string, code int, patterns ...string) *writtest.Screen {
	e.Helper()
	screen, got := e.try(line)
	for _, p := range append(patterns, "") {
		if got != code || !regexp.MustCompile("(?m)"+p).MatchString(screen.String()) {
			e.Fatalf("writ %s: exit code %d, want %d and %q:\n%s", line, got, code, p, screen)
		}
	}
	return screen
}

// await repeats a command line until its output matches.
func (e everyday) await(line, pattern string) {
	e.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(30 * time.Second); ; <-tick.C {
		screen, _ := e.try(line)
		if regexp.MustCompile("(?m)" + pattern).MatchString(screen.String()) {
			return
		} else if time.Now().After(deadline) {
			e.Fatalf("writ %s never printed %q:\n%s", line, pattern, screen)
		}
	}
}

func (e everyday) request(line string) (id string) {
	e.Helper()
	return nonceLine.FindStringSubmatch(e.do(line+" --reason OPS-123:the-new-shop-has-been-live-for-a-month",
		0, nonceLine.String()).String())[1]
}

func TestEverydayCommands(t *testing.T) {
	ready, interrupt := startPvesim(t, "--guests", "4", "--task-time", "1ms")
	defer interrupt()
	dir := t.TempDir()
	key, site := filepath.Join(dir, "key"), filepath.Join(dir, "w", "writ.yaml")
	mustRun(t, "init", "--agent", "lab", filepath.Dir(site))
	mustRun(t, "keygen", "--out", key, "--person", "ben", "--no-passphrase")
	must(t, os.WriteFile(filepath.Join(dir, "w", "policy.yaml"), []byte(`version: 1
people: {ben: {keys: [{key: `+strings.TrimSpace(read(t, key+".pub"))+`, format: ssh, not_after: 2099-01-01}]}}
roles:
  operator:
    {holders: [ben], quorum: 1, requester_counts: true, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100-199]}, undo: 14d}]}
  emptier:
    {holders: [ben], quorum: 1, requester_counts: true, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]}
`), 0o600))
	for name, value := range map[string]string{
		"WRIT_CONFIG": site, "WRIT_LISTEN": "127.0.0.1:0", "WRIT_TOKENS_FILE": "tokens.yaml", "SUDO_USER": "ben",
		"WRIT_HOST_PROXMOX_URL": ready.URL, "WRIT_HOST_PROXMOX_CA_FILE": ready.CAFile,
		"WRIT_HOST_PROXMOX_ROLE_PREFIX": proxmox.DefaultRolePrefix,
		"WRIT_HOST_PROXMOX_TOKEN_ID":    ready.TokenID, "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE": ready.SecretFile,
		"WRIT_HOST_PROXMOX_USER": ready.User, "WRIT_HOST_PROXMOX_PASSWORD_FILE": ready.PasswordFile,
	} {
		t.Setenv(name, value)
	}
	c, err := config.Load(site, os.Environ())
	must(t, err)
	s, err := start(t, c, nil)
	must(t, err)
	defer stop(t, s)
	e := everyday{t}
	e.await("status", "^All is well.\n\nNo request waits for your approval.\n\nThe recycle bin is empty.")

	e.do("plan web-1", 0, "virtual machine 100")
	e.do("request web-1 web-9 --reason x", 1, `there is no guest "web-9"`)
	e.do("request web-1 --reason old server", 1, `there is no guest "server"`, "in quotes")
	e.do("request web-1 --snapshot pre --reason x", 5, "^malformed: ", "--class .*snapshot-rollback")
	e.do("request web-1 --class restore-overwrite --reason x", 5, "^malformed: ", "--archive", "No backup")
	e.do("status web-1", 2, "no order")
	web := e.request("request web-1 cache-3")
	e.await("status", "^2 requests wait for your approval(.|\n)*^  "+web+`  guest-destroy of web-1 \(100\), by ben`)
	e.do("requests show web-1", 0, `(?s)\AGuest: qemu 100 .*No backup`)
	e.do("status web-1", 3, "guest-destroy of qemu 100")
	e.do("status 102", 3, "guest-destroy of lxc 102")
	e.do("approve web-1 102 --yes --key "+key, 0, "writ status "+web+" --wait end")
	e.await("status", `^No request waits for your approval(.|\n)*^  web-1 \(100\) is destroyed 20\d\d-\d\d-\d\d \d\d:\d\d UTC$`)
	e.await("bin", `cache-3.* waiting`)
	e.await("bin", `web-1.* waiting`)

	for _, line := range []string{
		"plan web-1", "sign web-1 --unsigned --yes --requested-by ben --reason x --out " + filepath.Join(dir, "x.writ"),
	} {
		screen := e.do(line, 0, `lists the guest, keep it \(writ keep --qemu 100\), or .*\(writ bin destroy --qemu 100\)`)
		// These commands only see the host, where a restored guest can have the same marks.
		const forRestored = "if a restore or rollback brought them back, remove the protection"
		if strings.Contains(strings.ReplaceAll(screen.String(), forRestored, ""), "remove the protection") {
			t.Errorf("writ %s tells people to remove the protection:\n%s", line, screen)
		}
	}

	// Declining this leaves the guest in the recycle bin, so no list may call it kept.
	declined := e.request("bin destroy cache-3")
	e.await("requests", declined)
	e.do("decline "+declined, 0)
	e.await("requests --all", "^"+declined+".* declined ")
	e.await("ops --guest cache-3", "^"+declined+".* declined ")

	now := e.request("bin destroy cache-3")
	e.await("requests", now)
	e.do("approve cache-3 --yes --key "+key, 2, "cache-3 has 2 open requests")
	e.do("approve "+now+" --yes --key "+key, 0)
	e.await("requests show "+now, "^succeeded")
	e.await("ops --guest cache-3", "^"+now+".* succeeded")
	e.do("ops show "+now+"…", 0, "OpSucceeded")
	e.do("ops show cache-3", 0, "^id +"+now)
	e.do("status cache-3", 0, "^status +succeeded")
	if said, code := runs(t, "void", now, "--reason", "x"); code != console.ExitRefused {
		t.Errorf("writ void %s: exit code %d, want to hear that it has run: %s", now, code, said)
	}
	e.do("ops show 00000000", 1, "there is no op with an id that begins with 00000000.* writ status 00000000")
	for _, list := range []string{"applied", "standing ls", "requests", "bin", "recovery ls"} {
		e.do(list+" --state bogus", 1, `--state: .*one of .*\(got "bogus"\)`)
	}
	e.do("ops show nonsense", 2, "is not an id")

	// A keep has one name everywhere.
	e.do("keep web-1", 0, `^kept: qemu 100`)
	e.do("requests show "+web, 0, "^kept by ben")
	e.await("requests --all", "^"+web+".* kept ")
	e.await("ops --guest web-1", "^"+web+".* kept ")
	e.await("changes --guest web-1", " ben +kept ")
	e.do("status web-1", 5, "^status +kept")
	for _, line := range []string{"requests show " + web, "requests --all", "ops --guest web-1", "changes --guest web-1"} {
		if screen := e.do(line, 0); regexp.MustCompile("withdrawn|voided").MatchString(screen.String()) {
			t.Errorf("writ %s has another word for the keep:\n%s", line, screen)
		}
	}

	e.request("request db-2")
	e.await("bin", "db-2")
	e.do("token create a-program-with-a-long-name --scope read,submit,request,resolve,void --owner ben --expires 30d", 0)
	lists := []string{"status", "bin", "requests", "requests --all", "ops --all", "changes", "applied"}
	var find func(*cobra.Command)
	find = func(c *cobra.Command) {
		if c.Name() == "ls" {
			lists = append(lists, strings.TrimPrefix(c.CommandPath(), "writ "))
		}
		for _, below := range c.Commands() {
			find(below)
		}
	}
	find(newRootCmd(&console.Console{}))
	for _, line := range lists {
		e.do(line, 0).CheckWidth(t, "writ "+line)
	}
	e.do("policy check "+filepath.Join(dir, "w", "policy.yaml"), 0, "counts until 2099-01-01")
	e.try("doctor")
}
