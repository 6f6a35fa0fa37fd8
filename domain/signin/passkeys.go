package signin

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// ChallengeLifetime is how long a person has to sign a challenge.
const ChallengeLifetime = 5 * time.Minute

// Errors of Passkeys, besides those of a Book.
var (
	ErrChallenge = errors.New("the challenge has expired, or another instance made it")
	// ErrPasskey doesn't say why, so that unauthenticated clients learn nothing about the policy.
	ErrPasskey = errors.New("no valid passkey made this signature")
)

// Passkeys signs people in with the passkeys of the policy. Its methods may be called concurrently, also by several
// instances with the same ledger.
type Passkeys struct {
	store              eventstore.Store
	clock              journal.Clock
	instance, audience string
	secret             string // authenticates this process's challenges
	keys               atomic.Pointer[Keys]
}

// NewPasskeys returns the passkey sessions of an instance.
func NewPasskeys(store eventstore.Store, clock journal.Clock, instance, audience string) *Passkeys {
	p := &Passkeys{store: store, clock: clock, instance: instance, audience: audience, secret: rand.Text() + rand.Text()}
	p.keys.Store(&Keys{since: map[string]time.Time{}, lost: map[string]time.Time{}})
	return p
}

// A challenge has its time, 128 random bits, and a MAC of both.
const (
	timeBytes      = 8
	challengeBytes = timeBytes + 16
)

// Challenge returns a random value for a passkey to sign. Any client can ask for one, so it is stored nowhere: a flood
// can neither fill the memory or the ledger, nor push out a person's challenge.
func (p *Passkeys) Challenge() string {
	value := make([]byte, challengeBytes)
	binary.BigEndian.PutUint64(value, uint64(p.clock.Now().Unix()))
	_, _ = rand.Read(value[timeBytes:]) // never fails
	return p.withMAC(value)
}

// withMAC keeps clients from choosing the time. A minute with a person's device would otherwise yield sign-ins for years.
func (p *Passkeys) withMAC(value []byte) string {
	mac := hmac.New(sha256.New, []byte(p.secret))
	mac.Write(value)
	return hex.EncodeToString(value) + hex.EncodeToString(mac.Sum(nil))
}

func (p *Passkeys) isFresh(challenge string) bool {
	value, err := hex.DecodeString(challenge)
	// The text is compared, so that a challenge has one spelling, and therefore one stream.
	if err != nil || len(value) < challengeBytes || !hmac.Equal([]byte(challenge), []byte(p.withMAC(value[:challengeBytes]))) {
		return false
	}
	made := time.Unix(int64(binary.BigEndian.Uint64(value)), 0)
	return p.clock.Now().Sub(made).Abs() <= ChallengeLifetime // a clock that was set back must not extend it
}

// A Proof is a passkey's answer to a challenge.
type Proof struct {
	Challenge  string
	Credential string // the passkey's id at the browser; it only saves trying every key
	Signature  []byte // see signedop.CheckSignIn
}

// Verify returns the valid key that made a proof. It records nothing.
func (p *Passkeys) Verify(ctx context.Context, proof Proof) (Key, error) {
	if !p.isFresh(proof.Challenge) {
		return Key{}, ErrChallenge
	}
	keys, err := p.Keys(ctx)
	if err != nil {
		return Key{}, err
	}
	now := p.clock.Now()
	for _, k := range keys.current {
		mayBeMeant := k.credential == "" || k.credential == proof.Credential
		if mayBeMeant && k.ValidAt(now) && signedop.CheckSignIn(k.Key, proof.Challenge, proof.Signature) == nil {
			return k, nil
		}
	}
	return Key{}, ErrPasskey
}

// SignIn uses up the challenge of a verified proof, and records the digest of the browser's new cookie. The session's id is
// the digest of the challenge. Only one append can create its stream, so a replay gets ErrUsed. The signature can't
// serve as the id: anyone can turn an ECDSA signature into a second valid one.
func (p *Passkeys) SignIn(ctx context.Context, k Key, challenge string, cookie op.Digest) (id op.Digest, until time.Time, err error) {
	id = op.DigestOf([]byte(challenge))
	s, err := journal.New(p.store, p.clock, passkeyStream(k.Person, id)).Update(ctx, func(s passkeySession) (journal.Event, error) {
		if s.used {
			return nil, ErrUsed
		}
		now := p.clock.Now().UTC()
		return PasskeySignedIn{
			Person: k.Person, Key: k.Fingerprint, CookieSHA256: cookie,
			Audience: p.audience, Instance: p.instance, At: now, ExpiresAt: now.Add(Lifetime),
		}, nil
	})
	return id, s.in.ExpiresAt, err
}

// Find returns the key with which a browser signed in, and when its session expires.
func (p *Passkeys) Find(ctx context.Context, id, cookie op.Digest) (k Key, until time.Time, err error) {
	s, err := passkeyStream("", id).Load(ctx, p.store)
	now := p.clock.Now()
	switch {
	case err != nil:
		return Key{}, time.Time{}, err
	case !s.used, s.out, subtle.ConstantTimeCompare(s.in.CookieSHA256[:], cookie[:]) != 1, !now.Before(s.in.ExpiresAt):
		return Key{}, time.Time{}, ErrNotSignedIn
	case s.in.Audience != p.audience: // a restored ledger may lack the end of this session
		return Key{}, time.Time{}, ErrNotSignedIn
	}
	keys, err := p.Keys(ctx)
	if err != nil {
		return Key{}, time.Time{}, err
	}
	k = keys.current[s.in.Key]
	if k.Person != s.in.Person || !k.ValidAt(now) || keys.LostBetween(k.Person, s.in.At, now) {
		return Key{}, time.Time{}, ErrNotSignedIn
	}
	return k, s.in.ExpiresAt, nil
}

// SignOut ends a session at every instance. It may be repeated.
func (p *Passkeys) SignOut(ctx context.Context, person string, id op.Digest) error {
	_, err := journal.New(p.store, p.clock, passkeyStream(person, id)).Update(ctx, func(s passkeySession) (journal.Event, error) {
		if !s.used || s.out {
			return nil, nil
		}
		return PasskeySignedOut{Person: person, Instance: p.instance, At: p.clock.Now().UTC()}, nil
	})
	return err
}

// A passkeySession is what a challenge's stream says.
type passkeySession struct {
	in        PasskeySignedIn
	used, out bool
}

func passkeyStream(person string, id op.Digest) journal.Stream[passkeySession] {
	return journal.Stream[passkeySession]{
		Name: PasskeyPrefix + id.String(), Correlation: person,
		Fold: func(s passkeySession, rec op.Record) (passkeySession, error) {
			if s.used || rec.Type != TypePasskeySignedIn {
				s.used, s.out = true, true // any further event ends the session
				return s, nil
			}
			s.used = true
			err := op.Unmarshal(rec.Data, &s.in)
			return s, err
		},
	}
}

// PasskeyPrefix and the SHA-256 of a challenge make the name of a session's stream. Versions without these sessions ignore it.
const PasskeyPrefix = "passkey-"

// Types of the events of such a stream.
const (
	TypePasskeySignedIn  = "PasskeySignedIn"
	TypePasskeySignedOut = "PasskeySignedOut"
)

// A PasskeySignedIn says that a person signed a browser in with a passkey. It reveals no secret.
type PasskeySignedIn struct {
	Person       string    `json:"person"`
	Key          string    `json:"key"`           // fingerprint
	CookieSHA256 op.Digest `json:"cookie_sha256"` // of the browser's secret
	Audience     string    `json:"audience"`
	Instance     string    `json:"instance"`
	At           time.Time `json:"at"`
	ExpiresAt    time.Time `json:"expires_at"`
}

// A PasskeySignedOut ends such a session.
type PasskeySignedOut struct {
	Person   string    `json:"person"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
}

// Type implements journal.Event.
func (PasskeySignedIn) Type() string { return TypePasskeySignedIn }

// Type implements journal.Event.
func (PasskeySignedOut) Type() string { return TypePasskeySignedOut }
