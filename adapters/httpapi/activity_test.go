package httpapi_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/status"
)

// manyOps and manyChanges list one item for each number, which is its age in seconds, newest first. They examine three
// at a time, and match even ages (ops) or those that aren't in a group of ten ending in 3 to 9 (changes).
type manyOps struct {
	fakeStatus

	ages []int
}

type manyChanges []int

func ageCursor(age int) status.Cursor {
	c, err := status.ParseCursor(fmt.Sprintf("v6-%016x%016x", ^uint64(since.Add(-time.Duration(age)*time.Second).UnixNano()), 0))
	if err != nil {
		panic(err)
	}
	return c
}

func (m *manyOps) List(_ context.Context, q status.Query) (page status.Page, _ error) {
	examined := 0
	for _, age := range m.ages {
		at := ageCursor(age)
		if q.After != nil && at.Began().After(q.After.Began()) {
			continue
		}
		if examined == 3 || len(page.Ops) == q.Limit {
			page.Next = &at
			return page, nil
		}
		if examined++; age%2 == 0 {
			page.Ops = append(page.Ops, status.Op{
				Began: at.Began(), Cursor: at, OpID: fmt.Sprint("op ", age), Last: op.StateSucceeded, Outcome: status.Done,
			})
		}
	}
	return page, nil
}

// Decisions has a decision at each of three ages, and a page for each.
func (*manyOps) Decisions(_ context.Context, q status.Query) (page status.DecisionPage, _ error) {
	for _, age := range []int{4, 15, 40} {
		switch at := ageCursor(age); {
		case q.After != nil && at.Began().After(q.After.Began()):
		case len(page.Decisions) == 1:
			page.Next = &at
			return page, nil
		default:
			page.Decisions = []status.Decision{{Kind: status.Freeze, At: at.Began(), Cursor: at, Text: fmt.Sprint("decision ", age)}}
		}
	}
	return page, nil
}

func (m manyChanges) List(_ context.Context, q change.Query) (page change.Page, _ error) {
	examined := 0
	for i, age := range m {
		at := change.Position(len(m) - i)
		if q.After != 0 && at > q.After {
			continue
		}
		began := since.Add(-time.Duration(age) * time.Second)
		if examined == 3 || len(page.Changes) == q.Limit {
			page.Next, page.Newest = at, began
			return page, nil
		}
		if examined++; age%10 < 3 {
			page.Changes = append(page.Changes, change.Change{At: began, Cursor: at, ID: fmt.Sprint("change ", age), Outcome: change.Done})
		}
	}
	return page, nil
}

// Each item is listed once and in order, however short the pages of the two lists are.
func TestActivityMergesAllLists(t *testing.T) {
	listed := &manyOps{ages: []int{0, 2, 3, 5, 7, 9, 11, 13, 20, 21, 22, 30}}
	s := newSite(t, func(c *httpapi.Config) {
		c.Ops.Status, c.Ops.Changes = listed, manyChanges{1, 2, 4, 5, 6, 7, 8, 9, 10, 11, 23, 24, 25, 26, 31, 32}
	})
	for _, age := range []int{25, 12, 12, 2} {
		data, err := json.Marshal(outside.Destroyed{
			Header: outside.Header{At: since.Add(-time.Duration(age) * time.Second)}, Target: op.Target{
				Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100 + age},
			}, User: "root@pam", UPID: "UPID:1",
		})
		if err != nil {
			t.Fatal(err)
		}
		write(t, s.store, outside.Stream, outside.TypeDestroyed, data)
	}
	want := []string{
		"op 0", "change 1", "op 2", "change 2", "outside 102", "change 10", "change 11", "outside 112",
		"outside 112", "op 20", "op 22", "outside 125", "op 30", "change 31", "change 32",
	}
	// all reads every page.
	all := func(query string) (texts []string) {
		for path := "/v1/activity?" + query; path != ""; {
			w := s.do(get(path))
			wantStatus(t, w, 200)
			list := decode[ops.Activity](t, w)
			for _, item := range list.Items {
				switch {
				case item.Op != nil:
					texts = append(texts, item.Op.OpID)
				case item.Decision != nil:
					texts = append(texts, item.Decision.Text)
				case item.Outside != nil:
					texts = append(texts, fmt.Sprint("outside ", item.Outside.Target.Guest.VMID))
				default:
					texts = append(texts, item.Change.ID)
				}
			}
			if path = ""; list.Next != "" {
				path = fmt.Sprintf("/v1/activity?%s&cursor=%s", query, url.QueryEscape(list.Next))
			}
		}
		return texts
	}
	for limit := 1; limit < 13; limit++ {
		if got := all(fmt.Sprintf("limit=%d", limit)); !slices.Equal(got, want) {
			t.Errorf("pages of %d: got %q, want %q", limit, got, want)
		}
		more := slices.Concat(want[:5], []string{"decision 4"}, want[5:9], []string{"decision 15"}, want[9:], []string{"decision 40"})
		if got := all(fmt.Sprintf("decisions=true&limit=%d", limit)); !slices.Equal(got, more) {
			t.Errorf("pages of %d: got %q, want %q", limit, got, more)
		}
	}
	for query, want := range map[string]int{
		"kind=operation": 0, "state=succeeded": 0, "kind=change": 4, "vmid=112": 2, "person=root": 4,
		"search=QEMU+102": 1, "node=pve2": 0, "outcome=done": 4, "outcome=unknown": 0,
	} {
		got := slices.DeleteFunc(all(query), func(text string) bool { return !strings.HasPrefix(text, "outside") })
		if len(got) != want {
			t.Errorf("%s: got %q, want %d things that were destroyed outside writ", query, got, want)
		}
	}
	for _, filter := range []string{"kind=change", "kind=operation", "outcome=done", "class=guest-destroy"} {
		if got := all("decisions=true&" + filter); slices.Contains(got, "decision 4") {
			t.Errorf("%s: got %q", filter, got)
		}
	}
	wantStatus(t, s.do(get("/v1/activity?cursor=3f9c2ab41d6e4a70:memory:ops-"+ageCursor(1).String())), 412)
}
