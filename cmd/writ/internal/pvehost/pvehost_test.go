//go:build slow || long

package pvehost

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestSecretsFromVariables(t *testing.T) {
	path := writtest.File(t, "writ.yaml", strings.Replace(writtest.Config, ", token_secret_file: s", "", 1))
	c, err := config.Load(path, []string{
		"WRIT_HOST_PROXMOX_TOKEN_SECRET=hush-hush", "WRIT_HOST_PROXMOX_USER=writ-launch@pve", "WRIT_HOST_PROXMOX_PASSWORD=hush-too",
	})
	if err != nil {
		t.Fatal(err)
	}
	host, err := Open(c, nil)
	if err != nil {
		t.Fatalf("the secret of the variable is not taken: %v", err)
	}
	if host.Mode() != access.ModeAttempt {
		t.Errorf("mode %s with a service user, want %s", host.Mode(), access.ModeAttempt)
	}
	host.Close()
}

func TestMissingSecretsAreCopiedIfLedgerIsInDatabase(t *testing.T) {
	t.Parallel()
	for _, connection := range []string{"", "esdb://db.example:2113"} {
		var c config.Config
		c.Store.EventStoreDB.Connection = connection
		c.Host.Proxmox.TokenSecretFile, c.Host.Proxmox.PasswordFile = "/not/there", "/not/there"

		_, missing := Settings(&c)
		if len(missing) != 2 {
			t.Fatalf("got %v, want an error for each secret", missing)
		}
		for _, err := range missing {
			if strings.Contains(err.Error(), "copy the file from there") != c.Store.Remote() {
				t.Errorf("connection %q: got %v", connection, err)
			}
		}
	}
}

func TestErrorsNameKeysAndFlags(t *testing.T) {
	secret := writtest.File(t, "secret", "hush\n")
	path := writtest.File(t, "writ.yaml", writtest.Config)
	for variable, key := range map[string]string{
		"URL=http://pve1.example:8006":  "url",
		"NODES={pve1: 'pve1.example'}":  "nodes.pve1",
		"TOKEN_ID=writ":                 "token_id",
		"USER=root@pam":                 "user",
		"ROLE_PREFIX=PVE":               "role_prefix",
		"ATTEMPT_ROLE=a b":              "attempt_role",
		"ATTEMPT_LEASE=10s":             "attempt_lease",
		"FINGERPRINTS=[ab]":             "fingerprints",
		"TIMEOUTS_POLL=5s":              "timeouts.poll",
		"TIMEOUTS_LAUNCH=5s":            "timeouts.launch",
		"CA_FILE=" + secret:             "ca_file",
		"WIPE_PASSWORD_FILE=/not/there": "wipe_password_file",
	} {
		environ := []string{
			"WRIT_HOST_PROXMOX_USER=u@pve", "WRIT_HOST_PROXMOX_PASSWORD=hush",
			"WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + secret, "WRIT_HOST_PROXMOX_" + variable,
		}
		c, err := config.Load(path, environ)
		if err == nil {
			_, err = Open(c, nil)
		}
		if err == nil || !strings.HasPrefix(err.Error(), "host.proxmox."+key+": ") {
			t.Errorf("%s: got %v, want an error of host.proxmox.%s", variable, err, key)
		}
	}
	for flag, f := range map[string]Flags{
		"--host-url": {url: "pve1", tokenID: "writ@pve!writ", tokenSecretFile: secret, urlFlag: "host-url"},
		"--token-id": {url: "https://pve1.example:8006", tokenID: "writ", tokenSecretFile: secret},
		"--fingerprint": {
			url: "https://pve1.example:8006", tokenID: "writ@pve!writ", tokenSecretFile: secret, fingerprints: []string{"ab"},
		},
	} {
		if _, err := f.Open(); err == nil || !strings.HasPrefix(err.Error(), flag+": ") {
			t.Errorf("got %v, want an error of %s", err, flag)
		}
	}
}
