// Package hostchoice finds the address of a host, and has people confirm its certificate.
package hostchoice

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
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
)

// IsThisNode reports whether a certificate is one of this machine's own as a node. That is the comparison that people would
// otherwise make.
func IsThisNode(shown *api.Certificate) bool {
	for _, path := range []string{pagecert.OfNode().CertFile, filepath.Join(localenv.NodeFolder, "pve-ssl.pem")} {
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

// FindThisNode returns the address of the API if this machine is a node, or "". It prefers a name that the node has a trusted
// certificate for, because links to Proxmox VE use this address.
func FindThisNode(ctx context.Context) (string, *api.Certificate) {
	if !thisnode.IsNode() {
		return "", nil
	}
	shown, err := api.ShownCertificate(ctx, localenv.NodeAPI)
	if err != nil || !IsThisNode(shown) {
		return "", nil
	}
	pair, err := pagecert.OfNode().Read(ctx)
	if err != nil {
		return localenv.NodeAPI, shown
	}
	local, _ := url.Parse(localenv.NodeAPI)
	named := "https://" + net.JoinHostPort(pagecert.NameIn(pair.Leaf), local.Port())
	if again, err := api.ShownCertificate(ctx, named); err == nil && again.Trusted && again.Fingerprint == shown.Fingerprint {
		return named, again
	}
	return localenv.NodeAPI, shown
}

// WithoutAPIPath removes what tools and browsers add to a node's address.
func WithoutAPIPath(address string) string {
	if i := strings.IndexAny(address, "#?"); i >= 0 {
		address = address[:i]
	}
	return strings.TrimSuffix(strings.TrimRight(address, "/"), "/api2/json")
}

// NodeURL completes the name or address of a machine to the URL of its API.
func NodeURL(typed string) (string, error) {
	typed = WithoutAPIPath(strings.TrimSpace(typed))
	if strings.ContainsAny(typed, " \t") {
		return "", fmt.Errorf("%q is not an address", typed)
	}
	if strings.Contains(typed, "://") {
		return typed, nil
	}
	if _, _, err := net.SplitHostPort(typed); err != nil {
		typed = net.JoinHostPort(strings.Trim(typed, "[]"), "8006")
	}
	return "https://" + typed, nil
}

// Confirm returns the fingerprint of a certificate once the user has confirmed it. It returns
// "" for certificates that this machine trusts, which may be renewed, and for plain HTTP, which
// only works on loopback addresses.
func Confirm(ctx context.Context, c *console.Console, url, expected string, shown *api.Certificate) (string, error) {
	if shown == nil {
		return "", nil
	}
	if expected != "" {
		if !strings.EqualFold(expected, shown.Fingerprint) {
			return "", fmt.Errorf("--fingerprint: the host at %s shows another certificate: %s", url, shown.Fingerprint)
		}
		return shown.Fingerprint, nil
	}

	if shown.Trusted {
		c.Say("The host at %s shows a certificate that this machine trusts.", url)
		return "", nil
	}
	if IsThisNode(shown) {
		return shown.Fingerprint, nil
	}

	c.Say("The host at %s shows this certificate:\n\n  %s\n  SHA-256\n  %s\n\nCompare it on the node itself:\n\n"+
		"  openssl x509 -noout -fingerprint -sha256 -in /etc/pve/local/pve-ssl.pem\n"+
		"  (or pveproxy-ssl.pem, if that file is there)\n",
		url, shown.Subject, shown.Fingerprint)
	if !c.CanAsk() {
		return "", console.Usagef("the certificate can't be confirmed without a terminal: "+
			"compare it, and add --fingerprint %s", shown.Fingerprint)
	}
	if err := c.ConfirmOrExit(ctx, false, "Is it the same?", "Nothing was sent to the host, and nothing was written."); err != nil {
		return "", err
	}
	return shown.Fingerprint, nil
}
