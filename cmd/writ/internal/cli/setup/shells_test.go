//go:build slow || long

package setup

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/class"
)

func TestShellsAndStopsAreSeparateAnswers(t *testing.T) {
	p := defaultPolicy(t, allGuests)
	const files = "{classes: [host-call], on: {topics: [files]}}"
	p.Add(files, "without_approval")
	ownerrole.SetShellsPass(p.Change, true)
	for _, step := range []struct {
		change        func()
		shells, stops bool // pass
	}{
		{func() { p.setStopNeedsApproval(true) }, true, false},
		{func() { p.setStopNeedsApproval(false) }, true, true},
		{func() { ownerrole.SetShellsPass(p.Change, false) }, false, true},
		{func() { p.setStopNeedsApproval(true) }, false, false},
	} {
		step.change()
		must(t, p.Check())
		if ownerrole.ShellsPass(p.Change) != step.shells || p.stopNeedsApproval() == step.stops {
			t.Fatalf("want shells: %t, stops: %t in\n%s", step.shells, step.stops, p.Text)
		}
		if !strings.Contains(p.Text, files) {
			t.Fatalf("the rule for files is gone from\n%s", p.Text)
		}
	}
}

func TestSetupOffersNewTopics(t *testing.T) {
	t.Parallel()
	const step = "writ setup --complete-policy yes"
	s := newSite(t)
	code, said := runSetup(s, "--yes", "--certificate", "none")
	p, err := readPolicyDraft(s.Path("policy.yaml"))
	must(t, err)
	if code != 0 || strings.Contains(said, step) || !config.PolicyOrNil(p.Path).ShellPasses("pve1") {
		t.Fatalf("a new policy: exit code %d:\n%s\n%s", code, said, p.Text)
	}
	ownerrole.SetShellsPass(p.Change, false)
	p.Text = strings.Replace(p.Text, yamledit.List(class.Topics()), "[retention]", 1)
	must(t, p.Write())
	code, said = runSetup(s, "--yes")
	if code != 0 || !strings.Contains(said, step) || !strings.Contains(said, "vmid-reuse") || read(t, p.Path) != p.Text {
		t.Errorf("an older policy: exit code %d, want no change, and doctor's advice:\n%s", code, said)
	}
	wantSetup(s, 0, "vmid-reuse", "--yes", "--complete-policy", "yes")
	if policy := config.PolicyOrNil(p.Path); len(policy.Document().MissingTopics()) > 0 || policy.ShellPasses("pve1") {
		t.Errorf("want every topic, and approval for shells, in\n%s", read(t, p.Path))
	}
}

func TestRulesKeepOwnPortsOpenOnNode(t *testing.T) {
	defer func(folder string) { localenv.NodeFolder = folder }(localenv.NodeFolder)
	c := &config.Config{Listen: "0.0.0.0:7420"}
	c.Serve.ProxmoxListen = ":8007"
	localenv.NodeFolder = t.TempDir()
	want := []string{"IN ACCEPT -source +dc/management -p tcp -dport 7420", "IN ACCEPT -source +dc/management -p tcp -dport 8007"}
	if got := thisnode.PortRules(c); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	advice := strings.Join(thisnode.PortAdvice(c), "\n")
	if !strings.Contains(advice, "ipset/management --cidr") || !strings.HasSuffix(advice, "THEIR_NETWORK -p tcp -dport 7420") {
		t.Errorf("want the command for the set, and a rule for phones that only opens the page, in\n%s", advice)
	}
	if c.Listen = config.DefaultListen; !slices.Equal(thisnode.PortRules(c), want[1:]) {
		t.Errorf("with a page behind a proxy: got %q", thisnode.PortRules(c))
	}
	if localenv.NodeFolder += "/missing"; len(thisnode.PortRules(c)) > 0 {
		t.Errorf("on another machine: got %q", thisnode.PortRules(c))
	}
}
