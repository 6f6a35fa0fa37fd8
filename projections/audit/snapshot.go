package audit

import (
	"encoding/hex"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A snapshot is the state of the ledger at the present event.
type snapshot struct {
	audience string          // the ledger's part of the audience that writs must name
	policy   *policyOnRecord // the newest; nil before the first
	forgot   uint64          // serial of the newest policy that was dropped; 0 if none was
	volumes  term            // the newest that recorded volumes
}

// A policyOnRecord is one version of the policy, linked to the previous one if that is kept.
type policyOnRecord struct {
	serial   uint64
	at       time.Time
	policy   *gate.Policy // nil if it doesn't compile or its record is damaged
	before   *policyOnRecord
	replaced time.Time // when the next one came; zero for the newest
}

// serial returns the policy with a serial; nil if it wasn't on record or was dropped.
func (w *snapshot) serial(n uint64) *policyOnRecord {
	for p := w.policy; p != nil && p.serial >= n; p = p.before {
		if p.serial == n {
			return p
		}
	}
	return nil
}

// A takeOver makes an instance the leader.
type takeOver struct {
	epoch    uint64
	instance string
	at       time.Time
}

// takeOvers lists all take-overs read so far, in order, by agent.
type takeOvers map[string][]takeOver

// add adds a take-over. It ignores an epoch that doesn't grow: the stream was repeated, which is reported elsewhere.
func (l takeOvers) add(agent string, next takeOver) bool {
	all := l[agent]
	if len(all) > 0 && next.epoch <= all[len(all)-1].epoch {
		return false
	}
	l[agent] = append(all, next)
	return true
}

// find returns an agent's newest take-over, the one of an epoch, and the one after that epoch. Each is nil if there is
// none.
func (l takeOvers) find(agent string, epoch uint64) (newest, found, next *takeOver) {
	all := l[agent]
	if len(all) == 0 {
		return nil, nil, nil
	}
	i := sort.Search(len(all), func(i int) bool { return all[i].epoch >= epoch })
	if i < len(all) && all[i].epoch == epoch {
		found = &all[i]
		i++
	}
	if i < len(all) {
		next = &all[i]
	}
	return &all[len(all)-1], found, next
}

// checkLed reports an event whose writer had not led in the epoch that it names.
func (t *tally) checkLed(e *eventstore.Recorded, agent, instance string, epoch uint64) bool {
	_, found, _ := t.auditor.takeOvers.find(agent, epoch)
	if found != nil && found.instance == instance {
		return true
	}
	t.find(WrongEpoch, e, "", "an epoch that instance "+instance+" has taken before", fmt.Sprintf("epoch %d", epoch))
	return false
}

// An adoption is a task that an attempt has claimed by an event of its own.
type adoption struct {
	event     eventstore.Recorded // without data and metadata
	opID      string
	confirmed bool // the op's stream has the task too
}

// A chain follows a stream that is not an op's.
type chain struct{ tail op.Tail }

// check reports an event that can't come next in the stream. It then continues from what the event says of itself, so
// that one damaged event is one finding.
func (c *chain) check(t *tally, e *eventstore.Recorded) bool {
	rec := recordOf(e)
	tail, err := c.tail.Check(t.auditor.ledger, string(e.Stream), rec)
	if err == nil {
		c.tail = tail
		return true
	}
	d := diagnose(t.auditor.ledger, string(e.Stream), c.tail, rec, err)
	t.find(d.kind, e, "", d.expected, d.found)
	if c.tail, err = op.TailAfter(rec); err != nil {
		c.tail = op.Tail{Next: rec.Revision + 1, Last: rec.ID}
	}
	return false
}

// policyEvent puts a policy in force for the events after it.
func (a *auditor) policyEvent(e *eventstore.Recorded) {
	p := &policyOnRecord{serial: uint64(e.Revision) + 1, before: a.snapshot.policy}
	bad := func(expected, found string) { a.main.find(BadPolicy, e, "", expected, found) }
	var loaded gate.Loaded
	sound := a.policies.check(a.main, e)
	if sound {
		loaded, sound = decode[gate.Loaded](a.main, e, gate.TypeLoaded)
	}

	switch {
	case !sound:
	case loaded.Serial != p.serial:
		bad(fmt.Sprintf("serial %d, one more than its revision", p.serial), fmt.Sprintf("serial %d", loaded.Serial))
	case p.before != nil && loaded.At.Before(p.before.at):
		bad("a time not before that of the previous policy, "+stamp(p.before.at), stamp(loaded.At)+backdated)
	default:
		var err error
		if p.policy, err = gate.Compile(loaded.Policy, p.serial); err != nil {
			bad("a policy without errors", err.Error())
		} else if a.isUnknown(loaded.Policy) {
			// The audit still applies this policy, so that the report shows what it allowed.
			a.main.find(UnknownPolicy, e, "", "one of the policies that the auditor knows",
				fmt.Sprintf("policy %d of %s, put in force by instance %s", p.serial, stamp(loaded.At), loaded.Instance))
		}
	}

	if p.before != nil && p.before.serial >= p.serial {
		return // the duplicate is already reported, and the first policy stays in force
	}
	p.at = loaded.At
	if p.policy != nil && p.before != nil && p.before.policy != nil {
		for _, change := range gate.Diff(p.before.policy.Document(), loaded.Policy) {
			a.policyChanges.add(p.at, change)
		}
	}

	a.main.counts.Policies++
	a.snapshot.policy = p
	if p.before != nil {
		p.before.replaced = p.at
	}

	for q, kept := p, 0; q.before != nil; q, kept = q.before, kept+1 {
		if kept == keptPolicies {
			a.snapshot.forgot, q.before = q.before.serial, nil
			break
		}
	}
}

// isUnknown reports whether the auditor has named policies, and this is none of them. The empty template needs no copy: it
// allows nothing, and is in force while a guided setup waits for the first passkey.
func (a *auditor) isUnknown(doc gate.PolicyDocument) bool {
	if len(a.known) == 0 || doc.IsTemplate() {
		return false
	}
	digest, err := PolicyDigest(doc)
	return err != nil || !slices.Contains(a.known, digest)
}

// keptPolicies is the number of policies that are kept besides the newest. A decision by an older one is a finding.
// Otherwise, a flood of new policies could hide an illegal claim.
const keptPolicies = 16

// agentEvent records a take-over.
func (a *auditor) agentEvent(e *eventstore.Recorded) {
	stream := string(e.Stream)
	c := a.agents[stream]
	if c == nil {
		c = &chain{}
		a.agents[stream] = c
	}
	if !c.check(a.main, e) {
		return
	}
	took, ok := decode[op.TookOver](a.main, e, op.TypeTookOver)
	switch {
	case !ok:
	case took.Epoch != uint64(e.Revision)+1:
		expected := fmt.Sprintf("epoch %d, one more than its revision", e.Revision+1)
		a.main.find(WrongEpoch, e, "", expected, fmt.Sprintf("epoch %d", took.Epoch))
	case op.AgentStream(took.Agent) != stream:
		a.main.find(Contradiction, e, "", "a take-over of the agent whose stream it is", "one of "+took.Agent)
	case a.takeOvers.add(took.Agent, takeOver{epoch: took.Epoch, instance: took.Instance, at: took.At}):
		a.main.counts.TakeOvers++
	}
}

// ledgerEvent records that people accepted an older copy of the ledger. Later writs must name its new audience.
func (a *auditor) ledgerEvent(e *eventstore.Recorded) {
	if !a.ledgerChain.check(a.main, e) {
		return
	}
	r, ok := decode[op.RollbackAccepted](a.main, e, op.TypeRollbackAccepted)
	_, notHex := hex.DecodeString(r.Audience)
	switch {
	case !ok:
	case len(r.Audience) != 16 || notHex != nil || strings.ToLower(r.Audience) != r.Audience:
		a.main.find(BadEvent, e, "", "an audience of 16 lower-case hex digits", r.Audience)
	case r.Audience == a.ledger || a.audiences[r.Audience]:
		a.main.find(Contradiction, e, "", "a new audience, which voids all earlier writs", "an earlier audience: "+r.Audience)
	default:
		a.audiences[r.Audience] = true
		a.rollbacks = append(a.rollbacks, Rollback{
			At: r.At, By: SafeLine(r.By), Reason: SafeLine(r.Reason), Audience: r.Audience,
			Attempts: len(r.Attempts), Position: uint64(e.Position),
		})
		a.seals.rollbacks = append(a.seals.rollbacks, a.seals.newest)
		a.snapshot.audience = r.Audience
	}
}

// upidEvent records which attempt adopted a task.
func (a *auditor) upidEvent(e *eventstore.Recorded) {
	var c chain
	if !c.check(a.main, e) {
		return
	}
	taken, ok := decode[op.UPIDAdopted](a.main, e, op.TypeUPIDAdopted)
	switch {
	case !ok:
	case op.UPIDStream(taken.UPID) != string(e.Stream):
		a.main.find(Contradiction, e, taken.OpID, "a UPID whose digest is the stream's name", "UPID "+taken.UPID)
	default:
		if a.adopted[taken.UPID] != nil {
			a.main.find(WrongRevision, e, taken.OpID, "nothing after the adoption of the task", "revision 0 once more")
			return
		}
		a.adopted[taken.UPID] = &adoption{event: withoutData(e), opID: taken.OpID}
	}
}

func withoutData(e *eventstore.Recorded) eventstore.Recorded {
	c := *e
	c.Data, c.Metadata = nil, nil
	return c
}

// storeEvent checks a raise of the format, or notes that the ledger was moved to another store.
func (a *auditor) storeEvent(e *eventstore.Recorded) {
	if !a.storeChain.check(a.main, e) {
		return
	}

	if e.Type == op.TypeNewerWritRequired { // no seal covers this stream, so only featureEvent may excuse findings
		decode[op.NewerWritRequired](a.main, e, op.TypeNewerWritRequired)
	} else if _, ok := decode[op.StoreClosed](a.main, e, op.TypeStoreClosed); ok {
		a.main.notes[notedClosed]++
	}
}

// checkAdoptions reports adopted tasks that are on record for another op. It runs after all events were read.
func (a *auditor) checkAdoptions() {
	for upid, ad := range a.adopted {
		switch {
		case ad.confirmed:
		case a.seen.tasks.has(a.seen.key(upid)):
			a.main.find(TaskOfTwoOps, &ad.event, ad.opID, "a task of the op that adopted it", "another op has it on record: "+upid)
		default:
			a.main.counts.Adoptions++
			a.main.notRerun["a task was adopted and its op has not said so: it ended before, or is in flight"]++
		}
	}
}
