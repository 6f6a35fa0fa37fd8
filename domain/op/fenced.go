package op

import (
	"errors"
	"strings"
	"time"
)

// The stored types of the events about a fence.
const (
	TypeFenced        = "OpFenced"
	TypeFenceReleased = "OpFenceReleased"
)

// Fenced records a fence against a late call of the attempt, and what writ must undo later.
type Fenced struct {
	Header

	// VoidAt is when the guest's node was seen to reject the attempt's token, by that node's clock. It is
	// missing until the whole fence is in place.
	VoidAt time.Time `json:"void_at,omitzero"`
	// Protection is the write that protects the guest. It is recorded before it is sent: see PlanProtection.
	// Nil if the guest was already protected.
	Protection *Protection `json:"protection,omitempty"`
	// RestsOn is the operation whose fence already protected the guest.
	RestsOn string `json:"rests_on,omitempty"`
}

// Protection describes writ's change to a guest's configuration, which only affects the line protection.
type Protection struct {
	Before string `json:"before"`         // digest of the configuration before the write
	After  string `json:"after"`          // digest of the configuration after the write; but see PlanProtection
	Line   string `json:"line,omitempty"` // old value of the line, "0"; empty if there was none
}

// plannedMark precedes the digest of the other lines in Protection.After. No configuration has such a digest, so
// versions that don't know the mark leave the protection in place for people to remove.
const plannedMark = "planned:"

// PlanProtection returns the record of a write that has not been sent yet. If the process dies right after the
// write, its successor recognises the result by rest, the digest of all other lines of the configuration.
func PlanProtection(before, rest, line string) *Protection {
	return &Protection{Before: before, After: plannedMark + rest, Line: line}
}

// Planned returns the digest of the other lines if the result of the write is not recorded yet.
func (p *Protection) Planned() (rest string, planned bool) {
	if p == nil {
		return "", false
	}
	return strings.CutPrefix(p.After, plannedMark)
}

// FenceReleased records that writ has removed its fence, or leaves the guest's protection to people. From here on
// the operation may be attempted again.
type FenceReleased struct {
	Header

	// Lifted reports whether the fence's protection is gone, whether writ or others removed it.
	Lifted bool `json:"lifted"`
	// Reason describes what was found and what people need to do.
	Reason string `json:"reason"`
}

// Type implements Event.
func (*Fenced) Type() string { return TypeFenced }

// Type implements Event.
func (*FenceReleased) Type() string { return TypeFenceReleased }

// FenceStands reports whether the newest attempt failed without effect, and its fence is not released yet. No other
// attempt may start until then: the guest is protected, and a request that the host has already accepted may be
// waiting for the protection to end.
func (o *Op) FenceStands() bool {
	fenced := o.Fenced != nil && !o.Fenced.VoidAt.IsZero()
	return o.State == StateFailedClean && fenced && o.Released == nil
}

func (o *Op) fence(e *Fenced) error {
	if p := e.Protection; p != nil {
		if p.Before == "" || p.After == "" || p.Before == p.After {
			return errors.New("protection: the digests before and after must be set, and differ")
		}
		o.FoundUnprotected = true
	}

	o.Fenced = e
	return nil
}

func (o *Op) release(e *FenceReleased) error {
	if !o.FenceStands() {
		return errors.New("there is no fence to release")
	}

	o.Released = e
	return nil
}
