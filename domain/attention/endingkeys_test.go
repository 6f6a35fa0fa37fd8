package attention_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/gate"
)

func TestApproversLastKeyWarnsThirtyDaysAhead(t *testing.T) {
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	inDays := func(days int) string { return now.AddDate(0, 0, days).Format(time.RFC3339) }

	for name, c := range map[string]struct {
		keys   []gate.Key
		holder string
		want   string
	}{
		"in 30 days":            {[]gate.Key{{NotAfter: inDays(30)}}, "alice", "The key of alice expires on " + inDays(30)},
		"in 31 days":            {[]gate.Key{{NotAfter: inDays(31)}}, "alice", ""},
		"by a revocation":       {[]gate.Key{{RevokedAt: inDays(3)}}, "alice", "The key of alice expires on " + inDays(3)},
		"another has no end":    {[]gate.Key{{NotAfter: inDays(3)}, {}}, "alice", ""},
		"another lasts longer":  {[]gate.Key{{NotAfter: inDays(3)}, {NotAfter: inDays(90)}}, "alice", ""},
		"another ends soon too": {[]gate.Key{{NotAfter: inDays(9)}, {NotAfter: inDays(3)}}, "alice", "The key of alice expires on " + inDays(9)},
		"another is revoked":    {[]gate.Key{{NotAfter: inDays(3)}, {RevokedAt: inDays(-1)}}, "alice", "The key of alice expires on " + inDays(3)},
		"it has ended":          {[]gate.Key{{NotAfter: inDays(-1)}}, "alice", ""},
		"she holds no role":     {[]gate.Key{{NotAfter: inDays(3)}}, "bob", ""},
	} {
		doc := gate.PolicyDocument{
			People: map[string]gate.Person{"alice": {Keys: c.keys}},
			Roles:  map[string]gate.Role{"operator": {Holders: []string{c.holder}}},
		}

		got := ""
		for _, e := range attention.OfEndingKeys(doc, now) {
			got += e.Text
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
