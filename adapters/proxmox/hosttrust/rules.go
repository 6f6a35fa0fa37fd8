package hosttrust

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// Rules are what the configuration and its files say about certificates. They don't change.
type Rules struct {
	Pins            []string // fingerprints; if there are any, nothing else counts
	CAFile          string
	Authorities     *x509.CertPool // of CAFile, or nil
	FollowsRenewals bool           // Record is in force
	Record          Record
	// Err means that a file can't be read. Then no certificate is trusted, because the file may have withdrawn it.
	Err error
}

// check returns the basis on which a node's certificate chain is trusted, or an error if it isn't trusted.
func (r *Rules) check(n Node, chain []*x509.Certificate) (Basis, error) {
	if r.Err != nil {
		return "", r.Err
	}

	shown := api.FingerprintOf(chain[0])
	if pins := r.Pins; len(pins) > 0 {
		if slices.ContainsFunc(pins, func(pin string) bool { return strings.EqualFold(pin, shown) }) {
			return ByPin, nil
		}
		return "", fmt.Errorf("it has the fingerprint %s, which is not a pinned one", shown)
	}

	if r.Authorities != nil {
		err := verify(chain, r.Authorities, hostOf(n.Address))
		if err == nil || !r.FollowsRenewals {
			return Basis(r.CAFile), err
		}
	}

	if !r.FollowsRenewals {
		return BySystem, verify(chain, PublicRoots, hostOf(n.Address))
	}
	if basis := r.Record.basis(n, chain); basis != "" {
		return basis, nil
	}
	return "", errUnknown
}

var errUnknown = errors.New("no authority and no trusted node vouches for it")
