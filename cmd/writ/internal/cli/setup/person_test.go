//go:build slow || long

package setup

import (
	"bytes"
	"crypto/ed25519"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
)

func newAlice(t *testing.T) firstPerson {
	t.Helper()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	line, err := writfile.PublicLine(public, "alice")
	if err != nil {
		t.Fatal(err)
	}
	alice, err := readFirstPerson("alice", line, allGuests)
	if err != nil {
		t.Fatal(err)
	}
	return alice
}

func TestRemovingOneCharacterTurnsRecycleBinOn(t *testing.T) {
	path := writtest.File(t, "policy.yaml", config.ShippedPolicy)
	if err := newAlice(t).enrol(path); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(text, []byte("remove {}")) {
		t.Errorf("the policy still says how to fill it in:\n%s", text)
	}
	if kept, _ := os.ReadDir(config.PolicyVersions(path)); len(kept) != 1 {
		t.Errorf("got the versions %v, want only the new one", kept)
	}
	undo := regexp.MustCompile(`(?m)^#( *undo: )`).ReplaceAll(text, []byte("$1"))
	if err := os.WriteFile(path, undo, 0o600); err != nil {
		t.Fatal(err)
	}
	if policy := config.PolicyOrNil(path); policy == nil || !policy.Document().HasUndo() {
		t.Errorf("got no valid policy with undo:\n%s", undo)
	} else if got := policy.Document().Roles["operator"].MaxLifetime; got != "7d" {
		t.Errorf("max_lifetime: got %s, want the week for which an order from the recycle bin stays valid", got)
	}
}

func TestEnrolAcceptsCommonEncodings(t *testing.T) {
	alice := newAlice(t)
	for how, text := range writtest.SavedAs(config.ShippedPolicy) {
		path := writtest.File(t, "policy.yaml", text)
		if err := alice.enrol(path); err != nil {
			t.Errorf("saved %s: %v", how, err)
			continue
		}
		policy := config.PolicyOrNil(path)
		if policy == nil || len(policy.Document().People["alice"].Keys) != 1 {
			t.Errorf("saved %s: alice has no key", how)
		}
	}
}

func TestSetupRestartsPackagedService(t *testing.T) {
	next := startCommands(setupFlags{config: config.PackagedPath})
	if !slices.Contains(next, "sudo systemctl restart writ") {
		t.Errorf("got %q, want a running service to read the changes", next)
	}
}
