package audit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// guestStreamsOf returns the streams of the guest or volume that a story's op is about.
func guestStreamsOf(events []eventstore.Recorded) []string {
	for _, e := range events {
		if t := targetIn(&e); t.Owner() != 0 {
			return slices.Compact([]string{bin.StreamOf(t), bin.GuestStream(t.Owner())})
		}
	}
	return nil
}

// targetIn returns the target in the first event of a request or an attempt.
func targetIn(e *eventstore.Recorded) op.Target {
	if s := new(op.Started); e.Type == op.TypeStarted && op.Unmarshal(e.Data, s) == nil {
		return s.Intent.Target
	}
	if made := new(request.Made); e.Type == request.TypeMade && op.Unmarshal(e.Data, made) == nil {
		h, _ := request.History{}.Apply(made)
		return h.Order.Target
	}
	return op.Target{}
}

// dropOtherGuests removes the streams of guests that a story isn't about.
func dropOtherGuests(events []eventstore.Recorded) []eventstore.Recorded {
	own := guestStreamsOf(events)
	return slices.DeleteFunc(events, func(e eventstore.Recorded) bool {
		return strings.HasPrefix(string(e.Stream), bin.StreamPrefix) && !slices.Contains(own, string(e.Stream))
	})
}

// guestSteps describes the wait in which a request was its guest's order, and every keep of the guest. It also returns how
// the wait stands; empty if there is none.
func guestSteps(events []eventstore.Recorded, given string) (steps []Step, headline string) {
	for _, stream := range guestStreamsOf(events) {
		var wait []Step
		g, own := bin.New(stream), false
		flush := func() {
			steps = append(steps, slices.DeleteFunc(wait, func(s Step) bool { return !own && s.Event != bin.TypeKept })...)
			wait, own = nil, false
		}

		for i := range events {
			e := &events[i]
			if string(e.Stream) != stream {
				continue
			}

			ev, err := bin.Decode(e.Type, e.Data)
			if err == nil {
				g.Events = uint64(e.Revision) // an excerpt omits earlier waits
				g, err = g.Apply(ev)
			}
			if err != nil {
				break // a finding reports the damage
			}

			switch {
			case e.Type == bin.TypeOrdered:
				flush()
			case e.Type == bin.TypeUnchanged && wait[len(wait)-1].Event == e.Type:
				wait = wait[:len(wait)-1] // show only the newest of the daily checks
			}
			wait = append(wait, otherStreamStep(e, ev.Head().At, HideNonces(stepWords(g, ev, events[i:]))))

			own = own || strings.HasPrefix(string(g.Request), given)
			if own {
				headline = SafeLine(g.Name() + " " + guestStates[g.State])
			}
			if own && e.Type == bin.TypeDestroyed && strings.HasPrefix(string(g.Request), given) {
				headline = "" // the op's own headline says so
			}
		}
		flush()
	}
	return steps, headline
}

var guestStates = map[bin.State]string{
	bin.StateEntering: "is about to wait for its day", bin.StateWaiting: "is waiting for its day", bin.StateDue: "has reached its day",
	bin.StateDestroying: "was released for its operation", bin.StateStranded: "stays until people decide",
	bin.StateLeaving: "was kept, and still has its marks", bin.StateKept: "was kept", bin.StateGone: "no longer waits",
}

// stepWords is guestWords, unless the later events show that a keep came too late.
func stepWords(g bin.Guest, ev bin.Event, later []eventstore.Recorded) string {
	keep, isKeep := ev.(*bin.Kept)
	if !isKeep || g.State != bin.StateLeaving {
		return guestWords(g, ev)
	}

	end := slices.IndexFunc(later, func(e eventstore.Recorded) bool {
		return string(e.Stream) == g.Stream && (e.Type == bin.TypeMarksRemoved || e.Type == bin.TypeVanished)
	})
	if end < 0 || later[end].Type != bin.TypeVanished {
		return guestWords(g, ev)
	}
	return fmt.Sprintf("%s: %s.", request.TriedToKeep(bin.CallerOrNone(keep.By), g.Name()), keep.Reason)
}

// guestWords describes the event that has led to a guest's state.
func guestWords(g bin.Guest, ev bin.Event) string {
	name := g.Name()
	switch e := ev.(type) {
	case *bin.Ordered:
		if e.SetAside != "" {
			return fmt.Sprintf("Request %s ordered %s into the recycle bin.", e.Request.Short(), name)
		}
		return fmt.Sprintf("Request %s made %s wait until %s.", e.Request.Short(), name, stamp(e.NotBefore))
	case *bin.Replaced:
		if e.AtOnce {
			return fmt.Sprintf("Request %s replaced the order of %s, to destroy it at once.", e.Request.Short(), name)
		}
		return fmt.Sprintf("Request %s replaced the order of %s.", e.Request.Short(), name)
	case *bin.Began:
		return fmt.Sprintf("The wait of %s began; its day is %s.", name, stamp(e.Day))
	case *bin.Unchanged:
		return fmt.Sprintf("A check found %s unchanged since its wait began.", name)
	case *bin.DayCame:
		return fmt.Sprintf("The day of %s came.", name)
	case *bin.DayMoved:
		return fmt.Sprintf("People got more time to keep %s: %s.", name, e.Reason)
	case *bin.Stranded:
		return fmt.Sprintf("The order of %s can't run any more: %s.", name, e.Reason)
	case *bin.Released:
		return fmt.Sprintf("A last check found %s unchanged, so its order was released.", name)
	case *bin.Interrupted:
		return fmt.Sprintf("The order of %s is due again: %s.", name, e.Reason)
	case *bin.Failed:
		return fmt.Sprintf("The order of %s has failed: %s.", name, e.Reason)
	case *bin.Destroyed:
		return fmt.Sprintf("The order of %s was carried out.", name)
	case *bin.Kept:
		name = e.GuestName(name)
		if !bin.IsCaller(e.By) {
			return fmt.Sprintf("The service kept %s, which bars every earlier writ: %s.", name, e.Reason)
		}
		return fmt.Sprintf("%s kept %s, which bars every earlier writ: %s.", e.By, name, e.Reason)
	case *bin.KeepCarried:
		return fmt.Sprintf("The keep of %s was carried over: %s.", name, e.Text())
	case *bin.DetachBegan:
		return fmt.Sprintf("The protection of %s was lifted, so that %s could detach %s.", name, e.By, strings.Join(e.Volumes, ", "))
	case *bin.DetachEnded:
		if e.Config == "" {
			return fmt.Sprintf("The detach from %s ended without the expected change.", name)
		}
		return fmt.Sprintf("The volumes were detached from %s, which doesn't count as a change.", name)
	case *bin.MarksRemoved:
		if e.Protected {
			return fmt.Sprintf("The wait of %s ended, and it stayed protected.", name)
		}
		return fmt.Sprintf("The wait of %s ended, and no marks remain.", name)
	}
	return fmt.Sprintf("The wait of %s ended, because it no longer exists.", name)
}
