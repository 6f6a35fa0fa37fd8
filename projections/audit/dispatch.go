package audit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/journal"  //nolint:depguard // only for the type of an event
	"github.com/writ-pve/writ/domain/leftover" //nolint:depguard // only for the type of an event
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

// Prefixes of the streams that are not an op's.
const (
	gatePrefix  = "gate-"
	agentPrefix = "agent-"
	alivePrefix = "alive-"
	upidPrefix  = "upid-"
)

// An auditor is one run of Verify.
type auditor struct {
	ledger string
	limit  int
	today  *gate.Policy
	known  []op.Digest
	seen   *seenNames
	main   *tally
	ops    *opsAuditor

	knownFindings         map[string]string // see Options
	seals                 *sealing
	observe               func(Observed)
	observed              Observed // the present event
	prepared              prepared // of the present event
	alarms, policyChanges Highlights
	instances             instanceSet // those that events of standbys name
	newer                 []string    // see Report.NewerFeatures

	policies    chain
	ledgerChain chain
	storeChain  chain
	agents      map[string]*chain
	takeOvers   takeOvers
	snapshot    *snapshot
	rollbacks   []Rollback
	audiences   map[string]bool // of all rollbacks
	types       map[string]uint64
	last        uint64 // position
	cut         bool   // the source is incomplete
	stopped     bool   // reading it failed

	standing       standingOrders
	bin            recycled
	waits          waitingGuests
	part           bool // the source is only one op's part of a ledger
	excerpt        bool // see ledgerSubset
	adopted        map[string]*adoption
	stops          map[uint64]eventstore.Position // successful shutdowns and stops, by the hash of op and guest
	follows        []following
	successes      []success // oldest first
	asked          map[op.Nonce]*askedOp
	unknownStreams map[string]int // events in streams that writ doesn't write, by the beginning of the stream's name
}

// dispatch reads the source to its end.
func (a *auditor) dispatch(ctx context.Context, src Reader, workers int, progress func(Progress)) error {
	if m, ok := src.(measurer); ok && progress != nil {
		m.Measure()
	}

	report := func(done, total uint64) {
		if progress != nil {
			progress(Progress{Events: a.main.counts.Events, Done: done, Total: total})
		}
	}
	defer func() { report(src.Progress()) }()

	for next := range readAhead(ctx, src, workers) {
		if next.err != nil {
			if !a.damaged(next.err) {
				return next.err
			}
			continue
		}

		e := &next.event
		a.arrived(e)
		a.seals.add(e)
		a.observed, a.prepared = Observed{Event: e, Number: a.seals.now.Events, decoded: next.prepared.record.Event()}, next.prepared
		a.route(e)
		if a.observe != nil {
			a.observe(a.observed)
		}

		if a.main.counts.Events%ProgressEvery == 0 {
			report(next.done, next.total)
		}
	}
	return ctx.Err()
}

// damaged reports an error that replaces an event. It returns false for others.
func (a *auditor) damaged(err error) bool {
	var unreadable *UnreadableError
	var incomplete *IncompleteError
	switch {
	case errors.As(err, &unreadable):
		a.main.find(Unreadable, &eventstore.Recorded{Position: unreadable.Position}, "", "an event that can be read", unreadable.Error())
	case errors.As(err, &incomplete):
		a.cut = true
		a.main.find(Incomplete, &eventstore.Recorded{Position: eventstore.Position(a.last)}, "", incomplete.Expected, incomplete.Found)
	default:
		return false
	}
	return true
}

// maxTypes bounds the event types and unknown streams that are counted by name. The rest count as others.
const (
	maxTypes = 128
	others   = "others"
)

// arrived counts an event, and reports it if its position isn't beyond all before it.
func (a *auditor) arrived(e *eventstore.Recorded) {
	a.main.counts.Events++
	if at := uint64(e.Position); at <= a.last && a.main.counts.Events > 1 {
		a.main.find(OutOfOrder, e, "", fmt.Sprintf("a position beyond %d", a.last), fmt.Sprintf("position %d", at))
	} else {
		a.last = at
	}
	name := e.Type
	if _, known := a.types[name]; !known {
		if name = SafeLine(name); len(a.types) >= maxTypes && a.types[name] == 0 {
			name = others
		}
	}
	a.types[name]++
}

// route checks an event by the kind of its stream.
func (a *auditor) route(e *eventstore.Recorded) {
	stream, w := string(e.Stream), a.ops
	switch {
	case strings.HasPrefix(stream, op.StreamPrefix):
		w.opEvent(e)
	case a.followsForgotten(e):
	case strings.HasPrefix(stream, gatePrefix):
		if !a.excerpt || e.Type == op.TypeContested { // an excerpt omits the refusals of other writs
			w.gateEvent(e)
		}
	case strings.HasPrefix(stream, alivePrefix):
		w.aliveEvent(e)
	case strings.HasPrefix(stream, op.StandbyPrefix):
		if w.follow(e) {
			decode[op.HeartbeatsRequested](w.tally, e, op.TypeHeartbeatsRequested)
		}
	case stream == op.InstancesStream:
		if w.follow(e) {
			decode[op.InstanceReported](w.tally, e, op.TypeInstanceReported)
		}
	case stream == op.RevocationsStream:
		if w.follow(e) {
			decode[op.CallerRevoked](w.tally, e, op.TypeCallerRevoked)
		}
	case strings.HasPrefix(stream, notice.StreamPrefix):
		w.noticeEvent(e)
	case strings.HasPrefix(stream, signin.StreamPrefix):
		w.signInEvent(e)
	case strings.HasPrefix(stream, signin.PasskeyPrefix):
		w.passkeyEvent(e)
	case strings.HasPrefix(stream, settlement.StreamPrefix):
		w.settlementEvent(e)
	case client.IsStream(stream):
		w.clientEvent(e)
	case stream == notice.AlarmStream:
		w.alarmEvent(e)
	case stream == outside.Stream:
		w.outsideEvent(e)
	case stream == feature.Stream:
		w.featureEvent(e)
	case stream == bin.RestoreStream:
		if w.follow(e) {
			decode[bin.MarksFound](w.tally, e, bin.TypeMarksFound)
		}
	case stream == bin.PinStream:
		a.pinEvent(e)
	case stream == hostversion.Stream:
		w.releaseEvent(e)
	case stream == gate.PolicyStream:
		a.policyEvent(e)
	case stream == journal.HistoryStream:
		if w.follow(e) {
			decode[journal.Forked](w.tally, e, journal.TypeForked)
		}
	case stream == op.LedgerStream:
		a.ledgerEvent(e)
	case stream == seal.Stream:
		a.sealEvent(e)
	case stream == op.StoreStream:
		a.storeEvent(e)
	case strings.HasPrefix(stream, agentPrefix):
		a.agentEvent(e)
	case strings.HasPrefix(stream, upidPrefix):
		a.upidEvent(e)
	case strings.HasPrefix(stream, request.StreamPrefix):
		a.requestEvent(e)
	case strings.HasPrefix(stream, request.DraftPrefix):
		if w.follow(e) {
			decode[request.Drafted](w.tally, e, request.TypeDrafted)
		}
	case strings.HasPrefix(stream, client.DelayPrefix):
		if w.follow(e) {
			decode[client.Delayed](w.tally, e, client.TypeDelayed)
		}
	case strings.HasPrefix(stream, journal.ObstaclePrefix):
		if w.follow(e) {
			decode[journal.ObstacleFound](w.tally, e, journal.TypeObstacleFound)
		}
	case strings.HasPrefix(stream, bin.DisksPrefix):
		if w.follow(e) {
			decode[bin.DisksListed](w.tally, e, bin.TypeDisksListed)
		}
	case stream == leftover.ClearedStream:
		if w.follow(e) {
			decode[leftover.Cleared](w.tally, e, leftover.TypeCleared)
		}
	case strings.HasPrefix(stream, op.LateNoPrefix):
		w.lateNoEvent(e)
	case strings.HasPrefix(stream, op.VolumesPrefix):
		a.volumesEvent(e)
	case strings.HasPrefix(stream, op.BinPrefix):
		a.binEvent(e)
	case strings.HasPrefix(stream, bin.StreamPrefix):
		a.guestEvent(e)
	case isStanding(stream):
		a.standingEvent(e)
	default:
		if ours(e.Type) {
			a.main.find(UnknownEvent, e, "", "events of "+e.Type+" only in the streams of their kind", "one in another stream")
		}
		name, _, _ := strings.Cut(stream, "-")
		if name = SafeLine(HideNonces(name)); len(a.unknownStreams) >= maxTypes && a.unknownStreams[name] == 0 {
			name = others
		}
		a.unknownStreams[name]++
		a.main.counts.Unchecked++
	}
}

// ours reports whether only writ writes events of a type. In an unknown stream, such an event was moved there.
func ours(typ string) bool {
	switch typ {
	case op.TypeRefused, op.TypeRefusalsCounted, op.TypeContested, op.TypeVolumesSeen, op.TypeUPIDAdopted, op.TypeTookOver,
		op.TypeAlive, op.TypeRollbackAccepted, journal.TypeForked, op.TypeStoreClosed, op.TypeNewerWritRequired,
		op.TypeSetAside, bin.TypeStayedOff, gate.TypeLoaded,
		notice.TypeSent, notice.TypeGivenUp, notice.TypeRead, notice.TypeAlarm, feature.TypeUsed, settlement.TypeSigned,
		op.TypeHeartbeatsRequested, client.TypeDelayed, journal.TypeObstacleFound, op.TypeLateNo, op.TypeInstanceReported, op.TypeCallerRevoked,
		seal.TypeSealed, signin.TypeSignedIn, signin.TypeSignedOut, bin.TypeDisksListed, leftover.TypeCleared, request.TypeDrafted,
		hostversion.TypeSeen, hostversion.TypeRehearsed, signin.TypePasskeySignedIn, signin.TypePasskeySignedOut, bin.TypeMarksFound:
		return true
	}
	ofOrder := decodes(op.Decode, typ) || decodes(request.Decode, typ) || decodes(bin.Decode, typ)
	ofProgram := decodes(standing.Decode, typ) || decodes(client.Decode, typ)
	return ofOrder || ofProgram || decodes(outside.Decode, typ) || decodes(bin.DecodePinEvent, typ)
}

// decodes reports whether a package's decoder knows a type.
func decodes[E any](decode func(typ string, data []byte) (E, error), typ string) bool {
	_, err := decode(typ, nil)
	return !errors.Is(err, op.ErrUnknownEvent)
}

func recordOf(e *eventstore.Recorded) op.Record {
	return op.Record{Revision: uint64(e.Revision), ID: op.ID(e.ID), Type: e.Type, Data: e.Data, Metadata: e.Metadata}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
