//go:build slow || long

package commands_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// activity returns all items that the page gets for a query. It reads them in small pages.
func (o office) activity(query string) (all []ops.ActivityItem) {
	for cursor := ""; ; {
		clocktest.Pass(100 * time.Millisecond) // the rate limit
		page := get[ops.Activity](o.World, "/v1/activity?orders=true&keeps_once=true&limit=2&"+query+cursor)
		all = append(all, page.Items...)
		if page.Next == "" {
			return all
		}
		cursor = "&cursor=" + url.QueryEscape(page.Next)
	}
}

// wantRows compares the kind, the VMID and the outcome of each row, newest first.
func (o office) wantRows(query string, want ...string) {
	o.T.Helper()
	var got []string
	for _, item := range o.activity(query) {
		switch row := cmp.Or(item.Op, item.Order); {
		case row != nil:
			got = append(got, fmt.Sprint(row.Class, " ", row.Target.Guest.VMID, " ", row.Outcome))
		case item.RefusedWrit != nil:
			got = append(got, fmt.Sprint("claim ", item.RefusedWrit.Claimed.VMID))
		case item.Change != nil:
			got = append(got, "call "+item.Change.Outcome)
		case item.Outside != nil:
			got = append(got, fmt.Sprint("outside ", item.Outside.Target.Guest.VMID))
		}
	}

	if !slices.Equal(got, want) {
		o.T.Errorf("%s: got %q, want %q", query, got, want)
	}
}

// callBecause makes a tool's call with a reason.
func (o office) callBecause(reason, method, path string) {
	r, err := http.NewRequestWithContext(o.T.Context(), method, o.Gateway+"/api2/json"+path, nil)
	sitetest.NoError(o.T, err)
	r.Header.Set("Authorization", "PVEAPIToken="+unnamedTool+"=secret")
	r.Header.Set("Writ-Reason", reason)
	o.Send(r)
	clocktest.Pass(5 * time.Second)
}

func (o office) removeBecause(vmid int, reason string) {
	path := fmt.Sprint("/nodes/pve1/qemu/", vmid)
	o.CallAs(unnamedTool, o.Gateway, "GET", path+"/config")
	o.callBecause(reason, "DELETE", path)
}

func TestActivityFindsAnOrderInEveryState(t *testing.T) {
	inOffice(t, []int{110, 111, 200, 201, 500}, func(t *testing.T, o office) {
		o.removeBecause(200, "INV-17 is unpaid")
		o.removeBecause(201, "INV-170 is unpaid")
		o.wantRows("search=INV-17", "guest-destroy 200 waiting")
		o.wantRows("search=INV-", "guest-destroy 201 waiting", "guest-destroy 200 waiting")
		if released := get[ops.Activity](o.World, "/v1/activity?search=INV-17"); len(released.Items) > 0 {
			t.Errorf("without the parameter: got %+v", released.Items)
		}

		t.Log("the recycle bin's own ops name their order")
		removal := o.newestOrder(200)
		o.Keep(200)
		for _, class := range []string{"guest-set-aside", "guest-keep"} {
			rows := get[ops.Activity](o.World, "/v1/activity?orders=true&vmid=200&class="+class).Items
			if len(rows) != 1 || rows[0].Op.ForOrder == nil || rows[0].Op.ForOrder.Nonce != removal {
				t.Errorf("%s: got %+v, want a link to its order", class, rows)
			}
		}
		o.wantRows("search=INV-17", "guest-destroy 200 withdrawn")

		t.Log("a request has one row, before and after its approval")
		open := o.askToDestroy(110).Nonce
		for _, search := range []string{string(open[:8]), string(open), "OPS-110", "alice", "laptop", "app-110", "VM110"} {
			o.wantRows("search="+search, "guest-destroy 110 waiting")
		}
		o.wantRows("search=CT+110")
		o.approve(open)
		clocktest.Pass(10 * time.Second)
		o.wantRows("search=OPS-110", "guest-destroy 110 done")

		t.Log("other orders end without an op")
		o.askToDestroy(111)
		clocktest.Pass(25 * time.Hour)
		o.wantRows("search=OPS-111&outcome=blocked,refused,withdrawn", "guest-destroy 111 withdrawn")

		o.removeBecause(500, "INV-18 is unpaid")
		o.wantRows("search=INV-18&kind=operation", "guest-destroy 500 refused")
		run(o.World, "audit why 500", 0, "was refused")
		o.callBecause("INV-19 is unpaid", "DELETE", "/nodes/pve1/no-such-thing")
		o.wantRows("search=INV-19", "call refused")
	})
}

func TestActivityFindsRefusedWritsAndDestroys(t *testing.T) {
	inOffice(t, []int{110, 111, 112, 113}, func(t *testing.T, o office) {
		file, n := o.signFile(110)
		voidAs(o.World, "phone", n)
		o.submitAs("stranger", 110, file)
		for _, query := range []string{"class=guest-destroy", "search=stranger", "search=VM+110", "search=" + string(n), "person=stranger"} {
			o.wantRows(query+"&outcome=refused", "claim 110")
		}
		o.wantRows("search=CT110")
		o.wantRows("search=stranger&outcome=done")

		stories := get[ops.Stories](o.World, "/v1/stories?guest=110&refusals=true")
		if total := get[ops.RefusalList](o.World, "/v1/refusals?total=true").Total; len(stories.RefusedWrits.Newest) != 1 || total != 1 {
			t.Errorf("got %+v in the story, and a total of %d", stories.RefusedWrits, total)
		}

		t.Log("destroys are found by their standing order, and also outside writ")
		o.Allow(signedop.On{VMIDs: []string{"111"}}, signedop.Only{}, 5, op.GuestDestroy)
		o.remove(unnamedTool, 111)
		standing := o.activity("vmid=111&kind=operation")[0].Op.StandingOrder
		o.wantRows("search="+standing[:8], "guest-destroy 111 done")

		o.destroyAtHost(112)
		clocktest.Pass(3 * time.Minute)
		o.wantRows("class=guest-destroy&outcome=done", "outside 112", "guest-destroy 111 done")
	})
}

func TestActivityListsAnOpAtTheTimeOfWhatItSays(t *testing.T) {
	inOffice(t, []int{110, 111}, func(t *testing.T, o office) {
		file, n := o.signFile(110)
		o.failOnce(110)
		o.submitAs("runner", 110, file)
		first := o.activity("vmid=110")[0].Op.OpID
		o.destroyByFile(111)

		o.failOnce(110)
		retried := time.Now()
		o.submitAs("runner", 110, file)
		o.wantRows("kind=operation", "guest-destroy 110 failed", "guest-destroy 111 done")
		o.wantRows("search="+strings.ToUpper(first), "guest-destroy 110 failed")
		if at := o.activity("vmid=110")[0].Op.Changed; at.Sub(retried).Abs() > time.Second {
			t.Errorf("got %s, want the second attempt's time, %s", at, retried)
		}

		voided := time.Now()
		voidAs(o.World, "phone", n)
		o.wantRows("vmid=110", "guest-destroy 110 withdrawn")
		o.wantRows("from="+url.QueryEscape(voided.Add(-time.Second).Format(time.RFC3339)), "guest-destroy 110 withdrawn")
	})
}
