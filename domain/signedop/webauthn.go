package signedop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/op"
)

// webAuthnSignature is the type of signatures that an sk-ecdsa-sha2-nistp256@openssh.com key makes in a browser (OpenSSH:
// PROTOCOL.u2f).
const webAuthnSignature = "webauthn-sk-ecdsa-sha2-nistp256@openssh.com"

// More flags in authenticator data (WebAuthn, 6.1).
const (
	flagAttested = 0x40
	flagExtended = 0x80
)

// WithOrigins sets the origins of the pages on which a passkey may sign, such as https://writ.example.org:7420. The default is
// https://APPLICATION.
func (k Key) WithOrigins(origins []string) (Key, error) {
	if k.Format != WebAuthn {
		return Key{}, op.FieldErrorf("origins", "a key of format %s signs on no page: leave them out", k.Format)
	}
	app, _ := k.application()
	for _, o := range origins {
		if err := checkOrigin(o, app); err != nil {
			return Key{}, op.FieldErrorf("origins", "%w", err)
		}
	}
	if len(origins) > 0 {
		k.Origins = slices.Clone(origins)
	}
	return k, nil
}

// checkOrigin validates the origin of a page that may use passkeys of an application, in the form that browsers report.
func checkOrigin(origin, application string) error {
	scheme, rest, ok := strings.Cut(origin, "://")
	host, port, hasPort := strings.Cut(rest, ":")
	number, err := strconv.ParseUint(port, 10, 16)
	validPort := err == nil && number != 0 && strconv.FormatUint(number, 10) == port
	badPort := hasPort && !validPort
	// The subdomains of a top-level domain belong to others.
	below := strings.Contains(application, ".") && strings.HasSuffix(host, "."+application)
	switch {
	case !ok || !isHostName(host) || badPort:
		return fmt.Errorf("%s is not an origin: scheme, host and port as a browser shows them, such as https://%s",
			quote(origin), printable(application))
	case scheme != "https" && (scheme != "http" || host != "localhost"):
		return fmt.Errorf("%s: browsers have no passkeys on such a page: https is required", quote(origin))
	case host != application && !below:
		return fmt.Errorf("%s: a passkey of %s can't be used there", quote(origin), quote(application))
	case scheme == "https" && port == "443", scheme == "http" && port == "80":
		return fmt.Errorf("%s: browsers leave out the default port", quote(origin))
	}
	return nil
}

// checkApplication validates the site of a passkey (WebAuthn: RP ID), which must be a host name. Browsers also reject public
// suffixes (com, co.uk). That list changes, but recorded policies must stay valid, so it is not checked here.
func checkApplication(app string) error {
	if !isHostName(app) {
		return fmt.Errorf("its application %s is not the name of a host, which a passkey requires", quote(app))
	}
	return nil
}

// isHostName reports whether browsers treat s as a host name. They treat everything that ends in a number as an IP address
// (WHATWG: URL, host parsing).
func isHostName(s string) bool {
	if len(s) > 253 {
		return false
	}
	last := ""
	for last = range strings.SplitSeq(s, ".") {
		badLength := last == "" || len(last) > 63
		badCharacter := strings.Trim(last, "abcdefghijklmnopqrstuvwxyz0123456789-") != ""
		outerHyphen := strings.HasPrefix(last, "-") || strings.HasSuffix(last, "-")
		if badLength || badCharacter || outerHyphen {
			return false
		}
	}
	hex, isHex := strings.CutPrefix(last, "0x")
	return strings.Trim(last, "0123456789") != "" && (!isHex || strings.Trim(hex, "0123456789abcdef") != "")
}

// sshsigData returns the bytes that a key signs for an SSHSIG blob (OpenSSH: PROTOCOL.sshsig).
func sshsigData(namespace string, message []byte) []byte {
	hash := sha512.Sum512(message)
	return append([]byte("SSHSIG"), ssh.Marshal(struct {
		Namespace, Reserved, HashAlgorithm string
		Hash                               []byte
	}{namespace, "", "sha512", hash[:]})...)
}

// verifyWebAuthn checks whether the passkey made this signature over data, on a page of one of its origins. ssh-keygen accepts
// all these signatures, and also those without a touch, from frames, and from other pages that may use the key.
func (k Key) verifyWebAuthn(data []byte, sig *ssh.Signature) (flags, error) {
	pub, ok := k.cryptoKey().(*ecdsa.PublicKey)
	if !ok {
		return flags{}, errors.New("the trusted key is unusable: no ECDSA key")
	}
	if sig.Format != webAuthnSignature {
		return flags{}, fmt.Errorf("signature of type %s by a passkey, which must sign with type %s", quote(sig.Format), webAuthnSignature)
	}

	var rs struct{ R, S *big.Int }
	if err := ssh.Unmarshal(sig.Blob, &rs); err != nil || !bytes.Equal(ssh.Marshal(rs), sig.Blob) {
		return flags{}, errors.New("the ECDSA signature is not two integers in their shortest form")
	}

	var said struct {
		Flags      byte
		Counter    uint32
		Origin     string // as in ClientData, with escapes
		ClientData []byte
		Extensions []byte
	}
	if err := ssh.Unmarshal(sig.Rest, &said); err != nil {
		return flags{}, errors.New("the passkey's signature does not end with flags, counter, origin, client data and extensions")
	}
	if said.Flags&flagAttested != 0 || (said.Flags&flagExtended != 0) != (len(said.Extensions) > 0) {
		return flags{}, fmt.Errorf("flags %#02x do not go with the signature of an order", said.Flags)
	}

	// The start of the client data binds the signature to the document. It is compared as text, so the origin must not
	// contain a quote, which could end the string early.
	start := `{"type":"webauthn.get","challenge":"` + base64.RawURLEncoding.EncodeToString(data) + `","origin":"` + said.Origin + `"`
	if strings.Contains(said.Origin, `"`) || !bytes.HasPrefix(said.ClientData, []byte(start)) {
		return flags{}, errors.New("the passkey signed something else: another document, or for another purpose")
	}

	application, _ := k.application()
	site, client := sha256.Sum256([]byte(application)), sha256.Sum256(said.ClientData)
	signed := append(site[:], said.Flags)
	signed = binary.BigEndian.AppendUint32(signed, said.Counter)
	signed = append(append(signed, said.Extensions...), client[:]...)
	digest := sha256.Sum256(signed)
	if !ecdsa.Verify(pub, digest[:], rs.R, rs.S) {
		return flags{}, errors.New("the key did not make this signature over these bytes")
	}

	// The client data is now authenticated.
	var page struct {
		Origin      string `json:"origin"`
		CrossOrigin bool   `json:"crossOrigin"`
		TopOrigin   string `json:"topOrigin"` // only set in frames
	}
	err := json.Unmarshal(said.ClientData, &page)
	switch {
	case said.Flags&flagUserPresent == 0:
		return flags{}, errors.New("the passkey signed without a touch")
	case err != nil:
		return flags{}, errors.New("the client data is not valid JSON")
	case page.CrossOrigin || page.TopOrigin != "":
		return flags{}, errors.New("signed on a page in a frame of another site")
	case !slices.Contains(k.Origins, page.Origin):
		return flags{}, fmt.Errorf("signed on a page of %s; this key's are %s", quote(page.Origin), strings.Join(k.Origins, ", "))
	}
	return flags{touched: true, pinVerified: said.Flags&flagUserVerified != 0}, nil
}
