//go:build slow || long

package config

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestPathsInConnectionStringStartAtTheFolder(t *testing.T) {
	if filepath.Separator != '/' {
		t.Skip("the paths are those of Unix")
	}

	for given, want := range map[string]string{
		"tlsCAFile=ca.crt":                       "tlsCAFile=/my+lab%261/ca.crt",
		"userCertFile=a%20b.crt&USERKEYFILE=k/k": "userCertFile=/my+lab%261/a+b.crt&USERKEYFILE=/my+lab%261/k/k",
		"tlsCAFile=%2Fetc%2Fca.crt&tls=true":     "tlsCAFile=%2Fetc%2Fca.crt&tls=true",
		"tlsCAFile=%zz":                          "tlsCAFile=%zz",
	} {
		got := EventStoreDB{Connection: "esdb://node:2113?" + given}.ResolvedFrom("/my lab&1")
		if got := strings.TrimPrefix(got.Connection, "esdb://node:2113?"); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}

func TestPlaceOfDatabaseHasNoCredentials(t *testing.T) {
	s := Store{EventStoreDB: EventStoreDB{Connection: "kurrentdb://writ:secret@a:2113,b:2113?tlsCAFile=/ca.crt"}}
	if got, want := s.Place(), "kurrentdb://a:2113,b:2113"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
