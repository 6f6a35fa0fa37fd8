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

	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/feature"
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

// currentMembers returns the members that the types of the released members have today. Without any, it returns those of all types.
func currentMembers(released []string) map[string]bool {
	types := map[string]any{"document": signedop.Document{}, "resolution": signedop.Resolution{}, "metadata": op.Metadata{}}
	for _, row := range catalog.Rows() {
		types[row.Type] = row.New()
	}
	now := make(map[string]bool)
	for typ, event := range types {
		if released == nil || hasType(released, typ) {
			members(now, typ, reflect.TypeOf(event), nil)
		}
	}
	return now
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

// The test compares the events with those of the first release. If it fails, the ledger gets
// something that the first release can't read: see docs/recipes.md, A new event, or a new
// member.
func TestNewMembersHaveFeatures(t *testing.T) {
	t.Parallel()
	first := releasedMembers(t, "1")
	now := currentMembers(first)
	for _, member := range first {
		if !now[member] {
			t.Errorf("%s: the first release wrote it, and it can't be read any more", member)
		}
	}
	// What has no feature of its own.
	apart := map[string]string{
		"OpLaunching.observed.users":                 "nothing is launched on such a target",
		"OpStarted.facts.storages_unclear":           "left out by Facts.ForRecord",
		"OpLaunching.facts.storages_unclear":         "left out by Facts.ForRecord",
		"document.expect.run":                        "found in OpStarted.envelope",
		"document.expect.run.started":                "as above",
		"document.expect.run.pid":                    "as above",
		"document.expect.uid":                        "found in OpStarted.envelope",
		"document.expect.rtime":                      "comes with the uid",
		"document.set_aside":                         "found in OpStarted.envelope",
		"document.at_once":                           "found in OpStarted.envelope",
		"document.signed_at":                         "found in OpStarted.envelope",
		"document.standing_order":                    "comes with OpStarted.standing",
		"document.after":                             "found in OpStarted.envelope",
		"document.params.destroy_unreferenced_disks": "comes with OpStarted.intent.params",
		"document.params.force_stop":                 "comes with OpStarted.intent.params",
		"document.params.start":                      "comes with OpStarted.intent.params",
		"document.params.allow_identity_mismatch":    "comes with OpStarted.intent.params",
		"document.params.sync_time_on_resume":        "comes with OpStarted.intent.params",
		"document.params.overrule_shutdown":          "comes with OpStarted.intent.params",
		"document.params.bwlimit":                    "as above",
		"document.params.guest_name":                 "as above",
		"document.params.memory":                     "as above",
		"document.params.cores":                      "as above",
		"document.params.sockets":                    "as above",
		"document.params.unprivileged":               "as above",
		"document.params.call":                       "as above",
		"document.params.caller":                     "as above",
		"document.params.form":                       "as above",
		"document.params.old":                        "as above",
		"PolicyLoaded.policy.benign.*.on.topics":     "no valid policy has it",
		"document.params.set_aside":                  "no document has it",
		"document.params.digest":                     "as above",
		"document.params.day":                        "as above",
		"document.params.autostart":                  "as above",
		"document.params.leave_protected":            "as above",
	}
	for _, member := range slices.Sorted(maps.Keys(now)) {
		typ, path, _ := strings.Cut(member, ".")
		has := len(feature.Of(typ, withMember(path))) > 0
		switch known := slices.Contains(first, member); {
		case known && has:
			t.Errorf("%s: the first release can read it, and it has a feature", member)
		case !known && !has && apart[member] == "":
			t.Errorf("%s: the first release can't read it, and domain/feature says nothing of it", member)
		}
	}
}

// withMember returns an event that has only the member at a path.
func withMember(path string) []byte {
	data := "1"
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		data = fmt.Sprintf("{%q:%s}", name, data)
	}
	return []byte(data)
}

// The second release reads more streams as strictly.
func TestNewMembersSinceSecondReleaseHaveFeatures(t *testing.T) {
	t.Parallel()
	second := releasedMembers(t, "2")
	now := currentMembers(second)
	for _, member := range second {
		if !now[member] {
			t.Errorf("%s: the second release wrote it, and it can't be read any more", member)
		}
	}
	for _, name := range []string{"set_aside", "digest", "day", "leave_protected", "autostart"} { // programs can't order classes with these
		delete(now, "ClientOrdered.intent.params."+name)
		delete(now, "ClientRefused.intent.params."+name)
	}
	for _, member := range slices.Sorted(maps.Keys(now)) {
		typ, path, _ := strings.Cut(member, ".")
		if !slices.Contains(second, member) && len(feature.Of(typ, withMember(path))) == 0 {
			t.Errorf("%s: the second release can't read it, and refuses all of its stream: see docs/recipes.md, A new event, or a new member",
				member)
		}
	}
}

// isAfterFourthRelease lists the older values of Since, so that a new one needs no edit.
func isAfterFourthRelease(f *feature.Feature) bool {
	return f.Since != "0.1.0" && f.Since != feature.AfterThirdRelease
}

// The third release reads all streams strictly, except those of guests that wait. testdata/released/3/members.txt has what it
// added to the lists before.
func TestNewMembersSinceThirdReleaseHaveFeatures(t *testing.T) {
	t.Parallel()
	third := releasedMembers(t, "1", "2", "3")
	now := currentMembers(third)
	for _, member := range third {
		if !now[member] {
			t.Errorf("%s: the third release wrote it, and it can't be read any more", member)
		}
		delete(now, member)
	}
	apart := []string{
		// comes with OpStarted.intent.params
		"document.params.start", "document.params.allow_identity_mismatch", "document.params.sync_time_on_resume",
		"document.params.bwlimit", "document.params.guest_name", "document.params.unprivileged", // come with OpStarted.intent.params
		"document.params.memory", "document.params.cores", "document.params.sockets", // as above
		"document.at_once", "document.signed_at", "document.expect.uid", "document.expect.rtime", // found in OpStarted.envelope
		"document.params.call", "document.params.caller", "document.params.form", "document.params.old", // as above
		// no valid policy has it
		"PolicyLoaded.policy.benign.*.on.topics",
		// only the desk orders that class
		"document.params.autostart", "ClientOrdered.intent.params.autostart", "ClientRefused.intent.params.autostart",
	}
	for _, member := range slices.Sorted(maps.Keys(now)) {
		typ, path, _ := strings.Cut(member, ".")
		isNewer := func(f *feature.Feature) bool {
			return f.Since == feature.AfterThirdRelease || isAfterFourthRelease(f)
		}
		if !slices.Contains(apart, member) && !slices.ContainsFunc(feature.Of(typ, withMember(path)), isNewer) {
			t.Errorf("%s: the third release can't read it, and no feature says so", member)
		}
	}
}

// The fourth release also reads the streams of guests strictly. testdata/released/4/members.txt has what it added.
func TestNewMembersSinceFourthReleaseHaveFeatures(t *testing.T) {
	t.Parallel()
	fourth := releasedMembers(t, "1", "2", "3", "4")
	now := currentMembers(fourth)
	for _, member := range fourth {
		if !now[member] {
			t.Errorf("%s: the fourth release wrote it, and it can't be read any more", member)
		}
		delete(now, member)
	}
	apart := []string{
		"document.params.allow_identity_mismatch", "document.params.sync_time_on_resume", // comes with OpStarted.intent.params
		"document.params.bwlimit", "document.params.guest_name", "document.params.unprivileged", // come with OpStarted.intent.params
		"document.params.memory", "document.params.cores", "document.params.sockets", // as above
		"document.expect.uid", "document.expect.rtime", // found in OpStarted.envelope
	}
	for _, member := range slices.Sorted(maps.Keys(now)) {
		typ, path, _ := strings.Cut(member, ".")
		if !slices.Contains(apart, member) && !slices.ContainsFunc(feature.Of(typ, withMember(path)), isAfterFourthRelease) {
			t.Errorf("%s: the fourth release can't read it, and no feature says so", member)
		}
	}
}

// The folder of the last release in testdata/released, and the Since of the features that it lacks.
const (
	lastRelease      = "20"
	afterLastRelease = feature.AfterTwentiethRelease
)

// The last release's list of members is complete. If that is missing, -update writes it.
func TestNewMembersSinceLastReleaseHaveFeatures(t *testing.T) {
	t.Parallel()
	if releases, _ := filepath.Glob(filepath.Join("testdata", "released", "[0-9]*")); strconv.Itoa(len(releases)) != lastRelease {
		t.Fatalf("there are %d releases: raise lastRelease and afterLastRelease", len(releases))
	}
	list := filepath.Join("testdata", "released", lastRelease, "members.txt")
	if _, err := os.Stat(list); err != nil {
		golden.Compare(t, list, strings.Join(slices.Sorted(maps.Keys(currentMembers(nil))), "\n")+"\n")
	}

	last := releasedMembers(t, lastRelease)
	now := currentMembers(last)
	for _, member := range last {
		if !now[member] {
			t.Errorf("%s: the last release wrote it, and it can't be read any more", member)
		}
		delete(now, member)
	}

	isNewer := func(f *feature.Feature) bool { return f.Since == afterLastRelease }
	for _, member := range slices.Sorted(maps.Keys(now)) {
		typ, path, _ := strings.Cut(member, ".")
		if !slices.ContainsFunc(feature.Of(typ, withMember(path)), isNewer) {
			t.Errorf("%s: the last release can't read it: add a feature to domain/feature whose Since is %q", member, afterLastRelease)
		}
	}
}

// Releases ignore unknown streams, but reject an unknown event in a stream that they know.
func TestNewEventTypesHaveFeatures(t *testing.T) {
	t.Parallel()
	var released []string
	for _, release := range []string{"1", "2", "3", "4", lastRelease} {
		released = append(released, releasedMembers(t, release)...)
		streams := make(map[string]bool)
		for _, row := range catalog.Rows() {
			streams[row.Stream] = streams[row.Stream] || hasType(released, row.Type)
		}
		for _, row := range catalog.Rows() {
			if streams[row.Stream] && !hasType(released, row.Type) && len(feature.Of(row.Type, []byte("{}"))) == 0 {
				t.Errorf("%s: release %s rejects it in the stream %s; give it its own stream, or add a feature to domain/feature",
					row.Type, release, row.Stream)
			}
		}
	}
}
