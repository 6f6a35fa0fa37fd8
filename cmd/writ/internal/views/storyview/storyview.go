// Package storyview indexes the facts about guests by VMID and name, so that a guest's story doesn't take a search of the ledger.
//
// It divides the facts of a VMID into chapters. A chapter only ends after its guest was destroyed, so its story can be told without
// the other chapters. A guest that disappeared without a record shares its chapter with the next one.
package storyview

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// factsKey precedes the chapters of a VMID. The VMID 0 has the facts about all guests.
func factsKey(vmid int) string { return fmt.Sprintf("f%d/", vmid) }

func headKey(vmid int) string     { return "h" + strconv.Itoa(vmid) }
func orderKey(n op.Nonce) string  { return "o" + string(n) }
func callKey(n op.Nonce) string   { return "g" + string(n) }
func attemptKey(id string) string { return "a" + id }

// sealKey holds the time of the newest seal.
const sealKey = "s"

// A label is a name or a VMID, under which chapters are listed.
type label string

func nameLabel(name string) label { return label(strconv.Quote(strings.ToLower(name))) }
func vmidLabel(vmid int) label    { return label(strconv.Itoa(vmid) + "/") }

func (l label) countKey() string   { return "c" + string(l) }
func (l label) listKey() string    { return "l" + string(l) } // precedes its chapters, newest first
func (l label) renamedKey() string { return "r" + string(l) } // precedes those that also have another name

// labelsOf returns the labels of a fact. Lists show some facts without a name, and those have the empty one.
func labelsOf(f *audit.GuestFact) []label {
	all := []label{vmidLabel(f.VMID)}
	if f.Name != "" || f.Intent != nil || f.Outside != nil {
		all = append(all, nameLabel(f.Name))
	}
	if f.Identity != nil && f.Identity.Name != "" {
		all = append(all, nameLabel(f.Identity.Name))
	}
	return all
}

type chapter struct {
	VMID   int       `json:"vmid"`
	Number int       `json:"number,omitzero"`
	After  time.Time `json:"after,omitzero"` // when the previous chapter's guest was gone
}

// key precedes the position of each fact.
func (c chapter) key() string { return fmt.Sprintf("%s%08x/", factsKey(c.VMID), c.Number) }

// A head is the newest chapter of a VMID.
type head struct {
	Chapter chapter   `json:"chapter"`
	Labels  []label   `json:"labels"` // the VMID comes first
	SeenAt  time.Time `json:"seen_at,omitzero"`
	GoneAt  time.Time `json:"gone_at,omitzero"`
}

// An order says where its later facts belong. They may lack the VMID, or come after the next guest's.
type order struct {
	Chapter  chapter `json:"chapter"`
	Destroys bool    `json:"destroys,omitzero"`
}

// View is the projection that builds the view.
type View struct{}

// Name implements [projections.Projection].
func (View) Name() string { return "stories" }

// Format implements [projections.Projection].
func (View) Format() int { return 10 }

// Filter implements [projections.Projection].
func (View) Filter() eventstore.Filter { return audit.GuestStreams() }

// Apply implements [projections.Projection].
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) (err error) {
	f, found, err := factOf(ctx, view, e)
	if err != nil {
		return err
	}

	var o order
	if found && f.Order != "" && f.Intent == nil && !f.IsKeepByVMID() {
		o, err = projections.Row[order](ctx, view, orderKey(f.Order))
		f.VMID = o.Chapter.VMID
	}
	if err != nil || !found || (f.VMID == 0 && !f.IsAboutAll()) {
		return err
	}

	h, err := projections.Row[head](ctx, view, headKey(f.VMID))
	if err != nil {
		return err
	}
	h.Chapter.VMID = f.VMID
	if h.endsBefore(&f) {
		h = head{Chapter: chapter{f.VMID, h.Chapter.Number + 1, h.GoneAt}}
	}
	if o.Chapter.VMID == 0 {
		o.Chapter = h.Chapter
	}

	if f.Intent != nil {
		view.SetValue(orderKey(f.Order), order{h.Chapter, f.Intent.Class == op.GuestDestroy})
	}
	view.SetValue(fmt.Sprintf("%s%016x", o.Chapter.key(), f.Position), f)
	if o.Chapter.Number == h.Chapter.Number {
		h.follow(&f, o)
		err = h.list(ctx, view, &f)
		view.SetValue(headKey(f.VMID), h)
	}
	return err
}

// factOf returns the fact in an event, with what earlier events add to it.
func factOf(ctx context.Context, view *projections.Changes, e projections.Event) (f audit.GuestFact, found bool, err error) {
	if e.Stream == seal.Stream {
		view.SetValue(sealKey, audit.TimeOf(&e.Recorded))
	}
	if call, isCall := audit.CallOf(&e.Recorded); isCall {
		view.SetValue(callKey(call.Order), call)
	}

	f, found = audit.GuestFactOf(&e.Recorded, e.DecodeOp)
	if mayFollowCall := f.Type != op.TypeStarted || f.Standing; found && e.Revision == 0 && mayFollowCall {
		call, err := projections.Row[audit.GuestFact](ctx, view, callKey(f.Order))
		if err != nil {
			return f, false, err
		} else if call.Order != "" {
			f.JoinCall(call)
			view.Delete(callKey(f.Order))
		}
	}

	switch {
	case f.Type == op.TypeContested:
		f.Order, err = projections.Row[op.Nonce](ctx, view, attemptKey(f.Attempt))
	case f.Attempt != "":
		view.SetValue(attemptKey(f.Attempt), f.Order)
	case f.IsAboutAll():
		f.SealedAt, err = projections.Row[time.Time](ctx, view, sealKey)
	}
	return f, found, err
}

// endsBefore reports whether a fact is the first one of the next guest. An op on a disk or backup is not.
func (h *head) endsBefore(f *audit.GuestFact) bool {
	switch {
	case h.GoneAt.IsZero():
		return false
	case f.Intent != nil:
		return f.Intent.Target.Guest != nil
	case f.Outside != nil:
		return f.Outside.Target.Guest != nil && f.Outside.Time.After(h.GoneAt)
	}
	return f.Type == client.TypeMadeGuest || f.Type == bin.TypeKeepCarried || f.IsKeepByVMID()
}

func (h *head) follow(f *audit.GuestFact, o order) {
	d := f.Outside
	isGuestTask := d != nil && d.Target.Guest != nil && d.UPID != ""
	destroyedOutside := isGuestTask && d.Failed == "" && !d.Replaced
	switch {
	case !h.GoneAt.IsZero():
	case f.Identity != nil:
		h.SeenAt = f.At
	case o.Destroys && f.Type == op.TypeSucceeded:
		h.GoneAt = f.At
	case destroyedOutside && !h.SeenAt.After(d.Time):
		h.GoneAt = slices.MinFunc([]time.Time{f.At, d.Time.Add(time.Second)}, time.Time.Compare) // the host's times are whole seconds
	}
}

// list adds the chapter to the lists of a fact's new labels.
func (h *head) list(ctx context.Context, view *projections.Changes, f *audit.GuestFact) error {
	for _, l := range labelsOf(f) {
		if slices.Contains(h.Labels, l) {
			continue
		}
		count, err := projections.Row[int](ctx, view, l.countKey())
		if err != nil {
			return err
		}
		view.SetValue(l.countKey(), count+1)
		view.SetValue(fmt.Sprintf("%s%016x", l.listKey(), ^f.Position), h.Chapter)
		if len(h.Labels) > 1 {
			view.SetValue(h.Labels[1].renamedKey()+h.Chapter.key(), h.Chapter)
			view.SetValue(l.renamedKey()+h.Chapter.key(), h.Chapter)
		}
		h.Labels = append(slices.Clip(h.Labels), l)
	}
	return nil
}
