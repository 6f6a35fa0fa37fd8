//go:build slow || long

package policychange

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
)

// twoPeople returns the file and the policy of alice and ben.
func twoPeople(t *testing.T) (path string, inForce *gate.Policy) {
	t.Helper()
	path = fileWith(t, `version: 1
people:
  alice: {keys: [`+config.KeyLine(passkey(t))+`]}
  ben: {keys: [{key: `+sshKey+`, format: ssh}]}
roles:
  operator: {holders: [alice], quorum: 1, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100]}}]}
`)
	file, err := config.ReadPolicy(path)
	must(t, err)
	inForce, err = file.Compile(1)
	must(t, err)
	return path, inForce
}

func TestMovingDraftAsideKeepsWaitingRetirement(t *testing.T) {
	revoke := func(c *Change) { c.Set(`"2020-01-01T00:00:00Z"`, "people", "ben", "keys", 0, "revoked_at") }
	remove := func(c *Change) { c.Text = strings.Replace(c.Text, "  ben:", "# ben:", 1) }
	for name, test := range map[string]struct {
		retire       func(*Change)
		ledgerIsDown bool
		edit         string
		staysPerson  bool
	}{
		"revoked, then a draft":      {revoke, false, "clock_skew: 1m\n", true},
		"revoked, then a typo":       {revoke, false, "benign: [\n", true},
		"revoked without the ledger": {revoke, true, "", true},
		"removed, then a draft":      {remove, false, "clock_skew: 1m\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			path, inForce := twoPeople(t)
			known := inForce
			if test.ledgerIsDown {
				known = nil
			}
			first, err := Against(path, known, Options{Retires: true})
			must(t, err)
			test.retire(first)
			must(t, first.Write())
			must(t, os.WriteFile(path, []byte(first.Text+test.edit), 0o600))

			second, err := Against(path, inForce, Options{LoadDraft: No})
			must(t, err)
			must(t, second.Check())
			doc, now := second.Document(), time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
			if hasKey(doc, "ben", inForce.Document().People["ben"].Keys[0].Fingerprint(), now) || doc.ClockSkew != "" {
				t.Errorf("ben's key is back, or the draft is loaded:\n%s", second.Text)
			}
			if got := doc.HasPerson("ben", now); got != test.staysPerson {
				t.Errorf("HasPerson(ben) = %t:\n%s", got, second.Text)
			}
		})
	}
}

func TestRetirementThatPeopleTookBackStaysUndone(t *testing.T) {
	path, inForce := twoPeople(t)
	first, err := Against(path, inForce, Options{Retires: true})
	must(t, err)
	original := first.Text
	first.Set(`"2020-01-01T00:00:00Z"`, "people", "ben", "keys", 0, "revoked_at")
	must(t, first.Write())
	must(t, os.WriteFile(path, []byte(original+"clock_skew: 1m\n"), 0o600))

	second, err := Against(path, inForce, Options{LoadDraft: No})
	must(t, err)
	if second.Text != original {
		t.Errorf("want the policy in force, got:\n%s", second.Text)
	}
}

func TestBrokenFileWithoutLedgerNamesBothCauses(t *testing.T) {
	unknown := errors.New("the database is down")
	_, err := open(fileWith(t, "people: [\n"), nil, unknown, Options{Retires: true})
	if !errors.Is(err, unknown) || !strings.Contains(err.Error(), "policy.yaml:") {
		t.Errorf("got %v", err)
	}
}

func TestRestoreRevokesKeysForAllTimes(t *testing.T) {
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	for _, left := range []bool{false, true} {
		path, inForce := twoPeople(t)
		c, err := Against(path, inForce, Options{Retires: true})
		must(t, err)
		retired := gate.RetiredKey{Tag: inForce.Document().People["ben"].Keys[0].Tag(), PersonLeft: left}

		c.retire([]gate.RetiredKey{retired}, now)
		must(t, c.Check())
		if key := c.Document().People["ben"].Keys[0]; !key.IsAlwaysRevoked() || !key.HasEnded(now.AddDate(0, -1, 0)) {
			t.Errorf("ben has left: %t; his key counts again if the clock goes back:\n%s", left, c.Text)
		}
	}
}

// Past approvals are judged by the date, so a later one would make those after the revocation look valid.
func TestRetirementKeepsEarlierDateOfRevocation(t *testing.T) {
	const earlier, retired, later = "2020-01-01T00:00:00Z", "2025-01-01T00:00:00Z", "2030-01-01T00:00:00Z"
	for before, want := range map[string]string{earlier: earlier, later: retired} {
		path, inForce := twoPeople(t)
		c, err := Against(path, inForce, Options{Retires: true})
		must(t, err)
		c.Set(`"`+before+`"`, "people", "ben", "keys", 0, "revoked_at")
		key := inForce.Document().People["ben"].Keys[0]
		key.RevokedAt = before

		Retirement{At: time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC), Left: true}.Apply(c.Draft, "ben", 0, key)
		must(t, c.Check())
		if got := c.Document().People["ben"].Keys[0]; got.RevokedAt != want || got.NotAfter != want {
			t.Errorf("revoked at %s: got %+v, want that it ends at %s", before, got, want)
		}
	}
}
