//go:build slow || long

package kills_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/porttest"
)

// A keeping is a guest that waits, and that people keep. A signed file and a standing order could both destroy it at once.
type keeping struct {
	retirement

	file  *order
	state string // in the last answer to a keep
}

const keepsPolicy = `version: 1
people:
  alice: {keys: [{key: %q, format: raw}]}
roles:
  operator:
    holders: [alice]
    quorum: 1
    max_lifetime: 24h
    max_standing_lifetime: 24h
    requester_counts: true
    allow: [{classes: [guest-destroy], on: {vmids: [100-999]}, standing: true}]
  recycler:
    holders: [alice]
    quorum: 1
    max_lifetime: 24h
    requester_counts: true
    allow: [{classes: [guest-destroy], on: {vmids: [100-999]}, undo: 1h}]
  resolver: {holders: [alice], quorum: 1, max_lifetime: 24h, requester_counts: true, resolve: true}
`

// newKeeping makes a guest with notes and autostart, and signs a file for it.
func (s *site) newKeeping(i int) *keeping {
	s.t.Helper()
	k := &keeping{retirement: retirement{recycled: i%3 != 0}}
	k.guest = pvesim.Guest{
		Kind: []cluster.GuestKind{pvesim.QEMU, pvesim.LXC}[i%2], Node: s.cluster.node(i),
		Name: fmt.Sprintf("shop-%d", i), Disks: []string{"local-lvm:1"}, MACs: []string{""},
		Description: `{"owner": "shop"}`, Config: map[string]string{"onboot": "1"},
	}
	s.cluster.mustSim(http.MethodPost, "guests", k.guest, &k.guest)
	k.file = &order{target: target{intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{
		Node: k.guest.Node, Guest: &op.Guest{Type: op.GuestType(k.guest.Kind), VMID: k.guest.VMID},
	}}}}
	writ, err := s.load.sign(k.file, i)
	if err == nil {
		k.file.body, err = json.Marshal(map[string]any{"intent": k.file.intent, "envelope": base64.StdEncoding.EncodeToString(writ)})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return k
}

// now returns the guest as the host has it; false if it is gone.
func (k *keeping) now(c *databaseCluster) (pvesim.Guest, bool) {
	all := c.guests()
	if i := slices.IndexFunc(all, func(g pvesim.Guest) bool { return g.VMID == k.guest.VMID }); i >= 0 {
		return all[i], true
	}
	return pvesim.Guest{}, false
}

// step takes the next step towards the keep, as far as the service answers.
func (k *keeping) step(s *site, base string) {
	ctx := s.t.Context()
	var r requests.OpRequest
	switch {
	case k.asked.Nonce == "":
		body := k.request()
		delete(body, "shut_down")
		body["in"], body["role"] = "1h", map[bool]string{true: "recycler", false: "operator"}[k.recycled]
		s.post(ctx, base+"/v1/requests", body, &r)
	case k.state != string(bin.StateKept):
		url := fmt.Sprintf("%s/v1/bin/%s/%d/keep", base, k.guest.Kind, k.guest.VMID)
		if !k.recycled {
			url = base + "/v1/requests/" + k.asked.Nonce + "/withdraw"
		}
		if !s.post(ctx, url, map[string]string{"reason": "it is needed"}, &r) {
			return
		}
		if k.kept = true; r.Wait == nil {
			s.t.Errorf("guest %d: the answer to its keep has no state: %+v", k.guest.VMID, r)
			k.state = string(bin.StateKept)
			return
		}
		if k.state = r.Wait.State; k.state == string(bin.StateKept) { // writ keep exits with 0
			k.wantUnchanged(s)
		}
	}
	if k.kept {
		k.submit(s, base)
	}
}

// submit submits the file, and returns the answer; an empty one if the service was killed.
func (k *keeping) submit(s *site, base string) (a answer) {
	resp, err := s.load.client.Post(base+"/v1/ops?wait=20s", "application/json", strings.NewReader(string(k.file.body)))
	if err == nil {
		defer resp.Body.Close()
		_ = json.NewDecoder(resp.Body).Decode(&a)
	}
	return a
}

func (k *keeping) wantUnchanged(s *site) {
	if g, exists := k.now(s.cluster); !exists || g.Digest != k.guest.Digest {
		s.t.Errorf("kept guest %d: got %+v, want %+v", k.guest.VMID, g, k.guest)
	}
}

// addStandingOrder lets the tool destroy these guests.
func (s *site) addStandingOrder(base string, all []*keeping) {
	s.t.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	terms := signedop.StandingOrder{
		Version: 1, Nonce: "00112233445566778899aabbccddeeff", Audience: s.load.audience,
		Client: s.cluster.TokenID, Classes: []op.Class{op.GuestDestroy},
		Only: signedop.Only{Own: true}, Limits: []signedop.Limit{{Ops: 100}}, Role: "operator", RequestedBy: "alice",
		NotBefore: now.Add(-time.Minute), ExpiresAt: now.Add(time.Hour), Reason: "nightly CI",
	}
	for _, k := range all {
		id := signedop.GuestIdentity{Type: op.GuestType(k.guest.Kind), VMID: k.guest.VMID, SMBIOSUUID: k.guest.UUID}
		if id.Type == op.LXC {
			id.Name, id.MACs = k.guest.Name, k.guest.MACs
		}
		terms.Guests = append(terms.Guests, id)
	}
	envelope, err := signedop.SealStandingOrder(terms, alice())
	if err == nil {
		err = os.WriteFile(s.path("ci.standing"), envelope, 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.writ("standing", "add", s.path("ci.standing"), "--url", base, "--token-file", s.token)
}

// recordedGuests reads the streams of guests from the ledger of a service that has stopped.
func (s *site) recordedGuests(all []*retirement) map[int]bin.Guest {
	s.t.Helper()
	store, err := pebblestore.Open(s.events, pebblestore.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	defer store.Close()
	recorded := make(map[int]bin.Guest)
	for _, w := range all {
		if recorded[w.guest.VMID], err = bin.Load(s.t.Context(), store, bin.GuestStream(w.guest.VMID)); err != nil {
			s.t.Fatal(err)
		}
	}
	return recorded
}

// The service is killed while people request guests and keep them. Once it has confirmed a keep, neither an older file nor a
// standing order destroys the guest. Once it says that the guest is kept, the guest has its old configuration.
func TestKillsWhileGuestsAreKept(t *testing.T) {
	t.Parallel()
	s := newSite(t, build(t))
	policy := fmt.Sprintf(keepsPolicy, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(alice().Key().Public))))
	if err := os.WriteFile(s.path("site/policy.yaml"), []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	gateway := porttest.Free(t)
	s.env = append(s.env, "WRIT_SERVE_PROXMOX_LISTEN="+gateway)
	var all []*keeping
	var waiting []*retirement
	for i := range 6 + min(*kills/4, 40) {
		all = append(all, s.newKeeping(i))
		waiting = append(waiting, &all[i].retirement)
	}
	// These two aren't kept. They show that a file and the standing order can destroy a guest.
	byFile, byTool := s.newKeeping(len(all)), s.newKeeping(len(all)+1)
	s.start()
	base := s.answers()
	s.awaitRecovery(base)
	s.addStandingOrder(base, append(slices.Clone(all), byTool))

	// live keeps the first few guests that aren't kept yet, so that each kill hits other steps.
	live := func(base string) (done bool) {
		left := slices.DeleteFunc(slices.Clone(all), func(k *keeping) bool { return k.state == string(bin.StateKept) })
		for _, k := range left[:min(len(left), 2)] {
			for range 2 {
				if _, ok := s.see(base, waiting); !ok {
					return false
				}
				k.step(s, base)
			}
		}
		return len(left) == 0
	}
	for range *kills {
		s.awaitRecovery(base)
		ended := make(chan struct{})
		go func() { defer close(ended); live(base) }()
		s.pause(time.Duration(s.rng.Int64N(int64(200 * time.Millisecond))))
		s.kill()
		<-ended
		s.start()
		base = s.answers()
	}
	for enough := time.Now().Add(3 * time.Minute); !live(base); <-time.After(100 * time.Millisecond) {
		r := s.recovery(base)
		if s.giveUp(base, r); time.Now().After(enough) {
			t.Fatalf("not all guests are kept:\n%s", s.unsettled(r))
		}
	}
	s.kill()
	s.start()
	base = s.answers()
	s.awaitRecovery(base)

	toolFor := func(k *keeping) (_ *tool, path string) {
		c := &tool{s: s, at: "http://" + gateway, secret: s.cluster.read(s.cluster.SecretFile), guest: k.guest}
		path = fmt.Sprintf("/nodes/%s/%s/%d", k.guest.Node, k.guest.Kind, k.guest.VMID)
		c.ask(http.MethodGet, path+"/config") // standing orders only cover guests that the tool has seen
		return c, path
	}
	var removing sync.WaitGroup
	for _, k := range all {
		if a := k.submit(s, base); !strings.Contains(a.Detail, "it was kept") {
			t.Errorf("the file for guest %d: got %+v, want it barred", k.guest.VMID, a)
		}
		c, path := toolFor(k)
		removing.Go(func() { c.ask(http.MethodDelete, path) })
	}
	removing.Wait()
	for enough := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		if open, _ := s.see(base, nil); len(open) == len(all) {
			break
		} else if time.Now().After(enough) {
			t.Fatalf("the tool has removed %d kept guests, and people are asked about %d", len(all), len(open))
		}
	}
	if a := byFile.submit(s, base); a.Outcome != "succeeded" {
		t.Errorf("the file for a guest that wasn't kept: got %+v", a)
	}
	c, _ := toolFor(byTool)
	c.destroy() // without approvals, so only the standing order ends this
	s.stop()
	recorded := s.recordedGuests(waiting)
	for _, k := range all {
		if k.wantUnchanged(s); recorded[k.guest.VMID].State != bin.StateKept {
			t.Errorf("guest %d: got state %s, want kept", k.guest.VMID, recorded[k.guest.VMID].State)
		}
	}
	s.verifyAudit(nil, "--store", s.events)
}

// awaitRecovery waits until the service has taken up what the last one has left.
func (s *site) awaitRecovery(base string) {
	s.t.Helper()
	for enough := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		if r := s.recovery(base); r.Surveyed && r.CaughtUp {
			return
		} else if time.Now().After(enough) {
			s.t.Fatalf("the service doesn't recover:\n%s", s.unsettled(r))
		}
	}
}
