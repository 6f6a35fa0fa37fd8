package period

import (
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A Change is a policy that came into force.
type Change struct {
	At        time.Time
	Policy    uint64
	Sentences []string
}

func (p *replay) policyLoaded(e gate.Loaded) {
	p.retirePolicy(e)
	p.keys.update(p.newest.Policy, e)
	if p.has(e.At) {
		sentences := texts(gate.Diff(p.newest.Policy, e.Policy))
		if p.newest.Serial == 0 {
			sentences = []string{"The first policy came into force."}
			if len(e.Policy.People) > 0 {
				sentences = append(sentences, texts(gate.Diff(gate.PolicyDocument{}, e.Policy))...)
			}
		}
		p.Changes = append(p.Changes, Change{e.At, e.Serial, sentences})
	}
	if p.before(e.At) {
		p.Policy = e
	}
	p.newest, p.active = e, e.At
	p.policy, _ = gate.Compile(e.Policy, e.Serial) // the audit reports an error
}

// newFor is how long a key or a rule counts as new.
const newFor = 24 * time.Hour

// A tenure is a time in which a key counted for a person.
type tenure struct {
	op.Signer

	added, removed time.Time
	founding       bool // it is one of the ledger's first keys, without which nothing could be approved at all
	another        bool // the person had another key before
}

// A newKey is a signature by a key that was new then.
type newKey struct {
	*tenure

	signed time.Time
}

// keys holds the newest tenure of every key.
type keys map[op.Signer]*tenure

func (all keys) update(before gate.PolicyDocument, e gate.Loaded) {
	founding := len(all) == 0
	was, is := usable(before, e.At), usable(e.Policy, e.At)
	for signer := range was {
		if t := all[signer]; t != nil && !is[signer] {
			t.removed = e.At
		}
	}
	for signer := range is {
		if !was[signer] {
			person := before.People[signer.Person]
			otherKeys := len(person.Keys)
			if _, had := person.Key(signer.Key); had {
				otherKeys--
			}
			all[signer] = &tenure{Signer: signer, added: e.At, founding: founding, another: otherKeys > 0}
		}
	}
}

// usable returns the keys that are neither revoked nor expired. So a key that is brought back counts as added.
func usable(doc gate.PolicyDocument, at time.Time) map[op.Signer]bool {
	all := make(map[op.Signer]bool)
	for name, person := range doc.People {
		for _, k := range person.Keys {
			if !k.HasEnded(at) {
				all[op.Signer{Person: name, Key: k.Fingerprint()}] = true
			}
		}
	}
	return all
}

// isNew returns nil unless the key was new at a time.
func (all keys) isNew(signer op.Signer, at time.Time) *newKey {
	if t := all[signer]; t != nil && !t.founding && at.Sub(t.added) < newFor {
		return &newKey{t, at}
	}
	return nil
}
