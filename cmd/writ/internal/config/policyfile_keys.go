package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// KeyLine returns a passkey as a policy file has it, on one line.
func KeyLine(key gate.Key) string {
	return fmt.Sprintf(`{key: %q, format: %s, origins: ["%s"]}`, key.Key, key.Format, strings.Join(key.Origins, `", "`))
}

// Enrolment returns the lines of a policy file that enrol a key.
func Enrolment(person, line string, format signedop.Format) string {
	return fmt.Sprintf("people:\n  %s:\n    keys:\n      - key: %s\n        format: %s\n", person, line, format)
}

// KeyEnd returns when a key expires or is revoked. The times have one format, so they can be
// compared as text.
func KeyEnd(k gate.Key) string {
	switch {
	case k.RevokedAt == "":
		return k.NotAfter
	case k.NotAfter == "":
		return k.RevokedAt
	}
	return min(k.NotAfter, k.RevokedAt)
}

// ParseKey parses a key of a compiled policy.
func ParseKey(k gate.Key) (signedop.Key, bool) {
	format, err := signedop.ParseFormat(k.Format)
	if err != nil {
		return signedop.Key{}, false
	}
	key, err := signedop.ParseKey(k.Key, format)
	if err == nil && len(k.Origins) > 0 {
		key, err = key.WithOrigins(k.Origins)
	}
	return key, err == nil
}

// WhyKeyDoesNotCount returns why a key isn't valid at a time.
func WhyKeyDoesNotCount(now time.Time, k gate.Key) op.Obstacle {
	at := func(s string) time.Time {
		t, _ := time.Parse(time.RFC3339, s) // zero if it is invalid
		return t
	}
	switch {
	case k.IsRevoked(now):
		return op.Because("is revoked since " + k.RevokedAt)
	case k.NotAfter != "" && !now.Before(at(k.NotAfter)):
		return op.Because("expired at " + k.NotAfter)
	case k.NotBefore != "" && now.Before(at(k.NotBefore)):
		return op.Because("counts only from " + k.NotBefore + " on")
	}
	return op.Obstacle{}
}
