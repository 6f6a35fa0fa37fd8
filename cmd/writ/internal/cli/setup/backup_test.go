//go:build slow || long

package setup

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
)

// unloadedEdits are edits of the policy file that the service hasn't loaded.
var unloadedEdits = map[string]func(string) string{
	"broken": func(text string) string { return text + "benign: [\n" },
	"draft":  func(text string) string { return strings.Replace(text, "max_lifetime: 1h", "max_lifetime: 2h", 1) },
}

// newSiteThatRan returns a site whose ledger knows its policy, and that policy.
func newSiteThatRan(t *testing.T) (s *servicetest.World, policy string) {
	t.Helper()
	s, _ = setUpOnNode(t, []string{"pve1"})
	restartService(s)
	<-s.Service.Ready()
	s.Stop()
	s.Service = nil
	must(t, os.Remove(s.Path(backupFile)))
	return s, read(t, s.Path("policy.yaml"))
}

func TestBackupHoldsThePolicyInForce(t *testing.T) {
	for name, edit := range unloadedEdits {
		t.Run(name, func(t *testing.T) {
			s, inForce := newSiteThatRan(t)
			must(t, os.WriteFile(s.Path("policy.yaml"), []byte(edit(inForce)), 0o600))
			wantCommand(s, 0, "The backup holds the policy in force instead", "backup", s.Path(backupFile))
			loseFiles(s)
			wantRestore(s, 0, "Restored ledger")
			if got := read(t, s.Path("policy.yaml")); got != inForce {
				t.Errorf("the restored policy is\n%s", got)
			}
		})
	}
}

func TestRestoreDoesNotLoadDraftOfOlderBackup(t *testing.T) {
	for name, edit := range unloadedEdits {
		t.Run(name, func(t *testing.T) {
			s, inForce := newSiteThatRan(t)
			wantCommand(s, 0, "Wrote", "backup", s.Path(backupFile))
			folder := t.TempDir()
			b, err := archive.Unpack(t.Context(), strings.NewReader(read(t, s.Path(backupFile))), folder)
			must(t, err)
			i := slices.IndexFunc(b.Contents, func(f archive.File) bool { return f.Path == s.Path("policy.yaml") })
			b.PolicyInForce, b.Contents[i].Data = false, []byte(edit(inForce))
			var older bytes.Buffer
			must(t, archive.Write(t.Context(), &older, b.Manifest, b.Contents, filepath.Join(folder, "ledger"), filepath.Join(folder, "changes")))
			must(t, os.WriteFile(s.Path(backupFile), older.Bytes(), 0o600))
			loseFiles(s)
			wantRestore(s, 0, "It moves to "+s.Path("policy.yaml.draft"))
			if read(t, s.Path("policy.yaml")) != inForce || read(t, s.Path("policy.yaml.draft")) != edit(inForce) {
				t.Errorf("the restored policy is\n%s", read(t, s.Path("policy.yaml")))
			}
		})
	}
}
