package standing_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/internal/slowtest"
)

var powerSeeds = flag.Uint64("power-seeds", 0, "how many random installations TestPowersMatchGateAndDesk tries")

// Each seed makes a random installation, and changes it in several ways. The real gate and the real desk decide about random targets.
func TestPowersMatchGateAndDesk(t *testing.T) {
	seeds := *powerSeeds
	if seeds == 0 {
		seeds = map[bool]uint64{false: 3, true: 25}[slowtest.Wanted()]
	}
	var pairs, tightenings, gains int
	for seed := range seeds {
		first, chance := draft{seed, map[string]choice{}}, rand.New(rand.NewPCG(seed, 0))
		before := install(t, first)
		if before == nil {
			continue
		}
		if gained, lost := gate.Compare(before.powers, install(t, first).powers); len(gained)+len(lost) > 0 {
			t.Errorf("seed %d: equal installations differ by %v and %v", seed, gained, lost)
		}
		before.tryProbes(t)
		for range 8 {
			second, change, tighter := first.changed(chance)
			after := install(t, second)
			if after == nil {
				continue
			}
			pairs++
			after.tryProbes(t)
			gained, lost := gate.Compare(before.powers, after.powers)
			if tighter {
				if tightenings++; len(gained) > 0 {
					t.Errorf("seed %d: tightening %s gains: %v", seed, change, gained[0])
				}
			}
			// Policies alone must show each gain, whatever orders exist.
			if !strings.HasPrefix(change, "order") {
				alone := func(in *installation) gate.Powers {
					return gate.PowersOf(gate.Situation{Policy: in.policy, Now: today})
				}
				gained, lost = gate.Compare(alone(before), alone(after))
			}
			check := func(found gate.Powers, from, to *installation) {
				if what := to.passesBeyond(from); what != "" {
					if gains++; len(found) == 0 {
						t.Errorf("seed %d: changing %s (back: %t) shows no gain, but this passes: %s", seed, change, to == before, what)
					}
				}
			}
			check(gained, before, after)
			check(lost, after, before)
		}
	}
	t.Logf("%d pairs, %d tightenings, %d gains that a probe confirms", pairs, tightenings, gains)
	if tightenings == 0 || gains == 0 {
		t.Error("too little has happened")
	}
}

// An installation is a real desk and ledger. It stands in for the desk's clock, host and engine.
type installation struct {
	host.Executor

	seed   uint64
	now    time.Time
	policy *gate.Policy
	desk   *standing.Desk
	own    map[int]*standing.OwnGuest
	powers gate.Powers

	probe     probe
	nonces    int
	submitted signedop.Document
	passed    map[string][]terms // by what was tried
}

// terms are what an op had to wait for.
type terms struct {
	undo   time.Duration
	backup gate.BackupDemand
}

func (in *installation) Now() time.Time                                { return in.now }
func (in *installation) Wait(context.Context, time.Duration) error     { return nil }
func (in *installation) Current(context.Context) (*gate.Policy, error) { return in.policy, nil }

func (*installation) Recreated(context.Context, op.Target, time.Time) (string, error) { return "", nil }

func (in *installation) Facts(context.Context, op.Target) (op.Facts, error) {
	return in.probe.facts, nil
}

func (*installation) LacksIdentity(context.Context, op.Intent, op.Observed) string { return "" }

func (*installation) Status(context.Context, op.Nonce) job.Answer {
	return job.Answer{Outcome: job.Unknown}
}

func (*installation) Leadership() engine.LeadershipStatus {
	return engine.LeadershipStatus{Leads: true, Epoch: 1}
}

func (in *installation) Executors() map[op.Class]host.Executor {
	return map[op.Class]host.Executor{in.probe.class: in}
}

func (in *installation) Observe(context.Context, host.Attempt) (op.Observed, error) {
	return in.probe.seen(), nil
}

// RunSignedJob only notes the op. The desk has asked the gate already.
func (in *installation) RunSignedJob(_ context.Context, s job.Submission) job.Answer {
	in.submitted = sure(signedop.Parse(s.Envelope)).UnverifiedDocument()
	return job.Answer{}
}

func (p probe) seen() op.Observed {
	seen := guestSeen(p.vmid)
	if p.class == op.SnapshotDelete {
		seen.Snapshot = &op.SnapshotSeen{Name: "nightly", Time: 1}
	} else if p.class == op.GuestStop {
		seen.Status, seen.NodeTime, seen.Uptime, seen.PID = "running", today.Unix(), 60, 4711
	}
	return seen
}

// install returns nil if the draft's policy is invalid.
func install(t *testing.T, d draft) *installation {
	policy, err := d.policy()
	if err != nil {
		return nil
	}
	lax := standingtest.Policy() // under which the orders were added
	for _, name := range roles {
		lax.Roles[name] = gate.Role{Holders: list("alice"), Quorum: 1, MaxLifetime: "30d", Allow: []gate.Rule{{
			Classes: []op.Class{op.GuestDestroy, op.GuestStop, op.SnapshotDelete}, On: gate.On{VMIDs: list("100")},
			Undo: "1s", Standing: true, StandingUndo: true,
		}}}
	}
	in := &installation{seed: d.seed, policy: sure(gate.Compile(lax, 1)), own: map[int]*standing.OwnGuest{}, passed: map[string][]terms{}}
	ctx, store, who := t.Context(), storetest.NewMemory(standingtest.Ledger), journal.Identity{Site: standingtest.Site(), Instance: "a"}
	in.desk = standing.NewDesk(who, store, in, in, in, in, standing.NewBook(store, in), requesttest.HealthyService{})
	for i := range 4 {
		if in.now = today.AddDate(0, 0, i-6); pick(d, fmt.Sprint("order", i), true, true, false) {
			order := d.order(i)
			sure(in.desk.Add(ctx, "alice", "", sure(signedop.SealStandingOrder(order, signersOf("alice bob carol")...))))
			if after := pick(d, fmt.Sprint("order", i, " void"), 0, 0, 0, time.Hour, 2*day+time.Hour); after > 0 {
				in.now = in.now.Add(after)
				sure(in.desk.Void(ctx, "alice", order.Nonce, "done"))
			}
		}
	}
	in.now, in.policy = today, policy
	if ladder(d, true, "orders frozen", false, false, false, false, false, true) {
		sure(in.desk.Freeze(ctx, "alice", "an incident"))
	}
	clients := client.NewBook(who, store, in, func() uint64 { return 1 })
	for vmid := 100; vmid <= 103; vmid++ {
		sure(0, clients.Record(ctx, standingtest.Client, func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(guestSeen(vmid)), Node: "pve1", UPID: fmt.Sprint("UPID:pve1:", vmid)}, nil
		}))
		made := sure(clients.Own(ctx, standingtest.Client, guestSeen(vmid)))
		in.own[vmid] = &standing.OwnGuest{Stream: made.Stream, Revision: made.Revision}
	}
	in.powers = gate.PowersOf(sure(in.desk.Situation(ctx, policy)))
	return in
}

func (in *installation) note(passes bool, how string, after terms) {
	if passes {
		key := fmt.Sprintf("%s, for %v at %v", how, in.probe, in.now)
		in.passed[key] = append(in.passed[key], after)
	}
}

// passesBeyond names something that passes here, although the other installation refuses it or demands more.
func (in *installation) passesBeyond(other *installation) string {
	for _, what := range slices.Sorted(maps.Keys(in.passed)) {
		for _, is := range in.passed[what] {
			asEasy := func(was terms) bool { return was.undo <= is.undo && is.backup.AtLeast(was.backup) == is.backup }
			if !slices.ContainsFunc(other.passed[what], asEasy) {
				return fmt.Sprint(what, " after ", is, ", not ", other.passed[what])
			}
		}
	}
	return ""
}

// tryProbes notes what passes. It also checks that people would read about exactly the standing orders that the desk uses.
func (in *installation) tryProbes(t *testing.T) {
	const probes = 12
	var used [probes][]string
	for _, in.now = range moments {
		for i := range used {
			if in.probe = randomProbe(in.seed*probes + uint64(i)); in.probe.at.Equal(in.now) {
				in.tryAsPeople(t)
			}
			used[i] = append(used[i], in.tryAsClient(t, nil), in.tryAsClient(t, in.own[in.probe.vmid]))
		}
	}
	for i := range used {
		p, shown := randomProbe(in.seed*probes+uint64(i)), []string{""}
		for _, s := range in.powers.OfOrders().OnGuest(gate.Site{}, p.vmid, p.facts).Statements(today) {
			if s.Frozen || s.Who[0] != standingtest.Client || !slices.Contains(s.Classes, p.class) || strings.Contains(s.Sentence, "own snapshots") {
				continue
			}
			shown = append(shown, fmt.Sprint(s.StandingOrder, s.UndoSeconds, s.Backup))
			// Of several orders without undo, the desk uses the newest. And no probe replaces a listed guest.
			isUsed := slices.Contains(used[i], shown[len(shown)-1]) || (s.UndoSeconds == 0 && slices.Max(used[i]) != "")
			// An order that is renewed at its beginning only works within the tolerance for clocks, which no moment hits.
			isBrief := strings.Contains(s.Sentence, "Z until 2027-01-11T00:00:00Z")
			if !isUsed && !isBrief && !strings.Contains(s.Sentence, "listed guest") {
				t.Errorf("seed %d: for %v, the desk never does this: %s", in.seed, p, s.Sentence)
			}
		}
		for _, order := range used[i] {
			if !slices.Contains(shown, order) {
				t.Errorf("seed %d: for %v, the desk uses %s, but the powers have %q", in.seed, p, order, shown)
			}
		}
	}
}

func (in *installation) document() signedop.Document {
	p := in.probe
	in.nonces++
	doc := signedop.Document{
		Version: 1, Nonce: op.Nonce(fmt.Sprintf("%032x", in.nonces)), Audience: standingtest.Site().Audience(), Class: p.class,
		Target: op.Target{Node: p.facts.Node, Guest: &op.Guest{Type: op.QEMU, VMID: p.vmid}}, RequestedBy: "alice", Reason: "a probe",
		NotBefore: in.now.Add(p.early), ExpiresAt: in.now.Add(p.early + p.lifetime),
	}
	if p.class == op.SnapshotDelete {
		doc.Params.Snapshot = "nightly"
	}
	doc.Expect = signedop.ExpectSeen(doc.Intent(), p.seen(), false)
	return doc
}

// tryAsClient returns the order, undo and backup under which the desk accepts the probe; empty if it doesn't.
func (in *installation) tryAsClient(t *testing.T, own *standing.OwnGuest) string {
	doc, p := in.document(), in.probe
	var after terms
	_, err := in.desk.Order(t.Context(), standing.ClientOp{
		Client: standingtest.Client, Nonce: doc.Nonce, Intent: doc.Intent(), Seen: p.seen(), Own: own,
	})
	if viaBin, ok := errors.AsType[*standing.UndoError](err); ok {
		var c request.Coverage
		doc.SetAside = "f" + doc.Nonce[1:]
		c, err = viaBin.Cover(t.Context(), request.Removal{Document: doc, Seen: p.seen(), Facts: p.facts, Policy: in.policy})
		in.submitted, after = c.Document, terms{c.Undo, keeper.TermsOf(in.policy, c.Document, p.facts, c.Undo).BackupDemand}
	}
	if errors.Is(err, standing.ErrNotCovered) {
		return ""
	} else if err != nil {
		t.Fatalf("seed %d: %v", in.seed, err)
	}
	if listed := sure(in.desk.Get(t.Context(), in.submitted.StandingOrder)); listed.State != standing.StateActive ||
		(p.class == op.GuestDestroy && listed.Overruled.Wholly) {
		t.Errorf("seed %d: the desk uses an order that is listed as %s: %s%s", in.seed, listed.State, listed.Why, listed.Overruled.Text)
	}
	in.note(true, fmt.Sprint("a call of the client, own: ", own != nil), after)
	return fmt.Sprint(in.submitted.StandingOrder, int64(after.undo/time.Second), after.backup.Backup)
}

// tryAsPeople tries each role, because people can choose theirs.
func (in *installation) tryAsPeople(t *testing.T) {
	p, policy, site, signers := in.probe, in.policy, standingtest.Site(), signersOf(in.probe.signers)
	permits := func(s gate.Submission) (signed, allowed bool) {
		a, _ := gate.Authenticate(in.now, policy, site, s)
		return a != nil, gate.Permit(in.now, policy, site, a, p.facts).Allowed()
	}
	doc, shown := in.document(), in.powers.OnGuest(site, p.vmid, p.facts).Statements(today)
	for _, doc.Role = range roles {
		signed, allowed := permits(gate.Submission{Intent: doc.Intent(), Envelope: sure(signedop.Seal(doc, signers...))})
		in.note(allowed, "a writ", terms{})
		role, _ := gate.RoleFor(policy, site, doc.Intent(), p.facts, doc.Role, "alice", false)
		quickest := slices.IndexFunc(shown, func(s gate.Statement) bool { return s.Way == "approval" && s.Role == doc.Role && s.UndoSeconds > 0 })
		if role.Undo > 0 && (quickest < 0 || shown[quickest].UndoSeconds != int64(role.Undo/time.Second)) {
			t.Errorf("seed %d: for %v, a request in role %s waits for %s, but people read %v", in.seed, p, doc.Role, role.Undo, shown)
		}
		waiting := doc
		waiting.SetAside = "f" + doc.Nonce[1:]
		for _, wait := range []time.Duration{0, 2 * time.Hour, 3 * time.Hour} { // a requester can ask for a later day
			backup := keeper.TermsOf(policy, waiting, p.facts, wait).BackupDemand
			backup.ProtectBackup = false // writ protects the backup itself, so no guest waits for that
			in.note(signed && role.Role != "", "a request", terms{max(wait, role.Undo), backup})
		}
		end := sure(signedop.SealUnfreeze(signedop.Unfreeze{
			Version: 1, Nonce: doc.Nonce, Audience: doc.Audience, Freeze: 1, Role: doc.Role, RequestedBy: "alice", Reason: "a probe",
			NotBefore: doc.NotBefore, ExpiresAt: doc.ExpiresAt,
		}, signers...))
		in.note(gate.EndFreeze(in.now, policy, site, sure(signedop.ParseUnfreeze(end))).Accepted(), "the end of a freeze", terms{})
	}
	usual, _ := gate.RoleFor(policy, site, doc.Intent(), p.facts, "", "alice", false)
	in.note(usual.Role != "" && usual.Undo == 0, "a click that skips the recycle bin", terms{})
	volume, _ := gate.RoleFor(policy, site, op.Intent{Class: op.VolumeDelete}, p.facts, "", "alice", false)
	in.note(volume.Role != "", "deleting a volume", terms{})
	_, starts := permits(gate.Submission{Intent: op.Intent{Class: op.GuestStart, Target: doc.Target}, Caller: "ci"})
	in.note(starts, "a start", terms{})
	in.note(policy.Passes(site, op.Intent{Class: op.GuestStop, Target: doc.Target}, p.facts), "a stop at the gateway", terms{})
	in.note(policy.ShellPasses(p.facts.Node), "a shell", terms{})
}
