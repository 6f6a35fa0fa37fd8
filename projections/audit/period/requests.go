package period

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// A Note is an event that the report lists, but that is neither an operation nor an exception.
type Note struct {
	At          time.Time
	Title, Text string
}

// asked is what a request adds to its operation.
type asked struct {
	document []byte // kept here, because streams omits a request that contradicts itself
	made     time.Time
	streams  request.Streams // as far as the replay has come
	digest   op.Digest
	by       requester // as of the request: a guest in the recycle bin is destroyed many days later
	via      string
	backups  Backups
	doubted  bool // the report says that it may have run
	// earlierDay is the day of the wait whose order it has replaced.
	earlierDay time.Time
}

func (p *replay) requestEvent(rec *eventstore.Recorded) {
	n, _ := request.NonceOfStream(string(rec.Stream))
	event, err := request.Decode(rec.Type, rec.Data)
	if err != nil {
		return
	}

	if made, ok := event.(*request.Made); ok {
		p.requests[n] = p.requestMade(*made)
		p.noteSightings(*made)
		delete(p.calls, n)
	}
	if a := p.requests[n]; a != nil {
		if next, err := a.streams.Request.Apply(event); err == nil {
			a.streams.Request = next
		}
	}

	switch e := event.(type) {
	case *request.Approved:
		if k := p.keys.isNew(op.Signer{Person: e.Person, Key: e.Key}, e.At); k != nil {
			p.newSignatures[n] = append(p.newSignatures[n], *k)
		}
	case *request.Withdrawn:
		p.withdrawn(n, *e)
		p.forget(n)
	case *request.Expired:
		p.expired = append(p.expired, n)
	}
}

// forgetExpired runs at each seal. Until then, a rollback can show that an expired request may have run.
func (p *replay) forgetExpired() {
	for _, n := range p.expired {
		p.forget(n)
	}
	p.expired = nil
}

func (p *replay) forget(n op.Nonce) {
	delete(p.requests, n)
	delete(p.newSignatures, n)
}

func (p *replay) requestMade(e request.Made) *asked {
	a := &asked{document: e.Document, digest: e.DocumentSHA256, by: p.requesterNamed(e.RequestedBy), backups: backupsOf(e)}
	a.made, a.streams.Op = e.At, op.New("", e.Nonce)
	a.by.claimed = request.IsClaim(e.AskedBy)
	a.by.recorded = !a.by.claimed
	if e.ByAgent {
		a.via = "AI agent " + audit.SafeLine(e.AskedBy)
	} else if e.AskedBy != e.RequestedBy {
		a.via = audit.SafeLine(e.AskedBy)
	}
	return a
}

// withdrawn lists a request that a caller has declined. Those that the service has ended have no caller.
func (p *replay) withdrawn(n op.Nonce, e request.Withdrawn) {
	a := p.requests[n]
	if a == nil || e.By == "" || !p.has(e.At) {
		return
	}
	doc, _ := request.ParseDocument(a.document) // the audit reports an invalid one
	if !p.concerns(doc.Intent()) {
		return
	}
	s := request.StatusOf(a.streams, nil, e.At)
	fate := fmt.Sprintf("Status: %s. Ended", s.Word())
	if s.Outcome == request.OutcomeKept || s.Outcome == request.OutcomeDeclined {
		fate = strings.ToUpper(s.Word()[:1]) + s.Word()[1:]
	}
	said := fmt.Sprintf("%s by %s: “%s”.", fate, audit.SafeLine(e.By), text(e.Reason))
	if s.KeepCameTooLate() {
		said += onlyTriedToKeep
	}

	p.declinedTimelines = append(p.declinedTimelines, a.streams.Timeline())
	p.declined[short(n)] = len(p.Declined)
	p.Declined = append(p.Declined, a.note(e.At, said))
}

// onlyTriedToKeep follows the note of a keep whose guest was gone. The record can show that before or after the request's end.
const onlyTriedToKeep = " That only tried to keep the guest, and didn't save it."

// note describes a request, and adds what became of it.
func (a *asked) note(at time.Time, fate string) Note {
	doc, _ := request.ParseDocument(a.document) // the audit reports an invalid one
	row := describe(doc.Intent())
	row.Name = audit.SafeLine(doc.Expect.Name)
	by := audit.SafeLine(a.by.name)
	if a.via != "" {
		by += " through " + a.via
	}
	return Note{At: at, Title: row.What(), Text: fmt.Sprintf("Request %s by %s: “%s”. %s", short(a.streams.Op.Nonce), by, text(doc.Reason), fate)}
}
