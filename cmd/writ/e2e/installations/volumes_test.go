//go:build slow || long

package installations

import (
	"path"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestAuditWhyTakesTheNameOfABackupOrDisk(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		backup, err := w.Sim.AddBackup(firstVMID, "local")
		w.must(err)
		const unowned = "local:backup/before-upgrade.vma.zst"
		w.must(w.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: unowned, Content: "backup", Format: "vma.zst", Size: 1 << 20}))
		for _, volume := range []string{backup.VolID, unowned} {
			var made struct{ Request struct{ Nonce string } }
			w.ask(&made, "request --class backup-delete --node pve1 --reason obsolete --volume", volume)
			w.mustRun("approve --yes --key", w.keys[alice], made.Request.Nonce)
			clocktest.Pass(time.Minute)
		}
		w.destroyOneGuest()
		w.mustRun("audit export --out x")

		_, withoutStorage, _ := strings.Cut(backup.VolID, ":")
		for name, want := range map[string]string{
			backup.VolID: "obsolete", withoutStorage: "obsolete", path.Base(backup.VolID): "obsolete",
			unowned: "obsolete", storage + ":vm-300-disk-0": "runner (qemu 300) was destroyed", "vm-300-disk-0": "belongs to guest 300",
		} {
			for _, command := range []string{"audit why", "audit why --export x"} {
				if a := w.execute(alice, command, name); !a.ok() || !strings.Contains(strings.Join(strings.Fields(a.text), " "), want) {
					w.T.Errorf("writ %s %s lacks %q: %s", command, name, want, a.text)
				}
			}
		}

		if a := w.execute(alice, "audit why local:backup/never.vma.zst"); a.ok() {
			w.T.Errorf("a backup that never existed has a story: %s", a.text)
		}
	})
}
