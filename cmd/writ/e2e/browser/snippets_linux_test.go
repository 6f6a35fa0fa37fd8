//go:build slow || long

package browser

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// setupPages are the parts of the manual that people follow to set writ up: a page, from one heading to another.
var setupPages = []struct{ page, from, to string }{
	{"README.md", "## Install it", "## How it is built"}, // TestReadmeCommands runs the walk
	{"docs/installing.md", "# Installing", "## High availability"},
	{"docs/high-availability.md", "# High availability", "## Several instances"}, // those need a database
	{"docs/gateway.md", "## Set it up", "## What a tool sees"},
	{"docs/requests.md", "## The web page", "## The recycle bin"},
}

// elsewhere has stubs for the commands that the snippets run outside of writ and its machine.
var elsewhere = map[string]string{
	"sudo": `exec "$@"`, "apt": `exec dpkg -i "$2"`,
	".ci/package": `mkdir "$1" && cp "$DEB" "$1"`, "pct": "", "ha-manager": "", "pvesr": "",
}

var snippetForm = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")

// The test pastes every snippet, one after the other on one machine: commands into a terminal, and YAML into the
// configuration. It installs the package, so .ci/try-package runs it.
func TestSetupPagesAsPasted(t *testing.T) {
	m := newMachine(t, "/srv/other-disk", "/etc/systemd/system/writ.service.d")
	m.must(os.Mkdir(filepath.Join(m.dir, ".ci"), 0o755))
	for name, script := range elsewhere {
		m.must(os.WriteFile(filepath.Join(m.dir, name), []byte("#!/bin/sh\nDEB='"+m.deb+"'\n"+script+"\n"), 0o755))
	}
	m.sim.AddUser("terraform@pve", "")
	secret, err := m.sim.AddToken("terraform@pve!ci", pvesim.Token{})
	m.must(err)
	m.must(os.WriteFile(filepath.Join(m.dir, "ci.secret"), []byte(secret+"\n"), 0o600))

	for _, p := range setupPages {
		text, err := os.ReadFile(filepath.Join("../../../..", p.page))
		m.must(err)
		_, part, _ := strings.Cut(string(text), p.from+"\n")
		part, _, found := strings.Cut(part, "\n"+p.to)
		snippets := snippetForm.FindAllStringSubmatch(part, -1)
		if !found || len(snippets) == 0 {
			t.Fatalf("%s has no snippet between %q and %q", p.page, p.from, p.to)
		}
		for _, s := range snippets {
			t.Logf("%s:\n%s", p.page, s[2])
			if s[1] == "yaml" {
				m.pastesKeys(s[2])
			} else {
				m.pastesCommands(s[2])
			}
		}
	}
	m.run("sh", "-c", "systemctl restart writ && writ doctor")
}

// pastesKeys appends keys to the configuration. Indented ones belong to store.
func (m *machine) pastesKeys(keys string) {
	const path = "/etc/writ/writ.yaml"
	text := m.run("cat", path)
	if strings.HasPrefix(keys, " ") {
		text = strings.Replace(text, "\nstore:\n", "\nstore:\n"+keys, 1)
	} else {
		text += keys
	}
	m.must(os.WriteFile(path, []byte(text), 0o644))
}

// pastesCommands runs commands as an interactive shell does, accepts every default, and confirms.
func (m *machine) pastesCommands(commands string) {
	m.t.Helper()
	script := filepath.Join(m.dir, "pasted")
	m.must(os.WriteFile(script, []byte("cd "+m.dir+"\nset -e -H -o history\n"+commands), 0o600))
	at := m.atTerminal("bash", script)
	for {
		switch question := at.nextQuestion(); {
		case question == "":
			if screen := at.ends(); strings.Contains(screen, "event not found") {
				m.t.Fatalf("the shell took an exclamation mark for its history:\n%s", screen)
			}
			return
		case strings.HasPrefix(question, "Number on the page"):
			at.enrols().do("put the phone away", chromedp.Navigate("about:blank")) // the service will be restarted
		case strings.HasPrefix(question, "Password"):
			at.answers(question, nodePassword)
		case strings.HasSuffix(question, "[y/N] "):
			at.answers(question, "y")
		default:
			at.answers(question, "")
		}
	}
}
