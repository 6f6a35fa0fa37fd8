package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// reviewAll reads requests, each followed by the shutdown that it waits for.
func reviewAll(ctx context.Context, c *apiclient.Client, nonces []string) ([]*review, error) {
	var all []*review
	add := func(v *review) {
		if !slices.ContainsFunc(all, func(known *review) bool { return known.order.Nonce == v.order.Nonce }) {
			all = append(all, v)
		}
	}

	for _, given := range nonces {
		n, err := c.FindRequest(ctx, given)
		if err != nil {
			return nil, err
		}
		v, err := readReview(ctx, c, n)
		if err != nil {
			return nil, err
		}

		if len(nonces) == 1 { // for a batch, plans would cost the host too many reads
			v.refreshBackups(ctx, c)
		}
		add(v)

		if v.order.After == "" || !v.said.IsOpen() {
			continue
		}
		stop, err := readReview(ctx, c, v.order.After)
		var p *route.Problem
		switch {
		case errors.As(err, &p) && p.Reason == route.NotFound: // it is about to be recorded, or the service crashed before that
			return nil, fmt.Errorf("request %s waits for a shutdown that isn't requested yet: try again in a minute", n.Short())
		case err != nil:
			return nil, err
		case stop.said.IsOpen():
			add(stop)
		}
	}
	return all, nil
}

// approveTogether signs several requests. Each signature approves exactly its batch of them.
func (a *app) approveTogether(ctx context.Context, c *apiclient.Client, f approveFlags, all []*review) error {
	key := f.sign.Fingerprint()
	keyEnd, unknown := checkKey(ctx, c, key)
	if unknown != nil {
		return a.showRequest(requestOutcome{Failure: apiclient.Failure{Problem: unknown, Code: console.ExitRefused}}, nil)
	}

	open, err := a.showBatch(ctx, f, key, all)
	if err != nil {
		return err
	}
	if len(open) == 0 {
		return console.ExitWith(console.ExitOK)
	}

	said := make([]*requests.OpRequest, len(open))
	for i, v := range open {
		said[i] = &v.said
	}
	a.warnOfNameless(c, said...)
	a.warnOfFreeze(ctx, c, open...)
	warnOfKeyEnd(a.Err, keyEnd, open...)

	if len(open) > signedop.MaxBatch && !f.sign.Given() {
		return console.Usagef("%d requests: a signature that is made elsewhere approves at most %d, so approve them in several steps",
			len(open), signedop.MaxBatch)
	}

	fmt.Fprintf(a.Err, "\nYour signature approves all of these %d requests, and nothing else.\n", len(open))
	if len(open) > signedop.MaxBatch {
		fmt.Fprintf(a.Err, "Your key signs once for every %d of them.\n", signedop.MaxBatch)
	}
	slices.SortStableFunc(open, func(x, y *review) int { return cmp.Compare(follows(y), follows(x)) })
	writs, short := make([][]byte, len(open)), make([]string, len(open))
	for i, v := range open {
		writs[i], short[i] = v.unsigned, v.order.Nonce.Short()
	}

	if f.sign.PAE != "" {
		batch, err := signedop.BatchOf(writs...)
		if err != nil {
			return err
		}
		pae, err := batch.PAE()
		if err != nil {
			return err
		}
		res := map[string]any{"documents": batch.Documents, "pae_file": f.sign.PAE}
		return f.sign.WritePAE(a.Console, pae, signedop.BatchSSHNamespace, "approve "+strings.Join(short, " "), res)
	}

	signed, err := f.sign.AddToAll(ctx, a.Console, writs)
	if err != nil {
		return err
	}
	return a.submitSignatures(ctx, c, open, signed)
}

// showBatch prints and checks requests, and returns those that a key has yet to approve.
func (a *app) showBatch(ctx context.Context, f approveFlags, key string, all []*review) ([]*review, error) {
	condensed := deletesOnlyBackups(all)

	var open []*review
	for _, v := range all {
		if !condensed || v.differs != "" {
			fmt.Fprintln(a.Err)
			v.printForApprover(a.Err, a.Now())
		}

		switch {
		case v.differs != "":
			return nil, fmt.Errorf("nothing is signed: %s. Tell the service's administrator", v.differs)
		case !v.said.IsOpen():
			fmt.Fprintf(a.Err, "\nRequest %s is %s, so it is left out.\n", v.order.Nonce.Short(), v.said.Word())
			continue
		case v.order.StandingOrder != "":
			fmt.Fprintf(a.Err, "\nRequest %s is under a standing order, so it is left out.\n", v.order.Nonce.Short())
			continue
		case slices.ContainsFunc(v.said.Approvals, func(s requests.Approval) bool { return s.Key == key }):
			fmt.Fprintf(a.Err, "\nYou have approved request %s already, so it is left out.\n", v.order.Nonce.Short())
			continue
		}

		if f.host.Given() && !condensed {
			if err := compareWithHost(ctx, a.Err, f.host, v, nil); err != nil {
				return nil, f.host.Explain(err)
			}
		}
		open = append(open, v)
	}

	if condensed && len(open) > 0 {
		return open, a.showDeletions(ctx, f.host, open)
	}
	return open, nil
}

// follows returns 1 for ops that wait for a shutdown, and 0 for others, such as shutdowns.
func follows(v *review) int { return min(len(v.order.After), 1) }

// submitSignatures submits the signature on each request. An op comes before the shutdown that it waits for. Unless the op is
// approved, the shutdown isn't either, so that no guest is shut down for nothing.
func (a *app) submitSignatures(ctx context.Context, c *apiclient.Client, open []*review, signed [][]byte) error {
	var all outcomes
	needless := make(map[op.Nonce]bool) // shutdowns
	for i, v := range open {
		if needless[v.order.Nonce] {
			fmt.Fprintf(a.Err, "The shutdown, request %s, is left out: the operation that needs it is not approved.\n",
				v.order.Nonce.Short())
			continue
		}
		o := addSignature(ctx, c, signed[i], "Approve them again: those that you have approved are left out.")
		if o.Code != console.ExitOK {
			needless[v.order.After] = true
		}
		if err := a.addOutcome(&all, o, approvedText); err != nil {
			return err
		}
	}
	return a.showOutcomes(all)
}
