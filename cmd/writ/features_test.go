package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

// firstEvents are the events that the first release knew, and the document in an OpStarted.
// testdata/released/1/members.txt has all that they held there: members, over its own types.
func firstEvents() map[string]any {
	return map[string]any{
		op.TypeStarted: op.Started{}, op.TypeLaunching: op.Launching{}, op.TypeTaskRunning: op.TaskRunning{},
		op.TypeSucceeded: op.Succeeded{}, op.TypeFailed: op.Failed{}, op.TypeVoided: op.Voided{},
		op.TypeRefused: op.Refused{}, op.TypeRefusalsCounted: op.RefusalsCounted{}, op.TypeContested: op.Contested{},
		op.TypeUPIDAdopted: op.UPIDAdopted{}, op.TypeTookOver: op.TookOver{}, op.TypeAlive: op.Alive{},
		op.TypeRollbackAccepted: op.RollbackAccepted{}, op.TypeStoreClosed: op.StoreClosed{}, gate.TypeLoaded: gate.Loaded{},
		"document": signedop.Document{}, "resolution": signedop.Resolution{}, "metadata": op.Metadata{},
	}
}

// members names the members of an event, with * for the elements of lists and maps.
func members(into map[string]bool, path string, t reflect.Type, within []reflect.Type) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		if t.Kind() != reflect.Pointer && t.Elem().Kind() != reflect.Uint8 {
			path += ".*"
		}
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.Name() == "Time" || slices.Contains(within, t) {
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
// something that the first release can't read: see docs/architecture.md, A new event, or a new
// member.
func TestNewMembersHaveFeatures(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile(filepath.Join("testdata", "released", "1", "members.txt"))
	must(t, err)
	first := strings.Fields(string(list))
	now := make(map[string]bool)
	for typ, event := range firstEvents() {
		members(now, typ, reflect.TypeOf(event), nil)
	}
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
		"document.set_aside":                         "found in OpStarted.envelope",
		"document.at_once":                           "found in OpStarted.envelope",
		"document.signed_at":                         "found in OpStarted.envelope",
		"document.standing_order":                    "comes with OpStarted.standing",
		"document.after":                             "found in OpStarted.envelope",
		"document.params.destroy_unreferenced_disks": "comes with OpStarted.intent.params",
		"document.params.force_stop":                 "comes with OpStarted.intent.params",
		"document.params.start":                      "comes with OpStarted.intent.params",
		"document.params.overrule_shutdown":          "comes with OpStarted.intent.params",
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

// laterEvents are those that came after the first release, in streams that it leaves alone.
// testdata/released/2/members.txt has all that they held when the second one was released.
func laterEvents(t *testing.T) map[string]any {
	t.Helper()
	all := map[string]any{
		op.TypeFenced: op.Fenced{}, op.TypeFenceReleased: op.FenceReleased{}, feature.TypeUsed: feature.Used{},
		signin.TypeSignedIn: signin.SignedIn{}, signin.TypeSignedOut: signin.SignedOut{},
	}
	for _, typ := range notice.Types() {
		all[typ] = notice.Handled{}
	}
	add := func(typ string, event any, err error) {
		if all[typ] = event; err != nil {
			t.Fatal(err)
		}
	}
	for _, typ := range request.EventTypes() {
		e, err := request.Decode(typ, []byte("{}"))
		add(typ, e, err)
	}
	for _, typ := range standing.EventTypes() {
		e, err := standing.Decode(typ, []byte("{}"))
		add(typ, e, err)
	}
	for _, typ := range client.EventTypes() {
		e, err := client.Decode(typ, []byte("{}"))
		add(typ, e, err)
	}
	return all
}

// The second release reads more streams as strictly.
func TestNewMembersSinceSecondReleaseHaveFeatures(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile(filepath.Join("testdata", "released", "2", "members.txt"))
	must(t, err)
	second := strings.Fields(string(list))
	// New types whose streams are new as well: the second release leaves them alone.
	apart := map[string]string{client.TypeOwns: client.OwnsPrefix, client.TypeProtected: client.ProtectedPrefix, client.TypeMoved: client.MovedPrefix}
	now := make(map[string]bool)
	for typ, event := range laterEvents(t) {
		if apart[typ] == "" {
			members(now, typ, reflect.TypeOf(event), nil)
		}
	}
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
			t.Errorf("%s: the second release can't read it, and refuses all of its stream: see docs/architecture.md, A new event, or a new member", member)
		}
	}
}

// The third release reads all streams strictly, except those of guests that wait. testdata/released/3/members.txt has what it
// added to the lists before.
func TestNewMembersSinceThirdReleaseHaveFeatures(t *testing.T) {
	t.Parallel()
	var third []string
	for _, release := range []string{"1", "2", "3"} {
		third = append(third, strings.Fields(read(t, filepath.Join("testdata", "released", release, "members.txt")))...)
	}
	events := map[string]any{
		op.TypeSetAside: op.SetAside{}, bin.TypeStayedOff: bin.StayedOff{}, op.TypeVolumesSeen: op.VolumesSeen{}, settlement.TypeSigned: settlement.Signed{},
		notice.TypeAlarm: notice.RaisedAlarm{}, outside.TypeDestroyed: outside.Destroyed{}, outside.TypeTasksRead: outside.TasksRead{},
	}
	maps.Copy(events, firstEvents())
	maps.Copy(events, laterEvents(t))
	delete(events, client.TypeProtected) // these two have streams that it ignores
	delete(events, client.TypeMoved)
	now := make(map[string]bool)
	for typ, event := range events {
		members(now, typ, reflect.TypeOf(event), nil)
	}
	for _, member := range third {
		if !now[member] {
			t.Errorf("%s: the third release wrote it, and it can't be read any more", member)
		}
		delete(now, member)
	}
	apart := []string{
		"document.at_once", "document.signed_at", // found in OpStarted.envelope
		"document.params.start",                                                                         // comes with OpStarted.intent.params
		"document.params.call", "document.params.caller", "document.params.form", "document.params.old", // as above
		"PolicyLoaded.policy.benign.*.on.topics",                                                                      // no valid policy has it
		"document.params.autostart", "ClientOrdered.intent.params.autostart", "ClientRefused.intent.params.autostart", // only the desk orders that class
	}
	for _, member := range slices.Sorted(maps.Keys(now)) {
		typ, path, _ := strings.Cut(member, ".")
		isNewer := func(f *feature.Feature) bool { return f.Since == feature.AfterThirdRelease }
		if !slices.Contains(apart, member) && !slices.ContainsFunc(feature.Of(typ, withMember(path)), isNewer) {
			t.Errorf("%s: the third release can't read it, and no feature says so", member)
		}
	}
}

// The first release only ignores unknown streams.
func TestNewEventTypesHaveFeatures(t *testing.T) {
	t.Parallel()
	ownStreams := slices.Concat(request.EventTypes(), standing.EventTypes(), client.EventTypes(), signin.EventTypes(), bin.EventTypes(), bin.WaitEventTypes(), outside.EventTypes(), notice.Types(), []string{feature.TypeUsed, op.TypeVolumesSeen, settlement.TypeSigned, seal.TypeSealed, notice.TypeAlarm})
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "upgrade.md"))
	must(t, err)
	for _, f := range feature.All() {
		if !op.Class(f.Name).Known() && !strings.Contains(string(page), "`"+f.Name+"`") { // it speaks of newer classes as one
			t.Errorf("docs/upgrade.md does not say when %s is on record", f.Name)
		}
	}
	first := firstEvents()
	for _, typ := range record.EventTypes() {
		if first[typ] == nil && !slices.Contains(ownStreams, typ) && len(feature.Of(typ, []byte("{}"))) == 0 {
			t.Errorf("%s: the first release can't read it, and domain/feature says nothing of it", typ)
		}
	}
}
