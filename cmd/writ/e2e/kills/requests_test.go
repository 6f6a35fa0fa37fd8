//go:build slow || long

package kills_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	waits "github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A retirement has a guest destroyed some seconds later. Outside the recycle bin the guest is running, and is shut down first.
type retirement struct {
	recycled  bool
	withdrawn bool // people withdraw the request
	// change is a request by which others change the guest in the recycle bin, before people approve its destruction.
	change    string
	whileDown bool // they do so while the service is down
	// The guest stays in the recycle bin if its day is after the test, or if the signature is for other requests.
	later, unlisted bool
	afterKills      int // people only make the request after this many kills

	guest   pvesim.Guest
	asked   requests.OpRequest // as listed last
	changed bool
	halved  bool // a crash left the request without the one for its shutdown, so that it can only be withdrawn
	kept    bool // the service said that it is withdrawn
}

// The policy puts guests into the recycle bin from this VMID on, for some seconds.
const (
	firstRecycled = 900_000_000
	undo          = 2 * time.Second
)

// request returns the body of the request.
func (r *retirement) request() map[string]any {
	body := map[string]any{
		"intent": map[string]any{
			"class": op.GuestDestroy, "target": map[string]any{"guest": map[string]any{"type": r.guest.Kind, "vmid": r.guest.VMID}},
		},
		"reason": "retire it",
	}
	if !r.recycled {
		body["in"], body["shut_down"] = "3s", true
	}
	if r.later {
		body["in"] = "1h"
	}
	return body
}

// in reports whether the recycle bin lists the guest as being there.
func (r *retirement) in(bin requests.RecycledList) bool {
	return slices.ContainsFunc(bin.Guests, func(g requests.RecycledGuest) bool {
		return g.Target.Guest.VMID == r.guest.VMID && !g.Since.IsZero()
	})
}

// changeOnce lets others change the guest once it is in the recycle bin.
func (r *retirement) changeOnce(c *databaseCluster) {
	for _, g := range c.guests() {
		if g.VMID == r.guest.VMID && g.Protection && !r.changed {
			method, path, _ := strings.Cut(r.change, " ")
			c.pve(g.Node, method, fmt.Sprintf("/nodes/%s/qemu/%d/%s", g.Node, g.VMID, path), new(any))
			r.changed = true
		}
	}
}

// wrong returns what the host did to the guest if that breaks a promise, and whether the guest was destroyed.
func (r *retirement) wrong(all []cluster.Effect, bin requests.RecycledList) (wrong string, destroyed bool) {
	at := make(map[cluster.EffectKind][]time.Time)
	for _, e := range all {
		if e.VMID == r.guest.VMID {
			at[e.Kind] = append(at[e.Kind], e.At)
		}
	}
	gone, before, wait := at[cluster.GuestDestroyed], at[cluster.GuestStopped], time.Duration(0)
	if r.recycled {
		before, wait = at[cluster.GuestSetAside], undo
	}
	kept := r.kept || r.changed || len(at[cluster.GuestKept]) > 0
	marked := r.recycled && len(gone) == 0 && len(before) > len(at[cluster.GuestKept]) // such as after a destroy that got lost
	if (len(gone) > 0 && (kept || r.later || r.unlisted || len(gone) > 1 || gone[0].Before(r.asked.NotBefore) ||
		len(before) != 1 || gone[0].Before(before[0].Add(wait)))) ||
		marked != r.in(bin) || (marked && r.kept) {
		wrong = fmt.Sprintf("guest %d: %v; its day was %s, it was kept: %t, and its request is %s (%s)",
			r.guest.VMID, at, r.asked.NotBefore, r.kept, r.asked.State, r.asked.Why)
	}
	return wrong, len(gone) > 0
}

// misstated returns how the guest's recorded state differs from the list of the recycle bin, or from what the host did.
func (r *retirement) misstated(g waits.Guest, all []cluster.Effect, bin requests.RecycledList) string {
	var listed, want []string
	for _, in := range bin.Guests {
		if in.Target.Guest.VMID == r.guest.VMID {
			listed = append(listed, in.Wait.State)
		}
	}
	if g.InBin() {
		want = []string{string(g.State)}
	}
	gone := slices.IndexFunc(all, func(e cluster.Effect) bool { return e.VMID == r.guest.VMID && e.Kind == cluster.GuestDestroyed })
	switch {
	case !slices.Equal(listed, want):
		return fmt.Sprintf("the recycle bin lists it as %q", listed)
	case g.State == waits.StateNone || gone >= 0 != (g.State == waits.StateGone):
		return fmt.Sprintf("it was destroyed: %t", gone >= 0)
	case gone >= 0 && all[gone].At.Before(g.Day):
		return fmt.Sprintf("it was destroyed at %s, and its day had moved to %s", all[gone].At, g.Day)
	case r.kept && g.State != waits.StateKept && g.State != waits.StateLeaving:
		return "people have kept it"
	}
	return ""
}

// post sends a request, and reports whether the service accepted it.
func (s *site) post(ctx context.Context, url string, body, out any) bool {
	data, err := json.Marshal(body)
	if err != nil {
		s.t.Error(err)
		return false
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(string(data)))
	if err != nil {
		return false
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := s.load.client.Do(r)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode < 300 && json.NewDecoder(resp.Body).Decode(out) == nil
}

// see notes how the requests stand, and returns the open ones. It returns false without an answer.
func (s *site) see(base string, all []*retirement) (open []requests.OpRequest, ok bool) {
	var list requests.OpRequestList
	if !s.tryGet(base+"/v1/requests?limit=200", &list) {
		return nil, false
	}
	for _, r := range list.Requests {
		if r.State == "open" {
			open = append(open, r)
		}
		for _, w := range all {
			if r.Class == string(op.GuestDestroy) && r.Target.Guest.VMID == w.guest.VMID {
				w.asked = r
				w.halved = r.After != "" && !slices.ContainsFunc(list.Requests, func(stop requests.OpRequest) bool {
					return stop.Nonce == r.After
				})
			}
		}
	}
	return open, true
}

// approveTogether approves open requests with one signature. It doesn't cover the guest with the VMID unlisted, but is sent for
// that guest, too.
func (s *site) approveTogether(ctx context.Context, base string, open []requests.OpRequest, unlisted int) {
	var writs [][]byte
	open = open[:min(len(open), signedop.MaxBatch)]
	for _, r := range open {
		if r.Target.Guest.VMID == unlisted {
			continue
		}
		if !s.tryGet(base+"/v1/requests/"+r.Nonce, &r) {
			return
		}
		raw, err := signedop.Assemble(r.Document)
		if err != nil {
			s.t.Error(err)
			return
		}
		writs = append(writs, raw)
	}
	batch, err := signedop.BatchOf(writs...)
	if err != nil {
		return // there are none
	}
	payload, notEncoded := batch.Encode()
	pae, notJoined := batch.PAE()
	sig, notSigned := alice().Sign(pae)
	if err := errors.Join(notEncoded, notJoined, notSigned); err != nil {
		s.t.Error(err)
		return
	}
	body := map[string]string{
		"key": alice().Key().Fingerprint, "signature": base64.StdEncoding.EncodeToString(sig),
		"batch": base64.StdEncoding.EncodeToString(payload),
	}
	for _, r := range open {
		s.post(ctx, base+"/v1/requests/"+r.Nonce+"/signatures", body, new(requests.OpRequest))
	}
}

// The service is killed while requests are made, approved together and withdrawn, and while they wait for their day. No
// guest is destroyed before its day, before its shutdown, twice, or after it was kept, started, renamed or given another disk, even
// while the service was down. In the end, the recycle bin lists exactly the guests that are still there, in their
// recorded states, and nothing is in flight.
func TestKillsWhileRequestsWait(t *testing.T) {
	t.Parallel()
	s := newSite(t, build(t))
	later, unlisted := &retirement{recycled: true, later: true}, &retirement{recycled: true, unlisted: true}
	all := []*retirement{later, unlisted}
	var whileDown []*retirement
	for range 2 {
		all = append(all, &retirement{}, &retirement{}, &retirement{withdrawn: true},
			&retirement{recycled: true}, &retirement{recycled: true}, &retirement{recycled: true, withdrawn: true})
	}
	for _, change := range []string{"POST status/start", "PUT config?name=other", "PUT config?scsi1=local-lvm:1"} {
		all = append(all, &retirement{recycled: true, change: change})
		whileDown = append(whileDown, &retirement{recycled: true, change: change, whileDown: true})
	}
	all = append(all, whileDown...)
	// Ops that are approved together launch together, so one kill can lose all their calls. These guests meet other kills.
	const waves = 4
	for wave := 1; wave <= waves; wave++ {
		after := *kills * wave / (waves + 1)
		all = append(all, &retirement{afterKills: after}, &retirement{recycled: true, afterKills: after})
	}
	for i, w := range all {
		w.guest = pvesim.Guest{Node: s.cluster.node(i), Disks: []string{"local-lvm:1"}, MACs: []string{""}, Running: !w.recycled}
		if w.recycled {
			w.guest.VMID = firstRecycled + i
		}
		s.cluster.mustSim(http.MethodPost, "guests", w.guest, &w.guest)
	}
	killed := 0
	live := func(base string) {
		ctx := t.Context()
		open, ok := s.see(base, all)
		for _, w := range all {
			switch r := (requests.OpRequest{}); {
			case !ok:
				return
			case killed < w.afterKills:
			case w.asked.Nonce == "":
				s.post(ctx, base+"/v1/requests", w.request(), &r)
			case w.change != "" && !w.changed:
				open = slices.DeleteFunc(open, func(r requests.OpRequest) bool { return r.Nonce == w.asked.Nonce })
				if !w.whileDown {
					w.changeOnce(s.cluster)
				}
			case (w.withdrawn || w.halved || (w.changed && time.Since(w.asked.NotBefore) > 3*time.Second)) && w.asked.State == "open":
				w.kept = s.post(ctx, base+"/v1/requests/"+w.asked.Nonce+"/withdraw", map[string]string{"reason": "it is needed"}, &r) ||
					w.kept
			}
		}
		s.approveTogether(ctx, base, open, unlisted.guest.VMID)
	}
	s.start()
	base := s.answers()
	for range *kills {
		ended := make(chan struct{})
		go func() { defer close(ended); live(base) }()
		s.pause(time.Duration(s.rng.Int64N(int64(400 * time.Millisecond))))
		s.kill()
		<-ended
		killed++
		s.start()
		base = s.answers()
	}
	var bin requests.RecycledList
	// rest returns once nothing is left to do, except for these guests in the recycle bin.
	rest := func(waiters ...*retirement) {
		for enough := time.Now().Add(3 * time.Minute); ; <-time.After(100 * time.Millisecond) {
			live(base)
			open, ok := s.see(base, all)
			if len(unlisted.asked.Approvals) > 0 {
				t.Fatalf("the signature for other requests counts: %+v", unlisted.asked)
			}
			r := s.recovery(base) // afterwards, because a request isn't listed as open while its op is in flight
			s.lift(r)
			s.giveUp(base, r)
			bin = requests.RecycledList{}
			waiting := ok && len(open) == len(waiters) && s.tryGet(base+"/v1/bin", &bin) &&
				!slices.ContainsFunc(waiters, func(w *retirement) bool { return !w.in(bin) })
			// A guest's state follows its op after a moment.
			waiting = waiting && !slices.ContainsFunc(all, func(w *retirement) bool {
				return w.asked.Wait != nil && w.asked.Wait.State == string(waits.StateDestroying)
			})
			if waiting && len(r.Ops) == 0 && r.Surveyed && r.CaughtUp {
				return
			} else if time.Now().After(enough) {
				t.Fatalf("still open: %+v\nin the recycle bin: %+v\n%s", open, bin, s.unsettled(r))
			}
		}
	}
	rest(append(whileDown, later, unlisted)...)
	s.kill()
	for _, w := range whileDown {
		if w.changeOnce(s.cluster); !w.changed {
			t.Fatalf("guest %d isn't protected", w.guest.VMID)
		}
	}
	s.start()
	base = s.answers()
	rest(later, unlisted)
	destroyed := make(map[bool]int)
	for _, w := range all {
		wrong, gone := w.wrong(s.cluster.effects(), bin)
		if wrong != "" {
			t.Error(wrong)
		}
		if gone {
			destroyed[w.recycled]++
		}
	}
	if len(destroyed) < 2 {
		t.Errorf("destroyed %v, in and outside the recycle bin: the test shows too little", destroyed)
	}
	s.stop()
	recorded := s.recordedGuests(all)
	for _, w := range all {
		if g := recorded[w.guest.VMID]; w.misstated(g, s.cluster.effects(), bin) != "" {
			t.Errorf("guest %d has the state %s, but %s", w.guest.VMID, g.State, w.misstated(g, s.cluster.effects(), bin))
		}
	}
	s.verifyAudit(map[string]bool{}, "--store", s.events)
}
