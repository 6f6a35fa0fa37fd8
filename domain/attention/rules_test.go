package attention_test

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

var now = time.Date(2027, 1, 25, 0, 0, 0, 0, time.UTC)

// wantEntries checks that each entry has its text, and a remedy.
func wantEntries(t *testing.T, got []attention.Entry, texts ...string) {
	t.Helper()
	if !slices.EqualFunc(got, texts, func(e attention.Entry, text string) bool { return strings.Contains(e.Text, text) && e.Remedy != "" }) {
		t.Errorf("got %+v, want %q", got, texts)
	}
}

func TestOverdueOrdersShareOneEntryForEachCause(t *testing.T) {
	order := func(vmid int, need request.Need, left time.Duration, why string) attention.Order {
		return attention.Order{AskedBy: fmt.Sprint("tool", vmid), Status: request.Status{
			Target: op.Target{Guest: &op.Guest{VMID: vmid}}, WaitsFor: need, OverdueAt: now.Add(left), Why: why, Remedy: "help",
		}}
	}
	got := attention.OfOverdue([]attention.Order{
		order(100, request.NeedTarget, 0, "list the disks: storage 'nas1' is not online"),
		order(101, request.NeedObstacle, 0, "its day has come: storage nas1 is not active"),
		order(102, request.NeedTarget, 0, "list the disks: storage 'nas2' is not online"),
		order(103, request.NeedObstacle, 0, "can't lock lock-103.conf"),
		order(104, request.NeedObstacle, 0, "can't lock lock-104.conf"),
		order(105, request.NeedTask, time.Second, ""),
		order(106, request.NeedSettlement, 0, ""),
		{Status: request.Status{WaitsFor: request.NeedApproval}},
	}, now)
	wantEntries(t, got, "the same cause: guest 104", "the same cause: guest 101", "guest 102 is overdue")
	if len(got[0].Requesters) > 0 || !slices.Equal(got[2].Requesters, []string{"tool102"}) {
		t.Errorf("got %+v, want entries that only the requester of all their orders may see", got)
	}
}

func TestOnlyHalfDestroyedGuestIsListedWithAWarning(t *testing.T) {
	for _, damage := range []*request.Damage{nil, {}} {
		r := request.Request{Wait: &request.Wait{}, Status: &request.Status{Guest: bin.StateStranded, Damage: damage}}
		if got := attention.OfBin([]request.Recycled{{Request: r}}, 0, now)[0].Text; strings.Contains(got, "may have lost") != (damage != nil) {
			t.Errorf("damaged: %t, got %q", damage != nil, got)
		}
	}
}

func TestLeftoverDiskRaisesAnAlarm(t *testing.T) {
	e := attention.OfLeftovers([]leftover.Disk{{Volume: "tank:vm-100-disk-0"}})[0]
	if e.Notify != attention.WhenFirstSeen || e.Kind.Level() != attention.Problem || !strings.Contains(e.Remedy, "--volume tank:vm-100-disk-0") {
		t.Errorf("got %+v, want a problem with a notice, and the command that deletes the disk", e)
	}
}

func TestExpiringTokensNeedAttention(t *testing.T) {
	token := func(name string, made, expires int) []attention.Entry {
		return attention.OfCallerToken(name, now.AddDate(0, 0, made), now.AddDate(0, 0, expires), now)
	}
	wantEntries(t, slices.Concat(
		token("soon", -300, 10), token("expired", -300, -1), token("later", -300, 20), token("long ago", -300, -8), token("brief", -2, -1),
		attention.OfCallerToken("for ever", now, time.Time{}, now),
	), "soon expires on", "expired expired on")
}

func TestEmptyPolicyNeedsAttention(t *testing.T) {
	policy, err := gate.Compile(gate.PolicyDocument{Version: 1}, 1)
	if err != nil {
		t.Fatal(err)
	}
	wantEntries(t, attention.OfApprovers(policy, attention.Pages{}, false, now), "No one can approve")
}

func TestLastColleagueLeavingNeedsAttention(t *testing.T) {
	person := func(seed byte, revokedAt string) gate.Person {
		public, err := ssh.NewPublicKey(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize)).Public())
		if err != nil {
			t.Fatal(err)
		}
		line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public)))
		return gate.Person{Keys: []gate.Key{{Key: line, Format: "ssh", RevokedAt: revokedAt}}}
	}
	alice, ben, gone := person(1, ""), person(2, ""), person(2, "2027-01-01T00:00:00Z")
	for name, c := range map[string]struct {
		people map[string]gate.Person
		alone  bool
		want   []string
	}{
		"two people":            {map[string]gate.Person{"alice": alice, "ben": ben}, false, nil},
		"only programs request": {map[string]gate.Person{"alice": alice}, false, nil},
		"ben has left":          {map[string]gate.Person{"alice": alice, "ben": gone}, false, []string{"for requests of alice"}},
		"alice works alone":     {map[string]gate.Person{"alice": alice, "ben": gone}, true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			policy, err := gate.Compile(gate.PolicyDocument{Version: 1, People: c.people, Roles: map[string]gate.Role{"owner": {
				Holders: slices.Sorted(maps.Keys(c.people)), Quorum: 1, MaxLifetime: "1h", RequesterCounts: c.alone,
				Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100"}}}},
			}}}, 1)
			if err != nil {
				t.Fatal(err)
			}
			wantEntries(t, attention.OfApprovers(policy, attention.Pages{OfKey: func(gate.Key) []string { return nil }}, false, now), c.want...)
		})
	}
}

func TestChangingCauseDoesNotPostponeTheAlarm(t *testing.T) {
	var tracker attention.Tracker
	start, keys := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC), make(map[string]int)
	for minute := range 10 {
		at := start.Add(time.Duration(minute) * time.Minute)
		s := request.Status{Nonce: "0123456789", WaitsFor: request.NeedObstacle, OverdueAt: start, Why: []string{"locked", "timeout"}[minute%2]}
		for _, o := range tracker.Update(attention.OfOverdue([]attention.Order{{Status: s}}, at), at) {
			keys[o.Key]++
		}
		if want := minute / 5; len(keys) != want {
			t.Fatalf("after %d minutes: got the alarms %v, want %d", minute, keys, want)
		}
	}
}
