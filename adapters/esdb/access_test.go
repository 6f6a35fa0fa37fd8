package esdb_test

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

func TestAllowGrantsReadAll(t *testing.T) {
	t.Parallel()
	certificate, ca := authority(t)
	behind := storetest.NewMemory("0000000000000000").Served()
	cfg := esdbservertest.Strict(behind, esdbservertest.Options{Ordinary: []string{"writ", "other"}})
	cfg.Users = map[string]esdbserver.Password{"admin": "a", "writ": "w", "other": "o"}
	cfg.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}
	addr, _ := serveConfig(t, cfg, "")
	as := func(user, password string) esdb.Options {
		return esdb.Options{Connection: esdb.Secret("esdb://" + addr + "?tlsCAFile=" + ca), Username: user, Password: esdb.Secret(password)}
	}
	s := create(t, as("writ", "w"))
	readAll := func(s *esdb.Store) error {
		return last(s.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}))
	}
	if err := readAll(s); err == nil || !strings.Contains(err.Error(), "writ store allow-account") {
		t.Errorf("before: got error %v, want one that names the command", err)
	}
	if err := esdb.Allow(t.Context(), as("writ", "w"), "writ", false); err == nil {
		t.Error("an account granted itself access")
	}
	for range 2 {
		for _, account := range []string{"reader", "writ"} {
			if err := esdb.Allow(t.Context(), as("admin", "a"), account, true); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := readAll(s); err != nil {
		t.Errorf("after: got error %v, want none", err)
	}
	if err := readAll(open(t, as("other", "o"))); err == nil {
		t.Error("another account can also read $all")
	}
	for stream, want := range map[eventstore.StreamID]string{
		"$$$all":    `{"$acl":{"$r":["reader","writ"]}}`,
		"$settings": `{"$userStreamAcl":{"$d":"writ","$mr":"writ","$mw":"writ","$r":"writ","$w":"writ"}}`,
	} {
		if e, err := behind.Head(t.Context(), stream); err != nil || string(e.Data) != want {
			t.Errorf("%q: got %s, %v, want %s", stream, e.Data, err, want)
		}
	}
}

func TestHasProjectionsFindsEachOneAlone(t *testing.T) {
	t.Parallel()
	certificate, ca := authority(t)
	for stream, want := range map[eventstore.StreamID]bool{"$category-writ": true, "$bc-policy": true, "$bc-other": false} {
		behind := storetest.NewMemory("0000000000000000").Served()
		cfg := esdbservertest.Strict(behind, esdbservertest.Options{Ordinary: []string{"writ"}})
		cfg.Users = map[string]esdbserver.Password{"writ": "w"}
		cfg.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}
		addr, _ := serveConfig(t, cfg, "")
		s := create(t, esdb.Options{Connection: esdb.Secret("esdb://" + addr + "?tlsCAFile=" + ca), Username: "writ", Password: "w"})
		link := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "Link", Data: []byte("{}")}
		if _, err := behind.Append(t.Context(), stream, eventstore.NoStream(), link); err != nil {
			t.Fatal(err)
		}
		if got, err := s.HasProjections(t.Context()); err != nil || got != want {
			t.Errorf("with only %s: got %t, %v, want %t", stream, got, err, want)
		}
	}
}
