package notice_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
)

func TestAllGetPolicyChangesAndOnlyWitnessesGetSeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, picky, usual, witness := newWorld(t), &mailbox{}, &mailbox{}, &mailbox{}
		policy := notice.OfPolicy(op.ID{1}, gate.Loaded{}, gate.Loaded{At: time.Now()})
		daily := notice.OfSeal(op.ID{2}, seal.Sealed{Daily: true, At: time.Now()})
		w.now = []notice.Notice{*policy, *daily}
		defer w.run(
			notice.Recipient{Name: "picky", Target: picky, Kinds: []notice.Kind{notice.OpFailed}, People: []string{"carol"}},
			notice.Recipient{Name: "usual", Target: usual},
			notice.Recipient{Name: "witness", Target: witness, Kinds: []notice.Kind{notice.Seal}},
		)()
		clocktest.Pass(time.Minute)
		w.want(picky, policy.ID)
		w.want(usual, policy.ID)
		w.want(witness, policy.ID, daily.ID)
	})
	if n := notice.OfSeal(op.ID{}, seal.Sealed{}); n != nil {
		t.Errorf("people get every seal: %+v", n)
	}
}

func TestPolicyNoticeIsShortOnlyForANewInstallation(t *testing.T) {
	role := gate.Role{Holders: []string{"alice"}, Quorum: 1, Resolve: true, Unfreeze: true}
	template := gate.PolicyDocument{Version: 1}
	first := gate.Loaded{Serial: 2, Policy: gate.PolicyDocument{
		Version: 1, People: map[string]gate.Person{"alice": {Keys: []gate.Key{{Key: "alice's"}}}},
		Roles:  map[string]gate.Role{"operator": role, "owner": role, "resolver": role},
		Benign: []gate.BenignRule{{Callers: []string{"ci"}}},
	}}
	n := notice.OfPolicy(op.ID{}, gate.Loaded{Serial: 1, Policy: template}, first)
	const want = "alice has the key alice's…\nRoles: operator, owner, resolver.\nSome operations need no approval.\n"
	if words := len(strings.Fields(n.Title + " " + n.Text)); words > 50 || !strings.HasPrefix(n.Text, want) {
		t.Errorf("got %d words: %s\n%s", words, n.Title, n.Text)
	}

	n = notice.OfPolicy(op.ID{}, gate.Loaded{Serial: 7, Policy: template}, first)
	if lines := strings.Join(gate.Diff(template, first.Policy), "\n") + "\n"; !strings.HasPrefix(n.Text, lines) {
		t.Errorf("after a later template: got %q, want a line for each change", n.Text)
	}
}
