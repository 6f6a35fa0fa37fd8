package audit_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func (s *story) declinedLate() {
	s.journal(op.LateNoStream(s.doc.Nonce), "", op.TypeLateNo, op.LateNo{Header: s.header(), By: "bob", Reason: "still needed"})
}

func TestVerifyOnlyObjectsToAnnouncementsThatWereClaimedAfterANo(t *testing.T) {
	for steps, want := range map[string][]audit.Kind{
		"no succeed":             nil,
		"succeed no":             nil,
		"no fail claim fail":     nil,
		"fail claim no announce": nil,
		"no fail claim announce": {audit.NoIgnored},
		"fail no claim announce": {audit.NoIgnored},
	} {
		t.Run(steps, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			s := r.story("declined", 105).launched()
			actions := map[string]func(){
				"no":       s.declinedLate,
				"claim":    func() { s.put(s.started()) },
				"announce": func() { s.put(s.launching()) },
				"fail":     func() { s.put(s.failed(op.KindInterrupted, op.EffectNone, "the host is busy")) },
				"succeed":  func() { s.put(s.running()).put(s.succeeded()) },
			}
			for step := range strings.FieldsSeq(steps) {
				actions[step]()
			}
			wantFindings(t, r, want...)
		})
	}
}

func TestWhyShowsALateNo(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.takeOver("node-a")
	s := r.story("declined", 105).run()
	s.declinedLate()
	s.put(s.succeeded())

	namesBob := func(s audit.Step) bool {
		return strings.Contains(s.Text, "bob") && strings.Contains(s.Text, "still needed")
	}
	for _, id := range []op.Nonce{s.doc.Nonce, s.doc.Nonce[:8]} {
		told, err := audit.Why(t.Context(), audit.NewStoreReader(r.memory), string(id))
		if err != nil || !slices.ContainsFunc(told.Steps, namesBob) || len(told.Findings) > 0 {
			t.Errorf("got %+v, %v", told, err)
		}
	}
}
