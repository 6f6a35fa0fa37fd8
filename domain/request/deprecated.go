package request

import "context"

// LastNo returns the first of a request's [Desk.Objections], or nil.
//
// Deprecated: It hides the other objections. Use [Desk.Objections].
func (d *Desk) LastNo(ctx context.Context, by Caller, r Request) (last *No, _ error) {
	all, err := d.Objections(ctx, by, r)
	if len(all) > 0 {
		last = all[0]
	}
	return last, err
}
