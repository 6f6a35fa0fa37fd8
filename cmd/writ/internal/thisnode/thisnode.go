// Package thisnode inspects the machine that writ runs on, which may be a node of Proxmox VE.
package thisnode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/firewall"
)

// IsNode reports whether this machine is a node.
func IsNode() bool { return files.Stat(localenv.NodeFolder) != nil }

// Name returns this machine's name in the cluster, or "".
func Name() string {
	folder, err := os.Readlink(localenv.NodeFolder)
	if err != nil {
		return ""
	}
	return filepath.Base(folder)
}

// PortRules returns the firewall rules that keep writ's ports open, if this machine is a node.
func PortRules(c *config.Config) []string {
	if !IsNode() {
		return nil
	}
	return firewall.AcceptRules(c.PublicPorts())
}

// PortAdvice returns what people must know besides PortRules.
func PortAdvice(c *config.Config) []string {
	if len(PortRules(c)) == 0 {
		return nil
	}
	advice, gateway := []string{firewall.ManagementAdvice}, c.PublicGatewayPort()
	if gateway != 0 {
		advice = append(advice,
			fmt.Sprintf("if you have written your own rules for port %d, copy those for the gateway's port %d", firewall.APIPort, gateway))
	}
	for _, port := range c.PublicPorts() {
		if port != gateway {
			advice = append(advice,
				fmt.Sprintf("for phones in another network, open only the page: IN ACCEPT -source THEIR_NETWORK -p tcp -dport %d", port))
		}
	}
	return advice
}

// ClusterKeyText explains why a key of the cluster shouldn't approve.
const ClusterKeyText = "the one that the cluster's nodes use among themselves. It has no passphrase, " +
	"so every program that runs as root there can approve"

// IsClusterKey reports whether a public key belongs to root on a node. Only this node's file can be compared. The keys of other
// nodes show by their comment, root@NODE. On a machine that isn't a node, nodes has their names.
func IsClusterKey(line string, nodes []string) bool {
	words := strings.Fields(line)
	if len(words) < 2 || words[0] != "ssh-rsa" {
		return false
	}
	own, _ := files.ReadText(localenv.NodeKeyFile, maxKeyFile) // a missing file matches no key
	if IsNode() && slices.Contains(strings.Fields(string(own)), words[1]) {
		return true
	}
	node, isRoots := strings.CutPrefix(words[len(words)-1], "root@")
	if !isRoots || node == "" {
		return false
	}
	return slices.Contains(nodes, node) || files.Stat(filepath.Join(filepath.Dir(localenv.NodeFolder), "nodes", node)) != nil
}

const maxKeyFile = 64 << 10
