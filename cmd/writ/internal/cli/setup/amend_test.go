//go:build slow || long

package setup

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
)

const fourEyes = "holders: [alice]\nquorum: 1\nmax_lifetime: 1h\nallow: [{classes: [backup-delete], on: {storages: [local]}}]"

func TestCompletingPolicyGrantsNothingThatIsGuarded(t *testing.T) {
	path := writtest.File(t, "policy.yaml", config.ShippedPolicy)
	must(t, newAlice(t).enrol(path))
	p, err := readPolicyDraft(path)
	must(t, err)
	p.Set(fourEyes, "roles", "four-eyes")
	p.fill(p.gaps())
	must(t, p.Check())
	granted := strings.Join(p.Document().Roles[everydayRole].Powers(), "\n")
	for class, want := range map[op.Class]bool{op.BackupDelete: false, op.StorageWipe: false, op.VolumeDelete: true} {
		if strings.Contains(granted, string(class)) != want {
			t.Errorf("%s: want %t, got\n%s", class, want, granted)
		}
	}
}

func TestSetupNeedsPasswordOnlyToChangeHost(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes")
	withoutPassword := func(wantCode int, wantText string, flags ...string) {
		t.Helper()
		wantCommand(s, wantCode, wantText, append([]string{"setup", "--yes"}, flags...)...)
	}
	before := configAndPolicy(s)
	withoutPassword(2, "the password of root@pam", "--recycle-bin", "14d") // the recycle bin needs more rights
	if configAndPolicy(s) != before {
		t.Fatalf("the files have changed:\n%s", configAndPolicy(s))
	}
	wantSetup(s, 0, "pveum role", "--yes", "--recycle-bin", "14d")
	withoutPassword(0, "after 30d in the recycle bin", "--recycle-bin", "30d")
	withoutPassword(0, "now allowed: guest-stop", "--approve-stop", "no")
	wantSetup(s, 0, "", "--yes", "--complete-policy", "yes")
	withoutPassword(0, "This makes the policy weaker", "--recycle-bin", "none") // other classes need the same rights

	p, err := readPolicyDraft(s.Path("policy.yaml"))
	must(t, err)
	p.Set(fourEyes, "roles", "four-eyes")
	must(t, p.Write())
	wantSetup(s, 0, "role four-eyes needs 1 of alice (not the requester) for backup-delete", "--yes") // doctor's warning
}
