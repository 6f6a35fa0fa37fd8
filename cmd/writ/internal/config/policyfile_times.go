package config

import (
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

// normalizeTimes rewrites the times of keys in the one form that the gate accepts. So the ledger only holds that form,
// and older versions can read it. The gate reports invalid times.
func normalizeTimes(d *gate.PolicyDocument) {
	for _, person := range d.People {
		for i := range person.Keys {
			k := &person.Keys[i]
			k.NotBefore = inUTC(k.NotBefore)
			k.NotAfter = inUTC(k.NotAfter)
			k.RevokedAt = inUTC(k.RevokedAt)
		}
	}
}

func inUTC(text string) string {
	t, ok := gate.ParseTime(text)
	if !ok {
		return text
	}
	return t.Format(time.RFC3339Nano)
}
