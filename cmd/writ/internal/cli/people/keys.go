package people

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
)

// A listedKey is one of a person's keys in the policy file.
type listedKey struct {
	gate.Key

	index       int
	fingerprint string
}

func (k listedKey) String() string { return kindOfKey(k.Format) + " " + shortKey(k.fingerprint) }

func (k listedKey) isValid(now time.Time) bool {
	return !config.WhyKeyDoesNotCount(now, k.Key).Exists()
}

func listKeys(p gate.Person) []listedKey {
	keys := make([]listedKey, len(p.Keys))
	for i, k := range p.Keys {
		parsed, _ := config.ParseKey(k) // the policy has compiled
		keys[i] = listedKey{Key: k, index: i, fingerprint: parsed.Fingerprint}
	}
	return keys
}

func (p policyDraft) keysOf(person string) []listedKey { return listKeys(p.Document().People[person]) }

// spellingOf returns a name as the policy spells it.
func (p policyDraft) spellingOf(person string) string {
	for known := range p.Document().People {
		if strings.EqualFold(known, person) {
			return known
		}
	}
	return person
}

// chooseKey returns the key whose fingerprint begins with the argument. Without one, it returns the only key that isn't revoked.
func chooseKey(person string, keys []listedKey, args []string, now time.Time) (listedKey, error) {
	fitting := slices.DeleteFunc(slices.Clone(keys), func(k listedKey) bool {
		if len(args) == 0 {
			return k.IsRevoked(now)
		}
		start := strings.TrimPrefix(strings.TrimSpace(args[0]), fingerprintPrefix)
		return start == "" || !strings.HasPrefix(k.fingerprint, fingerprintPrefix+start)
	})
	if len(args) == 0 && len(fitting) == 0 {
		return keys[len(keys)-1], nil // all are revoked, but the service may not know that
	}
	if len(fitting) == 1 {
		return fitting[0], nil
	}
	var commands []string
	for _, k := range keys {
		if !k.IsRevoked(now) {
			commands = append(commands, fmt.Sprintf("\n  writ people revoke %s %s    # %s",
				person, shortKey(k.fingerprint), kindOfKey(k.Format)))
		}
	}
	return listedKey{}, console.Usagef("name exactly one key of %s; writ people shows when each was last used%s",
		person, strings.Join(commands, ""))
}

// revoke revokes a key. It stays listed, so that it can't be added again by mistake.
func (p policyDraft) revoke(person string, k listedKey, now time.Time) {
	policychange.Retirement{At: now}.Apply(p.Draft, person, k.index, k.Key)
}

// removePerson removes a person, and returns the roles that would be invalid without them. Those keep the name, because
// lowering a quorum would let fewer people destroy. The person's keys are then revoked.
func (p policyDraft) removePerson(person string, now time.Time) (kept []string) {
	doc := p.Document()
	for _, role := range rolesOf(doc, person) {
		if !p.tryRemove("roles", role, "holders", slices.Index(doc.Roles[role].Holders, person)) {
			kept = append(kept, role)
		}
	}
	if len(kept) == 0 && p.tryRemove("people", person) {
		return nil
	}
	for _, k := range p.keysOf(person) {
		policychange.Retirement{At: now, Left: true}.Apply(p.Draft, person, k.index, k.Key)
	}
	return kept
}

// tryRemove removes a value if the policy stays valid.
func (p policyDraft) tryRemove(path ...any) bool {
	before := *p.Draft
	p.Set("", path...)
	if p.Check() != nil {
		*p.Draft = before
		return false
	}
	return true
}
