package signin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Key is a key of the newest policy.
type Key struct {
	signedop.Key

	Person string
	// Since is when a policy first had the key. Removing the key and adding it again doesn't change that.
	Since time.Time

	credential                     string
	notBefore, notAfter, revokedAt time.Time
	lostAt                         time.Time // when its revocation takes effect; zero without one
}

// ValidAt reports whether the policy accepts the key at a time.
func (k Key) ValidAt(now time.Time) bool {
	return !now.Before(k.notBefore) && !reached(k.notAfter, now) && !reached(k.revokedAt, now)
}

func reached(at, now time.Time) bool { return !at.IsZero() && !now.Before(at) }

// Keys is what the recorded policies say about people's keys. It is immutable.
type Keys struct {
	next    eventstore.Revision
	current map[string]Key       // by fingerprint
	since   map[string]time.Time // of every key that any policy had, by fingerprint
	lost    map[string]time.Time // by person: the newest loss of a key, up to the newest policy
}

// Find returns the key with a fingerprint, whether or not it is valid.
func (k *Keys) Find(fingerprint string) (Key, bool) {
	key, found := k.current[fingerprint]
	return key, found
}

// LostBetween reports whether a key of a person was revoked or removed between two times. That ends all their sessions:
// the record doesn't say which browser was on the lost device.
func (k *Keys) LostBetween(person string, from, now time.Time) bool {
	for name, at := range k.lost {
		if strings.EqualFold(name, person) && reached(at, now) && !at.Before(from) {
			return true
		}
	}
	for _, key := range k.current {
		if strings.EqualFold(key.Person, person) && reached(key.lostAt, now) && !key.lostAt.Before(from) {
			return true
		}
	}
	return false
}

// Keys reads the policies that were recorded since the last call. The ledger decides, not this instance's policy: a standby
// must honour a revocation too.
func (p *Passkeys) Keys(ctx context.Context) (*Keys, error) {
	// There is no lock for unauthenticated clients to hold. If a slower call stores an older result, the next call reads more.
	keys := p.keys.Load()
	for e, err := range p.store.ReadStream(ctx, gate.PolicyStream, keys.next) {
		if errors.Is(err, eventstore.ErrStreamNotFound) && keys.next == 0 {
			break
		}
		if err == nil {
			keys, err = keys.after(e)
		}
		if err != nil {
			return nil, fmt.Errorf("read the keys of the policy: %w", err)
		}
	}
	p.keys.Store(keys)
	return keys, nil
}

// after returns the keys after one more policy.
func (k *Keys) after(e eventstore.Recorded) (*Keys, error) {
	// Unknown members are ignored, because a later version may have recorded an earlier policy.
	var loaded struct {
		At     time.Time `json:"at"`
		Policy struct {
			People map[string]gate.Person `json:"people"`
		} `json:"policy"`
	}
	if err := json.Unmarshal(e.Data, &loaded); err != nil {
		return nil, err
	}

	next := &Keys{next: e.Revision + 1, current: map[string]Key{}, since: maps.Clone(k.since), lost: maps.Clone(k.lost)}
	for person, enrolled := range loaded.Policy.People {
		for _, listed := range enrolled.Keys {
			if key, err := parseKey(person, listed); err == nil { // a key that can't be parsed can't sign in
				next.add(key, k.current[key.Fingerprint], loaded.At)
			}
		}
	}

	for fingerprint, was := range k.current {
		switch {
		case reached(was.lostAt, loaded.At):
			next.lost[was.Person] = journal.Later(next.lost[was.Person], was.lostAt)
		case next.current[fingerprint].Person != was.Person:
			next.lost[was.Person] = journal.Later(next.lost[was.Person], loaded.At)
		}
	}
	return next, nil
}

// add adds a key of the policy that was recorded at a time. was is the same key in the policy before.
func (k *Keys) add(key, was Key, at time.Time) {
	if _, known := k.since[key.Fingerprint]; !known {
		k.since[key.Fingerprint] = at
	}
	key.Since = k.since[key.Fingerprint]
	switch {
	case key.revokedAt.IsZero():
	case key.revokedAt.Equal(was.revokedAt):
		key.lostAt = was.lostAt
	default:
		// People date a revocation back to when the device was lost. Sessions that began after that must end, too.
		key.lostAt = journal.Later(key.revokedAt, at)
	}
	k.current[key.Fingerprint] = key
}

func parseKey(person string, listed gate.Key) (Key, error) {
	key := Key{Person: person, credential: CredentialOf(listed)}
	format, err := signedop.ParseFormat(listed.Format)
	if err == nil {
		key.Key, err = signedop.ParseKey(listed.Key, format)
	}
	if err == nil && len(listed.Origins) > 0 {
		key.Key, err = key.WithOrigins(listed.Origins)
	}
	times := map[*time.Time]string{
		&key.notBefore: listed.NotBefore,
		&key.notAfter:  listed.NotAfter,
		&key.revokedAt: listed.RevokedAt,
	}
	for to, text := range times {
		if err == nil && text != "" {
			*to, err = time.Parse(time.RFC3339, text)
		}
	}
	return key, err
}

// CredentialOf returns the credential id in a passkey's comment; empty if there is none.
func CredentialOf(k gate.Key) (id string) {
	for word := range strings.FieldsSeq(k.Key + " " + k.Comment) {
		if rest, marked := strings.CutPrefix(word, "credential:"); marked && k.Format == signedop.WebAuthn.String() {
			id = rest
		}
	}
	return id
}
