package inventory

import (
	"context"
	"net/url"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// ReadPath returns the present data of a path that isn't escaped, in JSON. A read of a storage waits for its turn, because a backup
// server can block the node.
func (cl *Cluster) ReadPath(ctx context.Context, path, query string) ([]byte, error) {
	ctx = api.ReadAgain(ctx)
	escaped := (&url.URL{Path: path, RawQuery: query}).RequestURI()
	below, onNode := strings.CutPrefix(path, "/nodes/")
	parts := strings.Split(below, "/")

	var data jsontext.Value
	var err error
	switch {
	case !onNode:
		err = cl.ReadCluster(ctx, escaped, &data)
	case len(parts) > 3 && parts[1] == "storage":
		err = cl.token().readBackups(ctx, backupRead{parts[0], parts[2], escaped, Required}, &data)
	default:
		err = cl.ReadNode(ctx, parts[0], escaped, &data)
	}
	return data, err
}
