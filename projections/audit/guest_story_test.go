package audit_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

func TestStoriesFollowTheIdentityOfGuests(t *testing.T) {
	type facts = []audit.GuestFact
	guest := op.Guest{Type: op.QEMU, VMID: 105}
	target := op.Target{Guest: &guest}
	minute := func(n int) time.Time { return time.Date(2026, 11, 23, 9, n, 0, 0, time.UTC) }
	seen := func(typ, name, uuid string) audit.GuestFact {
		return audit.GuestFact{
			Type: typ, Order: nonce(name + uuid), Name: name, By: "alice", Intent: &op.Intent{Class: op.GuestDestroy, Target: target},
			Identity: &op.Identity{Guest: guest, Name: name, SMBIOSUUID: uuid},
		}
	}
	asked := func(name, uuid string) audit.GuestFact { return seen(request.TypeMade, name, uuid) }
	db, launched := asked("db", "1"), seen(op.TypeLaunching, "db", "1")
	then := func(typ string) audit.GuestFact { return audit.GuestFact{Type: typ, Order: db.Order} }
	lost := func(upid string, at int) audit.GuestFact {
		return audit.GuestFact{
			Type: outside.TypeDestroyed, Outside: &outside.Destroyed{Target: target, Name: "db", UPID: upid, Time: minute(at).Add(time.Second)},
		}
	}
	carried := audit.GuestFact{Type: bin.TypeKeepCarried, Identity: &op.Identity{SMBIOSUUID: "2"}}
	restored := audit.GuestFact{Type: op.TypeRollbackAccepted}
	noEffect := audit.GuestFact{Type: op.TypeFailed, Order: db.Order, Effect: op.EffectNone, Attempt: "first"}
	staleFile := seen(op.TypeStarted, "db", "1")
	staleFile.Name = "pay"
	for name, c := range map[string]struct {
		facts facts // one a minute
		want  string
	}{
		"renamed":                    {facts{db, asked("pay", "1")}, "[db pay] exists"},
		"renamed, or another":        {facts{asked("db", ""), asked("pay", "")}, "[db pay] exists?"},
		"replaced unnoticed":         {facts{db, asked("db", "2")}, "[db] missing [db] exists"},
		"destroyed, and restored":    {facts{db, launched, then(op.TypeSucceeded), asked("pay", "1")}, "[db] destroyed [pay] exists"},
		"kept, and given a UUID":     {facts{db, then(bin.TypeKept), carried, asked("db", "2")}, "[db] kept"},
		"replaced after that":        {facts{db, then(bin.TypeKept), carried, asked("db", "3")}, "[db] missing [db] exists"},
		"in flight":                  {facts{db, launched}, "[db] unknown"},
		"only destroyed outside":     {facts{lost("task", 0)}, "[db] destroyed-outside"},
		"kept, then destroyed":       {facts{db, then(bin.TypeKept), lost("task", 1)}, "[db] destroyed-outside"},
		"destroyed, then kept":       {facts{db, lost("task", 0), then(bin.TypeKept)}, "[db] destroyed-outside"},
		"vanished, then explained":   {facts{db, then(bin.TypeVanished), lost("task", 0)}, "[db] destroyed-outside"},
		"noticed after the next one": {facts{db, asked("db", "2"), lost("task", 0)}, "[db] destroyed-outside [db] exists"},
		"unknown before the next":    {facts{asked("pay", "2"), lost("task", -1)}, "[db] destroyed-outside [pay] exists"},
		"missing, and back":          {facts{db, lost("", 0), asked("pay", "1")}, "[db pay] exists?"},
		"a file for an earlier one":  {facts{asked("pay", "2"), staleFile}, "[db] missing [pay] exists"},
		"vanished after a restore":   {facts{db, restored, then(bin.TypeVanished)}, "[db] unknown?"},
		"seen since that restore":    {facts{db, restored, asked("pay", "1"), then(bin.TypeVanished)}, "[db pay] missing?"},
		"changed in the lost time":   {facts{db, restored, then(bin.TypeVanished), asked("pay", "2")}, "[db pay] exists??"},
		"called late":                {facts{db, launched, noEffect, {Type: op.TypeContested, Attempt: "first"}}, "[db] unknown"},
		"another op called late":     {facts{db, launched, noEffect, {Type: op.TypeContested, Attempt: "other"}}, "[db] exists"},
		"an older ledger":            {facts{db, {Type: op.TypeRollbackAccepted}}, "[db] unknown?"},
	} {
		record := audit.NewGuestRecord("105")
		for i, f := range c.facts {
			f.VMID, f.At = 105, minute(i)
			record.Add(f)
		}
		if got := outlineOf(record); got != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

// outlineOf returns the names and the fate of each story, and a question mark for each doubt.
func outlineOf(record *audit.GuestRecord) string {
	var all []string
	for _, s := range record.Stories() {
		all = append(all, fmt.Sprintf("%v %s%s", s.Names, s.Fate, strings.Repeat("?", len(s.Doubts))))
	}
	return strings.Join(all, " ")
}

func TestStoryDoubtsAChangeUnderAnUnexplainedName(t *testing.T) {
	guest := op.Guest{Type: op.QEMU, VMID: 105}
	// "db=1" is a request for db, with the UUID 1. "db" is a change to db, and "db>pay" renames it.
	for steps, want := range map[string]string{
		"db=1 db":                 "[db] exists",
		"db=1 db>pay pay":         "[db pay] exists",
		"db=1 pay pay=1":          "[db pay] exists",
		"db db>pay pay>web web=1": "[web db pay] exists",
		"db=1 pay pay=2":          "[db] missing [pay] exists",
		"db=1 pay pay":            "[db pay] exists?",
		"db=1 pay>web":            "[db pay web] exists?",
		"db=1 pay>web web=2":      "[db web pay] exists?",
		"db pay":                  "[db pay] exists?",
		"db pay=1":                "[pay db] exists?",
		"db pay>web web=1":        "[web db pay] exists?",
	} {
		record := audit.NewGuestRecord("105")
		for i, step := range strings.Fields(steps) {
			at := time.Date(2026, 11, 23, 9, i, 0, 0, time.UTC)
			if name, uuid, isRequest := strings.Cut(step, "="); isRequest {
				record.Add(audit.GuestFact{
					Type: request.TypeMade, VMID: 105, At: at, Order: nonce(step), Name: name,
					Intent:   &op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &guest}},
					Identity: &op.Identity{Guest: guest, Name: name, SMBIOSUUID: uuid},
				})
				continue
			}
			name, next, renames := strings.Cut(step, ">")
			call := change.Call{Method: "PUT", Path: "/nodes/pve1/qemu/105/config", Name: name}
			if renames {
				call.Params = []change.Param{{Name: "name", Value: &next}}
			}
			record.AddChange(change.Change{At: at, Call: call, Outcome: change.Done})
		}
		if got := outlineOf(record); got != want {
			t.Errorf("%s: got %s, want %s", steps, got, want)
		}
	}
}

// The command gets the service's stories as JSON.
func TestStoriesReadTheSameAfterJSON(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.story("one", 105).done()
	r.story("another with its name", 106).done()
	record := audit.NewGuestRecord("web-3")
	if err := record.Read(t.Context(), audit.NewStoreReader(r.memory)); err != nil {
		t.Fatal(err)
	}
	told := record.Stories()
	var received []*audit.GuestStory
	var got, want strings.Builder
	data, err := op.Marshal(told)
	err = errors.Join(err, op.Unmarshal(data, &received))
	err = errors.Join(err, audit.WriteNewestStories(&want, "web-3", told, 2), audit.WriteNewestStories(&got, "web-3", received, 2))
	if err != nil || len(told) != 2 || got.String() != want.String() {
		t.Errorf("got %v and\n%swant two stories:\n%s", err, &got, &want)
	}
}

func TestStoryTellsRestoredKeepOnce(t *testing.T) {
	guest := op.Guest{Type: op.QEMU, VMID: 105}
	asked := audit.GuestFact{
		Type: request.TypeMade, Order: nonce("db"), Name: "db", Identity: &op.Identity{Guest: guest, Name: "db"},
		Intent: &op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &guest}},
	}
	began := audit.GuestFact{Type: bin.TypeBegan, Order: asked.Order, InBin: true}
	carried := audit.GuestFact{Type: bin.TypeKeepCarried, Name: "db"}
	stranded := audit.GuestFact{Type: bin.TypeStranded, Order: asked.Order}
	byService := audit.GuestFact{Type: bin.TypeKept, Order: asked.Order}
	byAlice := audit.GuestFact{Type: bin.TypeKept, Order: asked.Order, By: "alice"}

	for name, c := range map[string]struct {
		facts []audit.GuestFact
		want  int
	}{
		"every sign of one keep": {[]audit.GuestFact{asked, began, carried, carried, stranded, byService}, 1},
		"a person's later keep":  {[]audit.GuestFact{asked, began, carried, stranded, byAlice}, 2},
		"a keep of a later wait": {[]audit.GuestFact{asked, carried, began, byService}, 2},
	} {
		record := audit.NewGuestRecord("105")
		for i, f := range c.facts {
			f.VMID, f.At = 105, time.Date(2026, 11, 23, 9, i, 0, 0, time.UTC)
			record.Add(f)
		}

		story, keeps := record.Stories()[0], 0
		for _, e := range story.Entries {
			if e.Kind == "kept" {
				keeps++
			}
		}
		if keeps != c.want || story.Fate != audit.FateKept {
			t.Errorf("%s: got %d keeps and the fate %s, want %d and a kept guest", name, keeps, story.Fate, c.want)
		}
	}
}
