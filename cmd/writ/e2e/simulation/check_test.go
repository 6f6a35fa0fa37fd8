//go:build slow || long

package simulation_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// This file reads the stored bytes without the code that wrote them.

// A record is an event as the checks read it.
type record struct {
	OpID       string    `json:"op_id"`
	Nonce      op.Nonce  `json:"nonce"`
	Attempt    int       `json:"attempt"`
	Epoch      uint64    `json:"epoch"`
	At         time.Time `json:"at"`
	Kind       string    `json:"kind"`
	Effect     string    `json:"effect"`
	Message    string    `json:"message"`
	ExitStatus string    `json:"exit_status"`
	UPID       string    `json:"upid"`
	Envelope   []byte    `json:"envelope"`
	Resolution *struct{} `json:"resolution"`
	Adopted    bool      `json:"adopted"`
	Keyless    bool      `json:"keyless"`
	VoidAt     time.Time `json:"void_at"`
	Class      op.Class  `json:"class"`
	Intent     op.Intent `json:"intent"`

	typ  string
	step int
}

// wrong notes a broken promise.
func (s *sim) wrong(format string, args ...any) {
	if len(s.failures) < 20 {
		s.failures = append(s.failures, fmt.Sprintf(format, args...))
	}
	s.tell("WRONG:", fmt.Sprintf(format, args...))
}

// failed checks each OpFailed as it becomes durable. If it says effect none, that must be true, and stay true.
func (s *sim) failed(c *copyOf, n op.Nonce, data []byte) {
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		s.wrong("an end of op %s can't be read: %v", n.Short(), err)
		return
	}
	s.figures.Failed[r.Kind+"/"+r.Effect]++
	if s.world != nil && !s.excused(c) {
		s.world.failed(r)
		return
	}
	if r.Effect != "none" || s.excused(c) {
		return
	}
	for _, q := range s.host.requests {
		if q.l.OpID == r.OpID && s.host.mayAct(q) {
			if s.host.besideAnother(q) {
				s.figures.Events["ended without effect beside a second delivery"]++
				continue
			}
			end := s.host.ends[q.sent.uuid]
			if end != nil && s.host.byStrangers(q) && s.host.whole[r.OpID] > 0 && end.step >= s.host.whole[r.OpID] {
				// It was there and fenced at the last look. Others removed it before the end was on record.
				s.figures.Events["ended without effect while the target was taken away"]++
				continue
			}
			s.figures.False++
			s.wrong("op %s is on record as %s without effect (%s), while its request may act (stage %d)",
				r.OpID, r.Kind, r.Message, q.stage)
		}
	}
}

// excused reports whether a copy of the ledger can't know what other copies did.
func (s *sim) excused(c *copyOf) bool { return s.cloned || c.accepted }

// check runs the checks at the end of a history.
func (s *sim) check() {
	for _, c := range s.copies {
		s.checkCopy(c)
	}
	s.count()
}

func (s *sim) count() {
	f := &s.figures
	f.Seeds, f.Steps, f.Hours = 1, s.step, s.now().Sub(s.start).Hours()
	ops, terms := 0, 0
	for _, c := range s.copies {
		ops += len(c.nonces)
		terms += len(c.terms)
	}
	f.Events["ops"] += ops
	launches, effects := len(*s.launches()), s.effects()
	if s.world != nil {
		s.world.count(f)
	}
	f.Events["launches"] += launches
	f.Events["effects"] += effects
	f.Events["take-overs"] += terms
	f.Events["processes"] += s.processes
	f.spread("effects", effects)
	f.spread("launches", launches)
	f.spread("take-overs", terms)
	f.spread("ops", ops)
	f.Kinds[s.kind()]++
	for k, n := range s.faults {
		if k > 0 && n > 0 {
			f.Faults[faultNames[k]] += n
		}
	}
}

func (s *sim) effects() int {
	if s.world == nil {
		return len(s.host.effects)
	}
	ops := make(map[string]bool)
	for _, d := range s.world.deeds {
		ops[d.opID] = true
	}
	return len(ops)
}

func (s *sim) kind() string {
	kind := "liveness"
	if s.safety {
		kind = "safety"
	}
	if s.world != nil {
		kind = "carried, " + kind
	}
	if (s.world != nil && s.world.shared) || (s.world == nil && s.host.shared) {
		kind += ", shared credential"
	}
	kind += []string{"", ", old ledger put back", ", old ledger and marks put back", ", machines cloned"}[s.copying]
	if s.alone {
		return kind + ", one instance"
	}
	return kind
}

// checkCopy checks a whole copy of the ledger.
func (s *sim) checkCopy(c *copyOf) {
	type tail struct {
		next  uint64
		chain [sha256.Size]byte
		op    *story
	}
	streams := make(map[eventstore.StreamID]*tail)
	var epoch uint64
	for e, err := range c.memory.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			s.wrong("the ledger can't be read: %v", err)
			return
		}
		t := streams[e.Stream]
		if t == nil {
			t = new(tail)
			streams[e.Stream] = t
		}
		if uint64(e.Revision) != t.next {
			s.wrong("stream %s: revision %d where %d was expected", e.Stream, e.Revision, t.next)
		}
		t.next++
		var meta struct {
			Chain string `json:"chain"`
		}
		t.chain = chainOf(s.ledger, e, t.chain)
		if err := json.Unmarshal(e.Metadata, &meta); err != nil || meta.Chain != fmt.Sprintf("%x", t.chain) {
			s.wrong("stream %s at revision %d: the chain is broken (%v)", e.Stream, e.Revision, err)
		}
		if e.Type == op.TypeTookOver {
			var took record
			if err := json.Unmarshal(e.Data, &took); err != nil || took.Epoch != epoch+1 {
				s.wrong("epoch %d follows %d (%v)", took.Epoch, epoch, err)
			}
			epoch = took.Epoch
		}
		if e.Type == op.TypeContested {
			s.figures.Events["contested"]++
		}
		n, ok := op.NonceOfStream(string(e.Stream))
		if !ok {
			continue
		}
		var r record
		if err := json.Unmarshal(e.Data, &r); err != nil {
			s.wrong("stream %s at revision %d can't be read: %v", e.Stream, e.Revision, err)
			continue
		}
		r.typ, r.step = e.Type, c.steps[e.Position]
		if t.op == nil {
			t.op = &story{sim: s, copy: c, nonce: n}
		}
		t.op.tell(r)
	}
	for _, n := range c.nonces {
		if t := streams[eventstore.StreamID(n.Stream())]; t != nil && t.op != nil {
			t.op.end()
		}
	}
}

func chainOf(ledger eventstore.LedgerID, e eventstore.Recorded, before [sha256.Size]byte) [sha256.Size]byte {
	var b []byte
	field := func(f []byte) { b = append(binary.BigEndian.AppendUint64(b, uint64(len(f))), f...) }
	b = append(b, "writ-chain-v1"...)
	field([]byte(ledger))
	field([]byte(e.Stream))
	field(binary.BigEndian.AppendUint64(nil, uint64(e.Revision)))
	field([]byte(e.Type))
	field(e.Data)
	field(before[:])
	return sha256.Sum256(b)
}

// A story is one op as its stream tells it.
type story struct {
	sim     *sim
	copy    *copyOf
	nonce   op.Nonce
	state   string // the type of the newest event
	before  string // the type of the event before it
	opID    string
	attempt int
	clean   bool // it may be attempted again
	fenced  bool // the newest attempt has a whole fence
	at      time.Time
}

// follows lists which events may follow each one.
var follows = map[string][]string{
	"":                   {op.TypeStarted, op.TypeVoided},
	op.TypeStarted:       {op.TypeLaunching, op.TypeFailed},
	op.TypeLaunching:     {op.TypeTaskRunning, op.TypeFailed, op.TypeFenced},
	op.TypeFenced:        {op.TypeTaskRunning, op.TypeFailed, op.TypeFenced},
	op.TypeTaskRunning:   {op.TypeSucceeded, op.TypeFailed},
	op.TypeFailed:        {op.TypeStarted, op.TypeVoided, op.TypeFenceReleased},
	op.TypeFenceReleased: {op.TypeStarted, op.TypeVoided},
}

func (t *story) tell(r record) {
	s := t.sim
	may := false
	for _, typ := range follows[t.state] {
		may = may || typ == r.typ
	}
	if !may || (t.state == op.TypeFailed && !t.clean) {
		s.wrong("op %s: %s after %s (%t)", t.nonce.Short(), r.typ, t.state, t.clean)
	}
	if r.Nonce != t.nonce || r.At.Before(t.at) {
		s.wrong("op %s: nonce %s, at %s after %s", t.nonce.Short(), r.Nonce.Short(), r.At, t.at)
	}
	if t.state == op.TypeFailed && t.fenced != (r.typ == op.TypeFenceReleased) {
		s.wrong("op %s: %s follows its failure, and its fence stands: %t", t.nonce.Short(), r.typ, t.fenced)
	}
	if (t.state == op.TypeFailed || t.state == op.TypeFenceReleased) && r.typ == op.TypeStarted {
		s.figures.Events["further attempts"]++
	}
	t.before = t.state
	t.state, t.at = r.typ, r.At
	switch r.typ {
	case op.TypeStarted:
		t.attempt++
		t.opID, t.fenced = r.OpID, false
		t.started(r)
	case op.TypeTaskRunning:
		if r.Adopted && r.UPID != "" {
			s.figures.Events["tasks adopted"]++
		}
	case op.TypeFenced:
		t.fenced = !r.VoidAt.IsZero()
	case op.TypeSucceeded:
		t.succeeded(r)
	case op.TypeFailed:
		t.clean = r.Effect == "none"
		t.fenced = t.fenced && t.clean
		if t.clean {
			t.without(r)
		}
	}
	if r.typ != op.TypeVoided && (r.Attempt != t.attempt || r.OpID != t.opID) {
		s.wrong("op %s: attempt %d of op id %s, it is at attempt %d of %s", t.nonce.Short(), r.Attempt, r.OpID, t.attempt, t.opID)
	}
}

// started checks that an authorized person signed exactly what is claimed.
func (t *story) started(r record) {
	if r.Keyless && t.sim.world != nil {
		t.sim.world.claimed(t.nonce, r)
		return
	}
	if t.sim.requests != nil {
		t.sim.requests.claimed(t.nonce, r.Envelope)
		return
	}
	o := t.sim.orders[t.nonce]
	if o == nil || o.hostile || !bytes.Equal(r.Envelope, o.envelope) {
		t.sim.wrong("op %s was claimed without a valid signature", t.nonce.Short())
	}
}

// succeeded compares a success with the host's account.
func (t *story) succeeded(r record) {
	s := t.sim
	s.figures.Events["ops succeeded"]++
	if s.world != nil {
		return // already checked when it became durable
	}
	if o := s.orders[t.nonce]; o != nil {
		if e := s.host.ends[o.uuid]; e == nil || e.step > r.step {
			s.figures.False++
			s.wrong("op %s is on record as succeeded, its guest %s is not gone by the host's account", r.OpID, o.uuid)
		}
	}
}

// without checks that the attempt had no effect and never will.
func (t *story) without(r record) {
	s := t.sim
	if s.world != nil || s.excused(t.copy) {
		return // a world checks each effect as it comes
	}
	for _, e := range s.host.effects {
		if r.Resolution != nil && e.of.opID == r.OpID && e.step < r.step {
			// People were wrong.
			s.figures.Events["effects that people denied"]++
			continue
		}
		if gone := s.host.ends[e.of.uuid]; e.of.opID == r.OpID && e.next && gone.step > r.step {
			// Others removed the guest with its fence, and the request hit the next one.
			s.figures.Events["ended without effect, then let on to the next guest"]++
			continue
		}
		if e.of.opID == r.OpID && t.isVoidOfLostLaunch(r, e.of) {
			s.figures.Events["voided in an old copy that lacks the launch"]++
			continue
		}
		if e.of.opID == r.OpID && !e.second {
			s.figures.False++
			s.wrong("op %s is on record as %s without effect (%s), by the host's account it had one", r.OpID, r.Kind, r.Message)
		}
	}
}

// isVoidOfLostLaunch reports whether a void has ended an attempt whose launch is only on record in another copy of the ledger.
func (t *story) isVoidOfLostLaunch(r record, launch *sent) bool {
	byVoid := r.Message == "it was voided"+op.NothingSent
	return byVoid && t.before == op.TypeStarted && launch.by.copy != t.copy
}

func (t *story) end() {
	if t.state == op.TypeVoided && t.attempt == 0 {
		t.sim.figures.Events["ops voided before they ran"]++
	}
}

// attempt returns the number of an op's newest attempt.
func (s *sim) attempt(c *copyOf, n op.Nonce) int {
	head, err := c.memory.Head(context.Background(), eventstore.StreamID(n.Stream()))
	if err != nil {
		return 0
	}
	var r record
	if err := json.Unmarshal(head.Data, &r); err != nil {
		return 0
	}
	return r.Attempt
}

// contested reports whether a task turned up for an op that had ended.
func (s *sim) contested(c *copyOf) bool {
	for _, i := range s.instances {
		for e, err := range c.memory.ReadStream(context.Background(), eventstore.StreamID(op.GateStream(i.name)), 0) {
			if err == nil && e.Type == op.TypeContested {
				return true
			}
		}
	}
	return false
}
