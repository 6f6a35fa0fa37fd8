//go:build slow || long

package commands

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/clocktest"
)

// oldKeeps returns the VMIDs that doctor warns of, and the commands that it advises for each.
func oldKeeps(t *testing.T) (vmids, commands []string) {
	t.Helper()
	said, _ := runs(t, "doctor")
	if !strings.Contains(said, "held by the service") {
		t.Fatalf("doctor hasn't reached the service:\n%s", said)
	}

	finding := regexp.MustCompile(`(?m)^\w+ +old keeps .*(\n .*)*`).FindString(said)
	for _, m := range regexp.MustCompile(`qemu (\d+)`).FindAllStringSubmatch(finding, -1) {
		vmids = append(vmids, m[1])
	}
	if finding != "" && len(vmids) == 0 {
		t.Errorf("doctor names no guest:\n%s", finding)
	}
	return vmids, regexp.MustCompile(`writ \w+ --qemu VMID.*`).FindAllString(finding, -1)
}

func TestDoctorFindsReleasedKeepsThatDontLast(t *testing.T) {
	inEachInstallation(t, 0, func(t *testing.T, w *servicetest.World, release int) {
		policy := installed(w, "policy.yaml")
		withShutdowns := strings.Replace(read(t, policy), "allow:\n", "allow:\n      - {classes: [guest-shutdown], on: {vmids: [106]}}\n", 1)
		must(t, os.WriteFile(policy, []byte(withShutdowns), 0o600))

		startInstallation(w)
		stdoutOf(t, "keep", "--qemu", "104") // this version's keep lasts
		clocktest.Pass(time.Minute)

		var want []string
		if release < withGuestStreams {
			want = []string{"101", "106", "107", "115"}
		}
		got, commands := oldKeeps(t)
		if !slices.Equal(got, want) {
			t.Fatalf("doctor warns of guests %v, want %v", got, want)
		}
		if len(want) == 0 {
			return
		}

		// People renew the keeps of a stopped and a running guest. One guest is gone, and another has lost its VMID to a new one.
		for vmid, flags := range map[string]string{"101": "", "106": " --shut-down"} {
			for _, command := range []string{commands[0] + flags, commands[1]} {
				stdoutOf(t, writtest.Words(strings.ReplaceAll(command, "VMID", vmid))[1:]...)
			}
		}
		w.Sim.DestroyGuest(107)
		w.Sim.DestroyGuest(115)
		_, err := w.Sim.AddGuest(pvesim.Guest{VMID: 115})
		must(t, err)
		clocktest.Pass(time.Minute)

		if got, _ := oldKeeps(t); len(got) > 0 {
			t.Errorf("doctor still warns of guests %v", got)
		}
		keeps := string(stdoutOf(t, "events", "tail", "--types", "GuestKept"))
		if !strings.Contains(keeps, "guest-101") || !strings.Contains(keeps, "guest-106") {
			t.Errorf("the advice hasn't led to lasting keeps:\n%s", keeps)
		}
		if g, _ := w.Sim.Guest(106); !g.Running {
			t.Error("the advice has stopped guest 106")
		}
	})
}
