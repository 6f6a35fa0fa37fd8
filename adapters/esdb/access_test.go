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
	if _, err := esdb.Grant(t.Context(), as("writ", "w"), esdb.Access{Account: "writ"}); err == nil {
		t.Error("an account granted itself access")
	}
	for range 2 {
		for _, account := range []string{"reader", "writ"} {
			if _, err := esdb.Grant(t.Context(), as("admin", "a"), esdb.Access{Account: account, Alone: true}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := readAll(s); err != nil {
		t.Errorf("after: got error %v, want none", err)
	}
	if _, err := esdb.Open(t.Context(), as("other", "o")); err == nil {
		t.Error("another account can also read the ledger")
	}
	for stream, want := range map[eventstore.StreamID]string{
		"$$$all":    `{"$acl":{"$r":["reader","writ"]}}`,
		"$settings": `{"$userStreamAcl":{"$d":"writ","$mr":"writ","$mw":"writ","$r":["writ","reader"],"$w":"writ"}}`,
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

func TestIsUnsharedFindsEachSignOfOtherUsers(t *testing.T) {
	t.Parallel()
	certificate, ca := authority(t)
	for name, tt := range map[string]struct {
		stream eventstore.StreamID
		data   string
		want   bool
	}{
		"the ledger's stream":        {"op-1", `{}`, true},
		"another stream":             {"invoice-1", `{}`, false},
		"a list for user streams":    {"$settings", `{"$userStreamAcl":{"$r":"$all"}}`, false},
		"a list for system streams":  {"$settings", `{"$systemStreamAcl":{"$r":"$admins"}}`, false},
		"another reader of $all":     {"$$$all", `{"$acl":{"$r":["writ","other"]}}`, false},
		"the wanted readers of $all": {"$$$all", `{"$acl":{"$r":["writ","billing","admin","$admins"]}}`, true},
	} {
		behind := storetest.NewMemory("0000000000000000").Served()
		cfg := esdbservertest.Strict(behind, esdbservertest.Options{})
		cfg.Users = map[string]esdbserver.Password{"admin": "a"}
		cfg.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}
		addr, _ := serveConfig(t, cfg, "")
		event := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "Any", Data: []byte(tt.data)}
		if _, err := behind.Append(t.Context(), tt.stream, eventstore.NoStream(), event); err != nil {
			t.Fatal(err)
		}

		admin := esdb.Options{Connection: esdb.Secret("esdb://" + addr + "?tlsCAFile=" + ca), Username: "admin", Password: "a"}
		isForeign := func(e *eventstore.Recorded) bool { return e.Stream != "op-1" }
		got, err := esdb.IsUnshared(t.Context(), admin, esdb.Access{Account: "writ", Readers: []string{"billing"}}, isForeign)
		if err != nil || got != tt.want {
			t.Errorf("with %s: got %t, %v, want %t", name, got, err, tt.want)
		}
	}
}
