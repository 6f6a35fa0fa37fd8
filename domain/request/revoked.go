package request

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A request's stream keeps an approval that no longer counts, for example because its key was revoked. The present policy sorts those
// out while the order waits, and the op's signers once it has run. This file does so for an order that has ended without running.

// countAtEnd lets the gate count the approvals at such an end. It uses the policy of that time, so that later policies don't change
// an ended order.
func (in *Streams) countAtEnd(ctx context.Context, from eventstore.Reader) error {
	approvals, end := in.Request.Approvals, in.endWithoutRun()
	if len(approvals) == 0 || end.IsZero() || in.Writ == nil {
		return nil
	}

	loaded, err := policyAt(ctx, from, approvals[len(approvals)-1].PolicySerial, end)
	if loaded == nil {
		return err
	}

	if policy, unreadable := gate.Compile(loaded.Policy, loaded.Serial); unreadable == nil {
		in.signaturesAtEnd = gate.CountApprovals(end, policy, in.Writ).Signatures
	}
	return nil
}

// endWithoutRun returns when the request lost its chance to run. It is zero if the request still has one, or if its op has started.
func (in *Streams) endWithoutRun() time.Time {
	switch {
	case in.Op.Started != nil:
		return time.Time{}
	case in.Request.State == StateExpired:
		return in.Request.Order.ExpiresAt
	case in.Op.Voided != nil:
		return in.Op.Voided.At
	case in.Request.End != nil:
		return HeaderOf(in.Request.End).At
	}
	return time.Time{}
}

// policyAt returns the policy that was in force at a time, and searches from a serial on. It returns nil if that policy isn't on
// record, or if this version can't read it.
func policyAt(ctx context.Context, from eventstore.Reader, serial uint64, at time.Time) (policy *gate.Loaded, _ error) {
	for e, err := range from.ReadStream(ctx, gate.PolicyStream, eventstore.Revision(max(serial, 1)-1)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		} else if err != nil {
			return nil, fmt.Errorf("read the policies: %w", err)
		}

		var loaded gate.Loaded
		if isReadable := op.Unmarshal(e.Data, &loaded) == nil; !isReadable {
			return nil, nil //nolint:nilnil // missing evidence revokes nothing
		}
		if loaded.At.After(at) {
			break
		}
		policy = &loaded
	}
	return policy, nil
}

// countedAtEnd reports whether an ended request's approval, given by its index, is among those of its status.
func (h History) countedAtEnd(i int, s Status) bool {
	a := h.Approvals[i]
	// A person can only sign again with the same kind of key if the first signature no longer counts.
	replaces := func(later *Approved) bool { return later.Person == a.Person && later.OffWeb == a.OffWeb }
	return slices.Contains(s.ApprovedBy, a.Person) && !slices.ContainsFunc(h.Approvals[i+1:], replaces)
}
