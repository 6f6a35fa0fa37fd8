// Package trace leaves an entry on the host for each decision that an older copy of the ledger must not act without: a keep, a freeze,
// a policy, a revocation, and an order that was added or voided. Such a decision launches nothing, so the host has no
// attempt for it.
//
// Package restore is the entry point.
package trace

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/internal/standingname"
	"github.com/writ-pve/writ/domain/op"
)

// A Trace is the host's entry for a decision. Its name identifies the event.
type Trace struct {
	Stream string
	// Lasting traces stay on the host, so that a restore can name or repeat their decisions. The others stand for orders, and a
	// restore voids all of those. So any later trace replaces them.
	Lasting bool
	// Key is the [gate.Key.Tag] of a key that the policy has retired, if any. PersonLeft means that its holder was removed.
	Key        string
	PersonLeft bool
	// Caller is the [op.CallerRevoked.Tag] of a token, secret or client that people have revoked, if any.
	Caller string

	revision uint64
	digest   string

	position    eventstore.Position // at which the ledger has recorded the decision, or accepted its loss
	lost        bool
	credential  string // its full name on the host
	cleanupOnly bool   // the event leaves no trace, but may have ended one
}

var traceForm = regexp.MustCompile(`!([kn])-([^.]+)(?:\.(key|person|caller)\.([0-9a-f]{16}))?-r(\d+)-([0-9a-f]{16})$`)

// Parse parses the full name of a credential. It returns false if the credential is no trace.
func Parse(credential string) (Trace, bool) {
	m := traceForm.FindStringSubmatch(credential)
	if m == nil {
		return Trace{}, false
	}
	revision, _ := strconv.ParseUint(m[5], 10, 63) // on overflow this is the maximum, which no stream reaches
	t := Trace{Lasting: m[1] == "k", Stream: m[2], revision: revision, digest: m[6], credential: credential}
	if m[3] == "caller" {
		t.Caller = m[4]
	} else {
		t.Key, t.PersonLeft = m[4], m[3] == "person"
	}
	return t, true
}

func (t Trace) name() string {
	kind, subject := "n", t.Stream
	if t.Lasting {
		kind = "k"
	}
	switch {
	case t.Caller != "":
		subject += ".caller." + t.Caller
	case t.PersonLeft:
		subject += ".person." + t.Key
	case t.Key != "":
		subject += ".key." + t.Key
	}
	return fmt.Sprintf("%s-%s-r%d-%s", kind, subject, t.revision, t.digest)
}

func digestOf(e eventstore.Recorded) string {
	sum := sha256.Sum256(append([]byte(e.Type+"\x00"), e.Data...))
	return fmt.Sprintf("%x", sum[:8])
}

// kindOf reports whether an event leaves a trace, and whether that lasts. It never judges what a policy or an order allows.
func kindOf(e eventstore.Recorded) (traced, lasting bool) {
	switch e.Type {
	case bin.TypeKept, bin.TypeMarksRemoved, bin.TypeKeepCarried: // the last two say which guest the keep covers
		return true, true
	case standingname.TypeFrozen:
		return true, true
	case gate.TypeLoaded: // every copy has the first policy
		return e.Stream == gate.PolicyStream && e.Revision > 0, true
	case op.TypeCallerRevoked:
		return callerIn(e) != "", true
	case op.TypeLateNo, bin.TypeReplaced, standingname.TypeMade, standingname.TypeVoided:
		return true, false
	case op.TypeVoided: // an older copy would repeat the service's own voids, such as at an expiry
		var voided op.Voided
		return op.Unmarshal(e.Data, &voided) == nil && bin.IsCaller(voided.VoidedBy), false
	}
	return false, false
}

// callerIn returns the tag of the caller that an event revokes; empty if it revokes none.
func callerIn(e eventstore.Recorded) string {
	var revoked op.CallerRevoked
	if e.Stream != op.RevocationsStream || e.Type != op.TypeCallerRevoked || op.Unmarshal(e.Data, &revoked) != nil {
		return ""
	}
	if isFirstSecret := revoked.NewSecret != (op.Digest{}) && revoked.OldSecret == (op.Digest{}); isFirstSecret {
		return "" // its tag would be that of the whole entry
	}
	return revoked.Tag()
}

// Subject returns the key under which an [Index] stores an event. It returns false if the event leaves no trace.
func Subject(e eventstore.Recorded) (string, bool) {
	switch traced, lasting := kindOf(e); {
	case !traced || !lasting:
		return "order", traced
	case e.Stream == gate.PolicyStream: // each may have retired a key
		return fmt.Sprint(e.Stream, "/", uint64(e.Revision)), true
	}
	return string(e.Stream), true
}

func traceOf(e eventstore.Recorded) Trace {
	_, lasting := kindOf(e)
	return Trace{
		Stream: string(e.Stream), Lasting: lasting, Caller: callerIn(e),
		revision: uint64(e.Revision), digest: digestOf(e), position: e.Position,
	}
}

// IsKeep reports whether the trace stands for the keep of a guest or a volume.
func (t Trace) IsKeep() bool { return t.Lasting && bin.IsStream(t.Stream) }

// IsFreeze reports whether the trace stands for a freeze that hasn't ended.
func (t Trace) IsFreeze() bool { return t.Lasting && t.Stream == standingname.RegisterStream }

// IsPolicy reports whether the trace stands for a whole policy, rather than one of its keys.
func (t Trace) IsPolicy() bool { return t.Stream == gate.PolicyStream && t.Key == "" }

func traceAt(ctx context.Context, store eventstore.Reader, stream string, revision uint64) (Trace, error) {
	e, found, err := eventAt(ctx, store, stream, revision)
	if err == nil && !found {
		err = fmt.Errorf("stream %s has no event at revision %d", stream, revision)
	}
	return traceOf(e), err
}

// tracesOf returns the traces that an event needs.
func tracesOf(ctx context.Context, store eventstore.Reader, e eventstore.Recorded) ([]Trace, error) {
	switch traced, _ := kindOf(e); {
	case e.Type == standingname.TypeUnfrozen:
		return []Trace{{position: e.Position, cleanupOnly: true}}, nil
	case !traced:
		return nil, nil
	case e.Type == gate.TypeLoaded:
		return tracesOfPolicy(ctx, store, e)
	}
	return []Trace{traceOf(e)}, nil
}

func tracesOfPolicy(ctx context.Context, store eventstore.Reader, e eventstore.Recorded) ([]Trace, error) {
	previous, _, err := eventAt(ctx, store, gate.PolicyStream, uint64(e.Revision)-1)
	if _, damaged := errors.AsType[*eventstore.CorruptError](err); err != nil && !damaged {
		return nil, err
	}
	var before, after gate.Loaded
	traces := []Trace{traceOf(e)}
	if readable := op.Unmarshal(previous.Data, &before) == nil && op.Unmarshal(e.Data, &after) == nil; !readable {
		return traces, nil
	}
	for _, retired := range after.RetiredSince(before) {
		trace := traces[0]
		trace.Key, trace.PersonLeft = retired.Tag, retired.PersonLeft
		traces = append(traces, trace)
	}
	return traces, nil
}

// hasEnded reports whether people have taken back the freeze or the retirement that a trace stands for.
func (t Trace) hasEnded(ctx context.Context, store eventstore.Reader) (bool, error) {
	if !t.Lasting || (t.Key == "" && t.Stream != standingname.RegisterStream) {
		return false, nil
	}
	from := eventstore.Revision(t.revision)
	if t.lost { // its revision is that of another copy
		from = 0
	}
	for e, err := range store.ReadStream(ctx, eventstore.StreamID(t.Stream), from) {
		var loaded gate.Loaded
		switch {
		case errors.Is(err, eventstore.ErrStreamNotFound):
		case err != nil:
			return false, err
		case e.Position <= t.position:
		case e.Type == standingname.TypeUnfrozen,
			e.Type == gate.TypeLoaded && op.Unmarshal(e.Data, &loaded) == nil && loaded.HasValidKey(t.Key):
			return true, nil
		}
	}
	return false, nil
}
