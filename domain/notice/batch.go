package notice

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// People get one notice for things that are alike and happen together. Programs get each notice.
const (
	// batchPause is the time without a new member after which a batch is sent, and batchWait the longest that it waits.
	batchPause = 3 * time.Second
	batchWait  = time.Minute
	maxBatch   = 500
	// A notice names maxListed members. Its link and command only cover that many, so that chats don't cut them.
	maxListed = 10
)

// A batchMember describes a notice as a part of a batch.
type batchMember struct {
	batch   string // equal for all notices that belong together; empty: the notice stands alone
	title   string // of the batch, with # for its size
	warning string
	intro   string
	noUndo  bool
	inBin   bool     // the request puts a guest into the recycle bin
	request op.Nonce // to approve
	view    string   // that shows the batch
}

// merge returns one notice for the members of a batch.
func merge(all []Notice) Notice {
	n := all[0]
	if len(all) == 1 {
		return n
	}
	if n.burst.burst != "" {
		return mergeBurst(all)
	}

	title, warned := n.member.title, make(map[string]int)
	var warnings, intros, lines, nonces, short []string
	noUndo := 0
	for i, one := range all {
		m := one.member
		if m.noUndo {
			noUndo++
		}
		if m.title != title {
			title = "Approve # requests?" // only the titles of requests differ within a batch
		}

		warned[m.warning]++
		if m.warning != "" && warned[m.warning] == 1 {
			warnings = append(warnings, m.warning)
		}
		if m.intro != "" && len(intros) < 3 && !slices.Contains(intros, m.intro) {
			intros = append(intros, m.intro)
		}
		if i < maxListed {
			lines = append(lines, one.Title)
			nonces = append(nonces, string(m.request))
			short = append(short, shortNonce(m.request))
		}
	}

	n.ID = fmt.Sprint(n.ID, "-and-", len(all)-1)
	n.Title = strings.Replace(title, "#", fmt.Sprint(len(all)), 1)
	n.view = n.member.view
	switch {
	case noUndo == len(all):
		n.Title = request.NoBinLabel + ": " + n.Title
	case noUndo > 0:
		n.Title = fmt.Sprintf("%s for %d of them: %s", request.NoBinLabel, noUndo, n.Title)
	}

	for _, w := range warnings {
		if warned[w] < len(all) {
			w = fmt.Sprintf("%s (%d of them).", strings.TrimSuffix(w, "."), warned[w])
		}
		n.Title += " " + w
	}
	if n.isOld {
		n.Title = "Since " + Time(n.At) + ": " + n.Title
	}

	if len(all) > maxListed {
		lines = append(lines, fmt.Sprintf("… and %d more", len(all)-maxListed))
	}
	if slices.ContainsFunc(all, func(one Notice) bool { return one.member.inBin }) {
		lines = append(lines, "To keep a guest that waits in the recycle bin, find it with: writ bin ls")
	}
	switch {
	case n.Kind == GuestRecycled:
		lines = append(lines, "To keep one, find it with: writ bin ls")
	case n.Kind != RequestWaiting:
	case len(all) > maxListed:
		lines = append(lines, "To approve or decline them, find them with: writ requests ls")
	default:
		lines = append(lines, "Approve or decline them: writ approve "+strings.Join(short, " "))
		n.view = "together/" + strings.Join(nonces, ",")
	}

	n.Text = strings.Join(append(intros, lines...), "\n")
	return n
}

// shortNonce returns the beginning of a nonce, as people type it.
func shortNonce(n op.Nonce) string { return strings.TrimSuffix(n.Short(), ellipsis) }

// A builder returns a notice as it is now, or nil if it no longer matters.
type builder func(context.Context) (*Notice, error)

// heldBatches are the notices that wait for more of their batches. The recorded position stays before them, so that the next leader
// sends them if this one stops.
type heldBatches struct {
	order   []string
	batches map[string][]builder
	ids     map[string]bool
	since   time.Time
	upTo    *eventstore.Cursor // read meanwhile
	quiet   chan struct{}      // closed after batchPause
	stop    context.CancelFunc // ends that wait
}

// sendOrHold sends a notice, or holds it if more of its batch may follow.
func (d *delivery) sendOrHold(ctx context.Context, build builder) error {
	if d.to.Program {
		return d.send(ctx, build)
	}

	n, err := build(ctx)
	switch {
	case err == nil && (!d.needs(n) || d.held.ids[n.ID]):
		return nil
	case err != nil || n.member.batch == "":
		if err := d.sendHeld(ctx); err != nil { // the held notices came first
			return err
		}
		return d.send(ctx, build)
	}

	h := &d.held
	if h.ids == nil {
		h.ids = make(map[string]bool)
		h.batches = make(map[string][]builder)
		h.since = d.cfg.Clock.Now()
	} else {
		h.stop()
	}
	if h.batches[n.member.batch] == nil {
		h.order = append(h.order, n.member.batch)
	}
	h.ids[n.ID], h.batches[n.member.batch] = true, append(h.batches[n.member.batch], build)

	waiting, stop := context.WithCancel(ctx)
	quiet := make(chan struct{})
	h.quiet, h.stop = quiet, stop
	go func() {
		if d.cfg.Clock.Wait(waiting, batchPause) == nil {
			close(quiet)
		}
	}()

	if len(h.ids) >= maxBatch || d.cfg.Clock.Now().Sub(h.since).Abs() >= batchWait {
		return d.sendHeld(ctx)
	}
	return nil
}

// sendHeld sends the held batches.
func (d *delivery) sendHeld(ctx context.Context) error {
	h := d.held
	if h.ids == nil {
		return nil
	}
	h.stop()
	for _, batch := range h.order {
		if err := d.send(ctx, h.batches[batch]...); err != nil {
			return err
		}
	}
	d.held, d.after = heldBatches{}, *cmp.Or(h.upTo, &d.after)
	return d.save(ctx, Handled{})
}

// build returns those of some notices that the recipient still needs.
func (d *delivery) build(ctx context.Context, makers []builder) (all []Notice, _ error) {
	for _, build := range makers {
		n, err := build(ctx)
		if err != nil {
			return nil, err
		}
		if !d.needs(n) {
			continue
		}
		if now, holds := d.update(ctx, *n); holds {
			all = append(all, now)
		}
	}
	return all, nil
}

func (d *delivery) needs(n *Notice) bool {
	if n == nil || d.done[plainID(n.ID)] {
		return false
	}
	// This depends on what was sent, not on what should have been: a request that is approved within seconds has no notice.
	wasRead := func(id string) bool { return id != "" && !d.to.Program && d.done[plainID(id)] }
	return wasRead(n.answers) || (!wasRead(n.repeats) && d.to.wants(*n))
}
