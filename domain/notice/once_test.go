package notice_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
)

// noticesOfRemove returns what a recipient gets after a click on Remove, with a change of the leader afterwards.
func noticesOfRemove(t *testing.T, to notice.Recipient, change func(*request.Request)) []notice.Notice {
	t.Helper()
	w, target, now := newWorld(t), new(phone), time.Now()
	r, d := requestFor(1, "It is old")
	r.SetAside, d.SetAside, r.MadeAt, r.Since, r.RunsAt = "1f2e", "1f2e", now, now.Add(time.Second), now.Add(14*24*time.Hour)
	r.Wait = &request.Wait{State: bin.StateWaiting, Day: r.RunsAt}
	r.Status = statusFor(*r.Wait, "")
	change(&r)
	to.Name, to.Target = "phone", target
	for leader := range 2 {
		s := notice.NewSender(notice.Config{
			Store: w.store, Recipients: []notice.Recipient{to}, Streams: eventstore.Filter{StreamPrefixes: []string{"op-"}},
			Make: func(context.Context, eventstore.Recorded) (*notice.Notice, error) { return notice.OfRequest(r, d), nil },
			Now: func(context.Context) []notice.Notice {
				if time.Now().Before(r.Since) {
					return nil
				}
				return notice.OfRecycled(request.Recycled{Request: r, Guest: *d.Target.Guest, Name: "web-1"}, time.Now())
			},
			End: w.end, Clock: clocktest.Clock{}, Observer: w.figures, Log: slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		if synctest.Wait(); leader == 0 {
			w.happens()
		}
		clocktest.Pass(20 * time.Minute)
		cancel()
		running.Wait()
	}
	return target.take(0)
}

func TestRemoveSendsOneNoticeToPerson(t *testing.T) {
	asked, recycled := []notice.Kind{notice.RequestWaiting}, []notice.Kind{notice.GuestRecycled}
	both, same := slices.Concat(asked, recycled), func(*request.Request) {}
	for name, c := range map[string]struct {
		to     notice.Recipient
		change func(*request.Request)
		want   []notice.Kind
	}{
		"an approver":               {notice.Recipient{}, same, asked},
		"a person who can't sign":   {notice.Recipient{People: []string{"guest"}}, same, recycled},
		"a reader of the bin alone": {notice.Recipient{Kinds: recycled}, same, recycled},
		"approved within seconds":   {notice.Recipient{}, func(r *request.Request) { r.MaySign = nil }, recycled},
		"the guest enters late":     {notice.Recipient{}, func(r *request.Request) { r.Since = r.Since.Add(15 * time.Minute) }, both},
		"a program":                 {notice.Recipient{Program: true}, same, both},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got []notice.Kind
				for _, n := range noticesOfRemove(t, c.to, c.change) {
					got = append(got, n.Kind)
					said := n.Title + n.Text
					if !strings.Contains(said, "in the recycle bin until 15 January 00:00 UTC") || !strings.Contains(said, "writ keep --qemu") {
						t.Errorf("it doesn't say until when, and how, people can keep the guest: %s", said)
					}
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
