package gateway

import (
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// diskInVolume matches the name of a disk and its owner. The same disk can be named by another storage, or by a path.
var diskInVolume = regexp.MustCompile(`(?:vm|subvol)-([0-9]+)-[^/]+`)

// disownAttached records that a call gives a guest the disks of another one, before the host gets the call. A client may delete
// the unused disks of its own guest as long as they hold nothing new, and the other guest may write to them. It returns false if
// it has answered.
func (g *Gateway) disownAttached(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	for _, a := range c.Attachments() {
		match := diskInVolume.FindStringSubmatch(a.Volume)
		if match == nil {
			continue
		}
		if _, ok := g.identify(w, r, c); !ok {
			return false
		}
		owner, _ := strconv.Atoi(match[1]) // no guest has the number 0
		g.awaitNewGuest(r.Context(), owner)
		err := g.cfg.Book.Disown(r.Context(), owner, func(volid string) bool { return strings.HasSuffix(volid, match[0]) })
		if err != nil {
			ReplyError(w, c.Format, http.StatusInternalServerError,
				"writ can't record that another guest gets "+a.Volume+": "+err.Error()+"; nothing was done, try again", nil)
			return false
		}
	}
	return true
}
