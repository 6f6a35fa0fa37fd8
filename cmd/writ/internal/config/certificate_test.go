//go:build slow || long

package config

import (
	"bytes"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// The files are replaced one after the other.
func TestCertificateRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inUse, next TLS
		inUse.CertFile, inUse.KeyFile = writtest.Certificate(t)
		next.CertFile, next.KeyFile = writtest.Certificate(t)
		conf, scheme, err := inUse.Load(slog.New(slog.DiscardHandler))
		if err != nil || scheme != "https" {
			t.Fatalf("load: %s, %v", scheme, err)
		}
		shown := func() []byte {
			c, err := conf.GetCertificate(nil)
			must(t, err)
			return c.Certificate[0]
		}
		put := func(from, to string) {
			text, err := os.ReadFile(from)
			must(t, err)
			must(t, files.Replace(to, text))
		}
		first := shown()
		<-time.After(time.Minute)
		if !bytes.Equal(shown(), first) {
			t.Error("another certificate is shown though nothing was changed")
		}
		put(next.CertFile, inUse.CertFile)
		<-time.After(time.Minute)
		if !bytes.Equal(shown(), first) {
			t.Error("a certificate is shown whose key is not there yet")
		}
		put(next.KeyFile, inUse.KeyFile)
		if !bytes.Equal(shown(), first) {
			t.Error("the files are looked at for every handshake")
		}
		<-time.After(time.Minute)
		if bytes.Equal(shown(), first) {
			t.Error("the certificate before is shown though both files are new")
		}
		must(t, os.Remove(inUse.CertFile))
		renewed := shown()
		<-time.After(time.Minute)
		if !bytes.Equal(shown(), renewed) {
			t.Error("without its file the certificate is not kept")
		}
	})
	if _, _, err := (TLS{CertFile: "none", KeyFile: "none"}).Load(slog.New(slog.DiscardHandler)); err == nil {
		t.Error("files that are not there were loaded")
	}
}
