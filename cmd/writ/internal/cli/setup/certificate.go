package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/renewal"
)

// trusted reports whether this machine trusts a certificate. Phones have nearly the same authorities.
func trusted(pair tls.Certificate, now time.Time) bool {
	_, err := pair.Leaf.Verify(x509.VerifyOptions{Intermediates: chainOf(pair), CurrentTime: now})
	return err == nil
}

func chainOf(pair tls.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range pair.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(c)
		}
	}
	return pool
}

// writeCopy writes the service's copy of a certificate, and reports whether the copy has changed.
func writeCopy(c *config.Config, folder string, pair tls.Certificate) (changed bool, err error) {
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return false, err
	}
	text := ""
	for _, der := range pair.Certificate {
		text += pemText("CERTIFICATE", der)
	}
	text += pemText("PRIVATE KEY", key)
	path := filepath.Join(folder, pagecert.CopyName)
	if files.Holds(path, text) {
		return false, nil
	}
	return true, files.ReplaceForOwnerOf(c.Store.HighWater, path, []byte(text))
}

// renewCertificate replaces the service's copy, if its source has another certificate that is valid for the page.
func (a *app) renewCertificate(ctx context.Context, configPath string) error {
	c, err := config.Load(configPath, os.Environ())
	if err != nil {
		return err
	}

	folder := filepath.Dir(configPath)
	var source pagecert.Source
	if _, err := files.ReadYAML(filepath.Join(folder, pagecert.SourceName), &source); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: writ setup has copied no certificate, so there is nothing to renew", err)
	} else if err != nil {
		return err
	}
	if err := files.CheckOnlyRootWrites(configPath, filepath.Join(folder, pagecert.SourceName)); err != nil {
		return fmt.Errorf("%w: that user could have root copy any key. Let only root write there, or renew as that user", err)
	}

	pair, err := source.Read(ctx)
	if err == nil {
		err = pagecert.Check(pair, source.Name, a.Now())
	}
	if err != nil {
		advised := fmt.Errorf("%w. The service keeps its certificate; run writ setup to choose another source", err)
		return errors.Join(advised, renewal.Record(c, folder, err))
	}

	changed, err := writeCopy(c, folder, pair)
	if err := errors.Join(err, renewal.Record(c, folder, err)); err != nil {
		return err
	}

	state := "is unchanged"
	if changed {
		state = "was renewed"
	}
	a.Say("The certificate for %s %s. It expires on %s.", source.Name, state, console.Time(pair.Leaf.NotAfter))
	return nil
}

// A tailnet is what tailscale status says about this machine.
type tailnet struct {
	BackendState string
	TailscaleIPs []string
	CertDomains  []string // empty unless the tailnet has HTTPS turned on
}

var errNoTailscale = errors.New("Tailscale is not running on this machine") //nolint:staticcheck // a name

func readTailnet(ctx context.Context) (net tailnet, err error) {
	status, err := pagecert.Tailscale(ctx, 10*time.Second, "status", "--json")
	switch {
	case err != nil || json.Unmarshal(status, &net) != nil || net.BackendState != "Running":
		return net, errNoTailscale
	case len(net.CertDomains) == 0:
		return net, errors.New("your tailnet issues no certificates: " +
			"turn on MagicDNS and HTTPS on the DNS page of Tailscale's admin console")
	}
	return net, nil
}
