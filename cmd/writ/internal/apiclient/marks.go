package apiclient

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// marksPatience is how long a command waits for the next guest to lose its marks.
	marksPatience = time.Minute
	// The pause between two checks grows with the guests, because a long list is work for the service.
	shortestPause = 250 * time.Millisecond
	pausePerGuest = 5 * time.Millisecond
	// progressEvery is the shortest time between two lines of progress.
	progressEvery = 2 * time.Second
)

// LosingMarks selects the answers to cancellations whose guests are about to lose their marks. An answer may be nil.
func LosingMarks(answers []*requests.OpRequest) []*requests.OpRequest {
	return slices.DeleteFunc(slices.Clone(answers), func(r *requests.OpRequest) bool { return r == nil || !r.Wait.IsLosingMarks() })
}

// AwaitMarks updates the answers to cancellations until their guests have lost their marks, or are held up. It gives up if ctx ends,
// or if nothing happens for a minute. The service continues anyway. It returns the answers that the caller may not read again.
func (c *Client) AwaitMarks(ctx context.Context, out *console.Console, answers []*requests.OpRequest) (hidden []*requests.OpRequest) {
	c = c.Once() // the guests are safe, so an outage needs no warning
	pending := LosingMarks(answers)
	total := len(pending)
	if total > 0 && !out.JSON {
		out.Say("writ is removing the marks of the recycle bin from %s. It goes on if you interrupt this command.",
			console.Count(total, "guest", "guests"))
	}

	movedAt, saidAt := time.Now(), time.Now()
	for len(pending) > 0 && time.Since(movedAt) < marksPatience {
		before := len(pending)
		if (clock.System{}).Wait(ctx, shortestPause+time.Duration(before)*pausePerGuest) != nil {
			break
		}

		stillListed := c.listLosingMarks(ctx)
		pending = slices.DeleteFunc(pending, func(r *requests.OpRequest) bool {
			if !stillListed[r.Nonce] && !c.updateWait(ctx, r) {
				hidden = append(hidden, r)
				return true
			}
			return !r.Wait.IsLosingMarks()
		})
		if len(pending) == before {
			continue
		}

		movedAt = time.Now()
		if len(pending) > 0 && !out.JSON && time.Since(saidAt) >= progressEvery {
			out.Say("%d of %d are done.", total-len(pending), total)
			saidAt = movedAt
		}
	}
	return hidden
}

// listLosingMarks returns the orders of the guests in the recycle bin that are about to lose their marks. It only saves calls, so it
// ignores errors.
func (c *Client) listLosingMarks(ctx context.Context) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, marksPatience)
	defer cancel()
	list, _ := c.Bin(ctx)

	nonces := make(map[string]bool)
	for i := range list.Guests {
		nonces[list.Guests[i].Nonce] = list.Guests[i].Wait.IsLosingMarks()
	}
	return nonces
}

// updateWait reads the state of a request's guest again. It returns false if the request will never show that to this caller.
func (c *Client) updateWait(ctx context.Context, r *requests.OpRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, marksPatience)
	defer cancel()

	now, err := c.Request(ctx, op.Nonce(r.Nonce))
	if err != nil {
		return !hasStatus(err, http.StatusForbidden) && !hasStatus(err, http.StatusNotFound)
	}
	if now.Wait == nil { // it isn't the guest's newest order
		return false
	}

	r.Wait, r.Status = now.Wait, now.Status
	return true
}
