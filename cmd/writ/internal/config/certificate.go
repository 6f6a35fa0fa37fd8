package config

import (
	"crypto/tls"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// certificateEvery is how often handshakes check whether the certificate was renewed.
const certificateEvery = 10 * time.Second

// Load returns the TLS configuration, or nil for plain HTTP, and the URL's scheme. Renewed
// certificates are loaded while the service runs.
func (t TLS) Load(log *slog.Logger) (*tls.Config, string, error) {
	if t.CertFile == "" {
		return nil, "http", nil
	}
	k := &reloadingCertificate{files: t, log: log}
	if err := k.read(); err != nil {
		return nil, "", err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: k.get}, "https", nil
}

// A reloadingCertificate is the service's current certificate.
type reloadingCertificate struct {
	files TLS
	log   *slog.Logger

	mu        sync.Mutex // guards what follows
	now       *tls.Certificate
	cert, key fs.FileInfo // the files when last read
	checked   time.Time
}

// read reads both files. It fails if they don't match, such as while only one has been replaced,
// and the current certificate stays.
func (k *reloadingCertificate) read() error {
	// Before reading, so that files replaced meanwhile are read again.
	k.cert = files.Stat(k.files.CertFile)
	k.key = files.Stat(k.files.KeyFile)
	k.checked = time.Now()
	cert, err := files.ReadKeyPair(k.files.CertFile, k.files.KeyFile)
	if err != nil {
		return fmt.Errorf("tls: %w", err)
	}
	k.now = &cert
	return nil
}

func (k *reloadingCertificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.checked) < certificateEvery {
		return k.now, nil
	}
	k.checked = time.Now()
	if files.Unchanged(k.cert, files.Stat(k.files.CertFile)) && files.Unchanged(k.key, files.Stat(k.files.KeyFile)) {
		return k.now, nil
	}
	if err := k.read(); err != nil {
		k.log.Error("the new certificate can't be used, keeping the old one", "file", k.files.CertFile, "err", err)
	} else {
		k.log.Info("certificate renewed", "file", k.files.CertFile)
	}
	return k.now, nil
}
