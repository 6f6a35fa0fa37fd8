//go:build slow || long

package setup

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestUndoKeepsWhatAnOperationNeeds(t *testing.T) {
	path := sitetest.New(t, filepath.Join(t.TempDir(), "w"))
	store, err := ledger.OpenEmbedded(filepath.Join(filepath.Dir(path), "ledger"), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	viewtest.NewStory(t, store, viewtest.Nonce(1)).Started()
	fenced := viewtest.NewStory(t, store, viewtest.Nonce(2))
	fenced.Started()
	fenced.Launching()
	fenced.Fenced()
	fenced.Failed(op.KindNotExecuted, op.EffectNone)
	if code, said := writtest.Run(t, Commands, "setup", "--undo", "--config", path); code == 0 || !strings.Contains(said, "stop it first") {
		t.Errorf("while a service holds the ledger: exit code %d\n%s", code, said)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	// The host of this configuration can't be reached: it isn't asked.
	code, said := writtest.Run(t, withNeighbours, "setup", "--undo", "--config", path)
	if code == 0 || !strings.Contains(said, viewtest.Nonce(1).Short()) ||
		!strings.Contains(said, viewtest.Nonce(2).Short()) || !strings.Contains(said, "nothing was removed") {
		t.Errorf("with an operation in flight and a fence: exit code %d\n%s", code, said)
	}
}

func TestUndoLeavesWhatOthersUse(t *testing.T) {
	names := namesOnHost("3f9c2ab41d6e4a70")
	roles := map[string][]string{"Writ-3f9c2ab4-Look": nil, "Writ-3f9c2ab4-Service": nil, "Writ-ffffffff-Look": nil, "Administrator": nil}
	own := []access.Entry{
		{Path: "/", Kind: "user", Who: "writ@pve", Role: "Writ-3f9c2ab4-Look"},
		{Path: "/", Kind: "token", Who: "writ@pve!look-3f9c2ab4", Role: "Writ-3f9c2ab4-Look"},
		{Path: "/", Kind: "user", Who: "writ-3f9c2ab4@pve", Role: "Writ-3f9c2ab4-Service"},
	}
	look := access.Token{Separated: true}
	for name, c := range map[string]struct {
		tokens map[string]access.Token // of writ@pve
		more   []access.Entry
		want   []string
	}{
		"alone": {map[string]access.Token{"look-3f9c2ab4": look}, nil, []string{
			"pveum user delete writ-3f9c2ab4@pve", "pveum user delete writ@pve",
			"pveum role delete Writ-3f9c2ab4-Look", "pveum role delete Writ-3f9c2ab4-Service",
		}},
		"beside another ledger": {map[string]access.Token{"look-3f9c2ab4": look, "look-ffffffff": look}, nil, []string{
			"pveum user delete writ-3f9c2ab4@pve", "pveum user token remove writ@pve look-3f9c2ab4",
			"pveum acl delete / --users writ@pve --roles Writ-3f9c2ab4-Look",
			"pveum role delete Writ-3f9c2ab4-Look", "pveum role delete Writ-3f9c2ab4-Service",
		}},
		"a role that people use": {
			map[string]access.Token{"look-3f9c2ab4": look},
			[]access.Entry{{Path: "/vms", Kind: "group", Who: "admins", Role: "Writ-3f9c2ab4-Service"}},
			[]string{
				"pveum user delete writ-3f9c2ab4@pve", "pveum user delete writ@pve", "pveum role delete Writ-3f9c2ab4-Look",
			},
		},
	} {
		have := &access.Access{
			Users: map[string]access.User{"writ@pve": {Tokens: c.tokens}, "writ-3f9c2ab4@pve": {}, "root@pam": {}},
			Roles: roles, ACL: slices.Concat(own, c.more),
		}
		var got []string
		for _, step := range undoSteps(names, have) {
			got = append(got, step.Command)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
		}
	}
}
