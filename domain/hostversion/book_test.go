package hostversion_test

import (
	"errors"
	"testing"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/hostversion"
)

func TestParseKeepsMajorAndMinor(t *testing.T) {
	for version, want := range map[string]string{"9.2.11": "9.2", "7.4-3": "7.4", "10.0": "10.0", "9.10.1": "9.10", "9.0~beta": "9.0"} {
		if got, err := hostversion.Parse(version); err != nil || got.String() != want {
			t.Errorf("%s: got %s, %v; want %s", version, got, err, want)
		}
	}
	for _, version := range []string{"", "9", "9.", "nine.two", "-9.2"} {
		if got, err := hostversion.Parse(version); err == nil {
			t.Errorf("%q: got %s, want an error", version, got)
		}
	}
}

func TestEachReleaseIsRecordedOnce(t *testing.T) {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	book := func() *hostversion.Book { return hostversion.NewBook(store, clocktest.Clock{}) } // as after a restart
	see := func(minors ...int) hostversion.History {
		t.Helper()
		for _, minor := range minors {
			if err := book().See(t.Context(), hostversion.Release{9, minor}); err != nil {
				t.Fatal(err)
			}
		}
		h, err := book().Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	if see(2, 2).RehearsalDue() {
		t.Error("the first release counts as a change")
	}
	if _, err := book().Rehearse(t.Context(), hostversion.Release{9, 3}, "alice"); !errors.Is(err, hostversion.ErrNotSeen) {
		t.Errorf("a rehearsal before the upgrade: got %v", err)
	}
	// Upgraded and older nodes answer in turn.
	if h := see(3, 2, 3, 2); !h.RehearsalDue() || h.Newest.Release != "9.3" || h.Newest.Previous != "9.2" {
		t.Errorf("after the upgrade: got %+v", h)
	}
	if head, err := store.Head(t.Context(), hostversion.Stream); err != nil || head.Revision != 1 {
		t.Errorf("got revision %d, %v; want two events", head.Revision, err)
	}
	if h, err := book().Rehearse(t.Context(), hostversion.Release{9, 2}, "alice"); err != nil || !h.RehearsalDue() {
		t.Errorf("after a rehearsal on the old release: got %+v, %v", h, err)
	}
	if h, err := book().Rehearse(t.Context(), hostversion.Release{9, 3}, "alice"); err != nil || h.RehearsalDue() {
		t.Errorf("after a rehearsal on the new release: got %+v, %v", h, err)
	}
	if !see(4).RehearsalDue() {
		t.Error("the next upgrade suggests no rehearsal")
	}
}
