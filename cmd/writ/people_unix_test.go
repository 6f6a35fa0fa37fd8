//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
	"github.com/writ-pve/writ/internal/slowtest"
)

const teamPage = "https://writ.example.org"

const teamPolicy = `version: 1
people:
  alice:
    keys:
      - key: KEY # on her desk
        format: ssh
roles:
  operator:
    holders: [alice]
    quorum: 1
    requester_counts: true
    max_lifetime: 24h
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}, undo: 14d}]
  owner:
    holders: [alice]
    quorum: 1
    requester_counts: true
    max_lifetime: 24h
    unfreeze: true
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]
`

// newTeam returns a running service with teamPolicy.
func newTeam(t *testing.T) *team {
	t.Helper()
	m := &team{World: servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{Plain: true})}
	path := sitetest.New(t, m.Path(""))
	for _, v := range append(prepareRecycleBin(m.World), "WRIT_TOKENS_FILE=tokens.yaml",
		"WRIT_SERVE_URL="+teamPage, "WRIT_CONFIG="+path, "SUDO_USER=alice") {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	addAlicesKey(m.World)
	must(t, os.WriteFile(m.Path("policy.yaml"),
		[]byte(strings.Replace(teamPolicy, "KEY", strings.TrimSpace(read(t, m.Path("key.pub"))), 1)), 0o600))
	m.Load(path, os.Environ()...)
	t.Cleanup(m.Stop) // before its secrets are removed
	m.Start()
	return m
}

// newKeyPair makes an SSH key. Its public half is in the file with .pub appended.
func newKeyPair(t *testing.T) (file, fingerprint string) {
	t.Helper()
	file = setupFolder(t)("key")
	key, err := signedop.ParseKey(read(t, file+".pub"), signedop.SSH)
	must(t, err)
	return file, key.Fingerprint
}

// do runs a command, and checks its exit code and output.
func (m *team) do(line string, code int, texts ...string) string {
	m.T.Helper()
	said, got := runs(m.T, strings.Fields(line)...)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) }) {
		m.T.Fatalf("writ %s: exit code %d, want %d and %q:\n%s", line, got, code, texts, said)
	}
	return said
}

func (m *team) policy() gate.PolicyDocument {
	return config.PolicyOrNil(m.Conf.Policy.Path).Document()
}

// A device is a browser with a passkey.
type device struct {
	*team

	key    *passkeytest.Passkey
	cookie *http.Cookie
}

func (m *team) newDevice() *device {
	key, err := passkeytest.New("writ.example.org", teamPage)
	must(m.T, err)
	return &device{team: m, key: key}
}

func (d *device) keyName() string { return strings.TrimPrefix(d.key.Key().Fingerprint, "SHA256:")[:8] }

func (d *device) call(method, path string, body any, status int) []byte {
	d.T.Helper()
	var sent []byte
	if body != nil {
		sent, _ = json.Marshal(body)
	}
	r, err := http.NewRequestWithContext(d.T.Context(), method, d.Service.URL+path, bytes.NewReader(sent))
	must(d.T, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Origin", teamPage)
	if d.cookie != nil {
		r.AddCookie(d.cookie)
	}
	resp, err := writtest.Client.Do(r)
	must(d.T, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if must(d.T, err); resp.StatusCode != status {
		d.T.Fatalf("%s %s: got %d %s, want %d", method, path, resp.StatusCode, answer, status)
	}
	for _, c := range resp.Cookies() {
		if c.Value != "" { // a thief would keep a cookie that the service deletes
			d.cookie = c
		}
	}
	return answer
}

func (d *device) wantSession(status int) {
	d.T.Helper()
	d.call("GET", "/v1/session", nil, status)
}

func (d *device) usesLink(output string) {
	d.T.Helper()
	d.call("POST", "/v1/session", map[string]string{"secret": regexp.MustCompile(`writ_[\w-]+`).FindString(output)}, http.StatusOK)
}

func (d *device) proof() map[string]any {
	d.T.Helper()
	var made httpapi.SignInChallenge
	must(d.T, json.Unmarshal(d.call("GET", "/v1/session/challenge", nil, http.StatusOK), &made))
	blob, err := d.key.SignAs(signedop.SignInSSHNamespace, signedop.SignInMessage(made.Challenge))
	must(d.T, err)
	sig, err := sshsig.ParseSignature(blob)
	must(d.T, err)
	return map[string]any{"challenge": made.Challenge, "credential": "abc", "signature": ssh.Marshal(sig.Signature)}
}

func (d *device) signsIn(status int) []byte {
	d.T.Helper()
	return d.call("POST", "/v1/session/passkey", d.proof(), status)
}

// invite takes both steps of an invitation, the second as the first prints it. It returns the device and the output.
func (m *team) invite(personAndFlags string) (*device, string) {
	m.T.Helper()
	first, d := m.do("invite "+personAndFlags, 0), m.newDevice()
	d.usesLink(first)
	test, err := d.key.SignAs(signedop.NewPasskeySSHNamespace, []byte(signedop.NewPasskeyMessage))
	must(m.T, err)
	var made requests.NewPasskey
	body := map[string]any{"key": d.key.Line(), "credential": "abc", "origin": teamPage, "signature": test}
	must(m.T, json.Unmarshal(d.call("POST", "/v1/passkeys", body, http.StatusOK), &made))
	second := regexp.MustCompile(`invite \w+ --number NUMBER.*`).FindString(first)
	return d, m.do(strings.Replace(second, "NUMBER", made.Number, 1), 0, "can now approve")
}

func TestPasskeySignsInUntilItsTokenIsRevoked(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		m.do("token create alice --web --scope read,submit", 0)
		phone, _ := m.invite("alice")
		phone.cookie = nil
		phone.wantSession(http.StatusUnauthorized)
		m.newDevice().signsIn(http.StatusUnauthorized)
		proof := phone.proof()
		if got := phone.call("POST", "/v1/session/passkey", proof, http.StatusOK); !bytes.Contains(got,
			[]byte(`"person":"alice","scopes":["read","submit"]`)) {
			t.Errorf("got %s", got)
		}
		m.newDevice().call("POST", "/v1/session/passkey", proof, http.StatusGone)
		phone.call("POST", "/v1/freeze", map[string]string{"reason": "a test"}, http.StatusForbidden)
		phone.call("DELETE", "/v1/session", nil, http.StatusNoContent)
		phone.wantSession(http.StatusUnauthorized)
		phone.signsIn(http.StatusOK)
		if got := phone.call("GET", "/v1/audit/report", nil, http.StatusOK); !bytes.Contains(got, []byte(`"findings":[]`)) {
			t.Errorf("the audit: %s", got)
		}

		m.do("token revoke alice", 0)
		phone.signsIn(http.StatusUnauthorized)
		phone.wantSession(http.StatusUnauthorized)
		m.newDevice().usesLink(m.do("token create alice --web", 0))
		phone.signsIn(http.StatusUnauthorized)
		phone.wantSession(http.StatusUnauthorized)
		m.do("people", 0, "valid, can't sign in")
		newer, _ := m.invite("alice")
		newer.signsIn(http.StatusOK)
		phone.signsIn(http.StatusUnauthorized)
	})
}

func TestPeopleRevokeRetiresOneDevice(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		phone, _ := m.invite("alice")
		tablet, said := m.invite("alice")
		if !strings.Contains(said, "writ people revoke alice "+phone.keyName()) {
			t.Errorf("invite doesn't offer to retire the old passkey:\n%s", said)
		}
		ben, _ := m.invite("ben")
		phone.signsIn(http.StatusOK)
		list := m.do("people", 0, "operator, owner", "SSH key")
		for key, use := range map[string]string{phone.keyName(): ".* UTC", tablet.keyName(): ".* never"} {
			if !regexp.MustCompile(regexp.QuoteMeta(key) + use).MatchString(list) {
				t.Errorf("%s lacks %q:\n%s", key, use, list)
			}
		}

		before := read(t, m.Conf.Policy.Path)
		m.do("people revoke alice --yes", 2, "writ people revoke alice "+tablet.keyName())
		m.do("people revoke alice "+ben.keyName()+" --yes", 2, "exactly one key of alice")
		m.do("people revoke carol --yes", 2, "no person")
		m.do("people revoke alice "+phone.keyName(), 2, "is revoked from", "All browsers of alice will be signed out", "--yes")
		if read(t, m.Conf.Policy.Path) != before {
			t.Fatal("the policy was changed without consent")
		}
		m.do("people revoke Alice "+phone.key.Key().Fingerprint+" --yes", 0, "is revoked")
		phone.wantSession(http.StatusUnauthorized)
		tablet.wantSession(http.StatusUnauthorized) // it used a link
		ben.wantSession(http.StatusOK)
		phone.signsIn(http.StatusUnauthorized)
		tablet.signsIn(http.StatusOK)
		if got := read(t, m.Conf.Policy.Path); !strings.Contains(got, "# on her desk") {
			t.Errorf("a comment is lost:\n%s", got)
		}

		newer, _ := m.invite("alice --retire-old yes")
		tablet.wantSession(http.StatusUnauthorized)
		tablet.signsIn(http.StatusUnauthorized)
		newer.signsIn(http.StatusOK)
		if m.policy().People["alice"].Keys[0].RevokedAt != "" {
			t.Error("the SSH key was retired too")
		}
	})
}

func TestPeopleRemoveLowersNoQuorum(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		ben, _ := m.invite("ben --second-person yes")
		m.do("token create bot --scope request --owner ben", 0)
		m.do("token create prometheus --scope read", 0)
		m.do("people remove ben --yes", 0, "tokens will be revoked: ben, bot", "role operator can no longer be met for requests of alice")
		ben.wantSession(http.StatusUnauthorized)
		ben.signsIn(http.StatusUnauthorized)
		if said := m.do("people", 0) + m.do("token ls", 0, "prometheus"); strings.Contains(said, "ben") {
			t.Errorf("got\n%s", said)
		}
		m.do("people remove ben --yes", 2, "no person")

		m.do("people remove alice --yes", 0, "the role owner has too few other holders", "role owner requires 1 person, but none")
		m.do("people", 0, "revoked")
		if role := m.policy().Roles["operator"]; role.RequesterCounts || role.Quorum != 1 {
			t.Errorf("the role was loosened: %+v", role)
		}
	})
}

func TestPeopleChangesFailUnlessInForce(t *testing.T) {
	slowtest.OnlyInCI(t)
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key, fingerprint := newKeyPair(t)
		name := strings.TrimPrefix(fingerprint, "SHA256:")[:8]
		m.do("people add-key alice "+key+" --yes", 2, "private key")
		m.do("people add-key alice "+key+".pub --yes", 0, "This will be changed", "alice can now sign")
		m.do("people", 0, name)
		m.do("people add-key ben "+key+".pub --yes", 1, "a key belongs to one person")
		other, _ := newKeyPair(t)
		m.do("people add-key ben "+other+".pub --yes", 0, "ben holds no role")

		m.Stop()
		path := m.Conf.Policy.Path
		m.Conf.Policy.Path = writtest.File(t, "policy.yaml", read(t, path)) // the service will read another file than the command
		m.do("people revoke alice "+name+" --yes", 1, "NOT in force", "start the service")
		m.Start()
		m.do("people revoke alice "+name+" --yes", 1, "NOT in force", "another file")
		must(t, os.WriteFile(m.Conf.Policy.Path, []byte(read(t, path)), 0o600))
		m.do("people revoke alice "+name+" --yes", 0, "needs no change")
		m.do("people add-key alice "+key+".pub --yes", 2, "is revoked")
	})
}

func TestInviteAddsPersonWithOnlySSHKey(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		const invite = "invite ben --no-passkey --second-person yes"
		m.do(invite, 2, "writ people add-key ben")
		key, _ := newKeyPair(t)
		m.do("people add-key ben "+key+".pub --yes", 0, "writ invite ben --no-passkey")
		m.do(invite+" --retire-old yes", 2, "can't be combined")
		m.do(invite, 0, "ben can now approve as operator")
		if role := m.inForce().Roles["operator"]; !slices.Contains(role.Holders, "ben") || role.RequesterCounts {
			t.Errorf("got %+v", role)
		}
	})
}

func TestInviteLoosensNoRoleUnasked(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		_, said := m.invite("ben --second-person yes")
		owner := m.policy().Roles["owner"]
		if !strings.Contains(said, `no second person can approve a "Destroy now" of alice`) || len(owner.Holders) != 1 ||
			owner.RequesterCounts {
			t.Errorf("the owner's role is %+v after\n%s", owner, said)
		}
		m.do("invite ben --destroy-now yes", 0, "ben can now approve as operator, owner.")
		m.do("people --json", 0, `"name":"ben","roles":["operator","owner"]`)
		if m.policy().Roles["owner"].RequesterCounts {
			t.Error("owners can approve their own requests again")
		}

		for _, flags := range []string{"carol --scope read,backup", "dave --scope request --owner dave"} {
			m.do("token create "+flags, 0)
			m.do("invite "+strings.Fields(flags)[0], 2, "a program's token")
		}
	})
}

// The manual's examples for curl export both variables.
func TestCommandsWorkWithExportedURLAndToken(t *testing.T) {
	m := newTeam(t)
	at := setupFolder(t)
	m.do("token create reader --scope read --out "+at("reader"), 0)
	t.Setenv(config.URLVariable, m.Service.URL)
	m.do("ops ls", 1, "sign-in required", "$WRIT_TOKEN only goes to")
	t.Setenv(config.TokenVariable, read(t, at("reader")))
	m.do("ops ls", 0)
	m.do("doctor", 0)
	m.do("backup "+at("backup.tar.gz"), 0)
	m.do("audit verify", 1, "reader lacks the scope backup", "writ token create")
	m.do("token create auditor --scope backup --out "+at("auditor"), 0)
	t.Setenv(config.TokenVariable, read(t, at("auditor")))
	m.do("audit verify", 0, "SOUND")
}
