package inventory

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// GuestChanges are the signs that a destroy may have changed a guest that still exists.
type GuestChanges struct {
	ConfigChanged bool // and writ's own write doesn't explain that
	Locked        bool
	NoQuorum      bool
	LeftBehind    op.Obstacle // why missing volumes aren't proven to be gone
	Moved         []string    // volumes that neither the configuration nor the node has any more
	Volumes       VolumeCheck
	Stopped       op.Obstacle // why a destroy with force may have stopped it
}

// IsUntouched reports whether there is no such sign. Only then can the destroy have had no effect.
func (c GuestChanges) IsUntouched() bool {
	sameConfig := !c.ConfigChanged && !c.Locked && !c.NoQuorum
	sameVolumes := !c.LeftBehind.Exists() && len(c.Moved) == 0 && len(c.Volumes.Unclear) == 0
	return sameConfig && sameVolumes && !c.Stopped.Exists()
}

// Reasons describes the signs for people.
func (c GuestChanges) Reasons(before, now op.Observed) []string {
	var out []string
	if c.ConfigChanged {
		out = append(out, fmt.Sprintf("its configuration was changed: digest %s, it was %s", now.Digest, before.Digest))
	}
	if c.Locked {
		out = append(out, fmt.Sprintf("its configuration is locked (%s)", api.Clip(now.Lock)))
	}
	if c.NoQuorum {
		out = append(out, "the cluster has no quorum, so its state may be old")
	}

	if c.LeftBehind.Exists() {
		out = append(out, c.LeftBehind.String())
	}
	if len(c.Moved) > 0 {
		out = append(out, fmt.Sprintf("it no longer has these volumes, and node %s does not list them: %s",
			now.Node, strings.Join(c.Moved, ", ")))
	}
	out = append(out, c.Volumes.Reasons...)

	if c.Stopped.Exists() {
		out = append(out, c.Stopped.String())
	}
	return out
}
