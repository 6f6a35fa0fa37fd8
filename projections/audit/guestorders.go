package audit

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// A Candidate is a request or an op that concerns a guest. Its texts are safe to display.
type Candidate struct {
	Nonce      op.Nonce  `json:"-"`
	NonceShort string    `json:"nonce_short"`
	At         time.Time `json:"at"`
	Class      string    `json:"class"`
	Target     string    `json:"target"`
	Name       string    `json:"name,omitempty"`

	benign bool
}

// CandidatesFor returns the requests and ops for the guests that had a name or VMID, oldest first. Harmless ops, such as the
// recycle bin's own steps, only count if there are no others. It reads the whole source. If a part is damaged, it returns an
// error besides the candidates, because that part may have more.
func CandidatesFor(ctx context.Context, src Reader, guest string) (all []Candidate, damage error) {
	seen := make(map[op.Nonce]bool)
	for e, err := range src.Events(ctx, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, request.StreamPrefix}}) {
		if err != nil {
			damage = fmt.Errorf("part of the record can't be read, and may have more about %s: %w", SafeLine(guest), err)
			continue
		}
		in, name, found := orderIn(&e)
		n := op.Nonce(nonceOf(e.Stream))
		hasName := name != "" && strings.EqualFold(name, guest)
		hasVMID := in.Target.Owner() != 0 && strconv.Itoa(in.Target.Owner()) == guest
		if found && !seen[n] && (hasName || hasVMID) {
			seen[n] = true
			all = append(all, Candidate{
				Nonce: n, NonceShort: SafeLine(n.Short()), At: TimeOf(&e), benign: launch.Benign(in),
				Class: SafeLine(string(in.Class)), Target: SafeLine(in.Target.String()), Name: SafeLine(name),
			})
		}
	}
	if slices.ContainsFunc(all, func(c Candidate) bool { return !c.benign }) {
		all = slices.DeleteFunc(all, func(c Candidate) bool { return c.benign })
	}
	return all, damage
}

// orderIn returns what the first event of a request or an attempt orders, and the guest's name.
func orderIn(e *eventstore.Recorded) (in op.Intent, name string, found bool) {
	switch e.Type {
	case op.TypeStarted:
		if s := new(op.Started); op.Unmarshal(e.Data, s) == nil {
			return s.Intent, s.Facts.Name, true
		}
	case request.TypeMade:
		if made := new(request.Made); op.Unmarshal(e.Data, made) == nil {
			h, err := request.History{}.Apply(made)
			return h.Order.Intent(), h.Order.Expect.Name, err == nil
		}
	}
	return in, "", false
}
