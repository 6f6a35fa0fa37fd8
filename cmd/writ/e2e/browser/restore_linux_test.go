//go:build slow || long

package browser

import (
	"path/filepath"
	"strings"
	"testing"
)

// The machine is lost, and a new one only has the package and the file of writ backup. .ci/try-package runs this test.
func TestRestoreOnNewMachine(t *testing.T) {
	m := newMachine(t)
	m.run("dpkg", "-i", m.deb)
	systemd := filepath.Join(m.dir, "systemctl")
	key, file := filepath.Join(m.dir, "key"), filepath.Join(m.dir, "backup.tar.gz")
	m.run("writ", "keygen", "--out", key, "--person", "alice", "--no-passphrase")
	setup := m.atTerminal("writ", "setup", "--yes", "--certificate", "node", "--key", key+".pub", "--within", "qemu/100")
	setup.answers("Password of root@pam", nodePassword)
	setup.ends()

	asService := m.command("setpriv", "--reuid", "writ", "--regid", "writ", "--clear-groups", "writ", "backup", "/var/lib/writ")
	if out, err := asService.CombinedOutput(); err == nil || !strings.Contains(string(out), "sudo") {
		t.Errorf("a backup by the service's user: got %v, want that only root can make it:\n%s", err, out)
	}
	m.run("writ", "backup", file)
	m.run(systemd, "stop", "writ")
	m.run("writ", "backup", m.dir)
	m.run(systemd, "start", "writ") // root has left no file that the service can't open
	m.run(systemd, "stop", "writ")
	owners := func() string { return m.run("sh", "-c", `find /etc/writ -printf '%p %u %g %m\n' | sort`) }
	before := owners()

	m.run("dpkg", "--purge", "writ")
	m.run("rm", "-rf", "/etc/writ", "/var/lib/writ", filepath.Join(m.dir, "calls"))
	m.run("dpkg", "-i", m.deb)
	m.run("chown", "root:root", "/var/lib/writ") // as a new disk that is mounted there
	restore := m.atTerminal("writ", "restore", file)
	restore.answers("Is the old machine off for good?", "y")
	screen := restore.ends()
	for _, want := range []string{"self.guests was [qemu/100], and is [] now", "The service is running, and starts at boot."} {
		if !strings.Contains(screen, want) {
			t.Errorf("want %q in\n%s", want, screen)
		}
	}
	if after := owners(); after != before {
		t.Errorf("got the files\n%swant\n%s", after, before)
	}
	calls := m.run("cat", filepath.Join(m.dir, "calls"))
	for _, want := range []string{"enable writ.service", "enable --now writ-certificate.timer", "enable --now writ-trust.timer"} {
		if !strings.Contains(calls, want) {
			t.Errorf("a reboot needs %q, and the calls of systemctl were:\n%s", want, calls)
		}
	}
	m.run(systemd, "restart", "writ")
	m.run("writ", "doctor")
	m.run("writ", "audit", "verify")
}
