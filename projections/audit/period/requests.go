package period

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// A Note is an event that the report lists, but that is neither an operation nor an exception.
type Note struct {
	At          time.Time
	Title, Text string
}

// asked is what a request adds to its operation.
type asked struct {
	document []byte
	digest   op.Digest
	by       requester // as of the request: a guest in the recycle bin is destroyed many days later
	via      string
	backups  Backups
}

func (p *replay) requestEvent(rec *eventstore.Recorded) {
	n, _ := request.NonceOfStream(string(rec.Stream))
	switch rec.Type {
	case request.TypeMade:
		decoded(rec.Data, func(e request.Made) { p.requests[n] = p.requestMade(e) })
	case request.TypeApproved:
		decoded(rec.Data, func(e request.Approved) {
			if k := p.keys.isNew(op.Signer{Person: e.Person, Key: e.Key}, e.At); k != nil {
				p.newSignatures[n] = append(p.newSignatures[n], *k)
			}
		})
	case request.TypeWithdrawn:
		decoded(rec.Data, func(e request.Withdrawn) { p.withdrawn(n, e) })
		p.forget(n)
	case request.TypeExpired:
		p.forget(n)
	}
}

func (p *replay) forget(n op.Nonce) {
	delete(p.requests, n)
	delete(p.newSignatures, n)
}

func (p *replay) requestMade(e request.Made) *asked {
	a := &asked{document: e.Document, digest: e.DocumentSHA256, by: p.requesterNamed(e.RequestedBy), backups: backupsOf(e.Plan)}
	a.by.claimed = request.IsClaim(e.AskedBy)
	a.by.recorded = !a.by.claimed
	if e.ByAgent {
		a.via = "AI agent " + audit.SafeLine(e.AskedBy)
	} else if e.AskedBy != e.RequestedBy {
		a.via = audit.SafeLine(e.AskedBy)
	}
	return a
}

func backupsOf(plan op.Plan) Backups {
	b := Backups{Whole: plan.Class != "" && len(plan.Unknown) == 0}
	newestFirst := func(x, y op.PlanItem) int { return cmp.Compare(y.Time, x.Time) }
	for _, item := range slices.SortedStableFunc(slices.Values(plan.Remains), newestFirst) {
		if item.Kind == op.PlanBackup {
			b.Listed = append(b.Listed, audit.SafeLine(item.Name))
		}
	}
	return b
}

// withdrawn lists a request that a caller has declined. Those that the service has ended have no caller.
func (p *replay) withdrawn(n op.Nonce, e request.Withdrawn) {
	a := p.requests[n]
	if a == nil || e.By == "" || !p.has(e.At) {
		return
	}
	doc := documentOf(a.document)
	if !p.concerns(doc.Intent()) {
		return
	}
	row := describe(doc.Intent())
	row.Name = audit.SafeLine(doc.Expect.Name)
	by := audit.SafeLine(a.by.name)
	if a.via != "" {
		by += " through " + a.via
	}
	said := fmt.Sprintf("Request %s by %s: “%s”. Declined by %s: “%s”.",
		short(n), by, text(doc.Reason), audit.SafeLine(e.By), text(e.Reason))
	p.Declined = append(p.Declined, Note{At: e.At, Title: row.What(), Text: said})
}

// documentOf parses a request's document. It returns the zero one if that fails, which the audit reports.
func documentOf(payload []byte) signedop.Document {
	envelope, err := signedop.Assemble(payload)
	if err != nil {
		return signedop.Document{}
	}
	u, err := signedop.Parse(envelope)
	if err != nil {
		return signedop.Document{}
	}
	return u.UnverifiedDocument()
}
