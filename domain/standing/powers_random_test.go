package standing_test

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

const day = 24 * time.Hour

var today = time.Date(2027, 1, 10, 0, 0, 0, 0, time.UTC)

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A draft makes a random policy and random orders. Each choice has a name, so that a second draft can differ in only that choice.
type draft struct {
	seed    uint64
	choices map[string]choice
}

type choice struct {
	index, of int
	tightens  bool // each option is at least as strict as the one before
}

func pick[T any](d draft, name string, options ...T) T {
	if _, made := d.choices[name]; !made {
		h := fnv.New64()
		h.Write([]byte(name))
		d.choices[name] = choice{index: rand.New(rand.NewPCG(d.seed, h.Sum64())).IntN(len(options)), of: len(options)}
	}
	return options[d.choices[name].index]
}

// ladder is pick for options that get stricter, if tightens is true.
func ladder[T any](d draft, tightens bool, name string, options ...T) T {
	// A third of the seeds keep most members lax, so that their rules and orders compete for the same guests.
	if member := name[strings.LastIndex(name, " ")+1:]; d.seed%3 == 1 && !slices.Contains(list("vmids bin undo backup"), member) {
		return options[0]
	}
	picked := pick(d, name, options...)
	d.choices[name] = choice{d.choices[name].index, len(options), tightens}
	return picked
}

// changed returns a draft that differs in one choice, its name, and whether that is a tightening.
func (d draft) changed(chance *rand.Rand) (_ draft, name string, tighter bool) {
	name = slices.Sorted(maps.Keys(d.choices))[chance.IntN(len(d.choices))]
	was, other := d.choices[name], draft{d.seed, maps.Clone(d.choices)}
	is := choice{index: (was.index + 1 + chance.IntN(was.of-1)) % was.of, of: was.of}
	other.choices[name] = is
	return other, fmt.Sprintf("%s from %d to %d", name, was.index, is.index), was.tightens && is.index > was.index
}

func list(words string) []string {
	if words == "" {
		return nil
	}
	return strings.Fields(words)
}

var (
	passkey = sync.OnceValue(func() *passkeytest.Passkey { return sure(passkeytest.New("example.org", "https://example.org")) })
	roles   = []string{"operator", "owner"}
)

func signersOf(names string) (all []signedop.Signer) {
	for _, name := range list(names) {
		if name == "carol" {
			all = append(all, passkey())
		} else {
			all = append(all, standingtest.Signer(name))
		}
	}
	return all
}

func (d draft) policy() (*gate.Policy, error) {
	doc := standingtest.Policy()
	doc.ClockSkew, doc.Roles = ladder(d, true, "skew", "5m", "", "0s"), map[string]gate.Role{}
	doc.People["carol"].Keys[0] = gate.Key{
		Key: passkey().Line(), Format: "webauthn", Origins: list(pick(d, "origins", "", "https://example.org", "https://a.example.org")),
	}
	bob := &doc.People["bob"].Keys[0]
	bob.NotBefore = ladder(d, true, "not_before", "", "2027-01-01T00:00:00Z", "2027-01-11T00:00:00Z")
	bob.NotAfter = ladder(d, true, "not_after", "", "2027-01-12T00:00:00Z")
	bob.RevokedAt = ladder(d, true, "revoked_at", "", "", "2027-01-12T00:00:00Z", "2027-01-02T00:00:00Z")
	// Where rules overlap, narrowing one can hand its guests to a laxer one. So some policies have only one rule.
	single := d.seed%3 == 0
	for _, name := range roles {
		r := gate.Role{
			Holders: list(ladder(d, true, name+" holders", "alice bob carol", "alice carol")), Quorum: ladder(d, true, name+" quorum", 1, 2),
			RequesterCounts: ladder(d, true, name+" requester", true, false), OffWeb: ladder(d, true, name+" off_web", 0, 1),
			MaxLifetime: ladder(d, true, name+" lifetime", "30d", "30d", "29d", "29d", "1h"),
			Resolve:     true, Unfreeze: ladder(d, true, name+" unfreeze", true, false),
			FIDO: gate.FIDO{Touch: ladder(d, true, name+" touch", false, false, false, false, false, false, false, true)},
		}
		for i := range 3 {
			if rule := fmt.Sprint(name, i); rule == "operator0" || (!single && pick(d, rule, true, false)) {
				r.Allow = append(r.Allow, d.rule(rule, single))
			}
		}
		if len(r.Allow) > 0 && r.Allow[0].Standing && r.MaxLifetime == "1h" {
			r.MaxStandingLifetime = ladder(d, true, name+" standing lifetime", "29d", "1d")
		}
		doc.Roles[name] = r
	}
	on, only := d.targets("unsigned", true)
	doc.Benign = []gate.BenignRule{
		{Callers: list(ladder(d, true, "callers", "ci cd", "cd")), Classes: []op.Class{op.GuestStart}, On: on, Only: only},
	}
	doc.WithoutApproval = []gate.PowerRule{
		{Classes: []op.Class{op.GuestStop}, On: on, Only: only},
		{Classes: []op.Class{op.HostCall}, On: gate.On{Topics: []class.Topic{class.Shell}}, Only: gate.Only{Nodes: only.Nodes}},
	}[:ladder(d, true, "without_approval", 2, 1, 0)]
	return gate.Compile(doc, 1)
}

func (d draft) targets(name string, tightens bool) (gate.On, gate.Only) {
	on := gate.On{
		VMIDs:    list(ladder(d, tightens, name+" vmids", "100-999999999", "100-101 102", "101-102", "102")),
		Pools:    list(ladder(d, tightens, name+" pools", "a b", "a", "")),
		Storages: list(ladder(d, tightens, name+" storages", "*", "x y", "x", "", "")),
	}
	if ladder(d, tightens, name+" only", true, true, false) {
		return on, gate.Only{}
	}
	return on, gate.Only{
		Names: list(ladder(d, tightens, name+" names", "", "w* db", "web*", "web")),
		Tags:  list(ladder(d, tightens, name+" tags", "", "s", "s t")),
		Nodes: list(ladder(d, tightens, name+" nodes", "", "pve1")),
	}
}

func (d draft) rule(name string, single bool) gate.Rule {
	r := gate.Rule{Classes: []op.Class{op.GuestDestroy, op.GuestStop, op.SnapshotDelete}[:ladder(d, true, name+" classes", 3, 3, 2, 1)]}
	if r.On, r.Only = d.targets(name, single); r.On.Storages != nil {
		r.Classes = append(r.Classes, op.VolumeDelete)
	}
	r.Standing = ladder(d, true, name+" standing", true, true, false)
	if r.StandingUndo = pick(d, name+" standing_undo", true, true, false); r.StandingUndo || ladder(d, single, name+" bin", false, true) {
		r.Undo = ladder(d, single, name+" undo", "1h", "2h", "3h")
		r.Backup = ladder(d, true, name+" backup", gate.BackupNone, gate.BackupNone, gate.BackupExists, gate.BackupVerified)
		r.ProtectBackup = r.Backup != gate.BackupNone && ladder(d, true, name+" protect", false, true)
	}
	return r
}

// order returns the terms of the order that is added on day i-6.
func (d draft) order(i int) signedop.StandingOrder {
	name := fmt.Sprint("order", i)
	s := signedop.StandingOrder{
		Version: 1, Audience: standingtest.Site().Audience(), Reason: name, RequestedBy: "dave", Limits: []signedop.Limit{{Ops: 9999, Per: "1d"}},
		Client:    pick(d, name+" client", standingtest.Client, standingtest.Client, standingtest.Client, "packer"),
		Role:      pick(d, name+" role", roles[0], roles[0], roles[1]),
		Classes:   []op.Class{op.GuestDestroy, op.GuestStop, op.SnapshotDelete}[:pick(d, name+" classes", 1, 2, 2, 3)],
		NotBefore: today.Add(pick(d, name+" begins", -7*day, -7*day, day)),
		ExpiresAt: today.Add(pick(d, name+" expires", 9*day, 9*day, 2*day, time.Duration(i-5)*day+time.Hour)),
	}
	if s.ExpiresAt.Before(s.NotBefore) {
		s.ExpiresAt = today.Add(9 * day)
	}
	if len(s.Classes) < 3 {
		s.Undo = pick(d, name+" undo", "", "", "1h", "2h", "3h", "3h")
	} else if s.Only.OwnSnapshots = pick(d, name+" own_snapshots", true, false); s.Only.OwnSnapshots {
		s.Classes = s.Classes[2:]
	} else if names := pick(d, name+" snapshots", "", "n*", "night*", "nightly weekly"); names != "" {
		s.Classes, s.Only.Snapshots = s.Classes[2:], list(names)
	}
	name = pick(d, name+" renews", name, "order0")
	on, only := d.targets(name, false)
	s.On, s.Only.Names, s.Only.Tags, s.Only.Nodes = signedop.On{VMIDs: on.VMIDs, Pools: on.Pools}, only.Names, only.Tags, only.Nodes
	if !slices.Contains(on.Storages, gate.AllStorages) {
		s.On.Storages = on.Storages
	}
	if s.Only.Own = pick(d, name+" own", true, false); s.Only.Own && pick(d, name+" guests", true, false) {
		s.Guests = []signedop.GuestIdentity{sure(signedop.IdentityOf(guestSeen(102)))}
	}
	s.Nonce = op.Nonce(op.DigestOf(fmt.Append(nil, s)).String())
	return s
}

func guestSeen(vmid int) op.Observed {
	return op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: vmid, Name: "ci", SMBIOSUUID: fmt.Sprintf("00000000-0000-4000-8000-%012d", vmid),
		Volumes: []string{}, Digest: strings.Repeat("a", 40), Status: "stopped", NodeOnline: true, Quorate: true,
	}
}

// A probe is a random target, and the people who try to order something for it.
type probe struct {
	vmid            int
	facts           op.Facts
	class           op.Class
	signers         string
	at              time.Time
	early, lifetime time.Duration
}

// moments lie between the times at which keys and orders begin and end.
var moments = []time.Time{today, today.Add(day + time.Hour), today.Add(3 * day)}

func randomProbe(seed uint64) probe {
	d := draft{seed, map[string]choice{}}
	return probe{
		vmid: pick(d, "vmid", 100, 101, 102, 103), at: pick(d, "at", moments...),
		class:   pick(d, "class", op.GuestDestroy, op.GuestDestroy, op.GuestDestroy, op.GuestStop, op.SnapshotDelete),
		signers: pick(d, "signers", "alice", "bob", "carol", "alice bob", "alice carol", "bob carol", "alice bob carol"),
		early:   pick(d, "early", 0, 0, 0, 10*time.Second, time.Minute), lifetime: pick(d, "lifetime", time.Hour, time.Hour, 30*day),
		facts: op.Facts{
			Found: true, Node: pick(d, "node", "pve1", "pve2"), Name: pick(d, "name", "web", "web2", "www", "db", "ci"),
			Pool: pick(d, "pool", "", "", "a", "b"), Tags: list(pick(d, "tags", "", "s", "s t")),
			Storages: list(pick(d, "storages", "", "x", "x y", "x z")),
		},
	}
}
