package turns_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/internal/turns"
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
		var q turns.Queue
		fill(t, &q, 2, turns.Ticket{Node: "pve1", Lane: "busy"})
		others := fill(t, &q, turns.Places-2, turns.Ticket{Node: "pve2"})

		now := time.Now()
		served := make(chan string, 4)
		for name, ticket := range map[string]turns.Ticket{
			"oldest":     {Node: "pve1", Lane: "busy", Since: now},
			"newer":      {Node: "pve1", Lane: "busy", Since: now.Add(time.Second)},
			"other lane": {Node: "pve1", Lane: "idle", Since: now.Add(2 * time.Second)},
			"urgent":     {Node: "pve1", Lane: "busy", Since: now.Add(3 * time.Second), Urgent: true},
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
		var q turns.Queue
		var held []*turns.Turn
		for i := range turns.Places - 1 {
			batch := turns.Ticket{Node: "pve1", Lane: strconv.Itoa(i)}
			held = append(held, fill(t, &q, 1, batch)...)
		}

		served := make(chan string, 2)
		for _, ticket := range []turns.Ticket{{Node: "pve1", Lane: "0"}, {Node: "pve1", Lane: "keep", Since: time.Now()}} {
			go func() {
				turn, _ := q.Take(t.Context(), ticket)
				served <- ticket.Lane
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

func TestNodeLeavesLastPlaceToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q turns.Queue
		fill(t, &q, turns.Places-1, turns.Ticket{Node: "pve1"})

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if turn, waited := q.Take(ctx, turns.Ticket{Node: "pve1", Lane: "another"}); turn != nil || !waited {
			t.Fatal("one node got all places")
		}

		fill(t, &q, 1, turns.Ticket{Node: "pve1", Urgent: true})[0].End()
		fill(t, &q, 1, turns.Ticket{Node: "pve2"})
	})
}

func TestEndingTurnTwiceFreesOnePlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q turns.Queue
		urgent := turns.Ticket{Urgent: true}
		first := fill(t, &q, turns.Places, urgent)[0]
		first.End()
		fill(t, &q, 1, urgent)
		first.End()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if turn, _ := q.Take(ctx, urgent); turn != nil || first.IsHeld() {
			t.Error("there are too many places")
		}
	})
}
