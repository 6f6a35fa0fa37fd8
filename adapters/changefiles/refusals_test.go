package changefiles_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/change"
)

func refusal(status int) change.Refusal {
	return change.Refusal{
		Call: change.Call{
			User: "ben@pve", Address: "127.0.0.1", ForwardedFor: "192.0.2.7", Method: "DELETE", Path: "/nodes/pve1/qemu/107",
		},
		Status: status, Reason: "another machine has the number",
	}
}

// tally counts what a query finds, by outcome and status.
func (r *record) tally(t *testing.T, q change.Query) string {
	t.Helper()
	q.Limit = 1000
	page, err := r.List(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	n := make(map[string]int)
	for _, c := range page.Changes {
		if c.Count > 0 {
			n[c.Reason]++
		} else {
			n[fmt.Sprint(c.Outcome, " ", c.Status)]++
		}
	}
	return fmt.Sprint(n)
}

func TestFloodOfRefusalsIsCounted(t *testing.T) {
	t.Parallel()
	r := open(t)
	for range 500 {
		r.Refuse(refusal(401))
	}
	for range 31 {
		r.Refuse(refusal(400)) // the strangers' flood doesn't hide these
	}
	if got, want := r.tally(t, change.Query{}), "map[refused 400:30 refused 401:10]"; got != want {
		t.Errorf("within the minute: got %s, want %s", got, want)
	}
	r.now.Add(int64(2 * time.Minute))
	if got, want := r.tally(t,
		change.Query{}), "map[491 more attempts were refused within a minute:1 refused 400:30 refused 401:10]"; got != want {
		t.Errorf("after the minute: got %s, want %s", got, want)
	}
	for range 11 {
		r.Refuse(refusal(401))
	}
	r.reopen()
	if got := r.tally(t, change.Query{}); !strings.Contains(got, "[1 more attempt was") || !strings.Contains(got, "refused 401:20") {
		t.Errorf("after a stop in the next minute: got %s", got)
	}
}

func TestRefusalsCanBeFound(t *testing.T) {
	t.Parallel()
	r := open(t)
	r.begin(t, 105)(change.Result{Status: 200})
	r.Refuse(refusal(400))
	for _, q := range []change.Query{
		{Outcomes: []change.Outcome{change.Refused}}, {VMID: 107}, {Person: "ben"}, {Search: "another machine"}, {Search: "127.0.0.1"},
	} {
		if got := r.tally(t, q); got != "map[refused 400:1]" {
			t.Errorf("%+v: got %s", q, got)
		}
	}
}

func TestRefusalsOnFullDiskAreNoGap(t *testing.T) {
	t.Parallel()
	r := open(t)
	var full atomic.Bool
	r.CheckSpace = func(uint64) error {
		if full.Load() {
			return errors.New("full")
		}
		return nil
	}
	r.reopen()
	full.Store(true)
	r.Refuse(refusal(400))
	r.tally(t, change.Query{})
	r.reopen()
	if got, want := r.tally(t, change.Query{}), "map[1 more attempt was refused within a minute:1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The audits of released versions report any other member as an altered line.
func TestLinesOnlyHaveReleasedMembers(t *testing.T) {
	t.Parallel()
	released := strings.Fields("kind at id user token client address method path name params status task from until missed instance text prev")
	r := open(t)
	for range 11 {
		r.Refuse(refusal(401))
	}
	r.reopen()
	for line := range strings.Lines(r.text(t)) {
		var members map[string]any
		if err := json.Unmarshal([]byte(line), &members); err != nil {
			t.Fatal(err)
		}
		for name := range members {
			if !slices.Contains(released, name) {
				t.Errorf("%s is new in %s", name, line)
			}
		}
	}
	if results := strings.Count(r.text(t), `"kind":"result"`); results != 10 || r.altered(t) > 0 {
		t.Errorf("%d of 10 refusals have a line with their result, and %d lines are altered", results, r.altered(t))
	}
}
