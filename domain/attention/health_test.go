package attention_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

const day = 24 * time.Hour

func TestWorkIsListedFromItsSecondFailureUntilItSucceeds(t *testing.T) {
	var f attention.Failures
	for i, c := range []struct {
		err  error
		want []string
	}{
		{errors.New("a blip"), nil},
		{nil, nil},
		{errors.New("disk"), nil},
		{context.Canceled, nil},
		{errors.New("disk\nfull"), []string{"can't seal its record: disk full"}},
		{nil, nil},
	} {
		f.Note(attention.Sealing, c.err, now.Add(time.Duration(i)*30*time.Second))
		wantEntries(t, f.Entries(), c.want...)
	}
}

func TestOneCauseMakesOneEntry(t *testing.T) {
	list := func(causes ...attention.Entry) []attention.Entry {
		return attention.Collect(t.Context(), []attention.Source{
			{Read: answering(append(causes, attention.WatchingHost.Failed(nil), attention.Sealing.Failed(nil)), nil)},
			{About: "rights", Read: answering(nil, errors.New("down")), NeedsHost: true},
		})
	}
	host := attention.Entry{Kind: attention.Host, Text: "host", Remedy: attention.RunDoctor}
	wantEntries(t, list(), "destroyed without approval", "seal", "Can't check rights")
	wantEntries(t, list(attention.OfLostQuorum()), "no quorum", "seal")
	wantEntries(t, list(attention.OfLostQuorum(), host), "host", "seal")
	wantEntries(t, list(attention.Entry{Kind: attention.Ledger, Text: "ledger", Remedy: attention.RunDoctor}), "ledger")
}

func TestNoProblemIsOverWhileListIsIncomplete(t *testing.T) {
	unread := attention.Collect(t.Context(), []attention.Source{{Read: answering(nil, errors.New("down"))}})
	for name, list := range map[string][]attention.Entry{"complete": nil, "unread source": unread, "standby": {{Kind: attention.Standby}}} {
		var tracker attention.Tracker
		tracker.Update(list, now)
		tracker.Update(list, now.Add(time.Hour))
		if _, over := tracker.Over(attention.Sealing.Failed(nil).Topic(), now); over != (list == nil) {
			t.Errorf("%s: over is %t", name, over)
		}
	}
}

func TestRenewalThatFailsOrStopsNeedsAttention(t *testing.T) {
	wantEntries(t, attention.OfRenewal(attention.Renewal{At: now.Add(-time.Hour)}, day, now))
	wantEntries(t, attention.OfRenewal(attention.Renewal{At: now.Add(-3 * day)}, time.Minute, now))
	wantEntries(t, attention.OfRenewal(attention.Renewal{At: now.Add(-3 * day)}, day, now), "hasn't run since")
	for failures, want := range map[int]attention.Timing{1: attention.Elsewhere, 2: attention.WhenFirstSeen} {
		got := attention.OfRenewal(attention.Renewal{At: now, Failures: failures, Error: "no such file"}, 0, now)
		if wantEntries(t, got, "can't be renewed: no such file"); got[0].Notify != want {
			t.Errorf("%d failures: got the timing %d, want %d", failures, got[0].Notify, want)
		}
	}
}

func TestNoticesThatDontArriveNeedAttention(t *testing.T) {
	wantEntries(t, attention.OfDelivery(attention.Delivery{Recipient: "team"}, now))
	wantEntries(t, attention.OfDelivery(attention.Delivery{Recipient: "team", WaitingSince: now.Add(-5 * time.Second)}, now))
	wantEntries(t, attention.OfDelivery(attention.Delivery{Recipient: "team", WaitingSince: now.Add(-time.Minute)}, now), "haven't reached team")
	wantEntries(t, attention.OfDelivery(attention.Delivery{Recipient: "team", Lost: "403"}, now), "don't reach team: 403")
}

func TestRequestsThatCantProceedNeedAttention(t *testing.T) {
	approved := func(ago time.Duration) []request.Approval { return []request.Approval{{At: now.Add(-ago)}} }
	wantEntries(t, attention.OfRequests([]request.Request{
		{Needed: 2, Status: &request.Status{MissingApprovals: "1 more"}, MaySign: []string{"ben"}, Approvals: approved(day)},
		{Needed: 2, Status: &request.Status{MissingApprovals: "2 more"}, MaySign: []string{"ben"}, RequestedBy: "alice"},
		{Needed: 1, Status: &request.Status{MissingApprovals: "1 more"}},
		{Needed: 1, Missing: "1 more", Status: &request.Status{Phase: request.PhaseStranded}},
	}), "the request of alice, and 1 other request")
}

func TestGuestThatCantLeaveNeedsAttention(t *testing.T) {
	guest := func(state bin.State, failures int) request.Recycled {
		return request.Recycled{Request: request.Request{
			Status: &request.Status{Guest: state}, Wait: &request.Wait{State: state, Failures: failures, Remark: "locked"},
		}}
	}
	guests := []request.Recycled{guest(bin.StateLeaving, 1), guest(bin.StateLeaving, 4)}
	wantEntries(t, attention.OfBin(guests, 0, now), "still has the marks")
}

func TestOnlyFullStoragesWithWaitingGuestsNeedAttention(t *testing.T) {
	guest := func(state bin.State, volumes ...string) request.Recycled {
		g := request.Recycled{Node: "pve1", Request: request.Request{Status: &request.Status{Guest: state}, Wait: &request.Wait{State: state}}}
		for _, v := range volumes {
			g.Plan.TakesAway = append(g.Plan.TakesAway, op.PlanItem{Kind: op.PlanVolume, Name: v})
		}
		return g
	}
	wantEntries(t, attention.OfStorages([]attention.StorageUse{
		{"lvm", "pve1", false, 90, 100},
		{"lvm", "pve2", false, 99, 100},
		{"ceph", "pve1", true, 95, 100},
		{"ceph", "pve2", true, 95, 100},
		{"zfs", "pve1", false, 89, 100},
		{"nfs", "pve1", true, 99, 100},
		{"lv", "pve1", false, 99, 100},
		{"unmeasured", "pve1", false, 0, 0},
	}, []request.Recycled{
		guest(bin.StateWaiting, "lvm:a", "ceph:a", "zfs:a"), guest(bin.StateStranded, "ceph:b", "ceph:c"), guest(bin.StateLeaving, "nfs:a"),
	}), "lvm on node pve1 is 90% full, and holds 1 guest", "ceph is 95% full, and holds 2 guests")
}

func TestEndOfStandingOrderIsAnnounced30DaysAhead(t *testing.T) {
	order := func(change func(*standing.Shown), left time.Duration) standing.Shown {
		s := standing.Shown{Nonce: "7865daa7f1c94e0ab2d35c6e8f901a2b", Order: signedop.StandingOrder{
			Client: "terraform", Undo: "14d", NotBefore: now.Add(left - 366*day), ExpiresAt: now.Add(left),
		}}
		if change != nil {
			change(&s)
		}
		return s
	}
	ending := order(nil, 30*day)
	got := attention.OfEndingOrders([]standing.Shown{ending}, now)
	wantEntries(t, got, "The standing order for terraform expires on 2027-02-24")
	if !strings.HasSuffix(got[0].Remedy, "writ standing renew 7865daa7") || got[0].Notify != attention.WhenFirstSeen {
		t.Errorf("got %+v", got)
	}
	left := func(n int) func(*standing.Shown) {
		return func(s *standing.Shown) { s.Limits = []standing.LimitLeft{{Limit: signedop.Limit{Ops: 100}, Left: n}} }
	}
	void := func(s *standing.Shown) { s.State = standing.StateVoid }
	for name, c := range map[string]struct {
		orders []standing.Shown
		want   int
	}{
		"far away":         {[]standing.Shown{order(nil, 31*day)}, 0},
		"just ended":       {[]standing.Shown{order(nil, -day)}, 1},
		"long ago":         {[]standing.Shown{order(nil, -8*day)}, 0},
		"void":             {[]standing.Shown{order(void, day)}, 0},
		"without undo":     {[]standing.Shown{order(func(s *standing.Shown) { s.Order.Undo = "" }, day)}, 1},
		"other guests":     {[]standing.Shown{order(func(s *standing.Shown) { s.Order.Only.Own = true }, 366*day), ending}, 1},
		"rejected":         {[]standing.Shown{order(func(s *standing.Shown) { s.Lapse = &gate.Lapse{} }, 99*day)}, 1},
		"its key ends":     {[]standing.Shown{order(func(s *standing.Shown) { s.Lapse = &gate.Lapse{At: now.Add(day)} }, 99*day)}, 1},
		"its key lasts":    {[]standing.Shown{order(func(s *standing.Shown) { s.Lapse = &gate.Lapse{At: now.Add(31 * day)} }, 99*day)}, 0},
		"nearly used up":   {[]standing.Shown{order(left(10), 99*day)}, 1},
		"enough left":      {[]standing.Shown{order(left(11), 99*day)}, 0},
		"renewed":          {[]standing.Shown{order(func(s *standing.Shown) { s.RenewedBy = "newer" }, day)}, 0},
		"a newer one":      {[]standing.Shown{order(nil, 366*day), ending}, 0},
		"a void newer one": {[]standing.Shown{order(void, 366*day), ending}, 1},
		"another client's": {[]standing.Shown{order(func(s *standing.Shown) { s.Order.Client = "ci" }, 366*day), ending}, 1},
		"short, and ended": {[]standing.Shown{order(func(s *standing.Shown) { s.Order.NotBefore = now.Add(-day) }, -time.Hour)}, 0},
	} {
		if got := attention.OfEndingOrders(c.orders, now); len(got) != c.want {
			t.Errorf("%s: got %+v, want %d entries", name, got, c.want)
		}
	}
}
