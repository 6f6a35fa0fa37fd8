package writfile

import (
	"fmt"
	"io"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
)

// DescribeDecision prints what approvers decide on, in the order of the page: what happens, who asked and why, what is lost, and
// whether it can be undone. inAll adds up the losses, and may be empty. DescribeIdentifiers prints the rest of the writ.
func DescribeDecision(w io.Writer, d signedop.Document, inAll string, now time.Time) {
	headline, losses := inWords(d)
	fmt.Fprintf(w, "  %s\n", headline)
	describeTerm(w, "Requested by", d.RequestedBy)
	describeTerm(w, "Reason", d.Reason)
	describeLosses(w, d, losses)
	if d.Params.Old != "" { // these say what a call affects, such as the backups at risk
		fmt.Fprint(w, "\n  Only if the host still has:\n")
		describeOldValues(w, d.Params)
	}
	fmt.Fprintln(w)
	describeTerm(w, "In all", inAll)
	if d.NotBefore.Sub(now) > gate.MaxClockSkew {
		describeTerm(w, "Not before", console.Time(d.NotBefore))
	}
	describeWhen(w, nil, d, now)
}

// DescribeIdentifiers prints the members of a writ that DescribeDecision leaves out.
func DescribeIdentifiers(w io.Writer, d signedop.Document, now time.Time) {
	if hasConditions(d) {
		describeExpectations(w, d.Expect)
	}
	fmt.Fprintln(w)
	describeTerm(w, "Signed as", d.Role)
	describeTerm(w, "For", d.Audience+" (the only service that accepts it)")
	describeValidity(w, d, now)
}
