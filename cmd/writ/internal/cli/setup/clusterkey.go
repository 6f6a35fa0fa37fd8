package setup

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/gate"
)

// nodeKeyFile is the key that Proxmox VE makes for root on every node. Tests use another place.
var nodeKeyFile = "/root/.ssh/id_rsa.pub"

const clusterKeyText = "the one that the cluster's nodes use among themselves. It has no passphrase, " +
	"so every program that runs as root there can approve"

// isClusterKey reports whether a public key is that of root on a node. Only this node's file can be compared. The keys of other
// nodes show by their comment, root@NODE. On a machine that is no node, nodes has their names.
func isClusterKey(line string, nodes []string) bool {
	words := strings.Fields(line)
	if len(words) < 2 || words[0] != "ssh-rsa" {
		return false
	}
	if own, _, _ := readPublicKey(nodeKeyFile); files.Stat(nodeFolder) != nil && slices.Contains(strings.Fields(own), words[1]) {
		return true
	}
	node, isRoots := strings.CutPrefix(words[len(words)-1], "root@")
	if !isRoots || node == "" {
		return false
	}
	return slices.Contains(nodes, node) || files.Stat(filepath.Join(filepath.Dir(nodeFolder), "nodes", node)) != nil
}

// warnOfClusterKeys adds a warning for each key of a node that can approve.
func (dr *doctor) warnOfClusterKeys(d *Diagnosis, people map[string]gate.Person) {
	nodes := slices.Collect(maps.Keys(dr.conf.Host.Proxmox.Nodes))
	for _, name := range slices.Sorted(maps.Keys(people)) {
		for _, k := range people[name].Keys {
			if config.WhyKeyDoesNotCount(dr.now(), k) == "" && isClusterKey(k.Key, nodes) {
				key, _ := config.ParseKey(k)
				d.add(Warn, "keys", "enrol a key of "+name+"'s own, and revoke this one", "key %s of %s is %s", key.Fingerprint, name, clusterKeyText)
			}
		}
	}
}
