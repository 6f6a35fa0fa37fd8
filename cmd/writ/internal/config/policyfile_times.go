package config

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

// normalizeTimes rewrites the times of keys in the one form that the gate accepts. So the ledger only holds that form,
// and older versions can read it. The gate reports what is no time.
func normalizeTimes(d *gate.PolicyDocument) {
	for _, person := range d.People {
		for i := range person.Keys {
			k := &person.Keys[i]
			k.NotBefore, k.NotAfter, k.RevokedAt = inUTC(k.NotBefore), inUTC(k.NotAfter), inUTC(k.RevokedAt)
		}
	}
}

var timeForm = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d)?(?: ?(?:Z|UTC|([+-]\d\d):?(\d\d)))?)?$`)

// inUTC takes a time without an offset as UTC: the machine's zone would give one file different meanings.
func inUTC(text string) string {
	m := timeForm.FindStringSubmatch(strings.ToUpper(text))
	if m == nil {
		return text
	}
	t, err := time.Parse(time.RFC3339, m[1]+"T"+cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00")+cmp.Or(m[4], "+00")+":"+cmp.Or(m[5], "00"))
	if err != nil {
		return text
	}
	return t.UTC().Format(time.RFC3339)
}
