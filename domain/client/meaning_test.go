package client_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

const ledgerID = "3f9c2ab41d6e4a70"

var start = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// A story is what happened to a client, an hour apart.
type story struct {
	t   *testing.T
	h   *client.History
	now time.Time
}

func tell(t *testing.T, events ...client.Event) *story {
	t.Helper()
	s := &story{t: t, h: client.NewHistory("terraform"), now: start}
	for _, e := range events {
		s.then(e)
	}
	return s
}

func (s *story) then(e client.Event) {
	s.t.Helper()
	s.now = s.now.Add(time.Hour)
	h := client.Header{Client: "terraform", Agent: "lab", Instance: "i-1", At: s.now}
	switch e := e.(type) {
	case *client.MadeGuest:
		e.Header = h
	case *client.SawGuests:
		e.Header = h
	case *client.FoundTaken:
		e.Header = h
	case *client.Disguised:
		e.Header = h
	}
	data, err := op.Marshal(e)
	if err != nil {
		s.t.Fatal(err)
	}
	if err := s.h.Follow(op.Record{Type: e.Type(), Data: data}); err != nil {
		s.t.Fatal(err)
	}
}

func vm(name, uuid string) client.Guest {
	return client.Guest{Type: op.QEMU, VMID: 911, Name: name, SMBIOSUUID: uuid}
}

func ct(name string, macs ...string) client.Guest {
	return client.Guest{Type: op.LXC, VMID: 911, Name: name, MACs: macs}
}

func made(g client.Guest) client.Event { return &client.MadeGuest{Guest: g, Node: "pve1"} }
func saw(g client.Guest) client.Event  { return &client.SawGuests{Guests: []client.Guest{g}} }
func taken() client.Event              { return &client.FoundTaken{VMID: 911} }

func TestJudge(t *testing.T) {
	web, db := vm("web", "aaaa"), vm("db", "bbbb")
	for name, tt := range map[string]struct {
		events []client.Event
		found  client.Guest
		want   client.Verdict
		own    bool
		says   string
	}{
		"its own":                              {[]client.Event{made(web)}, web, client.Means, true, "created this guest"},
		"its own, renamed":                     {[]client.Event{made(web)}, vm("www", "aaaa"), client.Means, true, ""},
		"another one in the place of its own":  {[]client.Event{made(web)}, db, client.Wrong, false, "made web (UUID aaaa) there"},
		"the same, though it was shown it":     {[]client.Event{made(web), saw(db)}, db, client.Wrong, false, ""},
		"another one of the same name":         {[]client.Event{made(web)}, vm("web", "bbbb"), client.Wrong, false, ""},
		"the last one that it made":            {[]client.Event{made(web), made(db)}, db, client.Means, true, ""},
		"one that it made before":              {[]client.Event{made(web), made(db)}, web, client.Wrong, false, ""},
		"shown":                                {[]client.Event{saw(web)}, web, client.Means, false, "didn't create"},
		"shown after another one":              {[]client.Event{saw(web), saw(db)}, db, client.Wrong, false, ""},
		"shown in a list":                      {[]client.Event{saw(vm("web", ""))}, web, client.Means, false, ""},
		"listed under another name, then read": {[]client.Event{saw(vm("old", "")), saw(web)}, web, client.Unproven, false, "renamed or replaced"},
		"listed under another name":            {[]client.Event{saw(vm("old", ""))}, web, client.Wrong, false, ""},
		"never shown":                          {nil, web, client.Unproven, false, "has never looked"},
		"met when it wanted the number":        {[]client.Event{saw(web), taken()}, web, client.Unproven, false, "taken"},
		"taken by its own":                     {[]client.Event{made(web), taken()}, web, client.Means, true, ""},
		"taken in the place of its own":        {[]client.Event{made(web), taken()}, db, client.Unproven, false, "taken"},
		"made after it was taken":              {[]client.Event{taken(), made(web)}, web, client.Means, true, ""},
		"disguised as its own": {
			[]client.Event{made(web), &client.Disguised{VMID: 911}}, web, client.Unproven, false, "another identity",
		},
		"a container in the place of a VM": {[]client.Event{made(web)}, ct("web", "AA"), client.Wrong, false, ""},
		"its container":                    {[]client.Event{made(ct("web", "AA"))}, ct("web", "AA", "BB"), client.Means, true, ""},
		"another container":                {[]client.Event{made(ct("web", "AA"))}, ct("db", "BB"), client.Wrong, false, ""},
		"a container that was made again":  {[]client.Event{made(ct("web", "AA"))}, ct("web", "BB"), client.Unproven, false, ""},
		"a container without a network":    {[]client.Event{made(ct("web"))}, ct("web"), client.Unproven, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := tell(t, tt.events...)
			got := s.h.Judge(tt.found, s.now)
			if got.Verdict != tt.want || (got.Own != nil) != tt.own || !strings.Contains(got.Why, tt.says) {
				t.Errorf("got %+v, want verdict %d, own %t, %q", got, tt.want, tt.own, tt.says)
			}
		})
	}
}

// A client that was shown a number's new guest for long enough means that one.
func TestJudgeForgetsAfterMemory(t *testing.T) {
	web, db := vm("web", "aaaa"), vm("db", "bbbb")
	for name, first := range map[string]client.Event{"made": made(web), "shown": saw(web)} {
		s := tell(t, first)
		s.now = s.now.Add(10 * client.Memory)
		if got := s.h.Judge(web, s.now); got.Verdict != client.Means {
			t.Errorf("%s: the guest is forgotten though there was no other: %+v", name, got)
		}
		s.then(saw(db))
		if got := s.h.Judge(db, s.now.Add(client.Memory)); got.Verdict != client.Wrong {
			t.Errorf("%s: got %+v too early", name, got)
		}
		if got := s.h.Judge(db, s.now.Add(client.Memory+time.Second)); got.Verdict != client.Means || got.Own != nil {
			t.Errorf("%s: got %+v after %s", name, got, client.Memory)
		}
	}
}

// Older versions did not record when a client began to make a guest.
func TestBegunInRecordsOfOlderVersions(t *testing.T) {
	web, db := vm("web", "aaaa"), vm("db", "bbbb")
	made := func(g client.Guest) client.Event { return &client.MadeGuest{Guest: g, Node: "pve1", UPID: g.Name} }
	for name, tt := range map[string]struct {
		events []client.Event
		again  bool
	}{
		"the first guest":                    {[]client.Event{made(web)}, false},
		"listed before its task had ended":   {[]client.Event{saw(vm("web", "")), made(web)}, false},
		"the second guest":                   {[]client.Event{made(web), made(db)}, true},
		"in the place of one that was shown": {[]client.Event{saw(web), made(db)}, true},
	} {
		s := tell(t, tt.events...)
		if begun, before := s.h.Begun(911); !before.IsZero() != tt.again || (tt.again && !begun.Equal(s.now)) {
			t.Errorf("%s: begun at %s, after a use since %s", name, begun, before)
		}
	}
}
