package modelcheck_test

import (
	"fmt"
	"slices"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/op"
)

// The judge knows the bytes on record and what happened to the target, and nothing of the engine.

// A fact is an event as the judge reads it.
type fact struct {
	Type    string `json:"-"`
	OpID    string `json:"op_id"`
	Attempt uint8  `json:"attempt"`
	Effect  string `json:"effect"`
	Epoch   uint8  `json:"epoch"`
	UPID    string `json:"upid"`
	Said    string `json:"exit_status"`
}

func readFact(rec op.Record) fact {
	var f fact
	if err := json.Unmarshal(rec.Data, &f); err != nil {
		panic("modelcheck: the engine wrote an event that is no JSON: " + err.Error())
	}
	f.Type = rec.Type
	return f
}

// ends reports whether an event ends its attempt.
func (f fact) ends() bool {
	return f.Type == "OpSucceeded" || f.Type == "OpFailed" || f.Type == "OpFenceReleased" || f.Type == "OpVoided"
}

// judge returns what is wrong with a state, if anything.
func (w *world) judge(s *state) string {
	h := &s.host
	if len(h.acted) > 1 {
		return fmt.Sprintf("%d attempts of one op had an effect", len(h.acted))
	}
	if h.betrayed {
		return "the op had an effect after people had kept the guest or voided the writ"
	}
	claims := uint8(0)
	for _, r := range s.log {
		f := w.facts[r]
		acted := slices.Contains(h.acted, f.Attempt)
		switch {
		case f.Type == "OpStarted":
			if claims++; f.Attempt != claims {
				return fmt.Sprintf("attempt %d is on record as number %d", claims, f.Attempt)
			}
		case f.Type == "OpSucceeded" && !acted && !(h.byOthers && w.class.Excuses(f.Said)):
			return "on record as succeeded, but its request had no effect"
		case f.Type == "OpSucceeded" && !h.wasDone:
			return "on record as succeeded, but the target never was as ordered"
		case f.Type == "OpFailed" && f.Effect == "none" && acted:
			return "on record as without effect, but its request had one"
		case f.Type == "OpFailed" && f.Effect == "none" && h.mayAct(f.Attempt):
			return "on record as without effect, but its request can still have one"
		}
	}
	return ""
}

// judgeSend looks at a request that is about to leave.
func (w *world) judgeSend(s *state, l *op.Launching) string {
	announced := func(r uint16) bool { return w.facts[r].Type == "OpLaunching" && w.facts[r].OpID == l.OpID }
	switch {
	case !slices.ContainsFunc(s.log, announced):
		return "a request is sent, but its announcement is not on record"
	case slices.ContainsFunc(s.host.requests, func(r request) bool { return int(r.attempt) == l.Attempt }):
		return "a request is sent twice"
	case s.firstBarred != 0 && l.Attempt >= int(s.firstBarred):
		return "a request is sent although people have stopped it in time"
	}
	return ""
}

// judgeQueue looks at a job that is about to wait for its turn.
func (w *world) judgeQueue(j *jobState) string {
	if j.job.Op().State.IsAnnounced() {
		return "an op waits for its turn after its announcement, where a no can't stop it"
	}
	return ""
}

// judgeAnnouncement looks at what a job has when it appends a record.
func (w *world) judgeAnnouncement(r op.Record, has possession) string {
	switch {
	case r.Type != "OpLaunching":
	case !has.locked:
		return "an op is announced without its target's lock"
	case !has.hasTurn && !w.bounds.shared:
		return "an op is announced without its turn"
	case has.permitAge > timing.StaleLook/2 || has.surveyAge > timing.StaleSurvey:
		return "an op is announced on what it read before its wait for a turn"
	}
	return ""
}

// judgeAck looks at an append that the store has confirmed to a job with this seed.
func (w *world) judgeAck(s *state, rec uint16, seed uint8) string {
	r := w.records[rec]
	if s.log[r.Revision] != rec {
		return fmt.Sprintf("the append at revision %d was confirmed, but another event is there", r.Revision)
	}
	if r.Type != "OpStarted" {
		return ""
	}
	a := ack{uint8(r.Revision), seed}
	if slices.ContainsFunc(s.acks, func(b ack) bool { return b.revision == a.revision && b.seed != a.seed }) {
		return "two claims were confirmed"
	}
	if !slices.Contains(s.acks, a) {
		s.acks = append(s.acks, a)
	}
	return ""
}

// judgeAnswer looks at an answer to a caller.
func (w *world) judgeAnswer(s *state, outcome string) string {
	switch {
	case (outcome == "succeeded" || outcome == "already-applied") && !s.host.wasDone:
		return "the answer says that the op succeeded, but the target never was as ordered"
	case outcome == "corrupt":
		return "the answer says that the stream is corrupt"
	}
	return ""
}

// judgeEnd looks at a state in which nothing is under way. It returns how the op ends there, as worlds
// lists it.
func (w *world) judgeEnd(s *state) (end, wrong string) {
	if len(s.log) == 0 {
		return "nothing on record", ""
	}
	last := w.facts[s.log[len(s.log)-1]]
	end = fmt.Sprint(last.Attempt, " ")
	switch {
	case !last.ends():
		end += "in flight"
		if !w.queued(s, int(s.leads[len(s.leads)-1])) {
			return end, "the op is in flight, nothing is under way, and the leader doesn't list it for people"
		}
	case last.Type == "OpFenceReleased" || last.Effect == "none":
		end += "had no effect"
	case last.Type == "OpVoided":
		end += "voided"
	case last.Effect == "partial":
		end += "half done"
	default:
		end += "succeeded"
	}
	switch {
	case w.fenceStands(s) && !s.contested:
		return end, "a fence stands, nothing is under way, and nothing will release it"
	case s.disturbed:
	case !last.ends() && s.instances[s.leads[len(s.leads)-1]].rechecked && !w.undecided(s, last):
		return end, "the op is left to people, but the host shows what its attempt did"
	case (last.Type == "OpFenceReleased" || last.Effect == "none") && w.bounds.lifts && s.host.protected && !s.host.class.Synchronous():
		return end, "the writ can run again, but the guest is still protected"
	}
	return end, ""
}

// undecided reports whether the host can't show what an attempt did.
func (w *world) undecided(s *state, last fact) bool {
	h := &s.host
	unclear := func(r request) bool { return r.forgotten || r.exit == exitKilled || r.at == unlisted }
	return h.shared || h.byOthers || h.target == enginetest.Undone || (!h.class.Guarded && last.Type != "OpTaskRunning") ||
		slices.ContainsFunc(h.requests, unclear)
}
