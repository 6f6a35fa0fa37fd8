package setup

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/machine"
	"github.com/writ-pve/writ/cmd/writ/internal/renewal"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// Files beside the configuration.
const (
	// copyName holds the certificate together with its key, so that a renewal replaces both at once. The service can't
	// read the originals.
	copyName = "certificate.pem"
	// sourceName says where the copy comes from. Root reads what it names, so the service must not be able to write it.
	sourceName = renewal.SourceName
)

// A certificateSource says where the page's certificate comes from: two files, or else Tailscale.
type certificateSource struct {
	Name     string `yaml:"name"` // of the page
	CertFile string `yaml:"cert_file,omitempty"`
	KeyFile  string `yaml:"key_file,omitempty"`
}

// read returns the source's current certificate.
func (s certificateSource) read(ctx context.Context) (tls.Certificate, error) {
	if s.CertFile != "" {
		return files.ReadKeyPair(s.CertFile, s.KeyFile)
	}
	// Tailscale returns a stored certificate while that is valid, and renews it in the background towards its end.
	both, err := tailscale(ctx, 3*time.Minute, "cert", "--cert-file=-", "--key-file=-", s.Name)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(both, both)
	if err != nil {
		return pair, fmt.Errorf("tailscale cert: %w", err)
	}
	return pair, nil
}

// checkCertificate reports a wrong name or date, which browsers reject regardless of the issuer.
func checkCertificate(pair tls.Certificate, name string, now time.Time) error {
	switch leaf := pair.Leaf; {
	case leaf.VerifyHostname(name) != nil:
		return fmt.Errorf("the certificate is not for %s, but for %s", name, yamledit.List(leaf.DNSNames))
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate for %s expired on %s", name, console.Time(leaf.NotAfter))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("the certificate for %s is only valid from %s", name, console.Time(leaf.NotBefore))
	}
	return nil
}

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

// nameIn returns the name that a certificate has for this machine, or "" if it only has wildcards.
func nameIn(leaf *x509.Certificate) string {
	machine, _ := os.Hostname()
	machine, _, _ = strings.Cut(strings.ToLower(machine), ".")
	first := ""
	for _, name := range leaf.DNSNames {
		name = strings.ToLower(name)
		if strings.HasPrefix(name, machine+".") {
			return name
		}
		if first == "" && !strings.HasPrefix(name, "*") {
			first = name
		}
	}
	return first
}

// checkPlaceOfCopy protects a file of the administrator that has the copy's name. The copy would keep that file's mode, so
// everyone might be able to read the key.
func (s certificateSource) checkPlaceOfCopy(folder string) error {
	path := filepath.Join(folder, copyName)
	switch there := files.Stat(path); {
	case there == nil:
	case files.Missing(filepath.Join(folder, sourceName)):
		return fmt.Errorf("setup needs %s for its copy of the certificate, and the file there is yours: give it another name", path)
	case os.SameFile(there, files.Stat(s.CertFile)):
		return fmt.Errorf("%s is the service's copy, which can't be renewed from itself: name the original", path)
	}
	return nil
}

// writeCopy writes the service's copy of a certificate, and reports whether the copy has changed.
func writeCopy(c *config.Config, folder string, pair tls.Certificate) (changed bool, err error) {
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return false, err
	}
	var text []byte
	for _, der := range pair.Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	path := filepath.Join(folder, copyName)
	if files.Holds(path, string(text)) {
		return false, nil
	}
	return true, files.ReplaceForOwnerOf(c.Store.HighWater, path, text)
}

func (s certificateSource) write(folder string) error {
	text, err := yaml.Dump(s)
	if err != nil {
		return err
	}
	const head = "# writ setup --renew-certificate copies this certificate to " + copyName + ".\n" +
		"# Without files, it comes from Tailscale.\n"
	return files.Replace(filepath.Join(folder, sourceName), append([]byte(head), text...))
}

// renewCertificate replaces the service's copy, if its source has another certificate that is valid for the page.
func (a *app) renewCertificate(ctx context.Context, configPath string) error {
	c, err := config.Load(configPath, os.Environ())
	if err != nil {
		return err
	}
	folder := filepath.Dir(configPath)
	var source certificateSource
	if _, err := files.ReadYAML(filepath.Join(folder, sourceName), &source); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: writ setup has copied no certificate, so there is nothing to renew", err)
	} else if err != nil {
		return err
	}
	if err := files.CheckOnlyRootWrites(configPath, filepath.Join(folder, sourceName)); err != nil {
		return fmt.Errorf("%w: that user could have root copy any key. Let only root write there, or renew as that user", err)
	}
	pair, err := source.read(ctx)
	if err == nil {
		err = checkCertificate(pair, source.Name, a.Now())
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
	a.say("The certificate for %s %s. It expires on %s.", source.Name, state, console.Time(pair.Leaf.NotAfter))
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
	status, err := tailscale(ctx, 10*time.Second, "status", "--json")
	switch {
	case err != nil || json.Unmarshal(status, &net) != nil || net.BackendState != "Running":
		return net, errNoTailscale
	case len(net.CertDomains) == 0:
		return net, errors.New("your tailnet issues no certificates: " +
			"turn on MagicDNS and HTTPS on the DNS page of Tailscale's admin console")
	}
	return net, nil
}

func tailscale(ctx context.Context, timeout time.Duration, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, machine.Tailscale, args...) //nolint:gosec // no shell reads the arguments
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("tailscale %s: %w: %s", args[0], err, bytes.TrimSpace(complaint.Bytes()))
	}
	return out, nil
}
