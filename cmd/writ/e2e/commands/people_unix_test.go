//go:build unix && (slow || long)

package commands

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
func newTeam(t *testing.T) *servicetest.World {
	t.Helper()
	m := servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{Plain: true})
	path := sitetest.New(t, m.Path(""))
	for _, v := range append(prepareRecycleBin(m), "WRIT_TOKENS_FILE=tokens.yaml",
		"WRIT_SERVE_URL="+teamPage, "WRIT_CONFIG="+path, "SUDO_USER=alice") {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	addAlicesKey(m)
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

// wantRun runs a command, and checks its exit code and output.
func wantRun(m *servicetest.World, line string, code int, texts ...string) string {
	m.T.Helper()
	said, got := runs(m.T, writtest.Words(line)...)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) }) {
		m.T.Fatalf("writ %s: exit code %d, want %d and %q:\n%s", line, got, code, texts, said)
	}
	return said
}

func policyInFile(m *servicetest.World) gate.PolicyDocument {
	return config.PolicyOrNil(m.Conf.Policy.Path).Document()
}

// A device is a browser with a passkey.
type device struct {
	*servicetest.World

	key    *passkeytest.Passkey
	cookie *http.Cookie
}

func newDevice(m *servicetest.World) *device {
	key, err := passkeytest.New("writ.example.org", teamPage)
	must(m.T, err)
	return &device{World: m, key: key}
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
func invite(m *servicetest.World, personAndFlags string) (*device, string) {
	m.T.Helper()
	first, d := wantRun(m, "invite "+personAndFlags, 0), newDevice(m)
	d.usesLink(first)
	test, err := d.key.SignAs(signedop.NewPasskeySSHNamespace, []byte(signedop.NewPasskeyMessage))
	must(m.T, err)
	var made requests.NewPasskey
	body := map[string]any{"key": d.key.Line(), "credential": "abc", "origin": teamPage, "signature": test}
	must(m.T, json.Unmarshal(d.call("POST", "/v1/passkeys", body, http.StatusOK), &made))
	second := regexp.MustCompile(`invite \w+ --number NUMBER.*`).FindString(first)
	return d, wantRun(m, strings.Replace(second, "NUMBER", made.Number, 1), 0, "can now approve")
}

func TestPasskeySignsInUntilItsTokenIsRevoked(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		wantRun(m, "token create alice --web --scope read,submit", 0)
		phone, _ := invite(m, "alice")
		phone.cookie = nil
		phone.wantSession(http.StatusUnauthorized)
		newDevice(m).signsIn(http.StatusUnauthorized)
		proof := phone.proof()
		if got := phone.call("POST", "/v1/session/passkey", proof, http.StatusOK); !bytes.Contains(got,
			[]byte(`"person":"alice","scopes":["read","submit"]`)) {
			t.Errorf("got %s", got)
		}
		newDevice(m).call("POST", "/v1/session/passkey", proof, http.StatusGone)
		phone.call("POST", "/v1/freeze", map[string]string{"reason": "a test"}, http.StatusForbidden)
		phone.call("DELETE", "/v1/session", nil, http.StatusNoContent)
		phone.wantSession(http.StatusUnauthorized)
		phone.signsIn(http.StatusOK)
		if got := phone.call("GET", "/v1/audit/report", nil, http.StatusOK); !bytes.Contains(got, []byte(`"findings":[]`)) {
			t.Errorf("the audit: %s", got)
		}

		wantRun(m, "token revoke alice", 0)
		phone.signsIn(http.StatusUnauthorized)
		phone.wantSession(http.StatusUnauthorized)
		newDevice(m).usesLink(wantRun(m, "token create alice --web", 0))
		phone.signsIn(http.StatusUnauthorized)
		phone.wantSession(http.StatusUnauthorized)
		wantRun(m, "people", 0, "valid, can't sign in")
		newer, _ := invite(m, "alice")
		newer.signsIn(http.StatusOK)
		phone.signsIn(http.StatusUnauthorized)
	})
}

func TestPeopleRevokeRetiresOneDevice(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		phone, _ := invite(m, "alice")
		tablet, said := invite(m, "alice")
		if !strings.Contains(said, "writ people revoke alice "+phone.keyName()) {
			t.Errorf("invite doesn't offer to retire the old passkey:\n%s", said)
		}
		ben, _ := invite(m, "ben")
		phone.signsIn(http.StatusOK)
		list := wantRun(m, "people", 0, "operator, owner", "SSH key")
		for key, use := range map[string]string{phone.keyName(): ".* UTC", tablet.keyName(): ".* never"} {
			if !regexp.MustCompile(regexp.QuoteMeta(key) + use).MatchString(list) {
				t.Errorf("%s lacks %q:\n%s", key, use, list)
			}
		}

		before := read(t, m.Conf.Policy.Path)
		wantRun(m, "people revoke alice --yes", 2, "writ people revoke alice "+tablet.keyName())
		wantRun(m, "people revoke alice "+ben.keyName()+" --yes", 2, "exactly one key of alice")
		wantRun(m, "people revoke carol --yes", 2, "no person")
		wantRun(m, "people revoke alice "+phone.keyName(), 2, "is revoked from", "All browsers of alice will be signed out", "--yes")
		if read(t, m.Conf.Policy.Path) != before {
			t.Fatal("the policy was changed without consent")
		}
		wantRun(m, "people revoke Alice "+phone.key.Key().Fingerprint+" --yes", 0, "is revoked")
		if k, _ := policyInFile(m).People["alice"].Key(phone.key.Key().Fingerprint); !k.IsAlwaysRevoked() {
			t.Errorf("got %+v, want a key that stays revoked if the clock goes back", k)
		}
		phone.wantSession(http.StatusUnauthorized)
		tablet.wantSession(http.StatusUnauthorized) // it used a link
		ben.wantSession(http.StatusOK)
		phone.signsIn(http.StatusUnauthorized)
		tablet.signsIn(http.StatusOK)
		if got := read(t, m.Conf.Policy.Path); !strings.Contains(got, "# on her desk") {
			t.Errorf("a comment is lost:\n%s", got)
		}

		newer, _ := invite(m, "alice --retire-old yes")
		tablet.wantSession(http.StatusUnauthorized)
		tablet.signsIn(http.StatusUnauthorized)
		newer.signsIn(http.StatusOK)
		if policyInFile(m).People["alice"].Keys[0].RevokedAt != "" {
			t.Error("the SSH key was retired too")
		}
	})
}

func TestPeopleRemoveLowersNoQuorum(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		ben, _ := invite(m, "ben --second-person yes")
		wantRun(m, "token create bot --scope request --owner ben", 0)
		wantRun(m, "token create prometheus --scope read", 0)
		wantRun(m, "people remove ben --yes", 0, "tokens will be revoked: ben, bot", "role operator can no longer be met for requests of alice")
		ben.wantSession(http.StatusUnauthorized)
		ben.signsIn(http.StatusUnauthorized)
		if said := wantRun(m, "people", 0) + wantRun(m, "token ls", 0, "prometheus"); strings.Contains(said, "ben") {
			t.Errorf("got\n%s", said)
		}
		wantRun(m, "people remove ben --yes", 2, "no person")

		wantRun(m, "people remove alice --yes", 0, "the role owner has too few other holders", "role owner requires 1 person, but none")
		wantRun(m, "people", 0, "revoked")
		if k := policyInFile(m).People["alice"].Keys[0]; !k.IsAlwaysRevoked() {
			t.Errorf("got %+v, want a key that stays revoked if the clock goes back", k)
		}
		if role := policyInFile(m).Roles["operator"]; role.RequesterCounts || role.Quorum != 1 {
			t.Errorf("the role was loosened: %+v", role)
		}
	})
}

func TestPeopleChangesFailUnlessInForce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key, fingerprint := newKeyPair(t)
		name := strings.TrimPrefix(fingerprint, "SHA256:")[:8]
		wantRun(m, "people add-key alice "+key+" --yes", 2, "private key")
		wantRun(m, "people add-key alice "+key+".pub --yes", 0, "This will be changed", "alice can now sign")
		wantRun(m, "people", 0, name)
		wantRun(m, "people add-key ben "+key+".pub --yes", 1, "a key belongs to one person")
		other, _ := newKeyPair(t)
		wantRun(m, "people add-key ben "+other+".pub --yes", 0, "ben holds no role")

		m.Stop()
		path := m.Conf.Policy.Path
		m.Conf.Policy.Path = writtest.File(t, "policy.yaml", read(t, path)) // the service will read another file than the command
		wantRun(m, "people revoke alice "+name+" --yes", 1, "NOT in force", "start the service")
		m.Start()
		wantRun(m, "people revoke alice "+name+" --yes", 1, "NOT in force", "another file")
		must(t, os.WriteFile(m.Conf.Policy.Path, []byte(read(t, path)), 0o600))
		wantRun(m, "people revoke alice "+name+" --yes", 0, "needs no change")
		wantRun(m, "people add-key alice "+key+".pub --yes", 2, "is revoked")
	})
}

func TestInviteAddsPersonWithOnlySSHKey(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		const invite = "invite ben --no-passkey --second-person yes"
		wantRun(m, invite, 2, "writ people add-key ben")
		key, _ := newKeyPair(t)
		wantRun(m, "people add-key ben "+key+".pub --yes", 0, "writ invite ben --no-passkey")
		wantRun(m, invite+" --retire-old yes", 2, "can't be combined")
		const advice = "invite ben --destroy-now yes --no-passkey"
		wantRun(m, invite, 0, "ben can now approve as operator", "writ "+advice)
		if role := policyInForce(m).Roles["operator"]; !slices.Contains(role.Holders, "ben") || role.RequesterCounts {
			t.Errorf("got %+v", role)
		}
		wantRun(m, advice, 0, "ben can now approve as operator, owner.")
	})
}

func TestInviteLoosensNoRoleUnasked(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		_, said := invite(m, "ben --second-person yes")
		owner := policyInFile(m).Roles["owner"]
		if !strings.Contains(said, `no second person can approve a "Destroy now" of alice`) || len(owner.Holders) != 1 ||
			owner.RequesterCounts {
			t.Errorf("the owner's role is %+v after\n%s", owner, said)
		}
		wantRun(m, "invite ben --destroy-now yes", 0, "ben can now approve as operator, owner.")
		wantRun(m, "people --json", 0, `"name":"ben","roles":["operator","owner"]`)
		if policyInFile(m).Roles["owner"].RequesterCounts {
			t.Error("owners can approve their own requests again")
		}

		for _, flags := range []string{"carol --scope read,backup", "dave --scope request --owner dave"} {
			wantRun(m, "token create "+flags, 0)
			wantRun(m, "invite "+writtest.Words(flags)[0], 2, "a program's token")
		}
	})
}

// The manual's examples for curl export both variables.
func TestCommandsWorkWithExportedURLAndToken(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		at := setupFolder(t)
		wantRun(m, "token create reader --scope read --out "+at("reader"), 0)
		t.Setenv(config.URLVariable, m.Service.URL)
		wantRun(m, "ops ls", 1, "sign-in required", "$WRIT_TOKEN only goes to")
		t.Setenv(config.TokenVariable, read(t, at("reader")))
		wantRun(m, "ops ls", 0)
		wantRun(m, "doctor", 0)
		wantRun(m, "backup "+at("backup.tar.gz"), 0)
		wantRun(m, "audit verify", 1, "reader lacks the scope backup", "writ token create")
		wantRun(m, "token create auditor --scope backup --out "+at("auditor"), 0)
		t.Setenv(config.TokenVariable, read(t, at("auditor")))
		wantRun(m, "audit verify", 0, "SOUND")
	})
}
