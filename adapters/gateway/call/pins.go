package call

import (
	"net/http"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// EditedVolume returns the id of the volume whose notes or protection a call changes; empty for other calls.
func (c Call) EditedVolume() string {
	part := strings.SplitN(c.Path, "/", 7)
	editsVolume := c.Method == http.MethodPut && len(part) == 7 && part[1] == "nodes" && part[3] == "storage" && part[5] == "content"
	if !editsVolume {
		return ""
	}
	return volumeID(part[4], part[6])
}

// OwnLine explains why a caller can't write the line of a pin.
const OwnLine = `only writ may add the line that begins with "Temporarily protected by writ", because writ lifts such a protection ` +
	"without approval: leave that line out"

// writesPinLine objects to a backup or a job whose backups could get the line of a pin.
func writesPinLine(m matched) op.Obstacle {
	if retention.MayWritePin(m.Params.Get("notes-template")) {
		return op.Because("notes-template: " + OwnLine)
	}
	return op.Obstacle{}
}
