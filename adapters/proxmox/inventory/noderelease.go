package inventory

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/domain/hostversion"
)

// Has93 reports whether a node runs Proxmox VE 9.3 or later. It asks that node, because the others may be ahead of it during an
// upgrade. False doesn't prove the old behaviour: most changes of 9.3 also came as updates of 9.2.
func (cl *Cluster) Has93(ctx context.Context, node string) (bool, error) {
	var status struct {
		Version string `json:"pveversion"` // such as pve-manager/9.3.1/14a22df35955d97d
	}
	if err := cl.ReadNode(ctx, node, "/nodes/"+url.PathEscape(node)+"/status", &status); err != nil {
		return false, err
	}

	release, err := hostversion.Parse(strings.TrimPrefix(status.Version, "pve-manager/"))
	if err != nil {
		return false, fmt.Errorf("read the version of node %s: %w", node, err)
	}
	return release.After(hostversion.Release{Major: 9, Minor: 2}), nil
}
