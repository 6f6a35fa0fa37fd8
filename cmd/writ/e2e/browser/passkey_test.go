//go:build slow || long

package browser

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hiddeco/sshsig"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// What the page has a passkey sign is a signature to writ and to stock OpenSSH alike, and made
// by the key that it says.
func TestPasskeySignsAsOpenSSHChecks(t *testing.T) {
	url := startFiles(t)
	p := newPerson(t, url)
	p.open("/")
	made := get[struct{ Key, Credential string }](p, `await import('/assets/passkey.js').then(m => m.makePasskey('bob'))`)
	other := get[struct{ Key string }](p, `await import('/assets/passkey.js').then(m => m.makePasskey('carol'))`)
	key, err := signedop.ParseKey(made.Key, signedop.WebAuthn)
	p.must(err)
	key, err = key.WithOrigins([]string{url})
	p.must(err)

	writ, err := signedop.Seal(writtest.Order())
	p.must(err)
	pae, err := signedop.PAEOf(writ)
	p.must(err)
	signed := get[struct {
		Key       string
		Signature []byte
	}](p, `await (async () => {
		const [passkey, bytes] = await Promise.all([import('/assets/passkey.js'), import('/assets/order/bytes.js')])
		const {key, signature} = await passkey.signWithPasskey({
			keys: [`+quoted(other.Key)+`, `+quoted(made.Key)+`], credentials: [`+quoted(made.Credential)+`],
			namespace: 'writ-op@v1', message: new TextEncoder().encode(`+quoted(string(pae))+`),
		})
		return {key, signature: bytes.base64(signature)}
	})()`)
	if signed.Key != key.Fingerprint {
		t.Errorf("the page says that %s has signed, not %s", signed.Key, key.Fingerprint)
	}
	if _, err := signedop.Attach(writ, key, signed.Signature); err != nil {
		t.Errorf("writ: %v", err)
	}
	opensshAccepts(t, "bob", made.Key, signedop.SSHNamespace, pae, signed.Signature)
}

// opensshAccepts has ssh-keygen check a signature.
func opensshAccepts(t *testing.T, person, key, namespace string, message, signature []byte) {
	t.Helper()
	keygen, err := exec.LookPath("ssh-keygen")
	slowtest.Need(t, "the program ssh-keygen", err == nil)
	dir := t.TempDir()
	sig, err := sshsig.ParseSignature(signature)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{"allowed": []byte(person + " " + key + "\n"), "sig": sshsig.Armor(sig)} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := exec.CommandContext(t.Context(), keygen, "-Y", "verify", "-n", namespace,
		"-I", person, "-f", filepath.Join(dir, "allowed"), "-s", filepath.Join(dir, "sig"))
	check.Stdin = bytes.NewReader(message)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("ssh-keygen: %v: %s", err, out)
	}
}

// A person makes a passkey and reads a number aloud. An administrator confirms the passkey with it,
// and the person's page shows that without a reload.
func TestANewPasskeyIsConfirmed(t *testing.T) {
	s := startSite(t, "version: 1\npeople:\n  alice:\n    keys:\n      - {key: "+offWebKey+
		", format: ssh} # her laptop\nroles:\n  operator:\n    holders: [alice]\n    quorum: 1\n    requester_counts: true\n    max_lifetime: 24h\n    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]\n",
		"alice")
	alice := s.signsIn("alice")
	address := alice.asks("guest-destroy", 199, time.Hour)
	alice.open("/" + address)
	alice.sees("You have no passkey yet")
	alice.clicks("Make a passkey")
	alice.sees("Your keys")
	// A password manager without getPublicKey: the page reads the key from the attestation.
	get[bool](alice, `(delete AuthenticatorAttestationResponse.prototype.getPublicKey)`)
	alice.clicks("Make a passkey")
	alice.sees("Your new passkey isn’t confirmed yet", "Read this number", "writ passkey confirm alice")
	alice.looks("made")
	number := get[string](alice, `document.querySelector('.number').innerText`)
	if line := get[string](alice, `document.querySelector('#line').textContent`); !strings.HasPrefix(line, `- {key: "sk-ecdsa-`) { // she has another key already
		t.Errorf("the line for the policy does not fit into the list of her keys: %s", line)
	}

	for _, v := range append(s.environ, "WRIT_URL="+s.url) {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	confirm := func(person, number string) (code int, said string) {
		return writtest.Run(t, admin.Commands, "passkey", "confirm", "--config", s.config, person, number)
	}
	for person, wrong := range map[string]string{"alice": "0000-0000", "bob": number} {
		if code, said := confirm(person, wrong); code != 1 || !strings.Contains(said, "has no new passkey with this number") {
			t.Errorf("confirm %s of %s: %d %s", wrong, person, code, said)
		}
	}
	if code, said := confirm("alice", strings.ReplaceAll(number, " ", "-")); code != 0 ||
		!strings.Contains(said, "alice can now sign on "+s.url) {
		t.Fatalf("%d %s", code, said)
	}
	alice.goes("#/you")
	alice.sees("Your new passkey is confirmed", "Can sign")
	alice.looks("confirmed")
	alice.goes(address)
	alice.clicks("Approve: destroy long-ago")
	alice.sees("long-ago was destroyed")
}

// If OpenSSH would reject the signatures of a passkey, the page says so at once.
func TestAPasskeyThatOpenSSHRejects(t *testing.T) {
	s := startSite(t, emptyPolicy, "alice")
	alice := s.signsIn("alice")
	alice.goes("#/you")
	alice.sees("Your keys")
	alice.meets(`
		if (path === '/v1/passkeys') {
			const asked = JSON.parse(options.body), signature = atob(asked.signature)
			options = {...options, body: JSON.stringify({...asked, signature: btoa(signature.replace('"challenge"', '"chal1enge"'))})}
		}
		return real(path, options)`)
	alice.clicks("Make a passkey")
	alice.sees("OpenSSH would reject signatures of this passkey", "Make one on another device")
	alice.seesNo("Read this number")
}
