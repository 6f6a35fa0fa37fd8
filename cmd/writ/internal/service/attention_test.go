//go:build slow || long

package service

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func entriesOf(t *testing.T, s *Service, kind attention.Kind) []attention.Entry {
	t.Helper()
	return slices.DeleteFunc(s.attention(t.Context()), func(e attention.Entry) bool { return e.Kind != kind })
}

// wantEntries checks that each entry has its text, and a remedy.
func wantEntries(t testing.TB, got []attention.Entry, texts ...string) {
	t.Helper()
	if !slices.EqualFunc(got, texts, func(e attention.Entry, text string) bool {
		return strings.Contains(e.Text, text) && e.Remedy != ""
	}) {
		t.Errorf("got %+v, want %q", got, texts)
	}
}

func TestOpsNeedAttention(t *testing.T) {
	web := ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100}}
	wantEntries(t, recoveryEntries(ops.Recovery{
		Ops:     []ops.RecoveryItem{{Class: "guest-destroy", Target: web, Indeterminate: true}, {}},
		Fenced:  []ops.FencedGuest{{Target: web, Name: "web-1", LeftToPeople: true}, {}},
		Outside: []ops.Destroyed{{}, {Failed: "base volume is still in use"}},
	}), "guest-destroy of guest 100 is unknown", "web-1 (100) stays protected", "1 thing was destroyed without approval", "1 attempt")
}

func TestGuestWithCorruptStreamNeedsAttention(t *testing.T) {
	withDisks(t, "in the recycle bin", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		want := func(texts ...string) {
			got, err := look{service: s.service, askHost: true}.bin(s.tb.Context())
			s.must(err)
			wantEntries(s.tb, got, texts...)
		}
		want()
		stream := eventstore.StreamID(bin.GuestStream(105))
		head, err := s.service.Store.Head(s.tb.Context(), stream)
		s.must(err)
		junk := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "GuestTeleported", Data: []byte("{}"), Metadata: []byte("{}")}
		_, err = s.service.Store.Append(s.tb.Context(), stream, eventstore.At(head.Revision), junk)
		s.must(err)
		want("1 guest has an unreadable record")
	})
}

func TestPasskeyOfOldAddressNeedsAttention(t *testing.T) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	sitetest.NoError(t, err)
	point, err := private.PublicKey.Bytes()
	sitetest.NoError(t, err)
	const old, keyType = "https://old.example.org", "sk-ecdsa-sha2-nistp256@openssh.com"
	blob := ssh.Marshal(struct{ Type, Curve, Point, Host string }{keyType, "nistp256", string(point), "old.example.org"})
	policy, err := gate.Compile(gate.PolicyDocument{
		Version: 1,
		People: map[string]gate.Person{
			"ben": {Keys: []gate.Key{{Key: keyType + " " + base64.StdEncoding.EncodeToString(blob), Format: "webauthn"}}},
		},
		Roles: map[string]gate.Role{"owner": {
			Holders: []string{"ben"}, Quorum: 1, MaxLifetime: "1h",
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100"}}}},
		}},
	}, 1)
	sitetest.NoError(t, err)
	at := func(page string, others ...string) []attention.Entry {
		l := look{now: time.Now()}
		return attention.OfApprovers(policy, attention.Pages{Own: page, Others: others, OfKey: l.passkeyOrigins}, false, l.now)
	}
	wantEntries(t, at(old))
	wantEntries(t, at("https://new.example.org", old))
	wantEntries(t, at("https://new.example.org"), "passkey of ben", "Too few people can approve: role owner")
}

func TestExpiringCertificateNeedsAttention(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	sitetest.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	sitetest.NoError(t, err)
	file := func(kind string, der []byte) string {
		return writtest.File(t, "tls.pem", string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	for days, want := range map[int][]string{30: nil, 10: {"expires on"}, -1: {"expired on"}} {
		template := &x509.Certificate{
			SerialNumber: big.NewInt(1), NotBefore: time.Now().AddDate(0, 0, days-90), NotAfter: time.Now().AddDate(0, 0, days),
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		sitetest.NoError(t, err)
		c := &config.Config{TLS: config.TLS{CertFile: file("CERTIFICATE", der), KeyFile: file("PRIVATE KEY", keyDER)}}
		c.Serve.ProxmoxTLS = c.TLS
		got, err := look{service: &Service{opts: Options{Config: c}}, now: time.Now()}.ownCertificates(t.Context())
		sitetest.NoError(t, err)
		wantEntries(t, got, want...)

		// The same certificate ends a chain whose first one lasts longer.
		template.NotAfter = time.Now().AddDate(1, 0, 0)
		lasting, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		sitetest.NoError(t, err)
		chain := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: lasting}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		c = &config.Config{TLS: config.TLS{CertFile: writtest.File(t, "chain.pem", string(chain)), KeyFile: c.TLS.KeyFile}}
		got, err = look{service: &Service{opts: Options{Config: c}}, now: time.Now()}.ownCertificates(t.Context())
		sitetest.NoError(t, err)
		wantEntries(t, got, want...)

		cert, err := x509.ParseCertificate(der)
		sitetest.NoError(t, err)
		got, err = look{service: &Service{Store: &ledger.Ledger{Store: databaseWith{cert: cert}}}, now: time.Now()}.databaseCertificate(t.Context())
		sitetest.NoError(t, err)
		wantEntries(t, got, want...)
	}
}

type databaseWith struct {
	eventstore.Store

	cert *x509.Certificate
}

func (d databaseWith) Certificate() *x509.Certificate { return d.cert }

func answerOf(t *testing.T, s *Service, method, path, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, s.URL+path, strings.NewReader(body))
	sitetest.NoError(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := writtest.Client.Do(req)
	sitetest.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	sitetest.NoError(t, err)
	return string(text)
}

func TestRouteAndMetricShowWhatNeedsAttention(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, _ := oneSignerSite(t)
		s, err := startTest(t, c)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, s)
		policy, err := os.ReadFile(c.Policy.Path)
		sitetest.NoError(t, err)
		wantEntries(t, entriesOf(t, s, attention.Policy))
		sitetest.NoError(t, os.WriteFile(c.Policy.Path, []byte(strings.Replace(string(policy), "1h", "2h", 1)), 0o600))
		wantEntries(t, entriesOf(t, s, attention.Policy), "changes that are not in force")
		sitetest.NoError(t, os.WriteFile(c.Policy.Path, []byte("version: 2\n"), 0o600))
		wantEntries(t, entriesOf(t, s, attention.Policy), "policy.yaml:1: version")
		answerOf(t, s, "POST", "/v1/freeze", `{"reason": "strange deletes"}`)
		for path, wants := range map[string][]string{
			"/v1/status": {`"ok":false`, "The policy file is rejected", "has frozen standing orders"},
			"/metrics":   {`writ_attention_entries{kind="frozen"} 1`, `writ_attention_entries{kind="ledger"} 0`},
		} {
			got := answerOf(t, s, "GET", path, "")
			for _, want := range wants {
				if !strings.Contains(got, want) {
					t.Errorf("%s lacks %q: %.600s", path, want, got)
				}
			}
		}
	})
}

func TestAttentionReminderAndExpirySendOneNoticeEach(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		got := make(chan string, 100)
		topic := bubbletest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			got <- r.Header.Get("Title") + string(body)
		}))
		c, _ := oneSignerSite(t, "WRIT_NOTIFY=[{name: team, type: ntfy, url_file: "+writtest.File(t, "topic", topic.URL+"/team\n")+"}]")
		s, err := startTest(t, c)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, s)
		next := func(want string) {
			t.Helper()
			select {
			case text := <-got:
				if !strings.Contains(text, want) {
					t.Fatalf("got %q, want %q", text, want)
				}
			case <-time.After(time.Minute):
				t.Fatalf("no notice %q for a minute", want)
			}
		}
		_, err = s.Desk.Make(t.Context(), request.Caller{Name: "agent"}, sitetest.Destroy105())
		sitetest.NoError(t, err)
		next("NO RECYCLE BIN: Destroy web-3?")
		answerOf(t, s, "POST", "/v1/freeze", `{"reason": "strange deletes"}`)
		s.watch.update(t.Context(), time.Now().Add(40*time.Minute))
		next("has frozen standing orders")
		next("Still waiting for approval")
		s.watch.update(t.Context(), time.Now().Add(41*time.Minute))
		brief := sitetest.Destroy105()
		brief.ValidFor = 10 * time.Second
		_, err = s.Desk.Make(t.Context(), request.Caller{Name: "other"}, brief)
		sitetest.NoError(t, err)
		next("other says")
		for text := ""; !strings.Contains(text, "the request expired"); {
			select {
			case text = <-got:
			case <-time.After(time.Minute):
				t.Fatal("no notice of the expiry for a minute")
			}
			if !strings.Contains(text, "other says") {
				t.Errorf("a notice was repeated: %q", text)
			}
		}
	})
}

func TestNewReleaseOfHostSuggestsRehearsal(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, _, sim := sitetest.OneSignerSimulated(t, pvesim.Options{})
		s, err := startTest(t, c)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, s)
		wantEntries(t, entriesOf(t, s, attention.Rehearsal))
		sitetest.NoError(t, sim.Upgrade("9.3"))
		wantEntries(t, entriesOf(t, s, attention.Rehearsal), "Proxmox VE is now at 9.3")
		_, err = s.releases.Rehearse(t.Context(), hostversion.Release{Major: 9, Minor: 3}, "bob")
		sitetest.NoError(t, err)
		wantEntries(t, entriesOf(t, s, attention.Rehearsal))
	})
}
