package change

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// ApprovedValues describes the old and new values of a host-call, one setting each. It returns nil for other classes. The
// gateway keeps secrets out of a host-call, so these are values that the approvers have seen.
func ApprovedValues(p op.Params) []string {
	if p.Call == "" {
		return nil
	}
	c, err := p.ParseCall()
	if err != nil {
		return nil
	}
	values := c.Changes()
	// The other old values of an edit stay as they are. Those of other calls are what the call removes or moves.
	edits := strings.HasPrefix(p.Call, "PUT ")
	deleted := c.Deleted()
	for _, old := range c.OldValues() {
		name, value := old[0], old[1]
		switch {
		case c.Form.Has(name), slices.Contains(deleted, name): // Changes has it
		case name == op.OldRetention: // it applies to a job without its own
			values = append(values, name+" stays "+value)
		case !edits:
			values = append(values, name+" was "+value)
		}
	}
	return values
}
