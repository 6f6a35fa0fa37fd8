// Package audit replays a ledger and reports what in it doesn't hold, without trusting the service that wrote it.
//
// Verify reads every event of a store (NewStoreReader) or an export (OpenExport), and checks:
//
//   - every event: readable, in order, of a known type and form, with the right id and chain hash;
//   - every op: only legal transitions, by the service's own fold, and a request for what was signed;
//   - every decision: the gate runs again on the recorded envelope, facts, policy and time. At the launch, the target
//     must be as the signers expected;
//   - policies, take-overs and adopted tasks;
//   - seals: those on record, and those that the auditor has kept;
//   - every request for approval: its document, its signatures by the policy of their time, and its end;
//   - every standing order: who signed it, and that each op under it was allowed;
//   - every guest in the recycle bin: that it was there for as long as the policy demands before it was destroyed;
//   - every guest that has waited: only legal transitions, no launch before its release, and none that a keep had barred.
//
// What doesn't hold is a Finding. Decisions that can't be repeated, because only a digest is on record, are counted with
// the reason. A ledger can hold arbitrary bytes: none of them causes a panic.
//
// Why tells the story of one op, and an [Exporter] writes exports.
//
// Memory grows by about 20 bytes for each ended op and each task id, 200 bytes for each op that failed with effect none
// (another attempt may follow), a few KiB for each op in flight or open request, and some hundred bytes for each
// take-over, instance, adopted task, destroyed guest and op under a standing order. A request that never ran takes about 1 KiB.
package audit

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/signedop"
)

// Options of Verify. The zero value is valid.
type Options struct {
	// Limit bounds each list in the report. Items beyond it are counted. 0: 1000.
	Limit int
	// Today is a policy that also decides about every past claim, at its time and with its facts.
	Today *gate.Policy
	// Known lists the PolicyDigests of the policies that the auditor knows. Any other recorded policy is a
	// finding. Policies aren't signed, so nothing else reveals a forged one.
	Known []op.Digest
	// KnownFindings has the auditor's note for the id of each finding that they have reviewed. Those don't make the record unsound.
	KnownFindings map[string]string
	// Seals are those that the auditor has kept. Without them, a shortened or rewritten record can be sound.
	Seals []seal.Seal
	// UnreadableSeals counts further seals of the auditor that are cut off, garbled or of an unknown version.
	UnreadableSeals int
	// Observe is called with each event after it was checked.
	Observe func(Observed)
	// Progress is called now and then, by one goroutine at a time.
	Progress func(Progress)
	// Workers is how many goroutines decode events and verify signatures ahead of the checks. The report doesn't
	// depend on it. 0: one for each core. With 1, the whole audit runs in the caller's goroutine.
	Workers int
}

// Observed is an event of the replay. Its pointers are only valid during the call.
type Observed struct {
	Event *eventstore.Recorded
	// Number is the event's, as seals count.
	Number uint64
	// Op is the op after the event; nil for other streams, and for damaged ones.
	Op *op.Op
	// Writ is the writ in an OpStarted; nil if it has none.
	Writ *signedop.Unverified

	decoded op.Event // nil unless it is an op's
	claim   *pastClaim
}

// PolicyDigest identifies a policy, independent of its file's layout.
func PolicyDigest(doc gate.PolicyDocument) (op.Digest, error) {
	data, err := op.Marshal(doc)
	if err != nil {
		return op.Digest{}, fmt.Errorf("policy: %w", err)
	}
	return op.DigestOf(data), nil
}

// Verify reads the whole source. After an error of the source or of ctx, the report covers what was read before, and its
// Complete is false. It is never nil.
func Verify(ctx context.Context, src Reader, o Options) (*Report, error) {
	if o.Limit <= 0 {
		o.Limit = 1000
	}

	a := &auditor{
		ledger: string(src.LedgerID()), limit: o.Limit, today: o.Today, known: o.Known, seen: newSeenNames(),
		agents: make(map[string]*chain), adopted: make(map[string]*adoption),
		asked: make(map[op.Nonce]*askedOp), audiences: make(map[string]bool),
		types: make(map[string]uint64), unknownStreams: make(map[string]int),
	}
	a.seals, a.observe = newSealing(a.ledger, o.Seals, o.UnreadableSeals), o.Observe
	a.knownFindings = o.KnownFindings
	a.snapshot = &snapshot{audience: a.ledger}
	a.standing.orders = make(map[op.Nonce]*standingOrder)
	a.bin.guests, a.bin.asked = make(map[op.Nonce]*recycledGuest), make(map[string][]op.Nonce)
	a.waits.streams, a.waits.writers = make(map[string]*waitingGuest), make(map[leaderTerm]bool)
	a.bin.past = make(map[uint64]pastStay)
	a.instances = instanceSet{}
	a.stops = make(map[uint64]eventstore.Position)
	a.standing.made, a.takeOvers = hashSet{}, takeOvers{}
	if subset, ok := src.(*ledgerSubset); ok {
		a.part, a.excerpt = true, subset.isExcerpt
	}

	a.main = a.newTally()
	a.ops = &opsAuditor{
		auditor: a, tally: a.main, ops: make(map[string]*opState),
		retryable: make(map[uint64]retryableOp), otherStreams: make(map[string]*chain),
	}

	err := a.dispatch(ctx, src, o.Workers, o.Progress)
	a.stopped = err != nil
	r := a.report(src.Name())
	r.Complete = err == nil && !r.cut
	if err != nil {
		err = fmt.Errorf("read the ledger: %w", err)
		r.Stopped = SafeLine(HideNonces(err.Error()))
	}
	if r.Complete {
		r.UnmatchedFindings = a.unmatchedFindings()
	}
	r.Sound = r.Complete && r.findings() == 0
	return r, err
}
