package trustfiles

import (
	"crypto/x509"
	"io/fs"
	"os"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// rules are what one version of the configuration and its files says about certificates.
type rules struct {
	hosttrust.Rules
	keys config.Proxmox // only fingerprints, ca_file and trust_file count

	configFile, caFile, trustFile fs.FileInfo // when they were read
}

// readRules reads the files that the keys name. configFile is the version of the file that had these keys.
func readRules(keys config.Proxmox, configFile fs.FileInfo) *rules {
	// Stat comes first, so that a file that is replaced meanwhile is read again.
	r := &rules{keys: keys, configFile: configFile, caFile: files.Stat(keys.CAFile), trustFile: files.Stat(keys.TrustFile)}
	r.Rules = hosttrust.Rules{Pins: keys.Fingerprints, CAFile: keys.CAFile, FollowsRenewals: keys.FollowsRenewals()}
	if keys.CAFile != "" {
		var text []byte
		text, r.Err = files.ReadCertificates(keys.CAFile)
		r.Authorities = x509.NewCertPool()
		r.Authorities.AppendCertsFromPEM(text)
	}
	if r.Err == nil && keys.FollowsRenewals() {
		r.Record, r.Err = ReadRecord(keys.TrustFile)
	}
	return r
}

// current returns r, or new rules if a file has changed.
func (r *rules) current(configPath string) *rules {
	keys, configFile := r.keys, files.Stat(configPath)
	sameConfig := files.Unchanged(r.configFile, configFile)
	sameFiles := files.Unchanged(r.caFile, files.Stat(keys.CAFile)) && files.Unchanged(r.trustFile, files.Stat(keys.TrustFile))
	if sameConfig && sameFiles && r.Err == nil {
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
