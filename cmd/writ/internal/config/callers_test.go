//go:build slow || long

package config

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestLoadRejectsInvalidCallers(t *testing.T) {
	digest := strings.Repeat("ab", 32)
	tlsKeys := "tls: {cert_file: c, key_file: k}\n"
	for name, c := range map[string]struct {
		add  string
		says string // empty: it is fine
	}{
		"nothing":                  {"", ""},
		"a place for tokens":       {"tokens_file: t\n", ""},
		"and listening everywhere": {"tokens_file: t\nlisten: 0.0.0.0:7420\n", ""},
		"listening everywhere":     {"listen: 0.0.0.0:7420\n", "loopback"},
		"certificates": {
			tlsKeys + "clients: {ca_file: a, certificates: [{name: x, subject: CN=x, scopes: [read]}]}\n", "",
		},
		"certificates everywhere":  {tlsKeys + "listen: 0.0.0.0:7420\nclients: {ca_file: a}\n", ""},
		"certificates without TLS": {"clients: {ca_file: a}\n", "clients.ca_file: given without tls"},
		"certificates without authorities": {
			tlsKeys + "clients: {certificates: [{name: x, subject: CN=x, scopes: [read]}]}\n", "clients.ca_file: missing",
		},
		"demanded without authorities": {tlsKeys + "clients: {required: true}\n", "clients.ca_file: missing"},
		"a subject that is none": {
			tlsKeys + "clients: {ca_file: a, certificates: [{name: x, subject: x, scopes: [read]}]}\n",
			"clients.certificates[0]: client \"x\": subject",
		},
		"a scope that is none": {
			"tokens: [{name: x, sha256: " + digest + ", scopes: [root]}]\n",
			"scopes[0]: unknown scope \"root\"; choose from submit, read, resolve, void, request, agent, backup",
		},
		"a name for two": {
			tlsKeys + "tokens: [{name: x, sha256: " + digest +
				", scopes: [read]}]\nclients: {ca_file: a, certificates: [{name: x, subject: CN=x, scopes: [read]}]}\n",
			"clients.certificates[0]: client \"x\": name: already used by another caller",
		},
		"no requests at all": {"limits: {requests_per_second: 0}\n", "limits.requests_per_second: 0 is not from 1"},
		"no subscribers":     {"limits: {subscribers: -1}\n", "limits.subscribers: -1 is not from 1"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Load(writtest.File(t, "writ.yaml", writtest.Config+c.add), nil)
			if (err == nil) != (c.says == "") || (err != nil && !strings.Contains(err.Error(), c.says)) {
				t.Errorf("got %v, want an error that says %q", err, c.says)
			}
		})
	}
}
