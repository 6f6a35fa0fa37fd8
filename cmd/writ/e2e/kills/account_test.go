//go:build slow || long

package kills_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

// verifyAudit runs writ audit verify.
func (s *site) verifyAudit(left map[string]bool, from ...string) {
	s.t.Helper()
	cmd := exec.Command(s.program, append([]string{"audit", "verify", "--json"}, from...)...)
	out, err := cmd.Output()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		s.t.Fatal(err)
	}
	var r struct {
		Sound, Complete bool
		Findings        []map[string]any
		InFlight        []struct{} `json:"in_flight"`
		Counts          struct {
			Events uint64
			Ops    map[string]uint64
		}
	}
	if err := json.Unmarshal(out, &r); err != nil {
		s.t.Fatalf("audit verify tells %.200q: %v", out, err)
	}
	if !r.Sound || !r.Complete || err != nil {
		s.t.Errorf("audit verify: got %v, complete %t, findings %v; want a sound record", err, r.Complete, r.Findings)
	}
	if left != nil && len(r.InFlight) > len(left) {
		s.t.Errorf("audit verify: got %d ops in flight, want no more than the %d of the recovery queue", len(r.InFlight), len(left))
	}
	s.t.Logf("audit verify: sound, %d events, ops %v", r.Counts.Events, r.Counts.Ops)
}

// An attempt is one attempt on record.
type attempt struct {
	nonce     op.Nonce
	number    int
	intent    op.Intent
	keyless   bool
	announced time.Time
	request   op.Request
	upid      string
	failed    *op.Failed
	succeeded bool
}

func (a *attempt) String() string {
	return fmt.Sprintf("attempt %d of op %s (%s of %s)", a.number, a.nonce.Short(), a.intent.Class, a.intent.Target)
}

// A record has everything in the ledger.
type record struct {
	ops        map[op.Nonce]op.Op
	credential map[string][]*attempt // announced ones; root@pam has many
	attempts   map[string]*attempt   // by op id
	contested  int
	bypasses   []outside.Destroyed
	cuts       []cut
}

// A cut is what one process left behind for the next.
type cut map[op.State]int

// readRecord reads the ledger and checks every operation's chain.
func (s *site) readRecord() *record {
	s.t.Helper()
	store, err := pebblestore.Open(s.events, pebblestore.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	defer store.Close()
	r := &record{ops: make(map[op.Nonce]op.Op), credential: make(map[string][]*attempt), attempts: make(map[string]*attempt)}
	inFlight := make(map[op.Nonce]op.State)
	for e, err := range store.ReadAll(s.t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			s.t.Fatal(err)
		}
		switch e.Type {
		case op.TypeContested:
			r.contested++
		case outside.TypeDestroyed:
			var bypass outside.Destroyed
			if err := json.Unmarshal(e.Data, &bypass); err != nil {
				s.t.Fatalf("position %d: %v", e.Position, err)
			}
			r.bypasses = append(r.bypasses, bypass)
		case op.TypeTookOver:
			left := make(cut)
			for _, state := range inFlight {
				left[state]++
			}
			r.cuts = append(r.cuts, left)
		}
		n, ok := op.NonceOfStream(string(e.Stream))
		if !ok {
			continue
		}
		ev, err := op.Decode(e.Type, e.Data)
		if err != nil {
			s.t.Fatalf("position %d: %v", e.Position, err)
		}
		r.take(ev)
		o, known := r.ops[n]
		if !known {
			o = op.New(s.id, n)
		}
		if err := o.Apply(journal.RecordOf(e)); err != nil {
			s.t.Fatalf("position %d: %v", e.Position, err)
		}
		r.ops[n] = o
		if delete(inFlight, n); o.State.InFlight() {
			inFlight[n] = o.State
		}
	}
	return r
}

func (r *record) take(ev op.Event) {
	h := op.HeaderOf(ev)
	switch ev := ev.(type) {
	case *op.Started:
		r.attempts[h.OpID] = &attempt{nonce: h.Nonce, number: h.Attempt, intent: ev.Intent, keyless: ev.Keyless}
	case *op.Launching:
		a := r.attempts[h.OpID]
		a.announced, a.request = h.At, ev.Request
		r.credential[ev.Credential] = append(r.credential[ev.Credential], a)
	case *op.TaskRunning:
		r.attempts[h.OpID].upid = ev.UPID
	case *op.Failed:
		r.attempts[h.OpID].failed = ev
	case *op.Succeeded:
		r.attempts[h.OpID].succeeded = true
	}
}

// by returns the attempt that used a credential, or nil. Disks are always wiped as root@pam, so the
// newest attempt on the same disk counts.
func (r *record) by(credential string, at time.Time, same func(*attempt) bool) (found *attempt) {
	all := r.credential[credential]
	for _, a := range all {
		if !a.announced.After(at) && (len(all) == 1 || same(a)) && (found == nil || found.announced.Before(a.announced)) {
			found = a
		}
	}
	return found
}

// account compares the real effects, the record, and the answers that callers got.
func (s *site) account(left map[string]bool) {
	s.t.Helper()
	r := s.readRecord()
	if r.contested > 0 {
		s.t.Errorf("contested: got %d tasks of ops that had ended, want none", r.contested)
	}
	s.checkTold(r, left)
	sent := s.checkRequests(r)
	s.checkEffects(r, sent)
	s.checkLogs(r, sent)
	s.checkGuests()
	s.coverage(r)
}

// checkTold checks that every acknowledged operation is on record, and has ended or is in the
// recovery queue.
func (s *site) checkTold(r *record, left map[string]bool) {
	s.t.Helper()
	acked := 0
	for _, o := range slices.Concat(s.load.orders, s.load.benign) {
		about := fmt.Sprintf("%s of %s, op %s", o.intent.Class, o.intent.Target, o.nonce.Short())
		for _, why := range o.wrong {
			s.t.Errorf("%s: %s", about, why)
		}
		is, known := r.ops[o.nonce]
		if o.isAcked() {
			acked++
		}
		switch {
		case o.isAcked() && !known:
			s.t.Errorf("%s was acknowledged, and is not on record", about)
		case o.done && is.State != op.StateSucceeded:
			s.t.Errorf("%s was told to have taken effect, and is %s", about, is.State)
		}
		for id, number := range o.attempts {
			if a := r.attempts[id]; a == nil || a.nonce != o.nonce || a.number != number {
				s.t.Errorf("%s: attempt %s with the number %d was named, on record is %+v", about, id, number, a)
			}
		}
	}
	for n, is := range r.ops {
		if left != nil && is.State.InFlight() && !left[string(n)] {
			s.t.Errorf("op %s is %s, and was not in the recovery queue", n.Short(), is.State)
		}
	}
	if acked == 0 {
		s.t.Error("nothing was acknowledged: the test shows nothing")
	}
	s.t.Logf("%d of %d orders acknowledged, all accounted for, %d of them in the recovery queue",
		acked, len(s.load.orders)+len(s.load.benign), len(left))
}

// ordered finds each operation's order by its nonce, or for a benign operation by its target, which
// is unique.
func (s *site) ordered(r *record) map[op.Nonce]*order {
	s.t.Helper()
	orders, benign := make(map[op.Nonce]*order), make(map[string]*order)
	for _, o := range s.load.orders {
		orders[o.nonce] = o
	}
	for _, o := range s.load.benign {
		benign[fmt.Sprint(o.intent.Class, o.intent.Target)] = o
	}
	claimed := make(map[*order]op.Nonce)
	for _, a := range r.attempts {
		if !a.keyless {
			continue
		}
		o := benign[fmt.Sprint(a.intent.Class, a.intent.Target)]
		if other, twice := claimed[o]; o == nil || (twice && other != a.nonce) {
			s.t.Errorf("op %s, %s of %s, was never ordered, or is the second op of one delivery",
				a.nonce.Short(), a.intent.Class, a.intent.Target)
			continue
		}
		claimed[o], orders[a.nonce] = a.nonce, o
	}
	return orders
}

// checkEffects compares all effects with the record. sent counts each attempt's requests that
// arrived.
func (s *site) checkEffects(r *record, sent map[*attempt]int) {
	s.t.Helper()
	effects := s.cluster.effects()[s.cluster.seen:]
	wrong, acted := judge(effects, r, s.ordered(r), sent)
	for _, what := range wrong {
		s.t.Error(what)
	}
	s.t.Logf("%d effects by %d attempts of %d, all announced before", len(effects), acted, len(r.attempts))
}

// checkRequests checks that every change was announced, and sent once unless the cluster duplicated
// it. It returns how often each attempt's request arrived.
func (s *site) checkRequests(r *record) (sent map[*attempt]int) {
	s.t.Helper()
	sent = make(map[*attempt]int)
	for _, q := range s.cluster.requests()[s.cluster.asked:] {
		path, onNode := strings.CutPrefix(q.Path, "/api2/json")
		fence := q.Method == http.MethodPut && strings.HasSuffix(path, "/config") && strings.HasPrefix(q.Auth, s.cluster.User)
		if !onNode || !strings.HasPrefix(path, "/nodes/") || fence {
			continue
		}
		a := r.by(q.Auth, q.At, func(a *attempt) bool { return a.request.Query == q.Query })
		if a == nil || a.request.Method != q.Method {
			s.t.Errorf("request %d, %s %s by %q: it was not announced", q.Seq, q.Method, q.Path, q.Auth)
			continue
		}
		sent[a]++
	}
	twice := 0
	for _, n := range sent {
		twice += n - 1
	}
	repeats := 0
	for _, f := range faults {
		if f.fault["kind"] == string(cluster.FaultRepeat) {
			repeats += s.cluster.injected[f.name] * f.fault["times"].(int)
		}
	}
	if twice > repeats {
		s.t.Errorf("requests that arrived once more: got %d, want at most the %d that the cluster itself repeated", twice, repeats)
	}
	return sent
}

// checkLogs reports the crashes and alarms in the logs. Only a second wipe may raise an alarm.
func (s *site) checkLogs(r *record, sent map[*attempt]int) {
	s.t.Helper()
	for _, p := range s.processes {
		for _, line := range p.log.wrong() {
			isExpected := slices.ContainsFunc(r.bypasses, func(b outside.Destroyed) bool {
				return strings.HasSuffix(line, " upid="+b.UPID) && isSecondWipe(b, sent)
			})
			if isExpected {
				s.t.Logf("after a repeated request: %s", line)
				continue
			}
			s.t.Errorf("logged: %s", line)
		}
	}
}

// checkGuests checks that all other guests still exist.
func (s *site) checkGuests() {
	s.t.Helper()
	there := make(map[int]bool)
	for _, g := range s.cluster.guests() {
		there[g.Instance] = true
	}
	for _, g := range s.load.bystanders {
		if !there[g.Instance] {
			s.t.Errorf("guest %d, %s, is gone, and no order names it", g.VMID, g.Name)
		}
	}
}

// coverage reports the states in which the next leader found interrupted operations.
func (s *site) coverage(r *record) {
	s.t.Helper()
	hit, ops := make(map[op.State]int), make(map[op.State]int)
	for _, c := range r.cuts {
		for state, n := range c {
			hit[state]++
			ops[state] += n
		}
	}
	var all []string
	for _, state := range []op.State{op.StateStarted, op.StateLaunching, op.StateTaskRunning} {
		all = append(all, fmt.Sprintf("%s: %d ops in %d kills", state, ops[state], hit[state]))
	}
	s.t.Logf("%d processes came to lead; what kills left behind: %s", len(r.cuts), strings.Join(all, ", "))
	ended := make(map[op.Class]map[string]int)
	for _, a := range r.attempts {
		how := "in flight"
		switch {
		case a.succeeded:
			how = "succeeded"
		case a.failed != nil:
			how = fmt.Sprintf("failed: %s, effect %s", a.failed.Kind, a.failed.Effect)
		}
		if ended[a.intent.Class] == nil {
			ended[a.intent.Class] = make(map[string]int)
		}
		ended[a.intent.Class][how]++
	}
	for _, c := range slices.Sorted(maps.Keys(ended)) {
		s.t.Logf("attempts of %s: %v", c, ended[c])
	}
}
