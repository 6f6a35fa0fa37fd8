package audit

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/signedop"
)

// A GuestFact is the part of an event that a guest's story needs. A view stores these facts, so a change needs a new format there.
type GuestFact struct {
	Type     string    `json:"type"` // of the event
	Position uint64    `json:"position"`
	At       time.Time `json:"at"`
	VMID     int       `json:"vmid,omitzero"` // 0 if only an earlier fact of the order has it
	Order    op.Nonce  `json:"order,omitzero"`
	Name     string    `json:"name,omitzero"` // that the host showed
	By       string    `json:"by,omitzero"`
	Text     string    `json:"text,omitzero"`

	// Identity is what the host showed. In a claim, it is only what the signers expected. In a carried keep, it is what the guest
	// was about to get.
	Identity *op.Identity `json:"identity,omitzero"`
	Intent   *op.Intent   `json:"intent,omitzero"`
	For      string       `json:"for,omitzero"`     // the requester that a document names
	Signers  []string     `json:"signers,omitzero"` // of a writ, a standing order or a resolution
	Standing bool         `json:"standing,omitzero"`
	AtOnce   bool         `json:"at_once,omitzero"`
	InBin    bool         `json:"in_bin,omitzero"`
	Effect   op.Effect    `json:"effect,omitzero"`
	Differs  []string     `json:"differs,omitzero"` // the identifying values that weren't as people had signed them

	// NoEpoch marks a void that an old copy of the ledger may have recorded.
	NoEpoch bool `json:"no_epoch,omitzero"`

	// Attempt is the id of a contested attempt, or of one whose end a late call can contradict. It leads to the order of a contested task.
	Attempt string `json:"attempt,omitzero"`

	NotBefore time.Time `json:"not_before,omitzero"` // of a document
	ExpiresAt time.Time `json:"expires_at,omitzero"`

	// A rollback has these. Its reader must set SealedAt to the time of the preceding seal.
	Attempts []string  `json:"attempts,omitzero"`
	SealedAt time.Time `json:"sealed_at,omitzero"`

	Outside *outside.Destroyed `json:"outside,omitzero"`
}

// GuestStreams selects the streams that have facts about guests.
func GuestStreams() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{
		op.StreamPrefix, op.LateNoPrefix, request.StreamPrefix, bin.StreamPrefix, client.StreamPrefix, outside.Stream, op.LedgerStream,
		seal.Stream, gatePrefix,
	}}
}

// GuestFactOf returns the fact in an event, if it has one. It ignores malformed events, which an audit reports. decodeOp returns the
// result of [op.Decode] for the event.
func GuestFactOf(e *eventstore.Recorded, decodeOp func() (op.Event, error)) (f GuestFact, found bool) {
	switch stream := string(e.Stream); {
	case strings.HasPrefix(stream, op.StreamPrefix) && e.Type != op.TypeTaskRunning:
		if ev, err := decodeOp(); err == nil {
			found = f.readOp(ev)
		}
	case strings.HasPrefix(stream, request.StreamPrefix):
		if ev, err := request.Decode(e.Type, e.Data); err == nil {
			found = f.readRequest(ev)
		}
	case strings.HasPrefix(stream, bin.StreamPrefix):
		f.VMID, _ = strconv.Atoi(strings.TrimPrefix(stream, bin.StreamPrefix)) // a volume's stream has none
		if ev, err := bin.Decode(e.Type, e.Data); err == nil && f.VMID != 0 {
			found = f.readWait(ev)
		}
	case e.Type == op.TypeLateNo:
		var no op.LateNo
		found = op.Unmarshal(e.Data, &no) == nil
		f = GuestFact{At: no.At, VMID: no.Target.Owner(), Order: no.Nonce, By: no.By, Text: no.Reason}
	case e.Type == op.TypeContested:
		var c op.Contested
		found = op.Unmarshal(e.Data, &c) == nil
		f = GuestFact{At: c.At, Attempt: c.OpID, Text: c.UPID}
	case e.Type == client.TypeMadeGuest:
		var made client.MadeGuest
		found = op.Unmarshal(e.Data, &made) == nil
		g := made.Guest
		f = GuestFact{At: made.At, VMID: g.VMID, Name: g.Name, By: made.Client, Text: made.UPID, Identity: identityOfClientGuest(g)}
	case e.Type == client.TypeRefused:
		f, found = refusedCallIn(e)
	case e.Type == outside.TypeDestroyed:
		d := new(outside.Destroyed)
		found = op.Unmarshal(e.Data, d) == nil
		f = GuestFact{At: d.At, VMID: d.Target.Owner(), Name: d.Name, By: d.User, Outside: d}
	case e.Type == op.TypeRollbackAccepted:
		var accepted op.RollbackAccepted
		_ = op.Unmarshal(e.Data, &accepted) // even a malformed one casts doubt on the stories
		f.At, f.Attempts, found = TimeOf(e), accepted.Attempts, true
	}

	f.Type, f.Position = e.Type, uint64(e.Position)
	return f, found
}

// GuestFact is [GuestFactOf] for an event that an audit may have decoded already.
func (e Observed) GuestFact() (f GuestFact, found bool) {
	return GuestFactOf(e.Event, func() (op.Event, error) {
		if e.decoded != nil {
			return e.decoded, nil
		}
		return op.Decode(e.Event.Type, e.Event.Data)
	})
}

// IsAboutAll reports whether the fact belongs to the story of every guest.
func (f *GuestFact) IsAboutAll() bool { return f.Type == op.TypeRollbackAccepted }

// IsKeepByVMID reports whether the fact is a keep of the guest that had the VMID then. That need not be the guest of its order.
func (f *GuestFact) IsKeepByVMID() bool { return f.Type == bin.TypeKept && f.Identity != nil }

func (f *GuestFact) readOp(ev op.Event) bool {
	h := op.HeaderOf(ev)
	f.At, f.Order, f.VMID = h.At, h.Nonce, h.Target.Owner()

	switch e := ev.(type) {
	case *op.Started:
		if u, err := signedop.Parse(e.Envelope); err == nil {
			f.readDocument(u.UnverifiedDocument())
		}
		f.Intent, f.Name, f.By = new(e.Intent), e.Facts.Name, e.SubmittedBy
		f.Signers, f.Standing = peopleOf(e.Signers), e.Standing != nil
	case *op.Launching:
		f.Identity, f.Name = new(e.Observed.Identity()), e.Observed.Name
		return h.Target.Guest != nil && e.Observed.Found
	case *op.Succeeded:
		f.Text, f.Signers = strings.Join(e.Residue, ", "), settlers(e.Resolution)
		if e.Resolution != nil {
			f.Attempt = h.OpID
		}
	case *op.Failed:
		f.Text, f.Effect, f.Signers, f.Attempt = e.Cause(), e.Effect, settlers(e.Resolution), h.OpID
		if e.Kind == op.KindPrecondition && e.Evidence != nil {
			obstacles := op.DecodeObstacles(e.Evidence.Reasons)
			f.Differs = slices.DeleteFunc([]string{"uid", "rtime", "smbios_uuid", "writ_id"}, func(member string) bool {
				return !obstacles.Has(op.FieldExpect + "." + member)
			})
		}
	case *op.Voided:
		f.By, f.Text, f.NoEpoch = bin.CallerOrNone(e.VoidedBy), e.Reason, e.Epoch == 0
	default:
		return false
	}
	return true
}

func settlers(r *op.Resolved) []string {
	if r == nil {
		return nil
	}
	return peopleOf(r.Signers)
}

func (f *GuestFact) readDocument(doc signedop.Document) {
	f.Intent, f.For, f.Text = new(doc.Intent()), doc.RequestedBy, doc.Reason
	f.NotBefore, f.ExpiresAt = doc.NotBefore, doc.ExpiresAt
	f.AtOnce, f.Standing = doc.AtOnce, doc.StandingOrder != ""
	if g := doc.Target.Guest; g != nil {
		f.Identity = new(doc.Expect.Identity(*g))
	}
}

func (f *GuestFact) readRequest(ev request.Event) bool {
	f.At, f.Order = request.HeaderOf(ev).At, request.HeaderOf(ev).Nonce
	switch e := ev.(type) {
	case *request.Made:
		h, err := request.History{}.Apply(e)
		f.readDocument(h.Order)
		f.VMID, f.Name, f.By = h.Order.Target.Owner(), h.Order.Expect.Name, cmp.Or(e.AskedBy, e.RequestedBy)
		return err == nil
	case *request.Approved:
		f.By = e.Person
	case *request.Expired:
	default:
		return false
	}
	return true
}

func (f *GuestFact) readWait(ev bin.Event) bool {
	f.At, f.Order = ev.Head().At, ev.Head().Request

	switch e := ev.(type) {
	case *bin.Began:
		f.Text, f.InBin = toSecond(e.Day), !e.MarkedAt.IsZero()
	case *bin.DayMoved:
		f.Text = e.Reason
	case *bin.Stranded:
		f.Text = e.Reason
	case *bin.Failed:
		f.Text = e.Reason
	case *bin.Kept:
		f.By, f.Text = bin.CallerOrNone(e.By), e.Reason
		if e.Identity.Type != "" {
			f.Identity, f.Name = new(e.Identity.On(f.VMID)), e.Identity.Name
		}
	case *bin.KeepCarried:
		f.Order = ""
		if e.Keep != nil {
			f.Identity = &op.Identity{Name: e.Identity.Name, SMBIOSUUID: e.Identity.SMBIOSUUID}
		} else {
			f.Name, f.Text = e.Identity.Name, e.Text()+". The record doesn't show who kept it"
		}
	case *bin.MarksRemoved:
		f.Name = e.Identity.Name
	case *bin.Vanished, *bin.Destroyed:
	default:
		return false
	}
	return true
}
