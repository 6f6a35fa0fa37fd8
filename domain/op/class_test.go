package op_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
)

func TestIntentCheck(t *testing.T) {
	yes := true
	vm := &op.Guest{Type: op.QEMU, VMID: 105}
	ct := &op.Guest{Type: op.LXC, VMID: 105}
	intent := func(c op.Class, node string, g *op.Guest, p op.Params) op.Intent {
		return op.Intent{Class: c, Target: op.Target{Node: node, Guest: g}, Params: p}
	}
	tests := []struct {
		name string
		in   op.Intent
		want string // prefix of the error; empty: none
	}{
		{"destroy a VM", intent(op.GuestDestroy, "pve1", vm, op.Params{Purge: &yes}), ""},
		{"destroy a running container", intent(op.GuestDestroy, "pve1", ct, op.Params{Force: &yes}), ""},
		{"no class", intent("", "pve1", vm, op.Params{}), "class: "},
		{"unknown class", intent("guest-delete", "pve1", vm, op.Params{}), "class: "},
		{"no node", intent(op.GuestDestroy, "", vm, op.Params{}), "target.node: "},
		{"path as node", intent(op.GuestDestroy, "pve1/../x", vm, op.Params{}), "target.node: "},
		{"node with trailing hyphen", intent(op.GuestDestroy, "pve-", vm, op.Params{}), "target.node: "},
		{"node too long", intent(op.GuestDestroy, strings.Repeat("n", 64), vm, op.Params{}), "target.node: "},
		{"no guest", intent(op.GuestDestroy, "pve1", nil, op.Params{}), "target.guest: missing"},
		{"wipe with guest", intent(op.StorageWipe, "pve1", vm, op.Params{}), "target.guest: class"},
		{"volume-delete with guest", intent(op.VolumeDelete, "pve1", vm, op.Params{}), "target.guest: class"},
		{"backup-delete with guest", intent(op.BackupDelete, "pve1", ct, op.Params{}), "target.guest: class"},
		{"no guest type", intent(op.GuestStop, "pve1", &op.Guest{VMID: 105}, op.Params{}), "target.guest.type: "},
		{"VMID too small", intent(op.GuestStop, "pve1", &op.Guest{Type: op.QEMU, VMID: 99}, op.Params{}), "target.guest.vmid: "},
		{"VMID too large", intent(op.GuestStop, "pve1", &op.Guest{Type: op.QEMU, VMID: 1_000_000_000}, op.Params{}), "target.guest.vmid: "},
		{"purge for a stop", intent(op.GuestStop, "pve1", vm, op.Params{Purge: &yes}), "params.purge: "},
		{"force for a VM", intent(op.GuestDestroy, "pve1", vm, op.Params{Force: &yes}), "params.force: "},
		{
			"force for a wipe", op.Intent{
				Class: op.StorageWipe, Target: targetOf(op.StorageWipe), Params: op.Params{Force: &yes},
			}, "params.force: ",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.in.Check()
			if (err == nil) != (tt.want == "") || (err != nil && !strings.HasPrefix(err.Error(), tt.want)) {
				t.Errorf("got error %v, want prefix %q", err, tt.want)
			}
		})
	}
}

func TestUnknownClassIsNotBenign(t *testing.T) {
	if c := op.Class("guest-explode"); c.Known() || c.Benign() {
		t.Errorf("%s: got known %v, benign %v; want neither", c, c.Known(), c.Benign())
	}
}

// Every class either requires a guest or rejects one.
func TestActsOnGuest(t *testing.T) {
	storage := map[op.Class]bool{op.VolumeDelete: true, op.BackupDelete: true, op.BackupProtect: true, op.StorageWipe: true}
	for _, c := range optest.Classes() {
		if got, want := c.ActsOnGuest(), !storage[c]; got != want {
			t.Errorf("%s: got acts on a guest %v, want %v", c, got, want)
		}
		for _, of := range optest.Classes() {
			target := targetOf(of)
			err := op.Intent{Class: c, Target: target, Params: paramsOf(c)}.Check()
			fits := (c.ActsOnGuest() && target.Guest != nil) || (c == op.StorageWipe && target.Pool != nil) ||
				((c == op.VolumeDelete || c == op.BackupDelete || c == op.BackupProtect) && target.Volume != "")
			if fits != (err == nil) {
				t.Errorf("%s on %s: got error %v, want one: %v", c, target, err, !fits)
			}
		}
	}
	if op.Class("guest-explode").ActsOnGuest() {
		t.Error("guest-explode: got acts on a guest, want an unknown class to act on nothing")
	}
}

func TestTargetKey(t *testing.T) {
	vm := func(node string, id int) op.Target {
		return op.Target{Node: node, Guest: &op.Guest{Type: op.QEMU, VMID: id}}
	}
	if a, b := vm("pve1", 105).Key(), vm("pve2", 105).Key(); a != b {
		t.Errorf("same guest on two nodes: got keys %s and %s, want the same", a, b)
	}
	if a, b := vm("pve1", 105).Key(), vm("pve1", 106).Key(); a == b {
		t.Errorf("two guests: both have key %s", a)
	}
	if a, b := (op.Target{Node: "pve1"}).Key(), vm("pve1", 105).Key(); a == b {
		t.Errorf("node and guest: both have key %s", a)
	}
}

func TestEqualComparesValues(t *testing.T) {
	yes, alsoYes, no := true, true, false
	if !(op.Params{Purge: &yes}).Equal(op.Params{Purge: &alsoYes}) {
		t.Error("got unequal, want equal parameters with equal values")
	}
	for _, p := range []op.Params{{}, {Purge: &no}, {Force: &yes}} {
		if (op.Params{Purge: &yes}).Equal(p) {
			t.Errorf("got equal to %+v, want unequal", p)
		}
	}
	a := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	if b := (op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}); !a.Equal(b) {
		t.Errorf("got %s and %s unequal, want equal", a, b)
	}
	for _, b := range []op.Target{
		{Node: "pve1"},
		{Node: "pve2", Guest: a.Guest},
		{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 105}},
	} {
		if a.Equal(b) || b.Equal(a) {
			t.Errorf("got %s and %s equal, want unequal", a, b)
		}
	}
}
