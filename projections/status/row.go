package status

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections"
)

const (
	// maxSigners protects against damaged events: a genuine envelope holds fewer
	// signatures.
	maxSigners = 32
	// maxMessage limits a failure's message, in bytes.
	maxMessage = 300
)

// A row is what the view stores of an op.
type row struct {
	projections.Track
	parties

	Nonce string `json:"nonce,omitempty"`
	// Stream is a stream's name that holds no nonce; in base64, as it may not be text.
	Stream []byte `json:"stream,omitempty"`
	// Began is the time in the first event, or when the store recorded it if that can't
	// be decoded.
	Began    time.Time           `json:"began"`
	Position eventstore.Position `json:"position"` // of the newest event
	// Retried is when the newest attempt began, unless that is the first.
	Retried time.Time `json:"retried,omitzero"`
	Changed time.Time `json:"changed,omitzero"`
	// WithoutOp is the outcome of an order that has no op. Began is then the time of its call, its request or its end.
	WithoutOp Outcome `json:"without_op,omitempty"`

	Class   op.Class       `json:"class,omitempty"`
	Title   string         `json:"title,omitempty"`
	Values  []string       `json:"values,omitempty"`
	Target  op.Target      `json:"target,omitzero"`
	Name    string         `json:"name,omitempty"`
	Node    string         `json:"node,omitempty"`
	UPID    string         `json:"upid,omitempty"`
	Effect  op.Effect      `json:"effect,omitempty"`
	Kind    op.FailureKind `json:"kind,omitempty"`
	Message string         `json:"message,omitempty"`
	Signers []string       `json:"signers,omitempty"`
	Role    string         `json:"role,omitempty"`
	Keyless bool           `json:"keyless,omitzero"`
	// Standing is the nonce of the standing order that allowed the op.
	Standing op.Nonce `json:"standing,omitzero"`
	// Reason and RequestedBy are from the signed document. A benign op has none, and RequestedBy is its caller.
	Reason      string `json:"reason,omitempty"`
	RequestedBy string `json:"requested_by,omitempty"`
	Identity    string `json:"identity,omitempty"`
	Blocked     bool   `json:"blocked,omitzero"`
	// Recalled means that the request was withdrawn while the guest was on its way into the recycle bin. That is the only case in
	// which an op that puts a guest there is refused as not permitted after it has begun.
	Recalled bool `json:"recalled,omitzero"`
	// SetAside and VoidedBy are of a withdrawn op.
	SetAside op.Nonce `json:"set_aside,omitzero"`
	VoidedBy string   `json:"voided_by,omitempty"`
	// Unmarks is the stay whose marks a guest-keep removes.
	Unmarks  string   `json:"unmarks,omitempty"`
	ForOrder op.Nonce `json:"for_order,omitzero"`

	stay string // in the recycle bin, if the op is one of its own; not stored
}

// begin returns the row of an op that starts with this event.
func begin(e eventstore.Recorded) row {
	r := row{Began: e.RecordedAt.UTC()}
	if n, ok := op.NonceOfStream(string(e.Stream)); ok {
		r.Nonce = string(n)
	} else {
		r.Stream = []byte(e.Stream)
	}
	return r
}

// follow updates the row by an event.
func (r *row) follow(rec projections.Event) {
	r.Position = rec.Position
	var e op.Event
	if r.Track, e = r.Follow(rec); e == nil {
		return
	}

	h := op.HeaderOf(e)
	if r.Next == 1 {
		r.Began = h.At
	}
	r.Class, r.Target = h.Class, h.Target

	resolution, _ := op.ResolutionIn(e)
	if isNews := rec.Type == op.TypeStarted || rec.Type == op.TypeVoided || resolution != nil; isNews && r.Next > 1 {
		r.Changed = h.At
	}

	switch e := e.(type) {
	case *op.Started:
		if h.Attempt > 1 {
			r.Retried = h.At
		}
		r.Name = e.Facts.Name

		// A new attempt: the stream has the details of the previous one.
		for _, person := range r.Signers {
			r.involve(person)
		}
		r.Node = ""
		r.UPID = ""
		r.Effect = ""
		r.Kind = ""
		r.Message = ""
		r.Role = e.Role
		r.Keyless = e.Keyless
		r.Signers = nil
		r.Standing = ""
		r.Blocked = false
		r.Recalled = false

		r.readDocument(e.Envelope)
		if e.Class == op.GuestKeep {
			r.Unmarks = e.Intent.Params.SetAside
		}
		r.stay = e.Intent.Params.SetAside
		if e.Keyless {
			r.RequestedBy = bin.CallerOrNone(e.SubmittedBy)
		} else {
			r.involve(e.SubmittedBy)
		}
		if e.Standing != nil {
			r.Standing = e.Standing.Order
		}
		for _, s := range e.Signers {
			r.addSigner(s.Person)
		}
	case *op.Launching:
		r.Node = e.Node
		r.Identity = cmp.Or(IdentityOf(e.Observed), r.Identity)
	case *op.TaskRunning:
		r.UPID = e.UPID
	case *op.Succeeded:
		r.Effect = e.Evidence.Effect
		r.involveSettlers(e.Resolution)
		if len(e.Residue) > 0 {
			r.Message = text.Clip("left behind: "+strings.Join(e.Residue, ", "), maxMessage)
		}
	case *op.Failed:
		r.Effect = e.Effect
		r.involveSettlers(e.Resolution)
		r.Kind = e.Kind
		r.Message = text.Clip(e.Message, maxMessage)
		failure := request.FailureOf(e)
		r.Blocked, r.Recalled = failure.Differed, failure.Recalled
	case *op.Voided:
		r.Message, r.VoidedBy = text.Clip(e.Reason, maxMessage), bin.CallerOrNone(e.VoidedBy)
	}
}

func (r *row) addSigner(person string) {
	if len(r.Signers) < maxSigners && !slices.Contains(r.Signers, person) {
		r.Signers = append(slices.Clip(r.Signers), person) // copies of a row share the array
	}
}

// readRequest stores the details of an order whose op hasn't begun.
func (r *row) readRequest(document []byte) {
	d, err := request.ParseDocument(document) // unverified, but the service has written it
	if err != nil {
		return
	}
	r.Class = d.Class
	r.Target = d.Target
	r.Name = d.Expect.Name
	r.Standing = d.StandingOrder
	if !d.AtOnce { // the guest stays in the recycle bin when people decline to destroy it early
		r.SetAside = d.SetAside
	}
	r.describe(d)
}

// readDocument keeps what lists show of the signed document. A keyless op has none.
func (r *row) readDocument(envelope []byte) {
	if d, err := signedop.RecordedDocument(envelope); err == nil {
		r.describe(d)
	}
}

func (r *row) describe(d signedop.Document) {
	r.Reason = d.Reason
	r.RequestedBy = d.RequestedBy
	r.Title = d.Params.CallTitle()
	r.Values = change.ApprovedValues(d.Params)
	r.Identity = cmp.Or(d.Expect.SMBIOSUUID, d.Expect.WritID)
}

// IdentityOf returns what distinguishes a guest from others that had its number: the SMBIOS UUID of a
// virtual machine, or the writ-id in a guest's notes. Empty if it has neither.
func IdentityOf(seen op.Observed) string { return cmp.Or(seen.SMBIOSUUID, seen.WritID) }

// state is the op's state in lists.
func (r *row) state() State {
	switch {
	case r.Corrupt != "":
		return Corrupt
	case r.State.InFlight():
		return map[op.State]State{op.StateStarted: Started, op.StateLaunching: Launching, op.StateTaskRunning: TaskRunning}[r.State]
	case r.State == op.StateSucceeded:
		return Succeeded
	case r.State == op.StateFailedClean:
		return FailedClean
	case r.State == op.StateFailed:
		return Failed
	}
	return Voided
}

// outcome converts the status that the op's own stream implies.
func (r *row) outcome() Outcome {
	if r.Corrupt != "" {
		return Unknown
	}
	if r.WithoutOp != "" {
		return r.WithoutOp
	}

	s := statusByState[r.State]
	s.Effect = r.Effect
	return Outcome(s.ListedOutcome(r.Blocked, r.Recalled))
}

// statusByState is computed once, because a query can scan every row.
var statusByState = func() map[op.State]request.Status {
	all := make(map[op.State]request.Status)
	for _, o := range []op.Op{
		{State: op.StateStarted},
		{State: op.StateLaunching},
		{State: op.StateTaskRunning},
		{State: op.StateSucceeded, Succeeded: new(op.Succeeded)},
		{State: op.StateFailedClean, Failed: new(op.Failed)},
		{State: op.StateFailed, Failed: new(op.Failed)},
		{State: op.StateVoided, Voided: new(op.Voided)},
	} {
		all[o.State] = request.StatusOf(request.Streams{Op: o}, nil, time.Time{})
	}
	return all
}()

func (r *row) op() Op {
	stream := eventstore.StreamID(r.Stream)
	if r.Nonce != "" {
		stream = eventstore.StreamID(op.Nonce(r.Nonce).Stream())
	}
	return Op{
		Stream: stream, Nonce: op.Nonce(r.Nonce), State: r.state(), Last: r.State, OpID: r.OpID, Attempt: r.Attempt,
		Began: r.Began, Since: r.At, Position: r.Position, Class: r.Class, Target: r.Target, Name: r.Name, Node: r.Node, UPID: r.UPID,
		Effect: r.Effect, Kind: r.Kind, Message: r.Message,
		Signers: r.Signers, Role: r.Role, Keyless: r.Keyless, Standing: r.Standing, Corrupt: r.Corrupt,
		Reason: r.Reason, RequestedBy: r.RequestedBy, AskedBy: r.AskedBy, Origin: r.Origin, Involved: r.Involved, Identity: r.Identity,
		Outcome: r.outcome(), SetAside: r.SetAside, VoidedBy: r.VoidedBy,
		Title: r.Title, Values: r.Values, Retried: r.retriedWithEffect(), Changed: r.Changed, ForOrder: r.ForOrder,
	}
}

// retriedWithEffect returns Op.Retried. Both states are final, so it never changes once it is set.
func (r *row) retriedWithEffect() time.Time {
	if r.State == op.StateSucceeded || r.State == op.StateFailed {
		return r.Retried
	}
	return time.Time{}
}

// parse decodes a stored row into an empty one.
func (r *row) parse(data []byte) error {
	if err := op.Unmarshal(data, r); err != nil {
		return fmt.Errorf("an entry of the view can't be read, rebuild the view: %w", err)
	}
	return nil
}

// A sortKey orders ops, newest first: the time when the op began and the position of its
// first event, both inverted, in 16 bytes. It never changes.
type sortKey string

const sortKeyBytes = 16

func sortKeyOf(began time.Time, p eventstore.Position) sortKey {
	return newSortKey(nanos(began), p)
}

func newSortKey(began uint64, p eventstore.Position) sortKey {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, sortKeyBytes), ^began)
	return sortKey(binary.BigEndian.AppendUint64(b, ^uint64(p)))
}

// withTime returns the key of the same op at another time.
func (k sortKey) withTime(t time.Time) sortKey {
	return sortKeyOf(t, 0)[:sortKeyBytes/2] + k[sortKeyBytes/2:]
}

// nanos counts from 1970 to 2262, and clamps other times.
func nanos(t time.Time) uint64 {
	switch {
	case t.Unix() < 0:
		return 0
	case t.Year() > 2261:
		return math.MaxInt64
	}
	return uint64(t.UnixNano())
}

// Keys: an op's row is stored under its sort key, which can be looked up by nonce, and
// by the id of any attempt. A guest's number leads to the sort keys of its ops: see
// indexGuest. The few ops that have not ended have their rows twice, as they are asked for most.
const (
	rows    = "o"
	unended = "u"
	byNonce = "n"
	byOpID  = "i"
	byGuest = "g"
	asked   = "q" // with its nonce: the document of a request that hasn't ended

	unapproved = "a" // with its nonce: such a request is an AI agent's, and has no approval yet
	removedBy  = "s" // with the id of a stay in the recycle bin: its newest order
	byRemoval  = "r" // see removalKey
	byKeep     = "k" // see indexKeep
	leftovers  = "l" // see leftoverKey

	withoutOp        = "w" // with a sort key: the row of an order that has no op
	withoutOpByNonce = "c"

	decisions    = "d" // with a sort key
	newestPolicy = "p"
)

func opIDKey(id string) string { return byOpID + id }
func guestKey(vmid int) string { return byGuest + strconv.Itoa(vmid) + "/" }
