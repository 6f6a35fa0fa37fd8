package gateway

import (
	"net/http"
	"regexp"
	"slices"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// askOrRefuse asks people for what a refused call really changes, if they can approve that. Guest is what was read for the call's
// conditions, if it has any. admit has checked the caller's rights, so the answer reveals nothing to strangers.
func (g *Gateway) askOrRefuse(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict, guest op.Observed) {
	rest := call.Remainder{Call: c, Verdict: v}
	if v.MayRepeat(c) {
		who, ok := g.identify(w, r, c)
		if !ok {
			return
		}
		rest = v.WithoutRepeats(c, hostView{g, r, who})
	}

	switch {
	case rest.Verdict.Kind == call.Orders:
		g.order(w, r, c, rest.Verdict)
	case removesDisk(rest.Call, guest.Volume):
		v.Intent = op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: guest.Node, Volume: guest.Volume.ID}}
		g.order(w, r, c, v)
	default:
		g.refuse(w, r, c, rest.Verdict)
	}
}

// removesDisk reports whether a call only removes one unused disk. Such a call can become an op.
func removesDisk(c call.Call, disk *op.VolumeSeen) bool {
	for name := range c.Params { // the verdict has checked that node and vmid are those of the path
		if !slices.Contains([]string{"node", "vmid", "delete", "digest", "background_delay", "force", "skiplock"}, name) {
			return false
		}
	}
	return disk != nil && len(disk.Users) == 0 && unusedDisk.MatchString(c.Params.Get("delete"))
}

var unusedDisk = regexp.MustCompile(`^unused[0-9]+$`)
