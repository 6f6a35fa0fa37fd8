package audit_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

func (s *story) fenced() *op.Fenced {
	return &op.Fenced{Header: s.header(), VoidAt: s.now.Truncate(time.Second), Protection: &op.Protection{Before: "d0", After: "d1"}}
}

func (s *story) released() *op.FenceReleased {
	return &op.FenceReleased{Header: s.header(), Lifted: true, Reason: "the protection was taken back"}
}

// A fenced op counts as ended, and runs again once the fence is released, even by another instance.
func TestFences(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.takeOver("node-a")
	stands := r.story("fence stands", 105).launched()
	stands.put(stands.fenced()).put(stands.failed(op.KindNotExecuted, op.EffectNone, "fenced, no task"))
	again := r.story("runs again", 106).launched()
	again.put(again.fenced()).put(again.failed(op.KindNotExecuted, op.EffectNone, "fenced, no task"))
	r.takeOver("node-b")
	again.put(again.released())
	again.done()
	rep := verify(t, r.memory, audit.Options{})
	want := audit.Ops{Total: 2, Succeeded: 1, FailedClean: 1}
	if !rep.Sound || rep.Counts.Ops != want || len(rep.InFlight) != 0 {
		t.Errorf("got %+v, in flight %+v, findings %+v; want it sound, with %+v", rep.Counts.Ops, rep.InFlight, rep.Findings, want)
	}
	why, err := audit.Why(t.Context(), audit.NewStoreReader(r.memory), string(stands.doc.Nonce))
	if err != nil || !strings.Contains(why.Headline, "once the fence against a late call is released") || len(why.Steps) != 4 {
		t.Errorf("got %+v (error %v), want four steps and that the fence stands", why, err)
	}
}

// Settling an op can add a fence between what the signers saw and their verdict.
func TestResolutionMayPrecedeTheFence(t *testing.T) {
	for name, settle := range map[string]func(*story){
		"succeeded": func(s *story) {
			word := s.resolution(signedop.VerdictSucceeded, op.EffectDone)
			s.put(s.fenced(), &op.TaskRunning{Header: s.header(), Adopted: true}, s.resolved(word))
		},
		"failed": func(s *story) {
			word := s.resolution(signedop.VerdictFailed, op.EffectUnknown)
			s.put(s.fenced(), s.fenced())
			end := s.failed(op.KindResolved, op.EffectUnknown, "settled by a signed resolution")
			end.Resolution = word
			s.put(end)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			settle(r.story("settled", 105).launched())
			if rep := verify(t, r.memory, audit.Options{}); !rep.Sound || rep.Counts.Resolutions != 1 {
				t.Errorf("got findings %+v and %d resolutions, want none and 1", rep.Findings, rep.Counts.Resolutions)
			}
		})
	}
}

func TestRemovedFenceReleaseIsFound(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	s := r.story("runs again", 106).launched()
	s.put(s.fenced()).put(s.failed(op.KindNotExecuted, op.EffectNone, "fenced, no task")).put(s.released()).done()
	events := list(r.events())
	i := events.find(t, s.doc.Nonce.Stream(), 4)
	if rep := verify(t, append(events[:i:i], events[i+1:]...), audit.Options{}); rep.Sound {
		t.Errorf("got a sound record, want a finding about revision 4, which is missing")
	}
}
