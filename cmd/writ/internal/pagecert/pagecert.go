// Package pagecert reads the page's certificate from its source, for the commands that copy it to the service.
package pagecert

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/renewal"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// Files beside the configuration.
const (
	// CopyName holds the certificate together with its key, so that a renewal replaces both at once. The service can't read the
	// originals.
	CopyName = "certificate.pem"
	// SourceName says where the copy comes from. Root reads what it names, so the service must not be able to write it.
	SourceName = renewal.SourceName
)

// A Source says where the page's certificate comes from: two files, or else Tailscale.
type Source struct {
	Name     string `yaml:"name"` // of the page
	CertFile string `yaml:"cert_file,omitempty"`
	KeyFile  string `yaml:"key_file,omitempty"`
}

// Read returns the source's current certificate.
func (s Source) Read(ctx context.Context) (tls.Certificate, error) {
	if s.CertFile != "" {
		return files.ReadKeyPair(s.CertFile, s.KeyFile)
	}
	// Tailscale returns a stored certificate while that is valid, and renews it in the background towards its end.
	both, err := Tailscale(ctx, 3*time.Minute, "cert", "--cert-file=-", "--key-file=-", s.Name)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(both, both)
	if err != nil {
		return pair, fmt.Errorf("tailscale cert: %w", err)
	}
	return pair, nil
}

// Check reports a wrong name or date, which browsers reject regardless of the issuer.
func Check(pair tls.Certificate, name string, now time.Time) error {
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

// NameIn returns the name that a certificate has for this machine, or "" if it only has wildcards.
func NameIn(leaf *x509.Certificate) string {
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

// CheckPlaceOfCopy protects a file of the administrator that has the copy's name. The copy would keep that file's mode, so
// everyone might be able to read the key.
func (s Source) CheckPlaceOfCopy(folder string) error {
	path := filepath.Join(folder, CopyName)
	switch there := files.Stat(path); {
	case there == nil:
	case files.Missing(filepath.Join(folder, SourceName)):
		return fmt.Errorf("setup needs %s for its copy of the certificate, and the file there is yours: give it another name", path)
	case os.SameFile(there, files.Stat(s.CertFile)):
		return fmt.Errorf("%s is the service's copy, which can't be renewed from itself: name the original", path)
	}
	return nil
}

// Write records the source in a folder.
func (s Source) Write(folder string) error {
	text, err := yaml.Dump(s)
	if err != nil {
		return err
	}
	const head = "# writ setup --renew-certificate copies this certificate to " + CopyName + ".\n" +
		"# Without files, it comes from Tailscale.\n"
	return files.Replace(filepath.Join(folder, SourceName), append([]byte(head), text...))
}

// Tailscale runs the program tailscale, and returns its output.
func Tailscale(ctx context.Context, timeout time.Duration, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, localenv.Tailscale, args...) //nolint:gosec // no shell reads the arguments
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("tailscale %s: %w: %s", args[0], err, bytes.TrimSpace(complaint.Bytes()))
	}
	return out, nil
}

// OfNode names the certificate that an administrator or ACME has given this node.
func OfNode() Source {
	return Source{
		CertFile: filepath.Join(localenv.NodeFolder, "pveproxy-ssl.pem"),
		KeyFile:  filepath.Join(localenv.NodeFolder, "pveproxy-ssl.key"),
	}
}
