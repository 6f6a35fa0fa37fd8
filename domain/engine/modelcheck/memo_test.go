package modelcheck_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// now is when every job begins.
var now = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// timing gives up early, because one more retry of the same question shows nothing new.
var timing = journal.Intervals{
	AppendRetry: time.Millisecond, AppendRetryMax: time.Millisecond, HostRetry: time.Millisecond, HostRetryMax: time.Millisecond,
	FindTries: 2, LookTries: 2, Poll: time.Millisecond, PollMax: time.Millisecond, StaleLook: time.Second, StaleSurvey: time.Second,
}

// A memo holds every state that a job has been in, and what each result led to. The step function
// is deterministic, so each step is computed once for all worlds of a kind. States of jobs and
// records are referred to by their indexes.
type memo struct {
	policy *gate.Policy
	order  enginetest.Order
	nonce  op.Nonce

	jobs          []jobState
	byFingerprint map[string]uint32
	next          map[input]uint32
	begun         map[string]uint32

	records  []op.Record
	facts    []fact // how the judge reads them
	byRecord map[string]uint16
	appends  map[uint32]uint16   // the record that a job is about to append
	ops      map[string]op.Op    // by stream
	voids    map[string][]uint16 // by stream

	drawing    *jobState // the job that is being stepped
	takesTurns bool      // each attempt has its own token, as in the service
	sameClaims bool      // a flaw: all claims are equal
}

// A jobState is a job and the command that it waits for. Jobs are values, so a copy is a
// branch of its history.
type jobState struct {
	possession

	job   job.Job
	cmd   job.Command
	seed  uint8 // of its claims: no two jobs of a history have the same
	draws uint8
	reads time.Duration // of its clock; not in its fingerprint
}

// now reads the job's clock, which gains a nanosecond on each read.
func (s *jobState) now() time.Time {
	s.reads++
	return now.Add(s.reads)
}

type input struct {
	job  uint32
	what string // for one job, equal texts stand for equal results
}

// firstSeed is the seed of the first submission.
const firstSeed = 1

func newMemo(tb testing.TB, class op.Class) *memo {
	tb.Helper()
	m := &memo{
		policy: enginetest.Policy(tb), order: enginetest.NewOrder(tb, enginetest.Of(class), now),
		jobs: make([]jobState, 1), byFingerprint: make(map[string]uint32), next: make(map[input]uint32), begun: make(map[string]uint32),
		byRecord: make(map[string]uint16), appends: make(map[uint32]uint16), ops: make(map[string]op.Op), voids: make(map[string][]uint16),
	}
	if m.nonce = m.order.Nonce; m.nonce == "" {
		// Each submission of a benign class is an op of its own. A world follows the first one.
		m.nonce = op.NonceOf(op.Claim{firstSeed, 1})
	}
	return m
}

func identity(instance int, epoch uint8) journal.Identity {
	return journal.Identity{Site: enginetest.Site(), Instance: []string{"node-a", "node-b"}[instance], Epoch: uint64(epoch)}
}

func (m *memo) draw() op.Claim {
	m.drawing.draws++
	if m.sameClaims {
		return op.Claim{1}
	}
	return op.Claim{m.drawing.seed, m.drawing.draws}
}

func (m *memo) submit(instance int, seed uint8) uint32 {
	return m.begin(string([]byte{seed}), seed, func() *job.Job {
		sub := job.Submission{
			Intent: m.order.Intent, Envelope: m.order.Envelope, SubmittedBy: m.order.Caller,
			Recycling: enginetest.RecyclingFor(m.order.Intent), Pinning: m.order.Intent.Class.ChangesPin(),
		}
		j := job.New(identity(instance, 0), timing, m.draw, sub)
		j.TakesTurns = m.takesTurns
		return j
	})
}

func (m *memo) recover(instance int, epoch uint8, stream []uint16) uint32 {
	return m.begin(string([]byte{0, byte(instance), epoch})+keyOf(stream), 0, func() *job.Job {
		return job.NewRecovery(identity(instance, epoch), timing, m.fold(stream))
	})
}

func (m *memo) begin(key string, seed uint8, newJob func() *job.Job) uint32 {
	if id, ok := m.begun[key]; ok {
		return id
	}
	s := jobState{job: *newJob(), seed: seed}
	m.drawing = &s
	s.cmd = s.job.Begin(s.now())
	m.begun[key] = m.keep(s)
	return m.begun[key]
}

// step returns a job's next state after a result.
func (m *memo) step(id uint32, what string, result job.Result) uint32 {
	return m.stepAfter(0, id, what, result)
}

// stepAfter is step for a result that the job has waited for.
func (m *memo) stepAfter(waited time.Duration, id uint32, what string, result job.Result) uint32 {
	in := input{id, what}
	if to, ok := m.next[in]; ok {
		return to
	}
	s := m.jobs[id]
	m.drawing = &s
	s.reads += waited
	s.cmd = s.job.Step(s.now(), result)
	s.note(result, waited)
	if end, ok := s.cmd.(job.Finish); ok && strings.HasPrefix(end.Answer.Detail, "internal error") {
		panic(end.Answer.Detail) // the service survives this bug, so no invariant would reveal it
	}
	m.next[in] = m.keep(s)
	return m.next[in]
}

func (m *memo) keep(s jobState) uint32 {
	key := fingerprint(&s)
	id, ok := m.byFingerprint[key]
	if !ok {
		m.jobs = append(m.jobs, s)
		id = uint32(len(m.jobs) - 1)
		m.byFingerprint[key] = id
	}
	return id
}

// record returns the number of a record. Records with different bytes have different numbers.
func (m *memo) record(rec op.Record) uint16 {
	key := fmt.Sprintf("%d %s %s %s %s", rec.Revision, rec.ID, rec.Type, rec.Data, rec.Metadata)
	n, ok := m.byRecord[key]
	if !ok {
		if len(m.records) > math.MaxUint16 {
			panic("modelcheck: too many different records for their numbers")
		}
		m.records, m.facts = append(m.records, rec), append(m.facts, readFact(rec))
		n = uint16(len(m.records) - 1)
		m.byRecord[key] = n
	}
	return n
}

// fold returns the op whose stream this is.
func (m *memo) fold(stream []uint16) op.Op {
	key := keyOf(stream)
	if o, ok := m.ops[key]; ok {
		return o
	}
	o, err := op.Fold(enginetest.Ledger, m.nonce, func(yield func(op.Record, error) bool) {
		for _, r := range stream {
			if !yield(m.records[r], nil) {
				return
			}
		}
	})
	if err != nil {
		panic("modelcheck: the engine wrote a stream that can't be folded: " + err.Error())
	}
	m.ops[key] = o
	return o
}

func keyOf(stream []uint16) string {
	b := make([]byte, 0, 16)
	for _, r := range stream {
		b = binary.LittleEndian.AppendUint16(b, r)
	}
	return string(b)
}

// fingerprint is equal for two jobs if and only if they behave alike from now on. It covers every
// field of the job and its command, except times and those that are equal in all jobs of a memo. The ages in
// its possession stand for the times.
func fingerprint(s *jobState) string {
	b := append(make([]byte, 0, 1024), s.seed, s.draws)
	b = encode(b, reflect.ValueOf(s.possession))
	b = encode(b, reflect.ValueOf(&s.job).Elem())
	return string(encode(b, reflect.ValueOf(&s.cmd).Elem()))
}

// An encoding is how encode treats a type: by default it encodes everything in it.
type encoding struct {
	same   bool     // equal in all jobs of a memo
	isSet  bool     // encode only whether it is nil
	fields []string // they determine the rest
}

var encodings = map[reflect.Type]encoding{
	reflect.TypeFor[time.Time]():            {same: true},
	reflect.TypeFor[job.Submission]():       {same: true},
	reflect.TypeFor[journal.Intervals]():    {same: true},
	reflect.TypeFor[signedop.Document]():    {same: true},
	reflect.TypeFor[gate.Decision]():        {same: true},
	reflect.TypeFor[*gate.Policy]():         {isSet: true},
	reflect.TypeFor[*gate.Authenticated]():  {isSet: true},
	reflect.TypeFor[*signedop.Unverified](): {isSet: true},
	reflect.TypeFor[op.Op]():                {fields: []string{"State", "Tail"}},
	reflect.TypeFor[op.Tail]():              {fields: []string{"Next", "Chain"}},
	reflect.TypeFor[op.Record]():            {fields: []string{"ID", "Data"}},
}

func encode(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Func:
	case reflect.Bool:
		return append(b, bit(v.Bool()))
	case reflect.Int, reflect.Int64:
		return binary.AppendVarint(b, v.Int())
	case reflect.Uint8:
		return append(b, byte(v.Uint()))
	case reflect.Uint64:
		return binary.AppendUvarint(b, v.Uint())
	case reflect.String:
		return append(binary.AppendUvarint(b, uint64(v.Len())), v.String()...)
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return append(b, 0)
		}
		if encodings[v.Type()].isSet {
			return append(b, 1)
		}
		name := v.Elem().Type().Name()
		return encode(append(append(b, byte(len(name))), name...), v.Elem())
	case reflect.Array, reflect.Slice:
		b = binary.AppendUvarint(b, uint64(v.Len()))
		if v.Type().Elem().Kind() == reflect.Uint8 && (v.Kind() == reflect.Slice || v.CanAddr()) {
			return append(b, v.Bytes()...)
		}
		for i := range v.Len() {
			b = encode(b, v.Index(i))
		}
	case reflect.Map: // with strings as keys
		keys := v.MapKeys()
		slices.SortFunc(keys, func(x, y reflect.Value) int { return strings.Compare(x.String(), y.String()) })
		b = binary.AppendUvarint(b, uint64(len(keys)))
		for _, key := range keys {
			b = encode(encode(b, key), v.MapIndex(key))
		}
	case reflect.Struct:
		m := encodings[v.Type()]
		switch {
		case m.same:
		case m.fields != nil:
			for _, f := range m.fields {
				b = encode(b, v.FieldByName(f))
			}
		default:
			for i := range v.NumField() {
				b = encode(b, v.Field(i))
			}
		}
	default:
		panic("modelcheck: add " + v.Type().String() + " to encode")
	}
	return b
}
