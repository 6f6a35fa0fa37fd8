package ops

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// A RowFilter selects the rows of a list that has no index.
type RowFilter struct {
	route.Query

	Guest string `query:"guest" maxLength:"254" doc:"Only rows about the guest with this name or VMID."`
	ID    string `query:"id" maxLength:"128" doc:"Only rows whose nonce begins with these 8 or more digits."`
	From  string `query:"from" maxLength:"64" doc:"Only rows whose since is at or after this time. It may also be a day such as 2026-11-23, or an age such as 7d."`
	Until string `query:"until" maxLength:"64" doc:"Only rows whose since is before this time."`
}

// Compile returns a function that reports whether a row matches.
func (f RowFilter) Compile(r *route.Routes) (func(nonce, name string, t Target, since time.Time) bool, *route.Problem) {
	id, p := route.ParseID("query.id", f.ID)
	if p != nil {
		return nil, p
	}
	from, until, p := r.ParsePeriod(f.From, f.Until)
	f.Guest = strings.TrimSpace(f.Guest)
	return func(nonce, name string, t Target, since time.Time) bool {
		onGuest := f.Guest == "" || strings.EqualFold(f.Guest, name) || (t.Guest != nil && f.Guest == strconv.Itoa(t.Guest.VMID))
		inPeriod := !since.Before(from) && (until.IsZero() || since.Before(until))
		return onGuest && inPeriod && strings.HasPrefix(nonce, id)
	}, p
}

// CompileFor is like Compile, but the caller may also give the id of an attempt.
func (f RowFilter) CompileFor(
	ctx context.Context, r *route.Routes,
) (matches func(nonce, name string, t Target, since time.Time) bool, p *route.Problem) {
	if f.ID, p = r.FilterID(ctx, f.ID); p != nil {
		return nil, p
	}
	return f.Compile(r)
}
