package requests

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/order"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A review is a request as its signed bytes describe it. The service's other statements are kept
// apart, because no signature covers them.
type review struct {
	said     requests.OpRequest
	unsigned []byte // the writ, without a signature
	order    signedop.Document
	// lost is what the operation destroys, without members that the digest doesn't cover.
	lost op.Plan
	// differs says why lost isn't the list that the request is bound to, or is empty.
	differs string
}

// reviewOf parses a request's document. It doesn't trust what the service says about it.
func reviewOf(n op.Nonce, r requests.OpRequest) (*review, error) {
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		return nil, fmt.Errorf("the service's document can't be signed: %w", err)
	}
	u, err := signedop.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("the service's document can't be signed: %w", err)
	}
	if u.Nonce() != n {
		return nil, fmt.Errorf("the service returned the document of request %s, not of %s: "+
			"sign nothing, and tell its administrator", u.Nonce().Short(), n.Short())
	}
	v := &review{said: r, unsigned: raw, order: u.UnverifiedDocument()}
	v.lost = op.Plan{Class: v.order.Class, Target: v.order.Target}
	if r.Plan != nil {
		for _, i := range r.Plan.Op().TakesAway {
			i.Note, i.Users = "", nil
			v.lost.TakesAway = append(v.lost.TakesAway, i)
		}
	}
	switch digest, err := v.lost.Digest(); {
	case err != nil:
		return nil, err
	case v.order.SetAside != "": // what would be lost can change in the recycle bin
	case v.order.Expect.Plan == "":
		v.differs = "the order is bound to no list of what would be lost"
	case v.order.Expect.Plan != digest.String():
		v.differs = fmt.Sprintf("the service's list of what would be lost has the digest %s, "+
			"and the order is bound to %s", digest, v.order.Expect.Plan)
	}
	return v, nil
}

// print shows what signatures cover, then what they don't.
func (v *review) print(w io.Writer, now time.Time) {
	w = console.SafeWriter{W: w}
	if v.said.State == "open" {
		order.WarnOfNoUndo(w, v.order)
	}
	obstaclesText(w, &v.said)
	fmt.Fprintf(w, "\nRequest %s orders:\n\n", v.order.Nonce.Short())
	order.Describe(w, v.order, now)
	fmt.Fprintf(w, "  %-13s %s\n", "SHA-256", op.DigestOf(v.said.Document))
	switch {
	case v.differs == "" && len(v.lost.TakesAway) == 0: // an empty list would deny the losses above, such as a call's
	case v.differs == "" && v.order.SetAside != "":
		const title = "Taken away for good, %s as it is now (backups and snapshots can change that while the guest waits):"
		order.PlanList(w, fmt.Sprintf(title, lostTotal(v.lost.TakesAway)), v.lost.TakesAway, "nothing")
	case v.differs == "":
		const title = "Taken away for good, %s (the order is bound to exactly this list):"
		order.PlanList(w, fmt.Sprintf(title, lostTotal(v.lost.TakesAway)), v.lost.TakesAway, "nothing")
	default:
		fmt.Fprintf(w, "\n  DON'T SIGN: %s.\n", v.differs)
	}
	fmt.Fprint(w, "\nThe service also says the following. No signature covers it:\n\n")
	by := console.OneLine(v.said.AskedBy)
	if v.said.ByAgent {
		by += ", an AI agent, which wrote the reason,"
	}
	fmt.Fprintf(w, "  asked for by %s at %s, and %s now\n", by, console.Time(v.said.MadeAt), stateWord(&v.said))
	signersText(w, &v.said)
	if v.said.Plan == nil {
		return
	}
	p := v.said.Plan.Op()
	var notes []string
	for _, i := range p.TakesAway {
		if len(i.Users) > 0 {
			notes = append(notes, fmt.Sprintf("%s is USED BY %s", i.Name, strings.Join(i.Users, ", ")))
		}
		if i.Note != "" {
			notes = append(notes, i.Name+": "+i.Note)
		}
	}
	order.PlanTexts(w, "About what is taken away:", notes)
	order.PlanList(w, "Stopped:", p.Stops, "")
	order.PlanList(w, "Remains:", p.Remains, "")
	order.PlanGaps(w, p.Unknown)
	order.PlanBackups(w, p)
}

// obstaclesText warns of what would make the operation fail now, and of earlier decisions about its guest.
func obstaclesText(w io.Writer, r *requests.OpRequest) {
	if r.State == "open" && r.Plan != nil {
		order.PlanWarnings(w, r.Plan.Op())
	}
	order.PlanTexts(w, "WARNING: it can't run now, the service says. Signatures don't change that:", r.Obstacles)
	warnOfGuest(w, r)
}

// lostTotal sums up a list that may be too long for the screen.
func lostTotal(items []op.PlanItem) string {
	var bytes int64
	incomplete := false
	for _, i := range items {
		if i.Size != nil {
			bytes += *i.Size
			incomplete = incomplete || *i.Size == 0
		}
	}
	total := console.Count(len(items), "thing", "things")
	if bytes > 0 {
		total += " with " + console.TotalBytes(bytes, incomplete)
	} else if incomplete {
		total += " of unknown size"
	}
	return total
}
