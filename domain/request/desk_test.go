package request_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestApprovedRequestRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		if r.State != request.StateOpen || r.RequestedBy != "agent" || r.Needed != 2 ||
			!slices.Equal(r.MaySign, []string{"alice", "bob", "carol"}) {
			t.Errorf("got %+v", r)
		}
		digest, err := r.Plan.Digest()
		if err != nil || !strings.Contains(string(r.Document), digest.String()) {
			t.Errorf("the document does not expect the plan that is shown: %s, %v", r.Document, err)
		}
		r, err = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice")))
		if err != nil || r.State != request.StateOpen || len(r.Approvals) != 1 ||
			r.Approvals[0].Person != "alice" || r.Missing != "1 more person must sign" {
			t.Fatalf("after one of two: got %+v, %v", r, err)
		}
		r, err = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob")))
		if err != nil || r.State != request.StateSubmitted || len(r.Approvals) != 2 {
			t.Fatalf("after two of two: got %+v, %v", r, err)
		}
		synctest.Wait()
		o := w.op(r.Nonce)
		if w.host.Launched(r.Nonce) != 1 || o.State != op.StateSucceeded || o.Started.SubmittedBy != "desk" {
			t.Errorf("the op has run %d times and is %s, submitted by %q", w.host.Launched(r.Nonce), o.State, o.Started.SubmittedBy)
		}
	})
}

func TestApproveRejectsBadSignatures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, err := w.desk.Make(t.Context(), bot, destroy(105)) // in the name of alice
		if err != nil {
			t.Fatal(err)
		}
		other := w.request()
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err != nil {
			t.Fatal(err)
		}
		events := w.events(r.Nonce)
		for name, x := range map[string]struct {
			s    request.Signature
			want string
		}{
			"of who asked, by way of a script": {sign(t, r, signer("alice")), string(gate.SelfApproval)},
			"of a stranger":                    {sign(t, r, signer("mallory")), string(gate.UnknownKey)},
			"of another request":               {sign(t, other, signer("carol")), string(gate.BadSignature)},
			"of a person who has signed":       {sign(t, r, signer("bob's laptop")), string(gate.SignedAlready)},
			"of no form":                       {request.Signature{Key: "carol", Signature: []byte("x")}, "malformed"},
			"that is too long": {
				request.Signature{Key: signer("carol").Key().Fingerprint, Signature: make([]byte, 5000)}, "malformed",
			},
			"that is empty": {request.Signature{Key: signer("carol").Key().Fingerprint}, "malformed"},
		} {
			_, err := w.desk.Approve(t.Context(), desk, r.Nonce, x.s)
			var no *request.RefusedError
			if !errors.As(err, &no) || no.Reason != x.want || no.Why == "" {
				t.Errorf("a signature %s: got %v, want it refused as %s", name, err, x.want)
			}
		}
		// Callers without an answer submit the same signature again.
		if again, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err != nil || len(again.Approvals) != 1 {
			t.Errorf("the same signature again: got %+v, %v", again, err)
		}
		if got := w.events(r.Nonce); got != events {
			t.Errorf("%d events came on record of what was refused or known", got-events)
		}
	})
}

func TestWithdrawnRequestsNeverRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
			t.Fatal(err)
		}
		if _, err := w.desk.Withdraw(t.Context(), bot, r.Nonce, "not mine"); !errors.Is(err, request.ErrNotFound) {
			t.Errorf("a stranger withdraws: got %v", err)
		}
		got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "changed my mind")
		if err != nil || got.State != request.StateWithdrawn || got.EndedBy != "agent" || got.Why != "changed my mind" {
			t.Fatalf("got %+v, %v", got, err)
		}
		_, err = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob")))
		var no *request.RefusedError
		if !errors.As(err, &no) || no.Reason != "not-open" {
			t.Errorf("a signature after the end: got %v", err)
		}
		if o := w.op(r.Nonce); o.State != op.StateVoided || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("the op is %s and has run %d times", o.State, w.host.Launched(r.Nonce))
		}
		if again, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "once more"); err != nil || again.Why != got.Why {
			t.Errorf("withdrawn again: got %+v, %v", again, err)
		}
	})
}

func TestVoidNonceWithdrawsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		w.engine.Void(t.Context(), r.Nonce, op.No{By: "carol", Reason: "found it"})
		_, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob")))
		var no *request.RefusedError
		if !errors.As(err, &no) || !strings.Contains(no.Why, "found it") {
			t.Errorf("got %v", err)
		}
		got, err := w.desk.Get(t.Context(), agent, r.Nonce)
		if err != nil || got.State != request.StateWithdrawn || got.EndedBy != "carol" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestRequestsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		if got := r.ExpiresAt.Sub(r.MadeAt.Truncate(time.Second)); got != 2*time.Hour {
			t.Errorf("it is valid for %s, want what the role allows", got)
		}
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
			t.Fatal(err)
		}
		clocktest.Pass(time.Until(r.ExpiresAt))
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err == nil {
			t.Error("a signature counted after the document had expired")
		}
		if err := w.desk.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := w.desk.Get(t.Context(), agent, r.Nonce); err != nil || got.State != request.StateExpired {
			t.Errorf("got %+v, %v", got, err)
		}
		if o := w.op(r.Nonce); o.State != op.Absent {
			t.Errorf("the op is %s: it had too few signatures", o.State)
		}
	})
}

func TestRefusalByTheGateWithdrawsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.policy.Roles["operator"] = gate.Role{
			Holders: []string{"alice", "bob"}, Quorum: 1, MaxLifetime: "1h",
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{Pools: []string{"test"}}}},
		}
		w.enforce(w.service)
		w.host.Pool = "test"
		r := w.request()
		w.host.OnFacts = func() { // the guest moves after the signature's own check
			if len(w.history(r.Nonce).Approvals) > 0 {
				w.host.Pool = "production"
			}
		}
		r, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob")))
		if err != nil || r.State != request.StateWithdrawn || r.EndedBy != "" || !strings.Contains(r.Why, "out-of-scope") {
			t.Errorf("got %+v, %v", r, err)
		}
		if o := w.op(r.Nonce); o.State != op.StateVoided {
			t.Errorf("the op is %s", o.State)
		}
	})
}

func TestReconcileCountsSignaturesByNewPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err != nil {
			t.Fatal(err)
		}
		operator := w.policy.Roles["operator"]
		operator.Quorum = 1
		w.policy.Roles["operator"] = operator
		w.enforce(w.service)
		if err := w.desk.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if w.wantSameEnd(t, r.Nonce) != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 {
			t.Errorf("its op has run %d times", w.host.Launched(r.Nonce))
		}
	})
}

func TestMakeRejectsInvalidRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Change(106, func(g *op.Observed) { g.SMBIOSUUID = "" })
		for name, x := range map[string]struct {
			spoil func(*request.Caller, *request.Spec)
			want  string
		}{
			"no such guest":        {func(_ *request.Caller, a *request.Spec) { a.Intent.Target.Guest.VMID = 300 }, "not-found"},
			"another node":         {func(_ *request.Caller, a *request.Spec) { a.Intent.Target.Node = "pve9" }, "not-found"},
			"without an identity":  {func(_ *request.Caller, a *request.Spec) { a.Intent.Target.Guest.VMID = 106 }, "no-identity"},
			"a benign class":       {func(_ *request.Caller, a *request.Spec) { a.Intent.Class = op.GuestStart }, "not-permitted"},
			"no class":             {func(_ *request.Caller, a *request.Spec) { a.Intent.Class = "x" }, "unknown-class"},
			"a class of no role":   {func(_ *request.Caller, a *request.Spec) { a.Intent.Class = op.GuestStop }, "role-not-permitted"},
			"no reason":            {func(_ *request.Caller, a *request.Spec) { a.Reason = "" }, "malformed"},
			"a reason that steers": {func(_ *request.Caller, a *request.Spec) { a.Reason = "a\x1b[2Jb" }, "malformed"},
			"valid for too long":   {func(_ *request.Caller, a *request.Spec) { a.ValidFor = 3 * time.Hour }, "lifetime-too-long"},
			"of no name":           {func(c *request.Caller, _ *request.Spec) { c.Name = "CN=alice, O=lab" }, "malformed"},
			"no such role":         {func(_ *request.Caller, a *request.Spec) { a.Role = "root" }, "role-not-permitted"},
		} {
			by, a := agent, destroy(105)
			x.spoil(&by, &a)
			_, err := w.desk.Make(t.Context(), by, a)
			var no *request.RefusedError
			if !errors.As(err, &no) || no.Reason != x.want {
				t.Errorf("%s: got %v, want it refused as %s", name, err, x.want)
			}
		}
		w.host.Losses.Unknown = []op.PlanGap{{What: "snapshots", Why: "VM.Audit is missing", TakenAway: true}}
		if _, err := w.desk.Make(t.Context(), agent, destroy(105)); err == nil || !strings.Contains(err.Error(), "VM.Audit") {
			t.Errorf("a plan that is not whole: got %v", err)
		}
		w.host.Unreachable = errors.New("connection refused")
		var away *request.UnavailableError
		if _, err := w.desk.Make(t.Context(), agent, destroy(105)); !errors.As(err, &away) {
			t.Errorf("a host that is away: got %v", err)
		}
		if all, err := w.nonces(t.Context(), request.StreamPrefix); err != nil || len(all) > 0 {
			t.Errorf("%d requests came on record, %v", len(all), err)
		}
	})
}

func TestCallersSeeTheirRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, err := w.desk.Make(t.Context(), bot, destroy(105))
		if err != nil {
			t.Fatal(err)
		}
		other := w.request()
		for name, x := range map[string]struct {
			by   request.Caller
			sees []op.Nonce
		}{
			"who asked":                {bot, []op.Nonce{r.Nonce}},
			"in whose name it was":     {request.Caller{Name: "alice"}, []op.Nonce{r.Nonce}},
			"another bot of hers":      {request.Caller{Name: "bot2", Owner: "alice"}, nil},
			"an agent of that name":    {request.Caller{Name: "alice", Agent: true}, nil},
			"another caller":           {agent, []op.Nonce{other.Nonce}},
			"who may read all of them": {desk, []op.Nonce{r.Nonce, other.Nonce}},
		} {
			page, err := w.desk.List(t.Context(), x.by, request.Query{})
			var sees []op.Nonce
			for _, one := range page.Requests {
				sees = append(sees, one.Nonce)
			}
			if err != nil || !slices.Equal(sees, x.sees) {
				t.Errorf("%s: sees %v, want %v; %v", name, sees, x.sees, err)
			}
			for _, n := range []op.Nonce{r.Nonce, other.Nonce} {
				if _, err := w.desk.Get(t.Context(), x.by, n); (err == nil) != slices.Contains(x.sees, n) {
					t.Errorf("%s asks for %s: got %v", name, n.Short(), err)
				}
			}
		}
	})
}

func TestMakeLimitsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limits = [2]int{2, 3}
		w.restart()
		makes := func(by request.Caller, want string) (r request.Request) {
			t.Helper()
			r, err := w.desk.Make(t.Context(), by, destroy(105))
			var no *request.RefusedError
			if errors.As(err, &no); (err == nil) != (want == "") || (no != nil && no.Reason != want) {
				t.Errorf("got %v, want %q", err, want)
			}
			return r
		}
		makes(agent, "")
		r := makes(agent, "")
		makes(agent, "too-many-requests")
		// Taking back and asking again is no way around it.
		if _, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, ""); err != nil {
			t.Fatal(err)
		}
		makes(agent, "too-many-requests")
		makes(bot, "")
		makes(bot, "too-many-requests") // in all
		clocktest.Pass(time.Hour)
		makes(agent, "")
		makes(agent, "too-many-requests")

		w.full = errors.New("10 MB are left")
		var away *request.UnavailableError
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, request.Signature{}); !errors.As(err, &away) {
			t.Errorf("a signature without room for it: got %v", err)
		}
	})
}

func TestAgentsHaveFewOpenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		claude := request.Caller{Name: "claude", Owner: "alice", Agent: true}
		tooMany := func() {
			t.Helper()
			var no *request.RefusedError
			if _, err := w.desk.Make(t.Context(), claude, destroy(105)); !errors.As(err, &no) || no.Reason != "too-many-requests" {
				t.Errorf("got %v, want too many", err)
			}
		}
		var last request.Request
		for i := range request.MaxOpenOfAgent {
			a := destroy(105)
			if i == 0 {
				a.In = time.Hour // waiting for its day
			}
			var err error
			if last, err = w.desk.Make(t.Context(), claude, a); err != nil || !last.ByAgent {
				t.Fatalf("got %+v, %v", last, err)
			}
		}
		tooMany()
		w.service.stop()
		w.service = w.start("node-b", 0) // counts what is on record
		tooMany()
		if r := w.request(); r.ByAgent {
			t.Error("another caller counts as an agent")
		}
		if _, err := w.desk.Withdraw(t.Context(), claude, last.Nonce, ""); err != nil {
			t.Fatal(err)
		}
		if _, err := w.desk.Make(t.Context(), claude, destroy(105)); err != nil {
			t.Error(err)
		}
		tooMany()
	})
}

func TestMakeIsIdempotentForACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := destroy(105)
		a.Nonce, a.Call = op.NonceOf(w.draw()), op.DigestOf([]byte("the body"))
		first, err := w.desk.Make(t.Context(), agent, a)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.desk.Withdraw(t.Context(), agent, first.Nonce, ""); err != nil {
			t.Fatal(err)
		}
		w.service.stop()
		w.service = w.start("node-b", 0)
		again, err := w.desk.Make(t.Context(), agent, a)
		if err != nil || again.State != request.StateWithdrawn || !slices.Equal(again.Document, first.Document) {
			t.Errorf("after a restart: got %+v, %v", again, err)
		}
		a.Call = op.DigestOf([]byte("another body"))
		var no *request.RefusedError
		if _, err := w.desk.Make(t.Context(), agent, a); !errors.As(err, &no) || no.Reason != "key-used" {
			t.Errorf("another call with that nonce: got %v", err)
		}
		if all, err := w.nonces(t.Context(), request.StreamPrefix); err != nil || len(all) != 1 {
			t.Errorf("requests on record: %v, %v", all, err)
		}
	})
}

// A plan that is too long loses the oldest of what remains, and never what is taken away.
func TestMakeShortensLongPlans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for i := range 5000 {
			w.host.Losses.Remains = append(w.host.Losses.Remains,
				op.PlanItem{Kind: op.PlanBackup, Name: "backup", Time: int64(i + 1), Note: strings.Repeat("x", 50)})
		}
		r := w.request()
		h := w.history(r.Nonce)
		data, err := op.Marshal(h.Made)
		if err != nil || len(data) > 200<<10 || len(r.Plan.TakesAway) != 1 || len(r.Plan.Unknown) != 1 ||
			len(r.Plan.Remains) == 0 || r.Plan.Remains[0].Time != 5000 {
			t.Errorf("the event has %d bytes; %d taken away, %d remain, unknown %v",
				len(data), len(r.Plan.TakesAway), len(r.Plan.Remains), r.Plan.Unknown)
		}
		for i := range 5000 {
			w.host.Losses.TakesAway = append(w.host.Losses.TakesAway,
				op.PlanItem{Kind: op.PlanSnapshot, Name: "snapshot", Time: int64(i + 1), Note: strings.Repeat("x", 50)})
		}
		var no *request.RefusedError
		if _, err := w.desk.Make(t.Context(), agent, destroy(105)); !errors.As(err, &no) || no.Reason != "too-large" {
			t.Errorf("got %v", err)
		}
	})
}

func TestApproveAndWithdrawWhileOpenRequestsAreUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, other := w.request(), w.request()
		w.restart()
		w.building = true
		var away *request.UnavailableError
		if _, err := w.desk.Make(t.Context(), agent, destroy(105)); !errors.As(err, &away) {
			t.Errorf("make: got %v", err)
		}
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err != nil {
			t.Errorf("approve: %v", err)
		}
		if _, err := w.desk.Withdraw(t.Context(), agent, other.Nonce, ""); err != nil {
			t.Errorf("withdraw: %v", err)
		}
		w.building = false
		w.reconcile(t)
		if r, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("carol"))); err != nil ||
			r.State != request.StateSubmitted {
			t.Errorf("got %+v, %v", r, err)
		}
	})
}

func TestMakeIsIdempotentForANonce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := destroy(105)
		a.Nonce = op.NonceOf(w.draw())
		a.Means = func(seen op.Observed) string {
			if seen.VMID != 105 {
				return "that is another one"
			}
			return ""
		}
		first, err := w.desk.Make(t.Context(), agent, a)
		if err != nil || first.Nonce != a.Nonce {
			t.Fatalf("got %v, %v", first.Nonce, err)
		}
		again, err := w.desk.Make(t.Context(), agent, a)
		if err != nil || !slices.Equal(again.Document, first.Document) {
			t.Errorf("asked again: got %s, %v", again.Document, err)
		}
		a.Nonce, a.Intent = op.NonceOf(w.draw()), destroy(106).Intent
		var no *request.RefusedError
		if _, err := w.desk.Make(t.Context(), agent, a); !errors.As(err, &no) || no.Why != "that is another one" {
			t.Errorf("another guest: got %v", err)
		}
		if all, err := w.nonces(t.Context(), request.StreamPrefix); err != nil || len(all) != 1 {
			t.Errorf("requests on record: %v, %v", all, err)
		}
	})
}
