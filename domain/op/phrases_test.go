package op_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

// The texts are written out, because ledgers hold them. Changing a constant must fail this test.
func TestRecordedPhrasesAreReadInAnyText(t *testing.T) {
	for _, around := range []string{"", "; protected", ": other words"} {
		note := func(text string) op.PlanItem { return op.PlanItem{Note: "a note; " + text + around} }
		failed := op.Failed{Message: "a; b; nothing was sent" + around}
		for name, ok := range map[string]bool{
			"owner unknown":   note("can't tell whose it is").OwnerUnknown(),
			"owner unchecked": note("not checked whose it is").OwnerUnknown(),
			"owner known":     !note("of this guest").OwnerUnknown(),
			"incomplete":      note("WITHOUT scsi1").Incomplete(),
			"complete":        !note("of this guest").Incomplete(),
			"cause":           failed.Cause() == "a; b",
			"kept":            op.SaysKept("web-1 was started, so it was kept" + around),
			"not kept":        !op.SaysKept("it expired" + around),
			"status":          op.GuestIs+"running" == "the guest is running",
			"unexpected":      op.Unexpected("name", "a", "b").String() == "expect.name: signed for a, the host has b",
		} {
			if !ok {
				t.Errorf("%s is misread next to %q", name, around)
			}
		}
	}
}

func TestVolumeProblemsAreRecordedAsStrings(t *testing.T) {
	const recorded = `["a:disk-10: no","a:disk-1: off: other words","no volume"]`
	var all op.VolumeProblems
	err := op.Unmarshal([]byte(recorded), &all)
	if again, _ := op.Marshal(all); err != nil || string(again) != recorded {
		t.Errorf("got %s, %v; want %s", again, err, recorded)
	}
	if got := all.Of("a:disk-1"); got != "off: other words" || all.Of("a:disk-2") != "" {
		t.Errorf("got %q for a:disk-1, and %q for a:disk-2", got, all.Of("a:disk-2"))
	}
}

func TestFieldOfIgnoresTheWording(t *testing.T) {
	for _, why := range []string{"missing", "params.force: a colon", ""} {
		err := op.FieldErrorf("target.node", "%s", why)
		if field, cause := op.FieldOf(fmt.Errorf("plan: %w", err)); field != "target.node" || cause.Error() != why ||
			err.Error() != "target.node: "+why {
			t.Errorf("%q: got %q, %q", err, field, cause)
		}
		plain := errors.New("class: " + why)
		if field, cause := op.FieldOf(plain); field != "" || !errors.Is(cause, plain) {
			t.Errorf("%q is about no field: got %q, %q", plain, field, cause)
		}
	}
}

func TestIntentErrorsHaveTheirField(t *testing.T) {
	guest := func(kind op.GuestType, vmid int) op.Target {
		return op.Target{Node: "pve1", Guest: &op.Guest{Type: kind, VMID: vmid}}
	}
	pool := func(p op.Pool) op.Target { return op.Target{Node: "pve1", Pool: &p} }
	for want, in := range map[string]op.Intent{
		"class":                    {Class: "none"},
		"target.node":              {Class: op.GuestDestroy},
		"target.guest":             {Class: op.GuestDestroy, Target: op.Target{Node: "pve1"}},
		"target.guest.type":        {Class: op.GuestDestroy, Target: guest("kvm", 105)},
		"target.guest.vmid":        {Class: op.GuestDestroy, Target: guest(op.QEMU, 1)},
		"target.pool.kind":         {Class: op.StorageWipe, Target: pool(op.Pool{})},
		"target.pool.name":         {Class: op.StorageWipe, Target: pool(op.Pool{Kind: op.ZFS})},
		"target.pool.volume_group": {Class: op.StorageWipe, Target: pool(op.Pool{Kind: op.LVMThin, Name: "data"})},
		"params.snapshot":          {Class: op.GuestDestroy, Target: guest(op.QEMU, 105), Params: op.Params{Snapshot: "a"}},
	} {
		if got, cause := op.FieldOf(in.Check()); got != want {
			t.Errorf("got field %q (%v), want %s", got, cause, want)
		}
	}
}
