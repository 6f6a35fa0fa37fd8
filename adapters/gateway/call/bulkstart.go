package call

import (
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A BulkStart is a call that starts many guests.
type BulkStart struct {
	Node   string // empty for the whole cluster
	Listed []int  // without a list, the host picks the guests
	// Refusal is why writ can't work out which guests it starts.
	Refusal string
}

// BulkStart returns what a call starts. It returns false for other calls, and for one that only starts the guests with autostart.
func (c Call) BulkStart() (start BulkStart, ok bool) {
	m, part := matched{Call: c}, strings.Split(c.Path, "/")
	switch {
	case c.Method != "POST":
		return start, false
	case len(part) == 4 && part[1] == "nodes" && part[3] == "startall" && (m.on("force") || c.Params.Has("vms")):
		start.Node = part[2]
	case c.Path != "/cluster/bulk-action/guest/start":
		return start, false
	}
	listed, why := m.listedGuests()
	start.Listed, start.Refusal = listed, why.String()
	if start.Node == "localhost" && len(start.Listed) == 0 {
		start.Refusal = notLocalhost
	}
	return start, true
}

// Picks reports whether the host starts a guest if the call has no list (pve-manager API2/Nodes.pm#get_start_stop_list).
func (s BulkStart) Picks(g op.Observed) bool {
	return (s.Node == "" || g.Node == s.Node) && !g.HAManaged && !g.Template
}
