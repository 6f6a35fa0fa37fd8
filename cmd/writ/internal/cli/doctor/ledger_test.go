package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
)

func TestDoctorAdvisesNoReloadThatMayUndoAnotherInstance(t *testing.T) {
	const common = "agent: lab\npolicy: {path: policy.yaml}\n" +
		"host: {proxmox: {url: 'https://localhost:8006', token_id: 'writ@pve!writ', token_secret_file: token}}\n"
	for store, wantsReload := range map[string]bool{
		"{embedded: {path: ledger}}":                            true,
		"{eventstoredb: {connection: 'esdb://localhost:2113'}}": false,
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"writ.yaml": common + "store: " + store, "policy.yaml": "version: 1"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		conf, err := config.Load(filepath.Join(dir, "writ.yaml"), nil)
		if err != nil {
			t.Fatal(err)
		}
		dr := doctor{conf: conf}
		dr.comparePolicy(op.Digest{}, "serial 2")
		if got := dr.diagnosis.Checks[0]; strings.Contains(got.Remedy, "systemctl reload") != wantsReload {
			t.Errorf("%s: got %+v", store, got)
		}
	}
}
