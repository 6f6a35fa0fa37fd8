//go:build slow || long

package commands

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/signedop"
)

// runs runs the program as a person would, and returns what it printed on both streams.
func runs(t *testing.T, args ...string) (said string, code int) {
	t.Helper()
	var out strings.Builder
	code = run(t.Context(), args, strings.NewReader(""), &out, &out)
	bubbletest.Tick()
	return out.String(), code
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	said, code := runs(t, args...)
	if code != 0 {
		t.Fatalf("writ %s: exit code %d: %s", strings.Join(args, " "), code, said)
	}
	return said
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return string(data)
}

func TestCommandsAcceptCommonEncodings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, locked, writ := filepath.Join(dir, "alice.key"), filepath.Join(dir, "bob.key"), filepath.Join(dir, "x.writ")
	passphrase := writtest.File(t, "passphrase", "correct horse\n")
	mustRun(t, "keygen", "--no-passphrase", "--person", "alice", "--out", key)
	mustRun(t, "keygen", "--passphrase-file", passphrase, "--person", "bob", "--out", locked)
	mustRun(t, "sign", "--yes", "--audience", "lab/3f9c2ab41d6e4a70", "--node", "pve1", "--qemu", "105", "--requested-by", "alice",
		"--expect-name", "web-3", "--expect-smbios-uuid",
		"5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42", "--expect-volume", "local-lvm:vm-105-disk-0",
		"--reason", "Zoë: retire it", "--unsigned", "--out", writ)
	canonical, err := writfile.ReadFile(writ)
	must(t, err)
	policy := "version: 1\npeople:\n  alice:\n    keys:\n      - key: " + read(t, key+".pub") + "        format: ssh\n" +
		"roles:\n  op:\n    holders: [alice]\n    quorum: 1\n    max_lifetime: 7d\n    requester_counts: true\n" +
		"    allow:\n      - classes: [guest-stop]\n        on: {vmids: [100-199]}\n"
	sign := func(name string, args ...string) (string, int) {
		return runs(t, append([]string{"cosign", writ, "--yes", "--out", filepath.Join(t.TempDir(), name)}, args...)...)
	}

	for how, text := range writtest.SavedAs(policy) {
		if said, code := runs(t, "policy", "check", writtest.File(t, "policy.yaml", text)); code != 0 {
			t.Errorf("a policy saved %s: %s", how, said)
		}
	}
	for how, text := range writtest.SavedAs(strings.ReplaceAll(policy, ": [", ":\u00a0[")) {
		if said, code := runs(t, "policy", "check", writtest.File(t, "policy.yaml", text)); code != 0 {
			t.Errorf("a policy with no-break spaces, saved %s: %s", how, said)
		}
	}
	for how, text := range writtest.SavedAs(strings.ReplaceAll(read(t, writ), ",", ",\n  ")) {
		if f, err := writfile.ReadFile(writtest.File(t, "x.writ", text)); err != nil || string(f.Raw) != string(canonical.Raw) {
			t.Errorf("a writ saved %s: %v", how, err)
		}
	}
	for how, text := range writtest.SavedAs(read(t, key)) {
		if said, code := sign("signed", "--key", writtest.File(t, "k", text)); code != 0 {
			t.Errorf("a key saved %s: %s", how, said)
		}
	}
	pae := filepath.Join(dir, "x.pae")
	mustRun(t, "cosign", writ, "--pae", pae)
	signature := sshSignature(t, key, read(t, pae))
	for how, text := range writtest.SavedAs(signature) {
		if said, code := sign("signed", "--attach", writtest.File(t, "s", text), "--key-pub", key+".pub"); code != 0 {
			t.Errorf("a signature saved %s: %s", how, said)
		}
	}
	for how, copied := range copiedFrom {
		if said, code := sign("signed", "--key", writtest.File(t, "k", copied(read(t, key)))); code != 0 {
			t.Errorf("a key copied %s: %s", how, said)
		}
		if said, code := sign("signed", "--attach", writtest.File(t, "s", copied(signature)), "--key-pub", key+".pub"); code != 0 {
			t.Errorf("a signature copied %s: %s", how, said)
		}
		f, err := writfile.ReadFile(writtest.File(t, "x.writ", copied(wrapped(read(t, writ)))))
		if err != nil || string(f.Raw) != string(canonical.Raw) {
			t.Errorf("a writ copied %s: %v", how, err)
		}
	}
	for how, text := range writtest.SavedAs("correct horse") {
		if said, code := sign("signed", "--key", locked, "--passphrase-file", writtest.File(t, "p", text)); code != 0 {
			t.Errorf("a passphrase saved %s: %s", how, said)
		}
	}
}

// copiedFrom has ways in which text comes out of pages, chats and mails.
var copiedFrom = map[string]func(string) string{
	"out of an indented text":  func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
	"out of an answered mail":  func(s string) string { return "> " + strings.ReplaceAll(s, "\n", "\n> ") },
	"with its fence in a chat": func(s string) string { return "```\n" + s + "```\n" },
	"with what was said of it": func(s string) string { return "Please sign:\n\n" + s + "\nThanks, Zoë\n" },
}

// wrapped breaks lines as mail programs do.
func wrapped(text string) string {
	var out strings.Builder
	for i, r := range text {
		if i > 0 && i%76 == 0 {
			out.WriteByte('\n')
		}
		out.WriteRune(r)
	}
	return out.String()
}

// sshSignature is what ssh-keygen -Y sign writes.
func sshSignature(t *testing.T, keyFile, text string) string {
	t.Helper()
	key, err := ssh.ParsePrivateKey([]byte(read(t, keyFile)))
	must(t, err)
	sig, err := sshsig.Sign(strings.NewReader(text), key, sshsig.HashSHA512, signedop.SSHNamespace)
	must(t, err)
	return string(sshsig.Armor(sig))
}

func TestWrongFilesAreExplained(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key := filepath.Join(dir, "k")
	mustRun(t, "keygen", "--passphrase-file", writtest.File(t, "p", "right\n"), "--out", key)
	quiet := &console.Console{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}
	for what, c := range map[string]struct{ key, passphrase, want string }{
		"a public key":       {read(t, key+".pub"), "right", "this is a public key: give the private one"},
		"a wrong passphrase": {read(t, key), "wrong", "the passphrase is wrong"},
		"an empty key":       {"", "right", "the file is empty"},
		"PuTTY's key":        {"PuTTY-User-Key-File-3: ssh-ed25519\nEncryption: none\n", "right", "puttygen"},
		"another file":       {"version: 1\n", "right", "not a private key"},
		"half a key":         {read(t, key)[:200], "right", "damaged or cut off: copy all of it, from -----BEGIN to -----END"},
		"an empty secret":    {read(t, key), "\n", "empty"},
	} {
		_, err := writfile.OpenKey(t.Context(), quiet, writtest.File(t, "k", c.key), writtest.File(t, "p", c.passphrase), signedop.SSH)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
	}
	writ := filepath.Join(dir, "x.writ")
	mustRun(t, "sign", "--yes", "--audience", "lab/3f9c2ab41d6e4a70", "--node", "pve1", "--qemu", "105", "--requested-by", "alice",
		"--expect-name", "web-3", "--expect-smbios-uuid",
		"5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42", "--expect-volume", "local-lvm:vm-105-disk-0",
		"--reason", "x", "--unsigned", "--out", writ)
	wrappedKey := writtest.File(t, "wrapped.pub", wrapped(read(t, key+".pub")))
	for _, c := range []struct{ signature, key, want string }{
		{writtest.File(t, "x.sig", "-----BEGIN SSH SIGNATURE-----\nU1NI"), key + ".pub", "x.sig: damaged or cut off"},
		{writtest.File(t, "x.sig", "the wrong file"), key + ".pub", "x.sig: "},
		{writtest.File(t, "x.sig", " \n"), key + ".pub", "x.sig: the file is empty"},
		{writ, wrappedKey, "wrapped.pub: not a line of type, base64 and comment as in a .pub file: copy it whole, on one line"},
	} {
		said, code := runs(t, "cosign", writ, "--attach", c.signature, "--key-pub", c.key)
		if code == 0 || !strings.Contains(said, c.want) {
			t.Errorf("attached: %s, want %q", said, c.want)
		}
	}
	for how, text := range map[string]string{
		"half": read(t, writ)[:200], "quoted by a spreadsheet": strings.ReplaceAll(read(t, writ), `"`, `""`), "another": "version: 1\n",
	} {
		_, err := writfile.ReadFile(writtest.File(t, "x.writ", text))
		if err == nil || !strings.Contains(err.Error(), "take the file itself, not a copy of its text") {
			t.Errorf("a writ, %s: %v", how, err)
		}
	}
	odd := writtest.File(t, "p", "M\xfcller\n")
	if said := mustRun(t, "keygen", "--passphrase-file", odd, "--out",
		filepath.Join(dir, "odd")); !strings.Contains(said, "can decrypt the key, because its passphrase can't be typed") {
		t.Errorf("a passphrase in Windows-1252: %s", said)
	}
	ansi := writtest.File(t, "policy.yaml", "version: 1\npeople:\n  Zo\xeb: {}\n")
	if said, code := runs(t, "policy", "check", ansi); code == 0 || !strings.Contains(said, "policy.yaml:3: ") ||
		!strings.Contains(said, "Windows-1252") {
		t.Errorf("a policy in Windows-1252: %s", said)
	}
}

// YAML parses 010 as 8.
func TestNumbersInFilesAreDecimal(t *testing.T) {
	t.Parallel()
	load := func(line string) (*config.Config, error) {
		return config.Load(writtest.File(t, "writ.yaml", writtest.Config+line+"\n"), nil)
	}
	for _, number := range []string{"010", "0o10", "0x10", "1_000", "0b1"} {
		for _, key := range []string{"limits: {queue: ", "tracing: {sample: "} {
			if _, err := load(key + number + "}"); err == nil || !strings.Contains(err.Error(), "numbers are decimal") {
				t.Errorf("%s%s: %v", key, number, err)
			}
		}
	}
	for _, number := range []string{"0_0.5", ".inf", ".nan", "50%", "'0.5'", "half"} {
		if _, err := load("tracing:\n  sample: " + number); err == nil || !strings.Contains(err.Error(), "writ.yaml:7: tracing.sample: ") {
			t.Errorf("sample: %s: %v", number, err)
		}
	}
	if c, err := load("limits: {queue: 10, clock_skew: 1m}"); err != nil || c.Limits.Queue != 10 {
		t.Errorf("queue: 10: %v", err)
	}
	for _, number := range []string{"0.5", ".5", "5e-1", "+0.50"} {
		if c, err := load("tracing: {sample: " + number + "}"); err != nil || c.Tracing.Sample != 0.5 {
			t.Errorf("sample: %s: %v", number, err)
		}
	}
}

// Notepad appends .txt, which Windows hides.
func TestMissingFileSuggestsTxt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"policy.yaml", "writ.yaml", "x.writ", "alice.key", "ca.pem"} {
		must(t, os.WriteFile(filepath.Join(dir, name+".txt"), []byte("x\n"), 0o600))
	}
	for name, args := range map[string][]string{
		"policy.yaml": {"policy", "check"},
		"writ.yaml":   {"token", "ls", "--config"},
		"x.writ":      {"inspect"},
		"alice.key":   {"init", filepath.Join(dir, "new"), "--person", "alice", "--key"},
		"ca.pem":      {"ops", "ls", "--service-ca-file"},
	} {
		path := filepath.Join(dir, name)
		said, code := runs(t, append(args, path)...)
		if want := "there is " + path + ".txt"; code == 0 || !strings.Contains(said, want) {
			t.Errorf("writ %s %s: %s, want %q", strings.Join(args, " "), name, said, want)
		}
	}
}
