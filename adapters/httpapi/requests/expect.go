package requests

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// An ExpectedGuest names the guest that a caller means, in case another one has taken its VMID.
type ExpectedGuest struct {
	Name string `json:"name" minLength:"1" maxLength:"255" doc:"The guest's name or hostname."`
	MAC  string `json:"mac,omitempty" minLength:"17" maxLength:"17" example:"BC:24:11:2E:7A:01" doc:"One of the guest's MAC addresses. Without it, another guest of the same name passes."`
}

// Mismatch returns why a guest is not the expected one; empty if it is.
func (e ExpectedGuest) Mismatch(seen op.Observed) string {
	switch {
	case seen.Name != e.Name:
		return "the guest with this number has another name than the expected one"
	case e.MAC != "" && !slices.Contains(seen.MACs, strings.ToUpper(e.MAC)):
		return "the guest with this number lacks the expected MAC address"
	}
	return ""
}
