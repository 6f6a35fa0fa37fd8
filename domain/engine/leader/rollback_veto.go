package leader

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
	"github.com/writ-pve/writ/domain/op"
)

// A veto is an event that takes a permission back: a keep, a void, a freeze or a stricter policy. It launches nothing, so the host
// has no attempt for it. An older copy of the ledger would lack the veto, and act without it. So each veto gets a trace on the host.

// Package standing owns these names, and depends on this one.
const (
	standingStream     = "standing"
	typeFrozen         = "StandingFrozen"
	typeUnfrozen       = "StandingUnfrozen"
	typeStandingVoided = "StandingVoided"
)

// A Trace is the host's entry for a veto. Its name identifies the event.
type Trace struct {
	Stream string
	// Lasting traces stay on the host, so that a restore can name or repeat their vetoes. The others stand for voids, and a
	// restore voids everything. So any later trace replaces them.
	Lasting bool
	// Key is the [gate.Key.Tag] of a key that the policy has retired, if any. PersonLeft means that its holder was removed.
	Key        string
	PersonLeft bool

	revision uint64
	digest   string

	position    eventstore.Position // at which the ledger has recorded the veto, or accepted its loss
	lost        bool
	credential  string // its full name on the host
	cleanupOnly bool   // the event is no veto, but may have ended one
}

var traceForm = regexp.MustCompile(`!([kn])-([^.]+)(?:\.(key|person)\.([0-9a-f]{16}))?-r(\d+)-([0-9a-f]{16})$`)

// ParseTrace parses the full name of a credential. It returns false if the credential is no trace.
func ParseTrace(credential string) (Trace, bool) {
	m := traceForm.FindStringSubmatch(credential)
	if m == nil {
		return Trace{}, false
	}
	revision, _ := strconv.ParseUint(m[5], 10, 63) // on overflow this is the maximum, which no stream reaches
	return Trace{
		Lasting: m[1] == "k", Stream: m[2], PersonLeft: m[3] == "person", Key: m[4],
		revision: revision, digest: m[6], credential: credential,
	}, true
}

func (t Trace) name() string {
	kind, subject := "n", t.Stream
	if t.Lasting {
		kind = "k"
	}
	if t.PersonLeft {
		subject += ".person." + t.Key
	} else if t.Key != "" {
		subject += ".key." + t.Key
	}
	return fmt.Sprintf("%s-%s-r%d-%s", kind, subject, t.revision, t.digest)
}

func digestOf(e eventstore.Recorded) string {
	sum := sha256.Sum256(append([]byte(e.Type+"\x00"), e.Data...))
	return fmt.Sprintf("%x", sum[:8])
}

func traceOf(e eventstore.Recorded) Trace {
	keeps := e.Type == bin.TypeKept || e.Type == bin.TypeKeepCarried // an older copy may not recognise a renamed guest
	return Trace{
		Stream: string(e.Stream), Lasting: keeps || e.Type == typeFrozen || e.Type == gate.TypeLoaded,
		revision: uint64(e.Revision), digest: digestOf(e), position: e.Position,
	}
}

func traceAt(ctx context.Context, store eventstore.Reader, stream string, revision uint64) (Trace, error) {
	e, found, err := eventAt(ctx, store, stream, revision)
	if err == nil && !found {
		err = fmt.Errorf("stream %s has no event at revision %d", stream, revision)
	}
	return traceOf(e), err
}

// tracesOf returns the traces that an event needs. It is the one list of vetoes.
func tracesOf(ctx context.Context, store eventstore.Reader, e eventstore.Recorded) ([]Trace, error) {
	switch e.Type {
	case bin.TypeKept, bin.TypeKeepCarried, bin.TypeReplaced, typeFrozen, typeStandingVoided:
		return []Trace{traceOf(e)}, nil
	case typeUnfrozen:
		return []Trace{{position: e.Position, cleanupOnly: true}}, nil
	case op.TypeVoided: // an older copy would repeat the service's own voids, such as at an expiry
		var voided op.Voided
		if op.Unmarshal(e.Data, &voided) == nil && bin.IsCaller(voided.VoidedBy) {
			return []Trace{traceOf(e)}, nil
		}
	case gate.TypeLoaded:
		if e.Stream == gate.PolicyStream && e.Revision > 0 {
			return tracesOfPolicy(ctx, store, e)
		}
	}
	return nil, nil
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
	if !after.Policy.MayBeStricterThan(before.Policy) {
		return []Trace{{position: e.Position, cleanupOnly: true}}, nil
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
	if !t.Lasting || (t.Key == "" && t.Stream != standingStream) {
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
		case e.Type == typeUnfrozen, e.Type == gate.TypeLoaded && op.Unmarshal(e.Data, &loaded) == nil && loaded.HasValidKey(t.Key):
			return true, nil
		}
	}
	return false, nil
}
