package host

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
)

// A Detacher makes room for a call that detaches drives from a protected guest.
type Detacher interface {
	// PlanDetach reads a guest, and works out what detaching some drives does, such as scsi1.
	PlanDetach(ctx context.Context, target op.Target, drives []string) (DetachPlan, error)
	// SetProtection sets or removes a guest's protection, if its configuration is still the one that was seen. After an error
	// that isn't [Definite], the write may have taken effect, or still may.
	SetProtection(ctx context.Context, seen op.Observed, on bool) error
}

// A DetachPlan describes a guest, and how a call that detaches drives will change it.
type DetachPlan struct {
	Seen op.Observed
	// Volumes are what the drives hold. It is empty unless each of them holds a disk of another VMID.
	Volumes []string
	// After is the fingerprint of the configuration once they are detached.
	After string
}
