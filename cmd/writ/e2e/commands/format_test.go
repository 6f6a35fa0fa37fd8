//go:build slow || long

package commands

import (
	"encoding"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/golden"
)

// releasedMembers returns the members that these releases added to the ledger, such as OpStarted.nonce.
func releasedMembers(t *testing.T, releases ...string) []string {
	t.Helper()
	var all []string
	for _, release := range releases {
		all = append(all, strings.Fields(read(t, filepath.Join("testdata", "released", release, "members.txt")))...)
	}
	return all
}

func hasType(members []string, typ string) bool {
	return slices.ContainsFunc(members, func(member string) bool { return strings.HasPrefix(member, typ+".") })
}

// members names the members of an event, with * for the elements of lists and maps.
func members(into map[string]bool, path string, t reflect.Type, within []reflect.Type) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		if t.Kind() != reflect.Pointer && t.Elem().Kind() != reflect.Uint8 {
			path += ".*"
		}
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) || slices.Contains(within, t) {
		return
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-": // not on record
		case f.Anonymous && name == "":
			members(into, path, f.Type, append(within, t))
		case f.IsExported():
			into[path+"."+name] = true
			members(into, path+"."+name, f.Type, append(within, t))
		}
	}
}

// A ledgerFormat is what one version can write to a ledger.
type ledgerFormat struct {
	number  int
	streams []string // each type of event with its stream, such as "OpStarted in op-"
	members []string
}

func currentFormat() ledgerFormat {
	f := ledgerFormat{number: eventstore.Format}
	types := map[string]any{"document": signedop.Document{}, "resolution": signedop.Resolution{}, "metadata": op.Metadata{}}
	for _, row := range catalog.Rows() {
		types[row.Type] = row.New()
		f.streams = append(f.streams, row.Type+" in "+row.Stream)
	}
	slices.Sort(f.streams)

	all := make(map[string]bool)
	for typ, event := range types {
		members(all, typ, reflect.TypeOf(event), nil)
	}
	f.members = slices.Sorted(maps.Keys(all))
	return f
}

// lastReleasedFormat reads the last release's lists, which are complete. If one is missing, -update writes it.
func lastReleasedFormat(t *testing.T) ledgerFormat {
	t.Helper()
	releases, _ := filepath.Glob(filepath.Join("testdata", "released", "[0-9]*"))
	list := func(name string, current []string) []string {
		path := filepath.Join("testdata", "released", strconv.Itoa(len(releases)), name)
		if _, err := os.Stat(path); err != nil {
			golden.Compare(t, path, strings.Join(current, "\n")+"\n")
		}
		return strings.Split(strings.TrimSpace(read(t, path)), "\n")
	}

	now := currentFormat()
	lines := list("format.txt", append([]string{fmt.Sprintf("format %d", now.number)}, now.streams...))
	last := ledgerFormat{streams: lines[1:], members: list("members.txt", now.members)}
	if _, err := fmt.Sscanf(lines[0], "format %d", &last.number); err != nil {
		t.Fatalf("the first line of format.txt: %v", err)
	}
	return last
}

// lackedBy returns the events, streams and members of this format that another one doesn't have.
func (f ledgerFormat) lackedBy(other ledgerFormat) []string {
	known := make(map[string]bool)
	for _, name := range slices.Concat(other.streams, other.members) {
		known[name] = true
	}
	return slices.DeleteFunc(slices.Concat(f.streams, f.members), func(name string) bool { return known[name] })
}

// checkFollows returns an error unless this format has the right number after a release.
func (f ledgerFormat) checkFollows(released ledgerFormat) error {
	switch added := f.lackedBy(released); {
	case f.number < released.number || f.number > released.number+1:
		return fmt.Errorf("eventstore.Format is %d, and the last release has %d: raise it at most once for each release",
			f.number, released.number)
	case f.number == released.number && len(added) > 0:
		return fmt.Errorf("the last release also has format %d, but doesn't know %s: raise eventstore.Format to %d",
			f.number, strings.Join(added, ", "), f.number+1)
	}
	return nil
}

func TestFormatIsRaisedForAdditionsSinceLastRelease(t *testing.T) {
	t.Parallel()
	if err := currentFormat().checkFollows(lastReleasedFormat(t)); err != nil {
		t.Error(err)
	}
}

// The test above can't fail between a raise and its release. So this one pretends that today's format is released.
func TestAdditionAfterAReleaseNeedsTheNextFormat(t *testing.T) {
	t.Parallel()
	released := currentFormat()
	if err := currentFormat().checkFollows(released); err != nil {
		t.Errorf("without a change: %v", err)
	}

	for name, change := range map[string]func(*ledgerFormat){
		"OpPaused in op-":     func(f *ledgerFormat) { f.streams = append(f.streams, "OpPaused in op-") },
		"OpVoided in voids-":  func(f *ledgerFormat) { f.streams = append(f.streams, "OpVoided in voids-") },
		"OpStarted.new_field": func(f *ledgerFormat) { f.members = append(f.members, "OpStarted.new_field") },
	} {
		next := currentFormat()
		change(&next)
		if err := next.checkFollows(released); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s in the same format: got %v", name, err)
		}

		next.number++
		if err := next.checkFollows(released); err != nil {
			t.Errorf("%s in the next format: %v", name, err)
		}
	}
}

func TestEveryReleasedMemberCanStillBeRead(t *testing.T) {
	t.Parallel()
	released := lastReleasedFormat(t)
	lists, _ := filepath.Glob(filepath.Join("testdata", "released", "[0-9]*", "members.txt"))
	for _, list := range lists {
		released.members = append(released.members, strings.Fields(read(t, list))...)
	}

	lost := released.lackedBy(currentFormat())
	slices.Sort(lost)
	for _, name := range slices.Compact(lost) {
		t.Errorf("%s: a release wrote it, and it can't be read any more", name)
	}
}

// TestStandbyOnlyWritesFrozenRecords in internal/service is the other half of this test.
func TestFrozenRecordsKeepTheirMembers(t *testing.T) {
	t.Parallel()
	const lastOfFormat1 = "20"
	pinned := append(releasedMembers(t, lastOfFormat1), "NewerWritRequired.format", "NewerWritRequired.instance", "NewerWritRequired.at")

	for _, member := range currentFormat().members {
		typ, _, _ := strings.Cut(member, ".")
		isFrozen := typ == "metadata" || slices.Contains(servicetest.FrozenRecords, typ)
		if isFrozen && !slices.Contains(pinned, member) {
			t.Errorf("%s is new, but a standby writes that event while an older version leads: record the fact elsewhere", member)
		}
	}
}
