package orders

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A client may know another guest under a VMID, or none. Its call is then refused, or waits for people. Only a rollback under terms
// that reset pools runs, because their signers have allowed it for whichever guest is in the pool.

// A doubt says what a client's standing orders mean for a call on a guest that the client doesn't know.
type doubt struct {
	mayReset  bool // terms that reset pools name the call
	needsRead bool // only other terms do, and the client has never read the guest
}

// doubtAbout returns zero for other calls.
func (d *Desk) doubtAbout(ctx context.Context, call opCall) (doubt, error) {
	if call.guest == nil || call.needless {
		return doubt{}, nil
	}

	var m client.Meaning
	if err := d.cfg.Book.Read(ctx, call.by.Client, func(h *client.History) { m = call.meaningIn(h, d.cfg.Clock.Now()) }); err != nil {
		return doubt{}, unavailable("the call can't be put on record: %v; nothing was done", err)
	}
	if !m.Unseen && !call.isWrongRollback(m) {
		return doubt{}, nil
	}

	terms, err := d.cfg.Standing.TermsNaming(ctx, call.by.Client, call.in, call.seen)
	if err != nil {
		return doubt{}, unavailable("%v", err)
	}

	mayReset := slices.ContainsFunc(terms, signedop.StandingOrder.ResetsPools)
	isProtected := call.kept != nil || call.held != nil // a read doesn't help then
	return doubt{mayReset: mayReset, needsRead: m.Unseen && len(terms) > 0 && !mayReset && !isProtected}, nil
}

func (call opCall) isWrongRollback(m client.Meaning) bool {
	return m.Verdict == client.Wrong && call.in.Class == op.SnapshotRollback
}

// rejectWrongGuest rejects a call that means another guest. Repeated calls are recorded once per rememberWrong.
func (call opCall) rejectWrongGuest(h *client.History, m client.Meaning, now time.Time) decision {
	same := call.in
	same.Params = withoutDefaults(same.Params)
	why := fmt.Sprintf("%s: nothing was done. If you do mean this guest, request it yourself: %s", m.Why, client.RequestCommand(same))

	rejected := decision{rejection: refused("%s", why)}
	if !h.Refuses(call.in, call.guest, now) {
		rejected.event = &client.Refused{Intent: call.in, Guest: call.guest, Why: why, Until: now.Add(rememberWrong).UTC()}
	}
	return rejected
}

// rejectUncovered is rejectWrongGuest for a rollback that has an order, but that its terms don't cover after all.
func (d *Desk) rejectUncovered(ctx context.Context, call opCall, m client.Meaning) error {
	var decided decision
	err := d.cfg.Book.Record(ctx, call.by.Client, func(h *client.History) (client.Event, error) {
		decided = call.rejectWrongGuest(h, m, d.cfg.Clock.Now())
		return decided.event, nil
	})
	if err != nil {
		return unavailable("the call can't be put on record: %v; nothing was done", err)
	}
	return decided.rejection
}

// unreadLine is the line in the log of a task that a read would have let run. It names no guest.
const unreadLine = "a standing order only covers this call if its caller has read the guest through the gateway first"
