package approvals

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const hostTitle = "The host, read from here and not by the service:"

// compareWithHost reads the host directly, and returns an error if it differs from the request.
// Temporary obstacles are only shown. The backups that a batch deletes aren't listed as remaining.
func compareWithHost(ctx context.Context, w io.Writer, f pvehost.Flags, v *review, batch []*review) (err error) {
	onHost, err := f.Open()
	if err != nil {
		return err
	}
	defer onHost.Close()
	onHost.Signer.Claimed = v.volumes()

	w = console.SafeWriter{W: w}
	in := v.order.Intent()
	if g := in.Target.Guest; g != nil {
		found, ok, err := onHost.FindGuest(ctx, g.VMID)
		if err != nil {
			return errHostUnread(err)
		}
		if ok && found.Guest.Type == g.Type {
			in.Target.Node = found.Node // the operation follows a guest that migrates
		}
	}

	seen, err := request.ReadTarget(ctx, onHost, in)
	var no *request.RefusedError
	switch {
	case errors.As(err, &no):
		return fmt.Errorf("nothing is signed: the host's state differs from the request: %w", no)
	case err != nil:
		return errHostUnread(err)
	}

	if seen.HasTemporaryLock() {
		defer func() {
			if err != nil { // the request itself may be fine
				err = fmt.Errorf("%w\nThe guest is locked (%s), which can change it for a while. "+
					"Approve it afterwards, or without --config and --host-url", err, seen.Lock)
			}
		}()
	}
	if err := onHost.CompareBeforeUID(ctx, &seen, v.order.Expect.Digest); err != nil {
		return errHostUnread(err)
	}

	// Obstacles that don't depend on the expectations may be temporary.
	passing := host.Obstacles(in, seen)
	seen.Plan = v.order.Expect.Plan // compared below, with the list at hand
	expected := v.order
	if expected.SetAside != "" && !seen.Protection {
		// It is on its way into the recycle bin, and not marked yet.
		if expected.Expect.WritID == string(expected.SetAside) {
			expected.Expect.WritID = ""
		}
		expected.SetAside = ""
	}
	other := slices.DeleteFunc(host.Unmet(in, expected, seen), func(why op.Obstacle) bool { return slices.Contains(passing, why) })
	if len(other) > 0 {
		return fmt.Errorf("nothing is signed: the host's state differs from the request: %s", other)
	}

	plan, err := onHost.Plan(ctx, in)
	if err != nil {
		return errHostUnread(err)
	}
	fmt.Fprintf(w, "\n%s\n", hostTitle)
	if x := v.order.Expect.Volume; x != nil {
		plan = plan.WithSignedSize(x.Size)
	}

	digest, err := plan.Digest()
	switch {
	case err != nil:
		fmt.Fprintf(w, "\n  Your token can't see all that would be lost, so the list is not compared: %v\n", err)
	case v.order.SetAside == "" && digest.String() != v.order.Expect.Plan:
		writfile.PlanList(w, "Would be taken away for good now:", plan.TakesAway, "nothing")
		return errors.New("nothing is signed: the list of what would be lost has changed, " +
			"so the request would be refused; request it again (writ request)")
	default:
		fmt.Fprintln(w, "\n  It shows the same list of what would be lost.")
	}

	switch {
	case v.order.SetAside != "" && (seen.InBin != "" || !v.said.SetAsideAt.IsZero()): // writ lifts its own protection
		passing = passing.Without(op.FieldProtection)
	case v.said.GuestInBin:
		passing = request.KeepFirst(passing, in.Target)
	}

	backups := slices.DeleteFunc(plan.Remains, func(i op.PlanItem) bool {
		isDeleted := slices.ContainsFunc(batch, func(other *review) bool { return other.order.Target.Volume == i.Name })
		return i.Kind != op.PlanBackup || isDeleted
	})
	writfile.PlanList(w, "Backups that remain:", backups, "")
	writfile.PlanGaps(w, plan.Unknown)
	writfile.PlanTexts(w, "Would keep it from running now:", passing.Strings())
	return nil
}

// volumes returns what the request says about volumes; nil for those that it lists as missing.
func (v *review) volumes() map[string]*op.VolumeSeen {
	all := make(map[string]*op.VolumeSeen)
	for _, i := range v.lost.TakesAway {
		if i.Kind != op.PlanVolume && i.Kind != op.PlanContent {
			continue
		}
		all[i.Name] = nil
		if i.Size != nil {
			all[i.Name] = &op.VolumeSeen{Size: *i.Size}
		}
	}

	expected := map[string]*signedop.VolumeExpect{
		v.order.Target.Volume:  v.order.Expect.Volume,
		v.order.Params.Archive: v.order.Expect.Archive,
	}
	for volid, x := range expected {
		if x == nil {
			continue
		}
		all[volid] = &op.VolumeSeen{Size: x.Size}
		if x.CTime != nil {
			all[volid].CTime = *x.CTime
		}
	}
	return all
}

// errHostUnread adds how to approve without reading the host.
func errHostUnread(err error) error {
	return fmt.Errorf("nothing is signed: the host can't be read: %w. "+
		"Without --config and --host-url you rely on what the service has read", err)
}
