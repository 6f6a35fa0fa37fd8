package call

import (
	"net/http"
	"strings"
)

// ProtectedBackup returns the id of the volume that a call protects; empty for other calls.
func (c Call) ProtectedBackup() string {
	part := strings.SplitN(c.Path, "/", 7)
	editsVolume := c.Method == http.MethodPut && len(part) == 7 && part[1] == "nodes" && part[3] == "storage" && part[5] == "content"
	if !editsVolume || c.Params.Get("protected") != "1" {
		return ""
	}
	return volumeID(part[4], part[6])
}
