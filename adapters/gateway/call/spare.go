package call

import (
	"maps"
	"slices"
	"strings"
)

// Spare returns the call as the host must get it.
func (v Verdict) Spare(c Call) Call { return c.withoutDeleting(v.Spares) }

// withoutDeleting returns a copy of the call that doesn't delete a setting. Unlike with without, it may still set it.
func (c Call) withoutDeleting(name string) Call {
	deleted := slices.DeleteFunc(c.list("delete"), func(listed string) bool { return listed == name })

	c.Params = maps.Clone(c.Params)
	delete(c.Params, "delete")
	if len(deleted) > 0 {
		c.Params["delete"] = []string{strings.Join(deleted, ",")}
	}
	return c
}
