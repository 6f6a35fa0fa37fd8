package record

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

// What is withheld of an event.
const (
	withheldEnvelope  = "envelope"
	withheldSignature = "signature"
	withheldData      = "data"
)

// clockMargin is for how long after its expiry an envelope is still kept back,
// in case this machine's clock is ahead and is set back later. It is as much as
// a policy may grant to other clocks.
const clockMargin = gate.MaxClockSkew

// EventTypes are the types of events whose data can be shown, and that can be asked
// for.
func EventTypes() []string {
	return slices.Concat([]string{
		op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded, op.TypeFailed, op.TypeVoided, op.TypeFenced, op.TypeFenceReleased,
		op.TypeRefused, op.TypeRefusalsCounted, op.TypeContested, op.TypeVolumesSeen, op.TypeUPIDAdopted, op.TypeTookOver, op.TypeAlive,
		op.TypeRollbackAccepted, op.TypeStoreClosed, gate.TypeLoaded, feature.TypeUsed, settlement.TypeSigned, notice.TypeAlarm, seal.TypeSealed,
	}, request.EventTypes(), client.EventTypes(), signin.EventTypes(), standing.EventTypes(), bin.EventTypes(), bin.WaitEventTypes(), outside.EventTypes())
}

func known(typ string) bool { return slices.Contains(EventTypes(), typ) }

// other returns a value to decode an event into that isn't from an op's own stream, or nil for unknown types.
func other(typ string) any {
	switch typ {
	case op.TypeRefused:
		return new(op.Refused)
	case op.TypeRefusalsCounted:
		return new(op.RefusalsCounted)
	case op.TypeContested:
		return new(op.Contested)
	case op.TypeVolumesSeen:
		return new(op.VolumesSeen)
	case op.TypeSetAside:
		return new(op.SetAside)
	case bin.TypeStayedOff:
		return new(bin.StayedOff)
	case op.TypeUPIDAdopted:
		return new(op.UPIDAdopted)
	case op.TypeTookOver:
		return new(op.TookOver)
	case op.TypeAlive:
		return new(op.Alive)
	case op.TypeRollbackAccepted:
		return new(op.RollbackAccepted)
	case op.TypeStoreClosed:
		return new(op.StoreClosed)
	case gate.TypeLoaded:
		return new(gate.Loaded)
	case feature.TypeUsed:
		return new(feature.Used)
	case settlement.TypeSigned:
		return new(settlement.Signed)
	case seal.TypeSealed:
		return new(seal.Sealed)
	case notice.TypeAlarm:
		return new(notice.RaisedAlarm)
	case outside.TypeDestroyed:
		return new(outside.Destroyed)
	case outside.TypeTasksRead:
		return new(outside.TasksRead)
	case signin.TypeSignedIn:
		return new(signin.SignedIn)
	case signin.TypeSignedOut:
		return new(signin.SignedOut)
	}
	return nil
}

// ledgerEvent returns an event as a line of JSON. It fails if the ledger can't tell whether the envelope may
// be shown.
//
// Data and metadata are copied byte for byte, so that clients can verify the hash chain.
func (f *feed) ledgerEvent(ctx context.Context, cursor string, rec eventstore.Recorded) ([]byte, error) {
	data, withheld, err := f.redact(ctx, rec)
	if err != nil {
		return nil, err
	}
	line, err := json.Marshal(LedgerEvent{
		Cursor: cursor, Stream: strings.ToValidUTF8(string(rec.Stream), "\ufffd"), Revision: uint64(rec.Revision),
		Type: route.Clip(strings.ToValidUTF8(rec.Type, "\ufffd")), ID: op.ID(rec.ID).String(), RecordedAt: rec.RecordedAt.UTC(), Withheld: withheld,
	})
	if err != nil {
		return nil, err
	}
	if data != nil {
		line = member(line, "data", data)
		if oneLine(rec.Metadata) {
			line = member(line, "metadata", rec.Metadata)
		}
	}
	return line, nil
}

// member appends a member to a JSON object that isn't empty.
func member(object []byte, name string, value []byte) []byte {
	object = append(object[:len(object)-1], `,"`+name+`":`...)
	return append(append(object, value...), '}')
}

// redact returns what readers may see of an event's data, and what is withheld:
//
//   - OpStarted lacks its envelope while that can still be submitted: until it has expired by
//     clockMargin, or its nonce is spent;
//   - RequestApproved lacks its signature for as long, because enough of them make an envelope;
//   - both are always withheld if one signature approves several ops, because it may still be valid
//     for the others;
//   - events that are unknown, can't be decoded, or claim to belong to another op have no data;
//   - everything else is shown. People who may submit a resolution's envelope also see it in the
//     recovery queue.
func (f *feed) redact(ctx context.Context, rec eventstore.Recorded) (data []byte, withheld string, err error) {
	if !oneLine(rec.Data) {
		return nil, withheldData, nil
	}
	if slices.Contains(request.EventTypes(), rec.Type) {
		return f.redactRequest(ctx, rec)
	}
	if slices.Contains(client.EventTypes(), rec.Type) {
		if e, err := client.Decode(rec.Type, rec.Data); err != nil || client.StreamOf(e) != string(rec.Stream) {
			return nil, withheldData, nil //nolint:nilerr // as above
		}
		return rec.Data, "", nil
	}
	if slices.Contains(standing.EventTypes(), rec.Type) {
		// What people have signed is good for what it says alone, and that is on record by now.
		if _, err := standing.Decode(rec.Type, rec.Data); err != nil {
			return nil, withheldData, nil //nolint:nilerr // as above
		}
		return rec.Data, "", nil
	}
	if slices.Contains(bin.WaitEventTypes(), rec.Type) {
		// They name nonces, as the request's own events do. Only signatures make a nonce usable, and these hold none.
		if _, err := bin.Decode(rec.Type, rec.Data); err != nil {
			return nil, withheldData, nil //nolint:nilerr // as above
		}
		return rec.Data, "", nil
	}
	if v := other(rec.Type); v != nil {
		if op.Unmarshal(rec.Data, v) != nil {
			return nil, withheldData, nil //nolint:nilerr // what can't be read is not shown, and no fault of the ledger's
		}
		return rec.Data, "", nil
	}
	e, err := op.Decode(rec.Type, rec.Data)
	n, ofOp := op.NonceOfStream(string(rec.Stream))
	if err != nil || !ofOp || op.HeaderOf(e).Nonce != n {
		return nil, withheldData, nil //nolint:nilerr // as above
	}
	s, ok := e.(*op.Started)
	if !ok || len(s.Envelope) == 0 {
		return rec.Data, "", nil
	}
	if !signedTogether(s.Envelope) {
		may, err := f.mayStillRun(ctx, n, s.Envelope)
		if err != nil || !may {
			return rec.Data, "", err
		}
	}
	s.Envelope = nil
	if data, err = op.Marshal(s); err != nil {
		return nil, "", fmt.Errorf("show %s without its envelope: %w", n.Short(), err) // it was decoded just now: can't be
	}
	return data, withheldEnvelope, nil
}

// maxKnown bounds the ops of which a feed remembers whether they are spent.
const maxKnown = 1024

// mayStillRun reports whether a recorded envelope could still be submitted and take effect. It
// can't once it has expired or its nonce is spent, and both are final.
//
// Unspent nonces are cached too, or ops with many attempts would be read for each. So an envelope
// may be withheld for longer than necessary.
func (f *feed) mayStillRun(ctx context.Context, n op.Nonce, envelope []byte) (bool, error) {
	if u, err := signedop.Parse(envelope); err == nil && expired(u.UnverifiedDocument().ExpiresAt, f.api.Now()) {
		return false, nil
	}
	if spent, ok := f.spent[n]; ok {
		return !spent, nil
	}
	store := f.api.Ledger
	o, err := journal.LoadOp(ctx, store, store.LedgerID(), n)
	if err != nil && route.Corruption(err) == "" {
		return true, err
	}
	spent := err == nil && o.Spent() // a corrupt stream may turn out unspent
	if f.spent == nil || len(f.spent) >= maxKnown {
		f.spent = make(map[op.Nonce]bool)
	}
	f.spent[n] = spent
	return !spent, nil
}

// signedTogether reports whether a signature of an envelope may also approve other ops. Envelopes of newer versions can't be
// read, so theirs may.
func signedTogether(envelope []byte) bool {
	u, err := signedop.Parse(envelope)
	return err != nil || slices.ContainsFunc(u.Signatures(), func(s signedop.SignatureInfo) bool { return s.Batch != nil })
}

func expired(at, now time.Time) bool { return !now.Before(at.Add(clockMargin)) }

// oneLine reports whether bytes are valid JSON without line breaks, as everything that writ records.
func oneLine(b []byte) bool {
	return !bytes.ContainsAny(b, "\r\n") && jsontext.Value(b).IsValid()
}
