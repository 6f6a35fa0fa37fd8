//go:build slow || long

package setup

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// defaultPolicy returns the policy of a person who accepts every default.
func defaultPolicy(t *testing.T, vmids string) policyDraft {
	t.Helper()
	p, err := readPolicyDraft(writtest.File(t, "policy.yaml", initPolicy))
	must(t, err)
	p.addRoles("alice", vmids)
	p.setRecycleBin(usualRecycleBin)
	p.setStopNeedsApproval(false)
	p.fill(p.gaps())
	p.AddKey("alice", gate.Key{Key: newAlice(t).line, Format: "ssh"})
	must(t, p.Write())
	return p
}

// gatewayClasses returns the classes that need approval and that the gateway's table of calls names.
func gatewayClasses(t *testing.T) (classes []op.Class) {
	t.Helper()
	sources, err := filepath.Glob("../../../../../adapters/gateway/call/*.go")
	must(t, err)
	var code string
	for _, path := range sources {
		if !strings.HasSuffix(path, "_test.go") {
			code += read(t, path)
		}
	}
	for _, m := range regexp.MustCompile(`(\w+) +Class = "(.+)"`).FindAllStringSubmatch(read(t, "../../../../../domain/op/class.go"), -1) {
		if c := op.Class(m[2]); !c.Benign() && regexp.MustCompile(`\bop\.`+m[1]+`\b`).MatchString(code) {
			classes = append(classes, c)
		}
	}
	if len(classes) < 13 {
		t.Fatalf("got the classes %v, want all of the gateway's", classes)
	}
	return classes
}

func TestFirstRolesReplaceTheExamples(t *testing.T) {
	p, err := readPolicyDraft(writtest.File(t, "policy.yaml", initPolicy))
	must(t, err)
	p.addRoles("alice", allGuests)

	if strings.Contains(p.Text, "#  operator:") || strings.Contains(p.Text, "#  alice:") {
		t.Errorf("uncommenting would define a key twice:\n%s", p.Text)
	}
}

func TestPolicyCoversEveryClassOfGateway(t *testing.T) {
	p := defaultPolicy(t, allGuests)
	for _, c := range gatewayClasses(t) {
		if !allows(p.Text, c) {
			t.Errorf("no role allows %s", c)
		}
	}
	if gaps := p.gaps(); len(gaps) > 0 {
		t.Errorf("a second run would add %+v", gaps)
	}
	p.Text = strings.ReplaceAll(p.Text, `storages: ["*"]`, "storages: [local, local-lvm]")
	if gaps := p.gaps(); len(gaps) != 2 {
		t.Errorf("for a policy that lists its storages: got %+v, want rules for deleting and wiping", gaps)
	}
}

func TestPolicyForSomeGuestsGrantsNoStorage(t *testing.T) {
	p := defaultPolicy(t, "100-199")
	if allows(p.Text, op.BackupDelete) || !allows(p.Text, op.GuestReboot) || strings.Contains(p.Text, allGuests) {
		t.Errorf("got\n%s\nwant only these guests", p.Text)
	}
}

func TestRequestsGetEverydayRoleUnlessTheyEmptyBin(t *testing.T) {
	p := defaultPolicy(t, allGuests)
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}}
	for _, stay := range []time.Duration{usualRecycleBin, 0, time.Hour} {
		p.setRecycleBin(stay)
		must(t, p.Write())
		policy := config.PolicyOrNil(p.Path)
		if got, _ := gate.RoleFor(policy, gate.Site{}, in, op.Facts{}, "", "alice", false); got.Role != everydayRole || got.Undo != stay {
			t.Errorf("recycle bin %s: a request gets %+v", stay, got)
		}
		if got, _ := gate.RoleFor(policy, gate.Site{}, in, op.Facts{}, "", "alice", true); stay > 0 && got.Role != ownerRole {
			t.Errorf("recycle bin %s: emptying it gets %+v", stay, got)
		}
	}
}

func TestRecycleBinInOlderPolicyCanBeEmptied(t *testing.T) {
	for how, text := range writtest.SavedAs(config.ShippedPolicy) {
		path := writtest.File(t, "policy.yaml", text)
		must(t, newAlice(t).enrol(path))
		p, err := readPolicyDraft(path)
		must(t, err)
		p.setRecycleBin(time.Hour)
		must(t, p.Write())
		if doc := config.PolicyOrNil(path).Document(); !doc.HasUndo() || !ownerrole.DestroysAtOnce(doc.Roles[ownerRole]) {
			t.Errorf("saved %s: got\n%s", how, p.Text)
		}
	}
}

func TestParseStay(t *testing.T) {
	const day, wrong = 24 * time.Hour, -1
	for typed, want := range map[string]time.Duration{
		"14": 14 * day, "14d": 14 * day, "2 Weeks": 14 * day, "1 day": day, "12h": 12 * time.Hour, "none": 0, "0": 0,
		"1 month": wrong, "-1h": wrong, "400": wrong, "yes": wrong, "1ms": wrong,
	} {
		if got, err := parseStay(typed); (err != nil) != (want == wrong) || (err == nil && got != want) {
			t.Errorf("%q: got %s, %v, want %s", typed, got, err, want)
		}
	}
}

// allows reports whether a role in a policy's text has a class.
func allows(policy string, class op.Class) bool {
	file, _ := config.ParsePolicy("", []byte(policy)) // an invalid one allows nothing
	for _, role := range file.Document.Roles {
		if slices.ContainsFunc(role.Allow, func(r gate.Rule) bool { return slices.Contains(r.Classes, class) }) {
			return true
		}
	}
	return false
}

func TestNewPoliciesCanEndFreeze(t *testing.T) {
	if !defaultPolicy(t, allGuests).Document().Roles[ownerRole].Unfreeze {
		t.Error("the owner can't end a freeze")
	}
	path := writtest.File(t, "policy.yaml", config.ShippedPolicy)
	must(t, newAlice(t).enrol(path))
	if !config.PolicyOrNil(path).Document().Roles["resolver"].Unfreeze {
		t.Error("without an owner, the resolver can't end a freeze")
	}
}

func TestDoctorWarnsIfNoRoleCanEndFreeze(t *testing.T) {
	t.Parallel()
	const warning = "no role has unfreeze: true"
	s := newSite(t)
	if code, said := runSetup(s, "--yes", "--recycle-bin", "14d"); code != 0 || strings.Contains(said, warning) {
		t.Fatalf("exit code %d:\n%s", code, said)
	}
	p, err := readPolicyDraft(s.Path("policy.yaml"))
	must(t, err)
	p.Set("", "roles", ownerRole, "unfreeze")
	p.Set("", "roles", "resolver", "unfreeze")
	must(t, p.Write())
	if code, said := runSetup(s, "--yes"); code != 0 || !strings.Contains(said, warning) {
		t.Errorf("exit code %d, want 0 and a warning:\n%s", code, said)
	}
}
