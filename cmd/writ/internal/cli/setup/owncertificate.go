package setup

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
)

// ownCertificate is the answer for the certificate that every node gets from its cluster's authority.
const ownCertificate = "own"

const ownCertificateText = `Browsers warn about this certificate, as they do on the node's own page.
Phones can't make passkeys with it, so you approve in the terminal. To add the
phone later, get a trusted certificate, and run writ setup again.

writ's page will be at %s
Your workstation must know the name %s, from DNS or its hosts file.
For a link that signs you in there, run: writ token create %s --web`

// ownRoute lets workstations reach a node that has no trusted certificate.
func (g *guide) ownRoute(ctx context.Context) (*pageRoute, error) {
	source := pagecert.Source{
		CertFile: filepath.Join(localenv.NodeFolder, "pve-ssl.pem"),
		KeyFile:  filepath.Join(localenv.NodeFolder, "pve-ssl.key"),
	}
	pair, err := source.Read(ctx)
	if errors.Is(err, os.ErrNotExist) {
		return nil, errors.New("this machine is not a node of Proxmox VE, so it has no certificate of its own")
	} else if err != nil {
		return nil, err
	}

	// The certificate names localhost, the node, and then the node with its domain if it has one.
	if names := pair.Leaf.DNSNames; len(names) > 0 {
		source.Name = cmp.Or(g.f.name, names[len(names)-1])
	}
	r, err := g.certificateRoute(ctx, source)
	if err != nil {
		return nil, err
	}
	r.own = true

	// The certificate may be older than the node's present address.
	if i := slices.IndexFunc(pair.Leaf.IPAddresses, isOwnAddress); i >= 0 {
		r.nodeIP = pair.Leaf.IPAddresses[i].String()
		if pair.Leaf.IPAddresses[i].To4() == nil {
			r.listen = "::"
		}
	}
	return r, nil
}

// isOwnAddress reports whether other machines can reach this one at an IP address.
func isOwnAddress(ip net.IP) bool { return !ip.IsLoopback() && config.IsFree(ip.String(), 0) }

// isOwn reports whether the route uses the node's own certificate.
func (r *pageRoute) isOwn() bool { return r != nil && r.own }
