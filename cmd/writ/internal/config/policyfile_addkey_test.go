package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

func passkey(t *testing.T) gate.Key {
	t.Helper()
	p, err := passkeytest.New("writ.example.org", "https://writ.example.org")
	if err != nil {
		t.Fatal(err)
	}
	return gate.Key{Key: p.Line() + " carol credential:abc_-", Format: "webauthn", Origins: []string{"https://writ.example.org"}}
}

const ssh = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPwPGQyvUNTsyANkQHqNmElGMjeSAGHTehhiMJ57nQaD"

func TestAddKeyChangesOneLine(t *testing.T) {
	for name, c := range map[string]struct{ before, indent string }{
		"a person with keys": {
			"version: 1\n# ours\npeople:\n  carol:\n    keys:\n      - {key: " + ssh + ", format: ssh} # laptop\nroles: {}\n",
			"      - {key: ",
		},
		"keys over many lines": {
			"version: 1\npeople:\n  carol:\n    keys:\n    - key: " + ssh + "\n      format: ssh\nroles: {}\n", "    - {key: ",
		},
		"a new person": {
			"version: 1\npeople:\n    bob:\n        keys: [{key: " + ssh + ", format: ssh}]\nroles: {}\n", "    carol: {keys: [{key: ",
		},
		"no people yet": {"version: 1\nroles: {}\npeople: {} # empty", "  carol: {keys: [{key: "},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "policy.yaml")
			if err := os.WriteFile(path, []byte(c.before), 0o640); err != nil {
				t.Fatal(err)
			}
			key := passkey(t)
			if _, err := config.AddKey(path, "carol", key); err != nil {
				t.Fatal(err)
			}
			after, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var rest, added []string
			for line := range strings.Lines(string(after)) {
				if strings.Contains(line, key.Key) {
					added = append(added, line)
				} else {
					rest = append(rest, strings.TrimRight(line, "\n"))
				}
			}
			want := strings.TrimRight(strings.Replace(c.before, "people: {}", "people: ", 1), "\n")
			if strings.Join(rest, "\n") != want || len(added) != 1 || !strings.HasPrefix(added[0], c.indent) {
				t.Errorf("got\n%s\nof\n%s", after, c.before)
			}
			if _, err := config.AddKey(path, "carol", key); err == nil {
				t.Error("the same key was added twice")
			}
		})
	}
}

func TestAddKeyLeavesOtherStylesToPeople(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	before := "version: 1\npeople: {carol: {keys: [{key: " + ssh + ", format: ssh}]}}\nroles: {}\n"
	if err := os.WriteFile(path, []byte(before), 0o640); err != nil {
		t.Fatal(err)
	}
	key := passkey(t)
	if _, err := config.AddKey(path, "carol", key); err == nil || !strings.Contains(err.Error(), config.KeyLine(key)) {
		t.Errorf("got %v, want the line to add", err)
	}
	if after, err := os.ReadFile(path); err != nil || string(after) != before {
		t.Errorf("the file was changed: %v\n%s", err, after)
	}
}

func TestAddKeyKeepsOtherBytesModeAndLink(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "ours.yaml"), filepath.Join(dir, "policy.yaml")
	before := "\ufeffversion: 1\r\npeople:\r\n  carol:\r\n    keys:\r\n"
	after := "      - {key: " + ssh + ", format: ssh} # her\u00a0laptop\r\nroles: {}\r\n"
	if err := errors.Join(os.WriteFile(file, []byte(before+after), 0o640), os.Symlink("ours.yaml", link)); err != nil {
		t.Fatal(err)
	}
	key := passkey(t)
	digest, err := config.AddKey(link, "carol", key)
	if err != nil {
		t.Fatal(err)
	}
	want := before + "      - " + config.KeyLine(key) + "\r\n" + after
	if got, err := os.ReadFile(file); err != nil || string(got) != want || digest != op.DigestOf(got) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link was replaced: %v, %v", info, err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("mode: %v, %v", info, err)
	}
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(before+after, "\r\n", "\r")), 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := config.AddKey(link, "carol", key); err == nil || !strings.Contains(err.Error(), config.KeyLine(key)) {
		t.Errorf("lines that end with \\r: got %v, want the line to add", err)
	}
}
