package notice

import (
	"fmt"

	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/op"
)

// OfRelease returns the notice that the host runs another release; nil for the first release on record.
func OfRelease(id op.ID, e hostversion.Seen) *Notice {
	if e.Previous == "" {
		return nil
	}
	return &Notice{
		ID: "release-" + id.String(), Kind: HostChanged, At: e.At,
		Title: fmt.Sprintf("Proxmox VE changed from %s to %s", e.Previous, e.Release),
		Text: "To check that writ still works with it, run this on writ's machine: sudo writ rehearse\n" +
			"It takes about two minutes, and only touches test guests that it makes.",
		Details: map[string]string{"release": e.Release, "previous": e.Previous},
	}
}
