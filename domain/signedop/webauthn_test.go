package signedop_test

import (
	"bytes"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/go-json-experiment/json"
	"github.com/hiddeco/sshsig"

	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

// A passkeyVector is a signature with the expected verdicts.
type passkeyVector struct {
	Name      string   `json:"name"`
	PublicKey string   `json:"public_key"`
	Origins   []string `json:"origins"`
	Namespace string   `json:"namespace"`
	PAE       []byte   `json:"pae"`
	Signature string   `json:"signature"`
	SSHKeygen bool     `json:"ssh_keygen"`
	Strict    bool     `json:"strict"`
	Flags     string   `json:"flags"`
}

func passkeyVectors(t *testing.T) []passkeyVector {
	t.Helper()
	var all []passkeyVector
	if err := json.Unmarshal(readFile(t, filepath.Join("testdata", "passkey-vectors.json")), &all); err != nil {
		t.Fatal(err)
	}
	if len(all) != 55 {
		t.Fatalf("got %d vectors, want 55", len(all))
	}
	return all
}

func TestPasskeys(t *testing.T) {
	for _, v := range passkeyVectors(t) {
		t.Run(v.Name, func(t *testing.T) {
			touched, pin, err := checkPasskey(v)
			if (err == nil) != v.Strict {
				t.Fatalf("got error %v, want accepted: %t", err, v.Strict)
			}
			if err != nil {
				return
			}
			flags, err := strconv.ParseUint(v.Flags, 0, 8)
			if err != nil {
				t.Fatal(err)
			}
			if touched != (flags&1 != 0) || pin != (flags&4 != 0) {
				t.Errorf("got touched %t, PIN verified %t, want as in flags %s", touched, pin, v.Flags)
			}
		})
	}
}

func checkPasskey(v passkeyVector) (touched, pin bool, err error) {
	key, err := signedop.ParseKey(v.PublicKey, signedop.WebAuthn)
	if err != nil {
		return false, false, err
	}
	key.Origins = v.Origins // those of several applications: more than one key may have
	blob, err := sshsig.Unarmor([]byte(v.Signature))
	if err != nil {
		return false, false, err
	}
	return signedop.CheckPasskey(key, v.Namespace, v.PAE, blob.Marshal())
}

// Auditors can verify all accepted signatures with OpenSSH.
func TestOpenSSHVerifiesPasskeys(t *testing.T) {
	dir := t.TempDir()
	for _, v := range passkeyVectors(t) {
		if v.Strict && !v.SSHKeygen {
			t.Errorf("%s: accepted here and not by ssh-keygen", v.Name)
		}
		writeFile(t, dir, "signers", []byte("alice "+v.PublicKey+"\n"))
		writeFile(t, dir, "sig", []byte(v.Signature))
		out, err := sshKeygen(t, dir, v.PAE, "-Y", "verify", "-n", v.Namespace, "-I", "alice", "-f", "signers", "-s", "sig")
		if (err == nil) != v.SSHKeygen {
			t.Errorf("%s: ssh-keygen accepts it: %t, want %t: %s", v.Name, err == nil, v.SSHKeygen, out)
		}
	}
}

// The policy determines the format of a key's signatures.
func TestPasskeysSignInTheirOwnFormat(t *testing.T) {
	v := passkeyVectors(t)[0]
	for _, f := range []signedop.Format{signedop.SSH, signedop.Raw} {
		if _, err := signedop.ParseKey(v.PublicKey, f); err == nil {
			t.Errorf("a passkey was enrolled with format %s", f)
		}
	}
	if _, err := signedop.ParseKey("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBRPCzLBpQZyFSnzy7SHF6qJQNxfOsOpi/BQxYHNUDQ1",
		signedop.WebAuthn); err == nil {
		t.Error("an Ed25519 key was enrolled as a passkey")
	}
}

func TestOriginsOfPasskeys(t *testing.T) {
	vectors := passkeyVectors(t)
	parse := func(name string) signedop.Key {
		for _, v := range vectors {
			if v.Name == name {
				k, err := signedop.ParseKey(v.PublicKey, signedop.WebAuthn)
				if err != nil {
					t.Fatal(err)
				}
				return k
			}
		}
		t.Fatalf("no vector %s", name)
		return signedop.Key{}
	}
	local, own := parse("localhost"), parse("https-own-domain")
	if got, want := strings.Join(own.Origins, " "), "https://writ.example.org"; got != want {
		t.Errorf("without origins: got %s, want %s", got, want)
	}
	for _, x := range []struct {
		key    signedop.Key
		origin string
		good   bool
	}{
		{own, "https://writ.example.org", true},
		{own, "https://writ.example.org:7420", true},
		{own, "https://www.writ.example.org", true},
		{local, "http://localhost:7420", true},
		{own, "http://writ.example.org", false},
		{own, "https://writ.example.org:443", false},
		{own, "https://writ.example.org/", false},
		{own, "https://writ.example.org:", false},
		{own, "https://example.org", false},
		{own, "https://notwrit.example.org", false},
		{own, "https://Writ.example.org", false},
		{own, "https://alice@writ.example.org", false},
		{own, "writ.example.org", false},
		{own, "", false},
		{own, "https://*.writ.example.org", false},
		{own, "https://.writ.example.org", false},
		{own, "https://a..writ.example.org", false},
		{own, "https://b\u00fccher.writ.example.org", false}, // a browser says xn--
		{own, "https://writ.example.org:07420", false},
		{own, "https://writ.example.org:0", false},
		{own, "https://writ.example.org:74200", false},
		{own, "https://writ.example.org?", false},
		{own, "https://writ.example.org#", false},
		{local, "https://localhost", true},
		{local, "http://writ.localhost", false},
	} {
		k, err := x.key.WithOrigins([]string{x.origin})
		if (err == nil) != x.good {
			t.Errorf("%q: got error %v, want it taken: %t", x.origin, err, x.good)
		}
		if err == nil && (len(k.Origins) != 1 || k.Origins[0] != x.origin) {
			t.Errorf("%q: got %v", x.origin, k.Origins)
		}
	}
}

// Browsers only create passkeys for host names, and treat some names as IP addresses.
func TestSitesOfPasskeys(t *testing.T) {
	for site, good := range map[string]bool{
		"writ.example.org": true, "localhost": true, "pve": true, "4.example.org": true, "xn--bcher-kva.example.org": true,
		"192.0.2.7": false, "192.0.2": false, "3221225991": false, "0xc0000207": false, "192.0.2.0x7": false, "a.0x": false,
		"[2001:db8::7]": false, "2001:db8::7": false, "": false, ".": false, "example.org.": false, "Example.org": false,
		"b\u00fccher.example.org": false, "*.example.org": false, "https://example.org": false, "example.org:7420": false,
		"ssh:": false, strings.Repeat("a", 64) + ".org": false,
	} {
		if _, err := passkeytest.New(site, "https://"+site); (err == nil) != good {
			t.Errorf("%q: got error %v, want it taken: %t", site, err, good)
		}
	}
}

// A name without a dot can be a local host, or a top-level domain whose subdomains belong to others.
func TestPasskeyOfDotlessHostExcludesSubdomains(t *testing.T) {
	for _, origin := range []string{"https://example.com", "https://writ.example.com"} {
		if _, err := passkeytest.New("com", origin); err == nil {
			t.Errorf("a passkey of com signs on %s", origin)
		}
	}
}

// The signed client data determines which page counts.
func TestPagesOfPasskeys(t *testing.T) {
	const page = "https://writ.example.org:7420"
	p, err := passkeytest.New("writ.example.org", page)
	if err != nil {
		t.Fatal(err)
	}
	message := orderPAE(t)
	challenge := passkeytest.Challenge(signedop.SSHNamespace, message)
	for name, x := range map[string]struct {
		end  string // of the client data, after the origin
		want signedop.Result
	}{
		"on its own":                 {`,"crossOrigin":false}`, valid},
		"without a word on frames":   {`}`, valid},
		"in a frame":                 {`,"crossOrigin":true}`, bad},
		"in a frame, with escapes":   {`,"cross\u004frigin":true}`, bad},
		"in a frame, of which page":  {`,"crossOrigin":true,"topOrigin":"https://example.net"}`, bad},
		"below another page":         {`,"topOrigin":"https://example.net"}`, bad},
		"twice, with two words":      {`,"crossOrigin":false,"crossOrigin":true}`, bad},
		"another page as well":       {`,"origin":"https://example.net"}`, bad},
		"another purpose as well":    {`,"type":"webauthn.create"}`, bad},
		"another challenge as well":  {`,"challenge":"AAAA"}`, bad},
		"neither yes nor no":         {`,"crossOrigin":"false"}`, bad},
		"something else after it":    {`} {}`, bad},
		"what is no JSON":            {`,`, bad},
		"what is not even text":      {",\"x\":\"\xff\"}", bad},
		"members that are not known": {`,"x":{"crossOrigin":true}}`, valid},
	} {
		a := passkeytest.Assertion{
			Flags: passkeytest.UserPresent, Origin: page,
			ClientData: []byte(`{"type":"webauthn.get","challenge":"` + challenge + `","origin":"` + page + `"` + x.end),
		}
		blob, err := p.Assert(signedop.SSHNamespace, a)
		if err != nil {
			t.Fatal(err)
		}
		if _, outcomes := signedBy(t, sigOf(p.Key(), blob)).Verify([]signedop.Key{p.Key()}); outcomes[0].Result != x.want {
			t.Errorf("%s: got %+v, want %v", name, outcomes[0], x.want)
		}
	}
}

// Cached results of a signature must not outlive a change of the key's origins.
func TestVerifyChecksOriginsEachTime(t *testing.T) {
	p, err := passkeytest.New("writ.example.org", "https://writ.example.org")
	if err != nil {
		t.Fatal(err)
	}
	u := signedBy(t, sigOf(p.Key(), must(t, p, orderPAE(t))))
	for _, x := range []struct {
		origin string
		want   signedop.Result
	}{
		{"https://writ.example.org", valid},
		{"https://writ.example.org:7420", bad},
		{"https://writ.example.org", valid},
	} {
		k, err := p.Key().WithOrigins([]string{x.origin})
		if err != nil {
			t.Fatal(err)
		}
		if _, outcomes := u.Verify([]signedop.Key{k}); outcomes[0].Result != x.want {
			t.Errorf("a key for %s: got %+v, want %v", x.origin, outcomes[0], x.want)
		}
	}
}

// The browser submits signatures in the same form as ssh-keygen.
func TestAttachPasskeySignature(t *testing.T) {
	p, err := passkeytest.New("writ.example.org", "https://writ.example.org")
	if err != nil {
		t.Fatal(err)
	}
	raw := seal(t, order())
	blob := must(t, p, orderPAE(t))
	for name, sig := range map[string][]byte{"binary": blob, "armored": armored(t, blob)} {
		signed, err := signedop.Attach(raw, p.Key(), sig)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if v, outcomes := parse(t, signed).Verify([]signedop.Key{p.Key()}); v == nil {
			t.Errorf("%s: %+v", name, outcomes)
		}
	}
}

// Any signed assertion only counts for its document, on the page itself, and with a touch.
func FuzzPasskey(f *testing.F) {
	const page = "https://writ.example.org"
	p, err := passkeytest.New("writ.example.org", page)
	if err != nil {
		f.Fatal(err)
	}
	message := orderPAE(f)
	challenge := passkeytest.Challenge(signedop.SSHNamespace, message)
	begin := `{"type":"webauthn.get","challenge":"` + challenge + `","origin":"`
	for _, end := range []string{
		page + `"}`, page + `","crossOrigin":true}`, `https:\/\/writ.example.org"}`,
		page + `","crossOrigin":false,"x":[1,{"y":null}]}`, page + `\","x":"`,
	} {
		f.Add(byte(5), page, []byte(end), []byte(nil), []byte(nil))
	}
	f.Add(byte(0x81), page, []byte(page+`"}`), []byte{0xa0}, []byte{0})
	f.Fuzz(func(t *testing.T, flags byte, origin string, end, extensions, junk []byte) {
		a := passkeytest.Assertion{Flags: flags, Origin: origin, ClientData: append([]byte(begin), end...), Extensions: extensions}
		blob, err := p.Assert(signedop.SSHNamespace, a)
		if err != nil {
			t.Fatal(err)
		}
		touched, pin, err := signedop.CheckPasskey(p.Key(), signedop.SSHNamespace, message, blob)
		var said map[string]any
		sound := json.Unmarshal(a.ClientData, &said) == nil
		if err == nil && (!sound || said["type"] != "webauthn.get" || said["challenge"] != challenge || said["origin"] != page ||
			said["crossOrigin"] == true || (said["topOrigin"] != nil && said["topOrigin"] != "") || flags&1 == 0 ||
			!touched || pin != (flags&4 != 0)) {
			t.Fatalf("accepted: flags %#x, %s", flags, a.ClientData)
		}
		// The same with its tail, the part that a passkey adds, replaced by anything.
		at := bytes.LastIndex(blob, []byte("webauthn-sk-"))
		if _, _, err := signedop.CheckPasskey(p.Key(), signedop.SSHNamespace, message, append(blob[:at:at], junk...)); err == nil {
			t.Fatalf("accepted without a signature: %x", junk)
		}
		sig, parsed := sshsig.ParseSignature(blob)
		if parsed != nil {
			t.Fatal(parsed)
		}
		sig.Signature.Rest = junk
		if _, _, other := signedop.CheckPasskey(p.Key(), signedop.SSHNamespace, message, sig.Marshal()); other == nil && err != nil {
			t.Fatalf("accepted with another tail than was signed: %x", junk)
		}
	})
}
