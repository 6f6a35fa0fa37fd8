//go:build slow || long

package commands

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestDoctorExplainsUniqueVMIDs(t *testing.T) {
	w := newDoctorWorld(t)
	must(w.T, w.Sim.Upgrade("9.2"))
	setUpByDoctor(w)
	says := func() string {
		for _, c := range examine(w, console.ExitOK).Checks {
			if c.Check == "next-id" {
				return c.Found
			}
		}
		return ""
	}
	if got := says(); got != "" {
		t.Errorf("release 9.2 lacks the option, yet doctor says: %s", got)
	}
	must(w.T, w.Sim.Upgrade("9.3"))
	for rule, want := range map[string]string{
		"":                   "--next-id lower=100,upper=1000000,enforce=1,unique=1",
		"lower=200,unique=1": "--next-id lower=200,upper=1000000,enforce=1,unique=1",
		"enforce=1,unique=1": "never reuses a VMID",
	} {
		w.Sim.SetOption("next-id", rule)
		if got := says(); !strings.Contains(got, want) || !strings.Contains(got, "can't be restored under its old VMID") {
			t.Errorf("next-id %q: got %q, want %q and the price", rule, got, want)
		}
	}
}

func TestSetupFollowsNextIDForTrialGuest(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1", "--release", "9.3")
	defer interrupt()
	root := rootOf(t, ready)
	must(t, root.Do(t.Context(), http.MethodPut, "/cluster/options", url.Values{"next-id": {"lower=150,enforce=1,unique=1"}}, nil))
	setup := setupArgs(setupFolder(t), ready)
	for _, vmid := range []string{"150", "151"} {
		if said := mustRun(t, setup...); !strings.Contains(said, "Made the virtual machine "+vmid) {
			t.Fatalf("want guest %s:\n%s", vmid, said)
		}
		said := mustRun(t, append(setup, "--undo")...)
		if root.Do(t.Context(), http.MethodGet, "/nodes/pve1/qemu/"+vmid+"/config", nil, nil) == nil {
			t.Errorf("guest %s still exists:\n%s", vmid, said)
		}
	}
}
