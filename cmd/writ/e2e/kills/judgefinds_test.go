//go:build slow || long

package kills_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// The second copy of the request replaces the guest that the first one has restored.
func TestJudgeDuplicatedRestore(t *testing.T) {
	t.Parallel()
	began := time.Now()
	a := &attempt{number: 1, announced: began, succeeded: true, intent: op.Intent{
		Class: op.RestoreOverwrite, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 100}},
	}}
	r := &record{credential: map[string][]*attempt{"first": {a}}, attempts: map[string]*attempt{"1": a}}
	orders := map[op.Nonce]*order{"": {target: target{intent: a.intent, guest: pvesim.Guest{VMID: 100, Instance: 7}}}}
	restored := func(over int, upid string) []cluster.Effect {
		e := cluster.Effect{Kind: cluster.GuestOverwritten, VMID: 100, Instance: over, Auth: "first", UPID: upid, At: began}
		made := e
		made.Kind, made.Instance = cluster.GuestRestored, over+1
		return []cluster.Effect{e, made}
	}
	twice := append(restored(7, "one"), restored(8, "another")...)
	if found, _ := judge(twice, r, orders, map[*attempt]int{a: 2}); len(found) > 0 {
		t.Errorf("found: got %q, want nothing", found)
	}
	// The first copy's worker died when it had made no more than a stub.
	stub := restored(12, "another")
	stub[0].Name = "VM 100"
	if found, _ := judge(append(restored(7, "one")[:1], stub...), r, orders, map[*attempt]int{a: 2}); len(found) > 0 {
		t.Errorf("over a stub: found %q, want nothing", found)
	}
	for name, other := range map[string][]cluster.Effect{
		"at once":                     restored(8, "one"),
		"by a second copy, which met": append(restored(7, "one"), restored(12, "another")...),
	} {
		if found, _ := judge(other, r, orders, map[*attempt]int{a: 2}); len(found) == 0 {
			t.Errorf("%s a guest that is not of its making: got nothing, want it to be found", name)
		}
	}
}

func TestJudgeFindsDifferences(t *testing.T) {
	t.Parallel()
	const nonce = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
	began := time.Now()
	in := op.Intent{Class: op.GuestStop, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}}
	stopped := func(auth string, change ...func(*cluster.Effect)) cluster.Effect {
		e := cluster.Effect{
			Kind: cluster.GuestStopped, VMID: 100, Instance: 7, Auth: auth, UPID: "task of " + auth, At: began.Add(time.Second),
		}
		for _, f := range change {
			f(&e)
		}
		return e
	}
	succeeded := func(a *attempt) { a.succeeded = true }
	failed := func(effect op.Effect) func(*attempt) {
		return func(a *attempt) { a.failed = &op.Failed{Effect: effect} }
	}
	for name, tt := range map[string]struct {
		ends    []func(*attempt) // of the attempts, by the credentials first and second
		effects []cluster.Effect
		want    string // part of what is found; empty for nothing
	}{
		"done once":                  {[]func(*attempt){succeeded}, []cluster.Effect{stopped("first")}, ""},
		"done at the second attempt": {[]func(*attempt){failed(op.EffectNone), succeeded}, []cluster.Effect{stopped("second")}, ""},
		"done by both attempts": {
			[]func(*attempt){failed(op.EffectUnknown), succeeded},
			[]cluster.Effect{stopped("first"), stopped("second")},
			"took effect 2 times",
		},
		"done twice by one request": {
			[]func(*attempt){succeeded}, []cluster.Effect{stopped("first"), stopped("first")}, "sent 1 times, took effect 2 times",
		},
		"by no announced attempt": {nil, []cluster.Effect{stopped("first")}, "never announced"},
		"before it was announced": {
			[]func(*attempt){succeeded}, []cluster.Effect{
				stopped("first", func(e *cluster.Effect) { e.At = began.Add(-time.Second) }),
			}, "never announced, or later",
		},
		"on the next guest of its VMID": {
			[]func(*attempt){succeeded},
			[]cluster.Effect{stopped("first", func(e *cluster.Effect) { e.Instance++ })},
			"which its order does not name",
		},
		"done, and none on record": {
			[]func(*attempt){failed(op.EffectNone)}, []cluster.Effect{stopped("first")}, "without effect, and had one",
		},
		"a part on record, and none":    {[]func(*attempt){failed(op.EffectPartial)}, nil, "with a part of its effect, and had none"},
		"a success on record, and none": {[]func(*attempt){succeeded}, nil, "succeeded on record, and has done"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &record{credential: make(map[string][]*attempt), attempts: make(map[string]*attempt)}
			sent := make(map[*attempt]int)
			for i, end := range tt.ends {
				credential := []string{"first", "second"}[i]
				a := &attempt{nonce: nonce, number: i + 1, intent: in, announced: began}
				end(a)
				r.attempts[credential], r.credential[credential], sent[a] = a, []*attempt{a}, 1
			}
			orders := map[op.Nonce]*order{nonce: {target: target{intent: in, guest: pvesim.Guest{VMID: 100, Instance: 7}}}}
			found, _ := judge(tt.effects, r, orders, sent)
			if got := strings.Join(found, "; "); (tt.want == "" && got != "") || !strings.Contains(got, tt.want) {
				t.Errorf("found: got %q, want %q", got, tt.want)
			}
		})
	}
}
