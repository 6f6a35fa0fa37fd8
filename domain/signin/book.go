// Package signin records who is signed in to the web page.
//
// A person signs in with a link that works once. Each link has its own stream, whose first event
// says that the link was used. Only one append can create a stream, so only one browser can sign
// in with a link, whichever instances are asked.
//
// A person who has a passkey signs a challenge instead, which has its own stream in the same way.
//
// A passkey can sign in while the policy accepts it and its person has a token, if it came into the policy after that token was
// made. So a revoked token also ends the sign-ins of its passkeys, even after a new link. A challenge is only stored once a valid
// passkey has signed it, so asking for many fills neither the memory nor the ledger.
package signin

import (
	"context"
	"crypto/subtle"
	"errors"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Lifetime is how long a person stays signed in.
const Lifetime = 30 * 24 * time.Hour

// Errors of a Book. Any other error means that reading or writing the ledger failed.
var (
	ErrUsed        = errors.New("the link was used before")
	ErrNotSignedIn = errors.New("the link's session doesn't exist or has ended")
)

// A Book signs people in and out. Its methods may be called concurrently, also by several
// instances with the same ledger.
type Book struct {
	store    eventstore.Store
	clock    journal.Clock
	instance string
}

// NewBook returns the book of an instance.
func NewBook(store eventstore.Store, clock journal.Clock, instance string) *Book {
	return &Book{store: store, clock: clock, instance: instance}
}

// SignIn uses up a link, and records the digest of the browser's cookie. The cookie must be new:
// the store confirms an identical append of another browser as a repetition. After an error other
// than ErrUsed the link may be used up.
func (b *Book) SignIn(ctx context.Context, caller string, link, cookie op.Digest) (until time.Time, err error) {
	s, err := b.journal(caller, link).Update(ctx, func(s session) (journal.Event, error) {
		if s.used {
			return nil, ErrUsed
		}
		now := b.clock.Now().UTC()
		return SignedIn{Caller: caller, CookieSHA256: cookie, Instance: b.instance, At: now, ExpiresAt: now.Add(Lifetime)}, nil
	})
	if err != nil {
		return time.Time{}, err
	}
	return s.in.ExpiresAt, nil
}

// CheckUnused returns ErrUsed if the link was ever used.
func (b *Book) CheckUnused(ctx context.Context, link op.Digest) error {
	s, err := stream("", link).Load(ctx, b.store)
	if err == nil && s.used {
		return ErrUsed
	}
	return err
}

// Find returns the session that a cookie belongs to. The link is the one that the browser used.
func (b *Book) Find(ctx context.Context, link, cookie op.Digest) (SignedIn, error) {
	s, err := stream("", link).Load(ctx, b.store)
	switch {
	case err != nil:
		return SignedIn{}, err
	case !s.used, s.out, subtle.ConstantTimeCompare(s.in.CookieSHA256[:], cookie[:]) != 1, !b.clock.Now().Before(s.in.ExpiresAt):
		return SignedIn{}, ErrNotSignedIn
	}
	return s.in, nil
}

// SignOut ends the session of a link at every instance. It may be repeated.
func (b *Book) SignOut(ctx context.Context, caller string, link op.Digest) error {
	_, err := b.journal(caller, link).Update(ctx, func(s session) (journal.Event, error) {
		if !s.used || s.out {
			return nil, nil
		}
		return SignedOut{Caller: caller, Instance: b.instance, At: b.clock.Now().UTC()}, nil
	})
	return err
}

func (b *Book) journal(caller string, link op.Digest) journal.Updater[session] {
	return journal.New(b.store, b.clock, stream(caller, link))
}

// A session is what a link's stream says.
type session struct {
	in        SignedIn
	used, out bool
}

func stream(caller string, link op.Digest) journal.Stream[session] {
	return journal.Stream[session]{
		Name: Stream(link), Correlation: caller,
		Fold: func(s session, rec op.Record) (session, error) {
			if s.used || rec.Type != TypeSignedIn {
				s.used, s.out = true, true // any further event ends the session
				return s, nil
			}
			s.used = true
			return s, op.Unmarshal(rec.Data, &s.in)
		},
	}
}

// StreamPrefix and the SHA-256 of a link's secret make the name of the link's stream.
const StreamPrefix = "signin-"

// Types of the events of such a stream.
const (
	TypeSignedIn  = "SignedIn"
	TypeSignedOut = "SignedOut"
)

// EventTypes returns both types.
func EventTypes() []string { return []string{TypeSignedIn, TypeSignedOut} }

// A SignedIn says that a link was used. It reveals no secret: link and cookie are 256 random
// bits each, which can't be guessed from their SHA-256.
type SignedIn struct {
	Caller       string    `json:"caller"`        // the owner of the link
	CookieSHA256 op.Digest `json:"cookie_sha256"` // of the browser's secret
	Instance     string    `json:"instance"`
	At           time.Time `json:"at"`
	ExpiresAt    time.Time `json:"expires_at"`
}

// A SignedOut ends a session.
type SignedOut struct {
	Caller   string    `json:"caller"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
}

// Type implements journal.Event.
func (SignedIn) Type() string { return TypeSignedIn }

// Type implements journal.Event.
func (SignedOut) Type() string { return TypeSignedOut }

// Stream returns the name of a link's stream.
func Stream(link op.Digest) string { return StreamPrefix + link.String() }

// IsStream reports whether a stream belongs to a link.
func IsStream(name string) bool {
	digest, ok := strings.CutPrefix(name, StreamPrefix)
	var d op.Digest
	return ok && d.UnmarshalText([]byte(digest)) == nil && d.String() == digest
}
