//go:build slow || long

package gateway

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/checktest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// moveCommands returns the manual's commands for the old machine, and for the new one.
func moveCommands(t *testing.T) (onOld, onNew []string) {
	page, err := os.ReadFile("../../../../docs/operations.md")
	checktest.Must(t, err)
	_, section, _ := strings.Cut(string(page), "## Move to another machine")
	section, _, _ = strings.Cut(section, "\n## ")

	parts := strings.Split(section, "```")
	if len(parts) != 5 {
		t.Fatalf("want two blocks of commands in:\n%s", section)
	}
	return strings.Split(strings.TrimSpace(parts[1]), "\n"), strings.Split(strings.TrimSpace(parts[3]), "\n")
}

// followMove runs the commands in a folder. It uses the world's folder and service instead of the package's.
func followMove(w *servicetest.World, dir string, commands []string) {
	const units = "writ writ-{certificate,trust}.timer" // without the timers, no certificate is renewed
	for _, command := range commands {
		switch {
		case command == "systemctl disable --now "+units:
			w.Stop()
		case command == "systemctl enable --now "+units:
			w.Start()
		case strings.HasPrefix(command, "chown "): // only a package has the user writ
		default:
			cmd := exec.CommandContext(w.T.Context(), "sh", "-c", strings.Replace(command, "etc/writ var/lib/writ", w.Dir()[1:], 1))
			cmd.Dir = dir
			if said, err := cmd.CombinedOutput(); err != nil {
				w.T.Fatalf("%s: %v: %s", command, err, said)
			}
		}
	}
}

func TestMoveToAnotherMachineKeepsApprovals(t *testing.T) {
	slowtest.Program(t, "tar")
	onOld, onNew := moveCommands(t)

	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		r := w.Requests()[0]
		w.Sign(r)
		clocktest.Pass(time.Minute)

		carried := t.TempDir()
		followMove(w, carried, onOld)
		checktest.Must(t, os.RemoveAll(w.Dir()))
		followMove(w, carried, onNew)
		clocktest.Pass(time.Hour)

		status, err := w.Service.Desk.Status(t.Context(), request.Caller{Name: "eve", ReadsAll: true}, r.Nonce)
		checktest.Must(t, err)
		if !status.WillRun || status.WaitsFor != request.NeedDay || w.Service.Engine.Suspended() != nil {
			t.Errorf("got %+v, want an approved guest that only waits for its day", status)
		}
		w.WantSound()
	})
}
