package enginetest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/domain/signedop"
)

// Plain is the digest of a guest's untouched configuration.
const Plain = optest.Digest

// Ledger is the id of the ledger that all orders are for.
const Ledger = "3f9c2ab41d6e4a70"

// Site is the service that all orders are for.
func Site() gate.Site { return gate.Site{Agent: "lab", Ledger: Ledger} }

// An Order is a writ, or an unsigned order of a benign class.
type Order struct {
	Class    Class
	Intent   op.Intent
	Envelope []byte // empty for a benign class
	Caller   string
	Nonce    op.Nonce // empty for a benign class, whose ops get one with the claim

	seen op.Observed // its target, untouched
}

const (
	caller  = "ci"
	madeAt  = int64(1751328100) // of snapshots, archives and volumes
	archive = "local:backup/vzdump-qemu-105-2026_11_01-02_00_00.vma.zst"
	volume  = "tank:vm-105-disk-1"
)

// Policy allows every order.
func Policy(tb testing.TB) *gate.Policy {
	tb.Helper()
	public := signer(tb).Key().Public
	on := gate.On{VMIDs: []string{"100-199"}, Storages: []string{"tank"}}

	var signed, benign []op.Class
	for _, c := range op.Orderable() {
		if c.Benign() {
			benign = append(benign, c)
		} else {
			signed = append(signed, c)
		}
	}

	p, err := gate.Compile(gate.PolicyDocument{
		Version: 1,
		People: map[string]gate.Person{"alice": {Keys: []gate.Key{{
			Key: public.Type() + " " + base64.StdEncoding.EncodeToString(public.Marshal()), Format: "raw",
		}}}},
		Roles: map[string]gate.Role{"operator": {
			Holders: []string{"alice"}, Quorum: 1, MaxLifetime: "24h", RequesterCounts: true,
			Allow: []gate.Rule{{Classes: signed, On: on}, {Classes: []op.Class{op.GuestDestroy}, On: on, Undo: "14d"}},
		}},
		Benign: []gate.BenignRule{{Callers: []string{caller}, Classes: benign, On: on}},
	}, 1)
	if err != nil {
		tb.Fatalf("policy: %v", err)
	}
	return p
}

func signer(tb testing.TB) signedop.Signer {
	tb.Helper()
	seed := sha256.Sum256([]byte("alice"))
	alice, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		tb.Fatalf("signer: %v", err)
	}
	return alice
}

// StatusFor returns the status that a guest must have for ops of a class.
func StatusFor(c op.Class) string {
	switch about := c.On(op.Target{}); {
	case about.Requires(class.Running):
		return "running"
	case about.Requires(class.Asleep):
		return "paused"
	}
	return "stopped"
}

// NewOrder returns an order that is valid for an hour.
func NewOrder(tb testing.TB, c Class, now time.Time) Order {
	tb.Helper()
	seen := op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: 105, Name: "web-3", SMBIOSUUID: "5c6f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4e5f",
		Volumes: []string{"local-lvm:vm-105-disk-0"}, Digest: Plain, Status: "stopped", NodeOnline: true, Quorate: true,
	}
	doc := signedop.Document{
		Version: 1, Nonce: "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", Audience: "lab/" + Ledger, Class: c.Class,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		Expect: signedop.Expect{Name: seen.Name, SMBIOSUUID: seen.SMBIOSUUID, Volumes: seen.Volumes},
		Role:   "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "no longer needed",
	}
	Aim(c.Class, &doc, &seen)
	o := Order{Class: c, Intent: doc.Intent(), Caller: caller, seen: seen}
	if c.Benign() {
		return o
	}
	raw, err := signedop.Seal(doc, signer(tb))
	if err != nil {
		tb.Fatalf("seal an order of class %s: %v", c.Class, err)
	}
	o.Envelope, o.Nonce = raw, doc.Nonce
	return o
}

// Aim changes a document about a guest into one of another class, and its target into one that fits.
func Aim(c op.Class, doc *signedop.Document, seen *op.Observed) {
	doc.Class, seen.Status = c, StatusFor(c)
	at, yes := madeAt, true
	switch c { //nolint:exhaustive // the others are only about a guest
	case op.RestoreOverwrite:
		doc.Expect.Archive = &signedop.VolumeExpect{Size: 1 << 30, CTime: &at}
		seen.Archive = &op.VolumeSeen{ID: archive, Size: 1 << 30, CTime: at, Content: "backup", VMID: 105}
	case op.SnapshotRollback, op.SnapshotDelete:
		doc.Expect.Snapshot = &signedop.SnapshotExpect{Time: at}
		seen.Snapshot = &op.SnapshotSeen{Name: "before", Time: at}
	case op.VolumeDelete, op.BackupDelete, op.BackupProtect:
		content := "backup"
		if c == op.VolumeDelete {
			content = "images"
		}
		doc.Target = op.Target{Node: "pve1", Volume: volume}
		doc.Expect = signedop.Expect{Volume: &signedop.VolumeExpect{Size: 1 << 30, CTime: &at}}
		*seen = op.Observed{
			Found: true, Node: "pve1", NodeOnline: true, Quorate: true,
			Volume: &op.VolumeSeen{ID: volume, Size: 1 << 30, CTime: at, Content: content, VMID: 105},
		}
	case op.StorageWipe:
		pool := op.Pool{Kind: op.ZFS, Name: "tank"}
		doc.Target = op.Target{Node: "pve1", Pool: &pool}
		doc.Expect = signedop.Expect{Pool: &signedop.PoolExpect{Size: 1 << 40, Members: []string{"/dev/sdb", "/dev/sdc"}}}
		*seen = op.Observed{
			Found: true, Node: "pve1", NodeOnline: true, Quorate: true,
			Pool: &op.PoolSeen{Pool: pool, Size: 1 << 40, Members: []string{"/dev/sdb", "/dev/sdc"}, Storages: []string{"tank"}},
		}
	}

	doc.Params = optest.Params(c, doc.Target, map[string]string{"snapshot": "before", "archive": archive, "storage": "local-lvm"})
	if c == op.StorageWipe {
		doc.Params.CleanupConfig = &yes
	}
	if doc.Params.Digest != "" {
		seen.Digest = doc.Params.Digest
	}
}

// RecyclingFor returns the requested destroy that justifies an op of a class that only the request desk orders; nil for the
// others, and for pins.
func RecyclingFor(in op.Intent) *signedop.Document {
	if in.Class.OrderedBy() == "" || in.Class.ChangesPin() {
		return nil
	}
	if in.Target.Guest == nil {
		in.Target = op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	}
	return &signedop.Document{
		Class: op.GuestDestroy, Target: in.Target, SetAside: op.Nonce(in.Params.SetAside), Role: "operator",
		Nonce: "7865daa7f1c94e0ab2d35c6e8f901a2b",
	}
}

// Seen returns the order's target as an executor observes it in a state.
func (o Order) Seen(s State) op.Observed {
	seen := o.seen
	snapshot := func(time int64) *op.SnapshotSeen { return &op.SnapshotSeen{Name: "before", Time: time} }
	switch o.Class.Class { //nolint:exhaustive // for the others, at most the guest's status changes
	case op.GuestDestroy:
		if s == Done {
			return op.Observed{NodeOnline: true, Quorate: true}
		}
	case op.RestoreOverwrite, op.SnapshotRollback:
		if s != Untouched {
			seen.VMGenID = "0b9e6a56-2f5e-4c51-9a3e-0d1c2b3a4f5e"
		}
	case op.SnapshotDelete:
		seen.Snapshot = map[State]*op.SnapshotSeen{Untouched: snapshot(madeAt), Half: snapshot(madeAt), Undone: snapshot(madeAt + 1)}[s]
	case op.SnapshotCreate:
		seen.Snapshot = map[State]*op.SnapshotSeen{Half: snapshot(madeAt), Done: snapshot(madeAt)}[s]
	case op.VolumeDelete, op.BackupDelete:
		if s == Undone {
			v := *seen.Volume
			v.CTime++
			seen.Volume = &v
		}
		if s == Done {
			seen.Found, seen.Volume = false, nil
		}
	case op.StorageWipe:
		if s == Undone {
			p := *seen.Pool
			p.Members = []string{"/dev/sdd"}
			seen.Pool = &p
		}
		if s == Half || s == Done {
			seen.Found, seen.Pool = false, nil
		}
	}

	status := o.Class.status[s]
	if status != "" {
		seen.Status = status
	}
	if s == Half && status == "" && o.Class.Class != op.GuestDestroy {
		seen.Lock = "in the middle"
	}
	return seen
}

// Facts returns what the gate learns about the target.
func (o Order) Facts(s State) op.Facts {
	f := op.Facts{Found: true, Node: "pve1", Storages: []string{"tank"}}
	if o.Intent.Target.Guest != nil {
		f.Name = "web-3"
		f.Storages = []string{"local-lvm"}
		f.Found = o.Class.Class != op.GuestDestroy || s != Done
	}
	return f
}
