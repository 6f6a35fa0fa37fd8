package esdb_test

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

type passwordFile struct{ content atomic.Value }

func (f *passwordFile) ReadPassword() (esdb.Secret, error) {
	return f.content.Load().(esdb.Secret), nil
}

func TestRejectedPasswordIsReadAgain(t *testing.T) {
	t.Parallel()
	certificate, ca := authority(t)
	cfg := esdbservertest.Strict(storetest.NewMemory("0000000000000000").Served(), esdbservertest.Options{})
	cfg.Users = map[string]esdbserver.Password{"writ": "first"}
	cfg.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}
	addr, stop := serveConfig(t, cfg, "")

	file := new(passwordFile)
	file.content.Store(esdb.Secret("first"))
	s := create(t, esdb.Options{
		Connection: esdb.Secret("esdb://" + addr + "?tlsCAFile=" + ca), Username: "writ", Password: "first", PasswordSource: file,
	})

	stop()
	cfg.Users = map[string]esdbserver.Password{"writ": "second"}
	serveConfig(t, cfg, addr)
	if _, err := s.Newest(t.Context()); !errors.Is(err, eventstore.ErrLoginRejected) {
		t.Errorf("with the old password in the file: got %v, want a rejected login", err)
	}

	file.content.Store(esdb.Secret("second"))
	if _, err := s.Newest(t.Context()); err != nil {
		t.Errorf("with the new password in the file: %v", err)
	}
}
