package turns_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/internal/turns"
	"github.com/writ-pve/writ/domain/op"
)

// fill takes a number of turns that must be free.
func fill(t *testing.T, q *turns.Queue, n int, ticket turns.Ticket) (all []*turns.Turn) {
	t.Helper()
	for range n {
		turn, waited := q.Take(t.Context(), ticket)
		if waited || !turn.IsHeld() {
			t.Fatalf("turn %d of %+v wasn't free", len(all)+1, ticket)
		}
		all = append(all, turn)
	}
	return all
}

func TestFreePlaceGoesToUrgentOpThenEmptiestLaneThenOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := turns.NewQueue(time.Now)
		fill(t, q, 2, turns.Ticket{Node: "pve1", Storages: "busy"})
		others := fill(t, q, turns.Places-2, turns.Ticket{Node: "pve2"})

		now := time.Now()
		served := make(chan string, 4)
		for name, ticket := range map[string]turns.Ticket{
			"oldest":     {Node: "pve1", Storages: "busy", Since: now},
			"newer":      {Node: "pve1", Storages: "busy", Since: now.Add(time.Second)},
			"other lane": {Node: "pve1", Storages: "idle", Since: now.Add(2 * time.Second)},
			"urgent":     {Node: "pve1", Storages: "busy", Since: now.Add(3 * time.Second), Urgent: true},
		} {
			go func() {
				turn, _ := q.Take(t.Context(), ticket)
				served <- name
				turn.End()
			}()
		}
		synctest.Wait()
		others[0].End()

		got := []string{<-served, <-served, <-served, <-served}
		if want := []string{"urgent", "other lane", "oldest", "newer"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestBatchInEveryLaneKeepsNoNewerOpOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := turns.NewQueue(time.Now)
		var held []*turns.Turn
		for i := range turns.Places - 1 {
			batch := turns.Ticket{Node: "pve1", Storages: strconv.Itoa(i)}
			held = append(held, fill(t, q, 1, batch)...)
		}

		served := make(chan string, 2)
		older := turns.Ticket{Node: "pve1", Storages: "0", Since: time.Now().Add(-time.Second)}
		for _, ticket := range []turns.Ticket{older, {Node: "pve1", Storages: "keep", Since: time.Now()}} {
			go func() {
				turn, _ := q.Take(t.Context(), ticket)
				served <- ticket.Storages
				turn.End()
			}()
		}
		synctest.Wait()
		held[0].End()

		if got := []string{<-served, <-served}; got[0] != "keep" {
			t.Errorf("got %q, want the lane first that has had no turn", got)
		}
	})
}

// serve lets some ops wait behind full places, frees one place after a while, and returns the order of their turns.
func serve(t *testing.T, after time.Duration, tickets map[string]turns.Ticket) (order []string) {
	t.Helper()
	q := turns.NewQueue(time.Now)
	fill(t, q, turns.Places-2, turns.Ticket{Class: op.GuestDestroy, Node: "full"})
	others := fill(t, q, 2, turns.Ticket{Node: "other"})

	served := make(chan string)
	for name, ticket := range tickets {
		go func() {
			turn, _ := q.Take(t.Context(), ticket)
			served <- name
			turn.End()
		}()
	}
	synctest.Wait()
	clocktest.Pass(after)
	others[0].End()

	for range tickets {
		order = append(order, <-served)
	}
	return order
}

func TestOverdueOpIsOnlyOvertakenByOtherClasses(t *testing.T) {
	for after, want := range map[time.Duration][]string{
		turns.Patience:               {"new", "stop", "old", "second"},
		turns.Patience + time.Minute: {"old", "stop", "second", "new"},
	} {
		synctest.Test(t, func(t *testing.T) {
			now := time.Now()
			got := serve(t, after, map[string]turns.Ticket{
				"old":    {Class: op.GuestDestroy, Node: "full", Since: now},
				"second": {Class: op.GuestDestroy, Node: "full", Since: now.Add(time.Second)},
				"new":    {Class: op.GuestDestroy, Node: "idle", Since: now.Add(2 * time.Second)},
				"stop":   {Class: op.GuestStop, Node: "idle", Since: now.Add(3 * time.Second)},
			})
			if !slices.Equal(got, want) {
				t.Errorf("after %s: got %q, want %q", after, got, want)
			}
		})
	}
}

func TestUrgentOpOvertakesOverdueOpOfItsClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := serve(t, time.Hour, map[string]turns.Ticket{
			"tool":   {Class: op.GuestStop, Node: "idle", Since: time.Now()},
			"person": {Class: op.GuestStop, Node: "idle", Since: time.Now().Add(time.Hour), Urgent: true},
		})
		if got[0] != "person" {
			t.Errorf("got %q, want the person's stop first", got)
		}
	})
}

func TestNodeLeavesLastPlaceToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := turns.NewQueue(time.Now)
		fill(t, q, turns.Places-1, turns.Ticket{Node: "pve1"})

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if turn, waited := q.Take(ctx, turns.Ticket{Node: "pve1", Storages: "another"}); turn != nil || !waited {
			t.Fatal("one node got all places")
		}

		fill(t, q, 1, turns.Ticket{Node: "pve1", Urgent: true})[0].End()
		fill(t, q, 1, turns.Ticket{Node: "pve2"})
	})
}

func TestEndingTurnTwiceFreesOnePlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := turns.NewQueue(time.Now)
		urgent := turns.Ticket{Urgent: true}
		first := fill(t, q, turns.Places, urgent)[0]
		first.End()
		fill(t, q, 1, urgent)
		first.End()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if turn, _ := q.Take(ctx, urgent); turn != nil || first.IsHeld() {
			t.Error("there are too many places")
		}
	})
}
