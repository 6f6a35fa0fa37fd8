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

// A request's stream keeps an approval whose key was revoked, or whose person has left the role. The present policy sorts those out
// while the order waits, and the op's signers once it has run. This file does so for an order that has ended without running.

// loadRevoked finds the approvals that no longer counted at such an end. It judges by the policy of that time, so that later
// policies don't change an ended order.
func (in *Streams) loadRevoked(ctx context.Context, from eventstore.Reader) error {
	h, end := in.Request, in.endWithoutRun()
	if len(h.Approvals) == 0 || end.IsZero() {
		return nil
	}

	policy, err := policyAt(ctx, from, h.Approvals[len(h.Approvals)-1].PolicySerial, end)
	if policy == nil {
		return err
	}

	for _, a := range h.Approvals {
		key, isEnrolled := policy.People[a.Person].Key(a.Key)
		if !isEnrolled || key.HasEnded(end) || !slices.Contains(policy.Roles[h.Order.Role].Holders, a.Person) {
			in.revoked = append(in.revoked, a.Key)
		}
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
func policyAt(ctx context.Context, from eventstore.Reader, serial uint64, at time.Time) (policy *gate.PolicyDocument, _ error) {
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
		policy = &loaded.Policy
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
