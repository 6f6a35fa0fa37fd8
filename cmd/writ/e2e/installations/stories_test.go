//go:build slow || long

package installations

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file compares each guest's story with what people did and what happened on the host.

type (
	story struct {
		Fate, Headline        string
		Names, Orders, Doubts []string
		Entries               []storyEntry
	}
	storyEntry struct {
		At             time.Time
		Kind, By, Text string
	}
	// A deed is something that a person or tool tried to do to a guest.
	deed struct {
		kind, by string
		worked   bool
	}
)

func (g *guest) did(kind, by string, worked bool) { g.deeds = append(g.deeds, deed{kind, by, worked}) }

func (d deed) isToldBy(e storyEntry) bool {
	return e.Kind == d.kind && strings.TrimSuffix(e.By, " (local)") == d.by
}

// judgeStories runs at the end of a history.
func (w *world) judgeStories() {
	if !w.leads {
		return
	}
	for _, g := range w.guests {
		var served, audited struct{ Guests []story }
		w.ask(&audited, fmt.Sprint("audit why --verify ", g.VMID))
		if !w.get(w.at, fmt.Sprint("/v1/stories?limit=500&guest=", g.VMID), &served) ||
			!reflect.DeepEqual(slices.Concat(served.Guests), slices.Concat(audited.Guests)) {
			w.breach("law 6, two stories", "about %s, the page gets %+v, and audit why says %+v", g, served, audited)
		}
		w.judgeQuickStory(g, audited.Guests)
		own := slices.DeleteFunc(audited.Guests, func(s story) bool { return !slices.ContainsFunc(s.Names, g.wasCalled) })
		for _, s := range own {
			w.judgeSearch(g, s)
		}
		w.detail("story of %s: %+v", g, own)
		switch {
		case len(own) == 0:
			w.judgeStory(g, story{Fate: "exists"})
		case len(own) == 1:
			w.judgeStory(g, own[0])
		case w.excused(otherGateway, slices.ContainsFunc(g.editedVia, func(in *instance) bool { return in != w.at })):
		case w.excused(lostChanges, len(g.editedVia) > 0 && len(w.rollbacks) > 0):
		case !w.excused(lostRecords, g.forgotten):
			w.breach("law 6, split story", "%s has several stories: %+v", g, own)
		}
	}
	w.judgeActivity()
}

// judgeQuickStory compares the answer from the service's view and an excerpt with that of a whole audit.
func (w *world) judgeQuickStory(g *guest, audited []story) {
	var quick struct {
		Guests []story
		Note   string
	}
	w.ask(&quick, "audit why "+g.names[0])
	named := slices.DeleteFunc(slices.Clone(audited), func(s story) bool { return !slices.Contains(s.Names, g.names[0]) })
	if len(named) > 0 && (quick.Note == "" || !reflect.DeepEqual(quick.Guests, named)) {
		w.breach("law 6, two stories", "about %s, audit why says %+v, and with --verify %+v", g, quick, named)
	}
}

func (g *guest) wasCalled(name string) bool { return slices.Contains(g.names, name) }

func (w *world) judgeStory(g *guest, s story) {
	if slices.ContainsFunc(w.guests, func(other *guest) bool { return other != g && slices.ContainsFunc(s.Names, other.wasCalled) }) {
		if len(s.Doubts) == 0 {
			w.breach("law 6, mixed story", "the story of %s includes another guest, and has no doubt: %+v", g, s)
		}
		return
	}
	for _, e := range s.Entries {
		isDeed := e.By != "" && slices.Contains([]string{"requested", "approved", "kept"}, e.Kind)
		if isDeed && !slices.ContainsFunc(g.deeds, func(d deed) bool { return d.isToldBy(e) }) {
			w.breach("law 6, wrong person", "the story of %s says %q, but people did %v", g, e.Text, g.deeds)
		}
	}
	for _, d := range g.deeds {
		if d.worked && !slices.ContainsFunc(s.Entries, d.isToldBy) && !w.excused(lostRecords, g.forgotten) {
			w.breach("law 6, untold deed", "the story of %s lacks %v: %+v", g, d, s)
		}
	}
	if fates := w.fatesOf(g); !slices.Contains(fates, s.Fate) {
		w.breach("law 6, wrong fate", "%s is one of %v, but its story says: %s", g, fates, s.Headline)
	}
}

// fatesOf returns the fates that a true story can have.
func (w *world) fatesOf(g *guest) []string {
	alive := []string{"exists", "waiting", "kept", "unknown"}
	switch isGone := !g.goneAt.IsZero(); {
	case g.lostOnNode: // without a task, and the next guest took its number at once
		return append(alive, "missing", "destroyed-outside")
	case isGone && w.excused(lostRecords, g.forgotten):
		return append(alive, "missing", "destroyed")
	case isGone && (time.Since(g.goneAt) < time.Minute || w.excused(troubledCluster, !w.healthy()) || g.touched == failedDestroy):
		return []string{"destroyed", "unknown"}
	case isGone:
		return []string{"destroyed"}
	case g.waits():
		return []string{"waiting"}
	case g.inBin(), !g.orderedAt.IsZero(), w.excused(lostRecords, g.forgotten):
		return alive
	case !g.keptAt.IsZero():
		return []string{"kept"}
	}
	return []string{"exists"}
}

// The guest gets a new name and identity in the time that the restored ledger has lost.
func TestStoryDoubtsThatGuestIsGoneAfterRestore(t *testing.T) {
	check(t, parseHistory(t, "1 remove:356546 snapshot:170379 keep:673142 change:512241 roll-back:350156 accept:541421"), false)
}
