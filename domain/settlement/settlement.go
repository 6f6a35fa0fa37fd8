// Package settlement keeps a signed resolution until enough people have signed it.
//
// A resolution names the newest event of its op, so another event in the op's stream would void it. That is why the
// signatures are in a stream of their own, one for each op. Nothing here settles an op: the engine does that, and takes
// only a resolution with all its signatures.
package settlement

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

// StreamPrefix and an op's nonce make the name of the stream.
const StreamPrefix = "settling-"

// TypeSigned is the type of its events.
const TypeSigned = "ResolutionSigned"

// maxEvents bounds the events for one op. Only people who may settle it can cause one.
const maxEvents = 100

// A Signed says that people have signed a resolution.
type Signed struct {
	Envelope    []byte    `json:"envelope"` // the resolution, with the signatures that were submitted
	SubmittedBy string    `json:"handed_in_by"`
	Instance    string    `json:"instance"`
	At          time.Time `json:"at"`
}

// Type implements journal.Event.
func (Signed) Type() string { return TypeSigned }

// NonceOf returns the nonce in the name of such a stream.
func NonceOf(stream string) (n op.Nonce, ok bool) {
	return op.NonceIn(stream, StreamPrefix)
}

// A Resolution waits for more signatures.
type Resolution struct {
	// Envelope has the signatures that count by the present policy: a key may have been revoked since it signed.
	Envelope  []byte
	Approvals gate.Approvals
}

// A RefusedError says why a resolution was not kept.
type RefusedError = refusal.RefusedError

func refused(reason gate.Reason, why string) error {
	return &RefusedError{Reason: string(reason), Why: why}
}

// Config is what a Book needs.
type Config struct {
	Identity journal.Identity
	Store    eventstore.Store
	Clock    journal.Clock
	Policy   func(context.Context) (*gate.Policy, error)
}

// A Book keeps resolutions. Its methods may be called concurrently, also by several instances with the same ledger.
type Book struct{ cfg Config }

// NewBook returns the book of an instance.
func NewBook(cfg Config) *Book { return &Book{cfg} }

// Sign keeps a resolution with its signatures, each of which must count. It returns the resolution with all signatures
// on record: if they are enough, the caller submits it. Signing again is safe.
func (b *Book) Sign(ctx context.Context, caller string, n op.Nonce, envelope []byte) (Resolution, error) {
	policy, err := b.cfg.Policy(ctx)
	if err != nil {
		return Resolution{}, err
	}

	now := b.cfg.Clock.Now()
	u, err := signedop.ParseResolution(envelope)
	if err != nil {
		return Resolution{}, refused(gate.Malformed, err.Error())
	}
	if u.Nonce() != n {
		return Resolution{}, refused(gate.Malformed, "the resolution is about another operation")
	}
	if r, why := gate.CheckResolution(now, policy, b.cfg.Identity.Site, u.UnverifiedResolution()); r != "" {
		return Resolution{}, refused(r, why)
	}

	signatures := gate.CountResolutionApprovals(now, policy, u).Signatures
	if len(signatures) == 0 {
		return Resolution{}, refused(gate.Unsigned, "the resolution has no signature")
	}
	for _, s := range signatures {
		if s.Fault != "" {
			return Resolution{}, refused(gate.Reason(s.Fault), s.Why)
		}
	}

	kept, err := journal.New(b.cfg.Store, b.cfg.Clock, stream(n)).Update(ctx, func(s state) (journal.Event, error) {
		merged, _ := s.merge(envelope)
		switch {
		case slices.EqualFunc(s.envelopes, merged, bytes.Equal):
			return nil, nil // on record
		case s.events >= maxEvents:
			return nil, refused(gate.Malformed, fmt.Sprintf(
				"%d signatures for this operation are on record, and none of them settled it: "+
					"submit the resolution with all its signatures", maxEvents))
		}
		return Signed{Envelope: envelope, SubmittedBy: caller, Instance: b.cfg.Identity.Instance, At: now.UTC()}, nil
	})
	if err != nil {
		return Resolution{}, err
	}

	for _, other := range kept.envelopes {
		if _, same, err := signedop.MergeResolutions(other, envelope); same && err == nil {
			return b.count(now, policy, other)
		}
	}
	return Resolution{}, fmt.Errorf("the resolution of op %s is not on record, though it was appended", n.Short())
}

// Open returns the resolutions of an op that people have signed and that haven't expired, the newest first. It leaves out
// those without a signature that counts.
func (b *Book) Open(ctx context.Context, n op.Nonce) ([]Resolution, error) {
	s, err := stream(n).Load(ctx, b.cfg.Store)
	if err != nil || len(s.envelopes) == 0 {
		return nil, err
	}
	policy, err := b.cfg.Policy(ctx)
	if err != nil {
		return nil, err
	}
	now := b.cfg.Clock.Now()
	var open []Resolution
	for _, envelope := range slices.Backward(s.envelopes) {
		r, err := b.count(now, policy, envelope)
		if err != nil {
			return nil, err
		}
		if len(r.Approvals.Signatures) > 0 {
			open = append(open, r)
		}
	}
	return open, nil
}

// count returns a resolution with the signatures that count. It has none if no more signatures would help.
func (b *Book) count(now time.Time, policy *gate.Policy, envelope []byte) (Resolution, error) {
	u, err := signedop.ParseResolution(envelope)
	if err != nil {
		return Resolution{}, err
	}
	if r, _ := gate.CheckResolution(now, policy, b.cfg.Identity.Site, u.UnverifiedResolution()); r != "" {
		return Resolution{}, nil
	}
	a := gate.CountResolutionApprovals(now, policy, u)
	a.Signatures = slices.DeleteFunc(a.Signatures, func(s gate.SignatureState) bool { return s.Fault != "" })
	var keys []string
	for _, s := range a.Signatures {
		keys = append(keys, s.Key)
	}
	kept, err := signedop.KeepSignatures(envelope, keys)
	return Resolution{Envelope: kept, Approvals: a}, err
}

// A state is what a stream says: each resolution with all its signatures.
type state struct {
	envelopes [][]byte
	events    int
}

// merge returns the envelopes with the signatures of another one.
func (s state) merge(envelope []byte) ([][]byte, error) {
	for i, known := range s.envelopes {
		merged, same, err := signedop.MergeResolutions(known, envelope)
		if err != nil {
			return nil, err
		}
		if same {
			all := slices.Clone(s.envelopes)
			all[i] = merged
			return all, nil
		}
	}
	return append(slices.Clip(s.envelopes), envelope), nil
}

func stream(n op.Nonce) journal.Stream[state] {
	return journal.Stream[state]{
		Name: StreamPrefix + string(n), Nonce: n, Correlation: string(n),
		Fold: func(s state, rec op.Record) (state, error) {
			var e Signed
			if err := op.Unmarshal(rec.Data, &e); err != nil {
				return s, err
			}
			all, err := s.merge(e.Envelope)
			return state{all, s.events + 1}, err
		},
	}
}
