package requests

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// ComingRemovals are the destroys that can still run, although their guests aren't in the recycle bin for them.
type ComingRemovals struct {
	Guests  []ComingGuest `json:"guests" nullable:"false" doc:"Oldest first. Only the orders that the caller may read."`
	Summary []string      `json:"summary" nullable:"false" doc:"For people: a sentence for each caller that has removals in the stage queued."`
	Unknown string        `json:"unknown,omitempty" doc:"Why the list may be incomplete."`
}

// A ComingGuest is the guest of one coming removal.
type ComingGuest struct {
	Nonce       string     `json:"nonce" doc:"The nonce of the order."`
	Target      ops.Target `json:"target"`
	Name        string     `json:"name,omitempty"`
	RemovedBy   string     `json:"removed_by" doc:"The caller that has ordered the destroy."`
	RequestedBy string     `json:"requested_by"`
	Since       time.Time  `json:"since" doc:"When it was ordered."`
	Stage       string     `json:"stage" enum:"queued,waiting,sent" doc:"queued: the order waits for its turn, and goes on without people. waiting: it needs approvals, or waits for its day. sent: its call may have reached Proxmox VE."`
	ToBin       bool       `json:"to_bin,omitzero" doc:"The guest may be on its way into the recycle bin."`
}

// comingOf leaves out the removals that have arrived in the recycle bin. It returns nil if there is nothing to say.
func comingOf(all []request.Coming, unlisted error, arrived []RecycledGuest) *ComingRemovals {
	shown := &ComingRemovals{Guests: []ComingGuest{}, Summary: []string{}}
	if unlisted != nil {
		shown.Unknown = unlisted.Error()
	}

	var callers []string
	queued := make(map[string]int)
	for _, c := range all {
		if slices.ContainsFunc(arrived, func(g RecycledGuest) bool { return g.Nonce == string(c.Nonce) }) {
			continue
		}

		shown.Guests = append(shown.Guests, ComingGuest{
			Nonce: string(c.Nonce), Target: ops.TargetOf(c.Target), Name: c.Name,
			RemovedBy: c.By, RequestedBy: c.Requester, Since: c.Since.UTC(), Stage: string(c.Stage), ToBin: c.ToBin,
		})
		if c.Stage != request.StageQueued {
			continue
		}

		if queued[c.By] == 0 {
			callers = append(callers, c.By)
		}
		queued[c.By]++
	}

	for _, by := range callers {
		one, many := fmt.Sprintf("more removal by %s is on its way.", by), fmt.Sprintf("more removals by %s are on their way.", by)
		shown.Summary = append(shown.Summary, text.Count(queued[by], one, many))
	}

	if len(shown.Guests) == 0 && unlisted == nil {
		return nil
	}
	return shown
}

// Sentences returns what people should read about the coming removals, which may be nil.
func (c *ComingRemovals) Sentences() []string {
	switch {
	case c == nil:
		return nil
	case c.Unknown != "":
		return append(slices.Clone(c.Summary), "Whether more removals are on their way is unknown.")
	}
	return c.Summary
}

// List returns the guests of the coming removals, which may be nil.
func (c *ComingRemovals) List() []ComingGuest {
	if c == nil {
		return nil
	}
	return c.Guests
}
