package notice

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// oldAfter is the age at which an event is no longer news.
const oldAfter = time.Hour

// datedNoticeOf is noticeOf, but puts the time of an old event into the title, which may be all that a phone shows. Such events
// follow an outage, or a change of the recipient's kinds. Programs get the time with every notice.
func (d *delivery) datedNoticeOf(ctx context.Context, e eventstore.Recorded) (*Notice, error) {
	n, err := d.noticeOf(ctx, e)
	if err != nil || n == nil || d.to.Program || !d.isOld(n.At) {
		return n, err
	}

	dated := *n
	dated.Title = Time(n.At) + ": " + n.Title
	dated.isOld = true
	return &dated, nil
}

func (d *delivery) isOld(at time.Time) bool {
	return !at.IsZero() && (at.Before(d.cfg.Started) || d.cfg.Clock.Now().Sub(at) > oldAfter)
}
