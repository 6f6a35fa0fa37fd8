//go:build slow || long

package config

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/notice"
)

func TestLoadRejectsInvalidNotify(t *testing.T) {
	good := Notify{Name: "team", Type: "slack", URLFile: "address"}
	for name, x := range map[string]struct {
		spoil func(*Notify)
		want  string
	}{
		"nothing wrong":          {func(*Notify) {}, ""},
		"no name":                {func(n *Notify) { n.Name = "" }, "notify[0].name"},
		"no type":                {func(n *Notify) { n.Type = "" }, "notify[0].type"},
		"no address":             {func(n *Notify) { n.URLFile = "" }, "notify[0].url_file"},
		"mail by chat":           {func(n *Notify) { n.Mail.To = []string{"a@example.org"} }, "notify[0].mail"},
		"unsigned webhook":       {func(n *Notify) { n.Type = "webhook" }, "notify[0].secret_file"},
		"address of mail":        {func(n *Notify) { n.Type = "mail" }, "notify[0].url_file"},
		"mail without recipient": {func(n *Notify) { n.Type, n.URLFile = "mail", "" }, "notify[0].mail.to"},
		"user without password":  {func(n *Notify) { n.Type, n.URLFile, n.Mail.User = "mail", "", "writ" }, "notify[0].secret_file"},
		"greeting of chat":       {func(n *Notify) { n.Mail.Helo = "pve1.example.org" }, "notify[0].mail"},
		"unknown type":           {func(n *Notify) { n.Type = "snmp" }, "notify[0].type"},
		"mail by a wrong name":   {func(n *Notify) { n.Type, n.URLFile = "email", "" }, "notify[0].type"},
		"part of a record":       {func(n *Notify) { n.Type, n.Of = "syslog", []notice.Kind{notice.Alarm} }, "notify[0].of"},
		"syslog's secret":        {func(n *Notify) { n.Type, n.SecretFile = "syslog", "secret" }, "notify[0].secret_file"},
		"nowhere":                {func(n *Notify) { n.Type, n.URLFile = "http-json", "" }, "notify[0].url_file"},
		"framing of chat":        {func(n *Notify) { n.Framing = "lines" }, "notify[0].framing"},
		"unknown framing":        {func(n *Notify) { n.Type, n.Framing = "syslog", "lf" }, "notify[0].framing"},
		"certificate of chat":    {func(n *Notify) { n.CertFile, n.KeyFile = "cert", "key" }, "notify[0].cert_file"},
		"no key":                 {func(n *Notify) { n.Type, n.CertFile = "syslog", "cert" }, "notify[0].cert_file"},
		"splunk without token":   {func(n *Notify) { n.Type = "splunk" }, "notify[0].secret_file"},
		"unknown kind":           {func(n *Notify) { n.Of = []notice.Kind{"everything"} }, "notify[0].of"},
	} {
		n := good
		x.spoil(&n)
		got := ""
		if bad := (&Config{Notify: []Notify{n}}).checkNotify(); bad != nil {
			got = bad.key
		}
		if got != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
	if bad := (&Config{Notify: []Notify{good, good}}).checkNotify(); bad == nil || bad.key != "notify[1].name" {
		t.Errorf("one name twice: got %v", bad)
	}
}

func TestRecipientErrorsHideSecrets(t *testing.T) {
	c := Config{Notify: []Notify{{Name: "team", Type: "slack", URLFile: writtest.File(t, "address", "hooks.example.org/SECRET\n")}}}
	_, err := c.Recipients(time.Now)
	if err == nil || !strings.Contains(err.Error(), "team") || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("got %v", err)
	}
}

func TestRecipientsAcceptCopiedAddresses(t *testing.T) {
	c := Config{
		Notify: []Notify{{Name: "x", Type: "ntfy", URLFile: writtest.File(t, "url", "\u200bhttps://ntfy.example.org/alerts\u200b \n")}},
	}
	if _, err := c.Recipients(time.Now); err != nil {
		t.Errorf("an address with invisible characters: %v", err)
	}
}

// Otherwise one refused address would stop the mails for all.
func TestEachMailAddressIsARecipient(t *testing.T) {
	c := Config{Notify: []Notify{{Name: "mail", Type: "mail", Mail: Mail{
		Server: "mail.example.org:587", From: "writ@example.org", To: []string{"alice@example.org", "bob@example.org", "alice@example.org"},
	}}}}
	all, err := c.Recipients(time.Now)
	if err != nil || len(all) != 2 || all[0].Name != "mail" || all[1].Name != "mail/bob@example.org" || all[1].Follows != "mail" {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestCollectorsAreNoRecipients(t *testing.T) {
	c := Config{Notify: []Notify{
		{Name: "siem", Type: "syslog", URLFile: writtest.File(t, "address", "tls://siem.example.org:6514\n")},
		{
			Name: "lake", Type: "http-json", URLFile: writtest.File(t, "url", "https://lake.example.org/in\n"),
			SecretFile: writtest.File(t, "headers", "Authorization: Bearer SECRET\n"),
		},
	}}
	collectors, err := c.Collectors()
	if err != nil || len(collectors) != 2 || collectors[0].Name != "siem" {
		t.Errorf("got %+v, %v", collectors, err)
	}
	if recipients, err := c.Recipients(time.Now); err != nil || len(recipients) != 0 {
		t.Errorf("got %+v, %v, want no recipients of notices", recipients, err)
	}
	for _, wrong := range []string{
		"siem.example.org:6514", "udp://siem.example.org:514", "tls://siem.example.org", "tcp://:514", "tls://siem.example.org:6514/writ",
	} {
		c.Notify[0].URLFile = writtest.File(t, "wrong", wrong)
		if _, err := c.Collectors(); err == nil {
			t.Errorf("%s was accepted as an address of syslog", wrong)
		}
	}
}

func TestNamesFromOlderChatMessagesMatch(t *testing.T) {
	p := Proxmox{
		URL: "https://pve1.example.org:8006", TokenID: "writ@pve!writ", Secret: "secret", NoAlarmFor: []string{"ci@\u2060pve!runner"},
	}
	if bad := p.check(); p.NoAlarmFor[0] != "ci@pve!runner" {
		t.Errorf("got %+q, %v", p.NoAlarmFor, bad)
	}
}

func TestRenewedClientCertificateNeedsNoRestart(t *testing.T) {
	shown := make(chan []byte, 2)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		shown <- r.TLS.PeerCertificates[0].Raw
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	ca := writtest.File(t, "ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	cert, key := writtest.Certificate(t)
	target, err := Notify{
		Type: "http-json", URLFile: writtest.File(t, "url", server.URL), CAFile: ca, CertFile: cert, KeyFile: key,
	}.collector()
	must(t, err)
	must(t, target.Send(t.Context(), []notice.Event{{}}))
	newCert, newKey := writtest.Certificate(t)
	must(t, errors.Join(os.Rename(newCert, cert), os.Rename(newKey, key)))
	must(t, target.Send(t.Context(), []notice.Event{{}}))
	if before, after := <-shown, <-shown; bytes.Equal(before, after) {
		t.Error("the collector got the old certificate")
	}
}
