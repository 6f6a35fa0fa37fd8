//go:build slow || long

package service

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// An opAnswer is the API's answer about an op: status, outcome or problem, and text.
type opAnswer struct {
	status       int
	word, detail string
	effect       string // of a failure
}

func answered(status int, word, detail string) opAnswer {
	return opAnswer{status: status, word: word, detail: detail}
}

// ask calls the API and decodes the response.
func (w *faultWorld) ask(method, path, body string, out any) int {
	w.t.Helper()
	r := httptest.NewRequestWithContext(w.t.Context(), method, path, strings.NewReader(body))
	r.Host = "127.0.0.1:7420"
	r.Header.Set("Authorization", "Bearer "+faultToken)
	r.Header.Set("Content-Type", "application/json")
	got := httptest.NewRecorder()
	w.api.Handler().ServeHTTP(got, r)
	if err := json.Unmarshal(got.Body.Bytes(), out); err != nil {
		w.t.Errorf("%s %s: %v in %s", method, path, err, got.Body) // not fatal, because callers may be goroutines
	}
	return got.Code
}

// submit submits the writ and waits as long as the API allows.
func (w *faultWorld) submit() opAnswer {
	w.t.Helper()
	body := fmt.Sprintf(`{"intent":{"class":"guest-destroy","target":{"node":"pve1","guest":{"type":%q,"vmid":%d}}},"envelope":%q}`,
		w.guest.Kind, faultVMID, base64.StdEncoding.EncodeToString(w.writ))
	var a struct {
		Outcome, Reason, Detail, Effect string
	}
	status := w.ask("POST", "/v1/ops?wait=5m", body, &a)
	return opAnswer{status, a.Outcome + a.Reason, a.Detail, a.Effect}
}

// recovery returns the op in the recovery queue, or nil.
func (w *faultWorld) recovery() *ops.RecoveryItem {
	w.t.Helper()
	var r ops.Recovery
	if code := w.ask("GET", "/v1/recovery", "", &r); code != 200 || len(r.Ops) > 1 {
		w.t.Fatalf("recovery: got %d %+v, want 200 and at most one op", code, r)
	}
	if len(r.Ops) == 0 {
		return nil
	}
	return &r.Ops[0]
}

// onRecord folds the op's stream, which checks its chain and transitions.
func (w *faultWorld) onRecord() op.Op {
	w.t.Helper()
	o, err := journal.LoadOp(w.t.Context(), w.store, faultLedger, faultNonce)
	w.must(err)
	return o
}

// eventTypes lists the types of the op's events, without the prefix.
func (w *faultWorld) eventTypes() string {
	w.t.Helper()
	var types []string
	for e, err := range w.store.ReadStream(w.t.Context(), eventstore.StreamID(faultNonce.Stream()), 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		w.must(err)
		types = append(types, strings.TrimPrefix(e.Type, "Op"))
	}
	return strings.Join(types, " ")
}

// settle waits until recovery has ended the op, but not longer than most.
func (w *faultWorld) settle(most time.Duration) {
	for end := time.Now().Add(most); time.Now().Before(end); sleep(5 * time.Second) {
		if w.eventTypes() == "" {
			return
		}
		if o := w.onRecord(); !o.State.InFlight() && !o.FenceStands() {
			return
		}
	}
}

// sent counts the destroy requests that reached the host.
func (w *faultWorld) sent() int {
	n := 0
	for _, q := range w.sim.Requests() {
		if q.Method == "DELETE" && strings.HasSuffix(q.Path, "/107") {
			n++
		}
	}
	return n
}

// done counts the removed volumes and destroyed guests with the VMID, and those guests that the op destroyed.
func (w *faultWorld) done() (volumes, guests, ours int) {
	for _, e := range w.sim.Effects() {
		if e.VMID != faultVMID {
			continue
		}
		mine := e.Auth == readToken || strings.HasPrefix(e.Auth, launcher+"!w-")
		switch e.Kind { //nolint:exhaustive // a destroy has no others
		case cluster.VolumeFreed:
			volumes++
		case cluster.GuestDestroyed:
			guests++
			if mine {
				ours++
			}
		case cluster.ConfigEmptied, cluster.GuestStopped, cluster.GuestStarted:
		}
	}
	return volumes, guests, ours
}

// upids lists the tasks that had an effect on the guest.
func (w *faultWorld) upids() []string {
	var all []string
	for _, e := range w.sim.Effects() {
		if e.UPID != "" && e.VMID == faultVMID && !slices.Contains(all, e.UPID) {
			all = append(all, e.UPID)
		}
	}
	return all
}
