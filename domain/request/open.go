package request

import "context"

// ListOpen returns the open requests of all callers, except those that CountDamaged counts. It only reads the ledger.
func (rd *Reader) ListOpen(ctx context.Context) ([]Request, error) {
	// Without a policy, approved requests would seem to lack approvals.
	if _, err := rd.policy(ctx); err != nil {
		return nil, err
	}

	nonces, err := rd.cfg.Views.Requests().Open(ctx)
	if err != nil {
		return nil, unavailable("the open requests can't be listed: %v", err)
	}

	var all []Request
	for _, n := range nonces {
		h, err := Load(ctx, rd.cfg.Store, n)
		switch {
		case isCorrupt(err):
			continue
		case err != nil:
			return nil, unavailable("the requests can't be read: %v", err)
		case h.State != StateOpen:
			continue
		}
		if r := rd.show(ctx, h); r.State == StateOpen { // its op may have ended it
			all = append(all, r)
		}
	}
	return all, ctx.Err() // show hides a timeout
}
