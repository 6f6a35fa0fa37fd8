package hostchoice

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// TrustPath returns the trust file that a configuration has, or would get.
func TrustPath(c *config.Config) string {
	return cmp.Or(c.Host.Proxmox.TrustFile, filepath.Join(filepath.Dir(c.Source), hosttrust.FileName))
}

// Follow writes a record, and makes the configuration use it.
func Follow(ctx context.Context, con *console.Console, c *config.Config, record hosttrust.Record, yes bool) error {
	p := c.Host.Proxmox
	if p.FollowsRenewals() {
		return trustfiles.WriteRecord(p.TrustFile, record)
	}

	d, err := yamledit.Read(c.Source)
	if err != nil {
		return err
	}
	const key = "trust_file: " + hosttrust.FileName
	switch {
	case p.TrustFile != "":
	case strings.Contains(d.Text, "\n    "+UnknownCertificate):
		d.Text = strings.Replace(d.Text, UnknownCertificate, key, 1)
	default:
		d.Set(hosttrust.FileName, "host", "proxmox", "trust_file")
	}
	d.Set("", "host", "proxmox", "fingerprints")
	if d.Err != nil {
		return d.Err
	}

	if os.Getenv(FingerprintsVariable) != "" {
		return fmt.Errorf("%s pins the certificates: change or remove that variable, and restart the service", FingerprintsVariable)
	}
	if !yes {
		con.Say("From now on, writ follows renewals. It trusts the cluster's authority, public certificates for the\n"+
			"nodes' names, and what a trusted node vouches for. This will be changed in %s:\n%s", d.Path, d.Difference())
	}
	if err := con.ConfirmOrExit(ctx, yes, "\nChange it?", "Nothing was changed."); err != nil {
		return err
	}

	if err := trustfiles.WriteRecord(TrustPath(c), record); err != nil { // first, because the service follows the configuration at once
		return err
	}
	return d.Write()
}

// FingerprintsVariable pins certificates, whatever the configuration says.
const FingerprintsVariable = "WRIT_HOST_PROXMOX_FINGERPRINTS"

// PinHost makes a configuration trust the certificate at its URL, which people have confirmed. Setup adds the rest once
// an administrator has signed in.
func PinHost(ctx context.Context, con *console.Console, configPath string, shown *api.Certificate) error {
	if shown == nil { // plain HTTP
		return nil
	}
	c, err := config.Load(configPath, os.Environ())
	if err != nil || len(c.Host.Proxmox.Fingerprints) > 0 {
		return err
	}
	var record hosttrust.Record
	if c.Host.Proxmox.FollowsRenewals() {
		record, _ = trustfiles.ReadRecord(TrustPath(c)) // a damaged file is replaced
	}
	n := record.At(hosttrust.AddressOf(c.Host.Proxmox.URL))
	n.Fingerprint = shown.Fingerprint
	record.Set(n)
	return Follow(ctx, con, c, record, true)
}

// UnknownCertificate replaces a missing certificate.
const UnknownCertificate = `# fingerprints: ["AA:BB:…"]`
