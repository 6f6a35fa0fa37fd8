package setup

import (
	"context"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/machine"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
)

// nodeSource names the certificate that an administrator or ACME has given this node.
func nodeSource() certificateSource {
	return certificateSource{
		CertFile: filepath.Join(machine.NodeFolder, "pveproxy-ssl.pem"),
		KeyFile:  filepath.Join(machine.NodeFolder, "pveproxy-ssl.key"),
	}
}

// isThisNode reports whether a certificate is one of this machine's own as a node. That is the comparison that people would
// otherwise make.
func isThisNode(shown *api.Certificate) bool {
	for _, path := range []string{nodeSource().CertFile, filepath.Join(machine.NodeFolder, "pve-ssl.pem")} {
		text, _ := files.ReadCertificates(path) // other machines have no such file
		if block, _ := pem.Decode(text); block != nil && shown != nil {
			sum := sha256.Sum256(block.Bytes)
			if strings.ReplaceAll(fmt.Sprintf("% X", sum), " ", ":") == shown.Fingerprint {
				return true
			}
		}
	}
	return false
}

// findThisNode returns the address of the API if this machine is a node, or "". It prefers a name that the node has a trusted
// certificate for, because links to Proxmox VE use this address.
func findThisNode(ctx context.Context) (string, *api.Certificate) {
	if !thisnode.IsNode() {
		return "", nil
	}
	shown, err := api.ShownCertificate(ctx, machine.NodeAPI)
	if err != nil || !isThisNode(shown) {
		return "", nil
	}
	pair, err := nodeSource().read(ctx)
	if err != nil {
		return machine.NodeAPI, shown
	}
	local, _ := url.Parse(machine.NodeAPI)
	named := "https://" + net.JoinHostPort(nameIn(pair.Leaf), local.Port())
	if again, err := api.ShownCertificate(ctx, named); err == nil && again.Trusted && again.Fingerprint == shown.Fingerprint {
		return named, again
	}
	return machine.NodeAPI, shown
}
