package hosttrust

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// rules are what the configuration and its files say about certificates. They don't change.
type rules struct {
	keys        config.Proxmox // only fingerprints, ca_file and trust_file count
	authorities *x509.CertPool // of ca_file, or nil
	record      Record
	// err means that a file can't be read. Then no certificate is trusted, because the file may have withdrawn it.
	err error

	configFile, caFile, trustFile fs.FileInfo // when they were read
}

// readRules reads the files that the keys name. configFile is the version of the file that had these keys.
func readRules(keys config.Proxmox, configFile fs.FileInfo) *rules {
	// Stat comes first, so that a file that is replaced meanwhile is read again.
	r := &rules{keys: keys, configFile: configFile, caFile: files.Stat(keys.CAFile), trustFile: files.Stat(keys.TrustFile)}
	if keys.CAFile != "" {
		var text []byte
		text, r.err = files.ReadCertificates(keys.CAFile)
		r.authorities = x509.NewCertPool()
		r.authorities.AppendCertsFromPEM(text)
	}
	if r.err == nil && keys.FollowsRenewals() {
		r.record, r.err = ReadRecord(keys.TrustFile)
	}
	return r
}

// current returns r, or new rules if a file has changed.
func (r *rules) current(configPath string) *rules {
	keys, configFile := r.keys, files.Stat(configPath)
	sameConfig := files.Unchanged(r.configFile, configFile)
	sameFiles := files.Unchanged(r.caFile, files.Stat(keys.CAFile)) && files.Unchanged(r.trustFile, files.Stat(keys.TrustFile))
	if sameConfig && sameFiles && r.err == nil {
		return r
	}
	if !sameConfig {
		// A mistake in another key must not take the gateway down, so an invalid configuration changes nothing.
		if c, err := config.Load(configPath, os.Environ()); err == nil {
			keys = c.Host.Proxmox
		}
	}
	return readRules(keys, configFile)
}

// check returns why a node may show a chain, or why not.
func (r *rules) check(n Node, chain []*x509.Certificate) (Basis, error) {
	if r.err != nil {
		return "", r.err
	}
	shown := api.FingerprintOf(chain[0])
	if pins := r.keys.Fingerprints; len(pins) > 0 {
		if slices.ContainsFunc(pins, func(pin string) bool { return strings.EqualFold(pin, shown) }) {
			return ByPin, nil
		}
		return "", fmt.Errorf("it has the fingerprint %s, which is not a pinned one", shown)
	}
	if r.authorities != nil {
		err := verify(chain, r.authorities, hostOf(n.Address))
		if err == nil || !r.keys.FollowsRenewals() {
			return Basis(r.keys.CAFile), err
		}
	}
	if !r.keys.FollowsRenewals() {
		return BySystem, verify(chain, PublicRoots, hostOf(n.Address))
	}
	if basis := r.record.basis(n, chain); basis != "" {
		return basis, nil
	}
	return "", errUnknown
}

var errUnknown = errors.New("no authority and no trusted node vouches for it")
