package signedop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/op"
)

// Format is the signature format of an enrolled key. The policy defines it, never a message.
type Format uint8

// The formats.
const (
	// Raw is an Ed25519 signature over the DSSE encoding.
	Raw Format = iota + 1
	// SSH is an SSHSIG blob (OpenSSH: PROTOCOL.sshsig) over the DSSE encoding, in the namespace of the document's kind,
	// with SHA-512.
	SSH
	// WebAuthn is an SSHSIG blob from a passkey on a web page.
	WebAuthn
)

// String returns the format's name in a policy.
func (f Format) String() string {
	switch f {
	case Raw:
		return "raw"
	case SSH:
		return "ssh"
	case WebAuthn:
		return "webauthn"
	}
	return "invalid format"
}

// ParseFormat is the inverse of Format.String.
func ParseFormat(s string) (Format, error) {
	for _, f := range []Format{Raw, SSH, WebAuthn} {
		if s == f.String() {
			return f, nil
		}
	}
	return 0, fmt.Errorf("format: %s is not one of raw, ssh and webauthn", quote(s))
}

// A Key is a trusted key and its signature format. Create it with ParseKey. Verification checks the key again, in case it
// was created otherwise.
type Key struct {
	Fingerprint string // SHA-256 of the public key in OpenSSH's format
	Format      Format
	Public      ssh.PublicKey
	// Origins lists the origins of the pages on which a passkey may sign.
	Origins []string
}

// ParseKey parses a line of a .pub file: type, base64, and a comment, which it ignores. It rejects the options of
// authorized_keys, because they would have no effect.
//
// The supported types are ssh-ed25519, ssh-rsa with at least 2,048 bits, ecdsa-sha2-nistp256, sk-ssh-ed25519@openssh.com and
// sk-ecdsa-sha2-nistp256@openssh.com. Format Raw requires the first one, and WebAuthn the last one.
func ParseKey(line string, format Format) (Key, error) {
	pub, _, options, rest, err := ssh.ParseAuthorizedKey([]byte(line))
	switch {
	case strings.Contains(line, "PRIVATE KEY-----"):
		return Key{}, op.FieldErrorf("key", "this is a private key, which must stay with its owner: give the line of its .pub file")
	case err != nil:
		return Key{}, op.FieldErrorf("key", "not a line of type, base64 and comment as in a .pub file: copy it whole, on one line")
	case len(options) > 0:
		return Key{}, op.FieldErrorf("key", "options before the type (%s) are not allowed", quote(options[0]))
	case len(bytes.TrimSpace(rest)) > 0 || strings.HasPrefix(strings.TrimSpace(line), "#"):
		return Key{}, op.FieldErrorf("key", "exactly one line with one key is required")
	}
	return newKey(pub, format)
}

// newKey accepts any implementation of a public key, such as an SSH agent's, which can't verify signatures.
func newKey(public ssh.PublicKey, format Format) (Key, error) {
	pub, err := ssh.ParsePublicKey(public.Marshal())
	if err != nil {
		return Key{}, op.FieldErrorf("key", "%s", printable(err.Error()))
	}
	k := Key{Fingerprint: ssh.FingerprintSHA256(pub), Format: format, Public: pub}
	if format == WebAuthn {
		app, _ := k.application()
		k.Origins = []string{"https://" + app}
	}
	if err := k.check(); err != nil {
		return Key{}, fmt.Errorf("key %s: %w", k.Fingerprint, err)
	}
	return k, nil
}

const minRSABits = 2048

// check rejects keys that must not be trusted.
func (k Key) check() error {
	if k.Public == nil || k.Fingerprint != ssh.FingerprintSHA256(k.Public) {
		return errors.New("the fingerprint is not that of the public key")
	}

	types := []string{ssh.KeyAlgoED25519, ssh.KeyAlgoRSA, ssh.KeyAlgoECDSA256, ssh.KeyAlgoSKED25519, ssh.KeyAlgoSKECDSA256}
	switch k.Format {
	case Raw:
		types = types[:1]
	case SSH:
	case WebAuthn:
		types = types[len(types)-1:]
	default:
		return errors.New("no format: raw, ssh or webauthn is required")
	}
	if typ := k.Public.Type(); !slices.Contains(types, typ) {
		return fmt.Errorf("type %s does not go with format %s: %s is required", quote(typ), k.Format, strings.Join(types, " or "))
	}

	app, fido := k.application()
	if k.Format == WebAuthn {
		if err := checkApplication(app); err != nil {
			return err
		}
	} else if fido && !strings.HasPrefix(app, "ssh:") {
		return fmt.Errorf("its FIDO application %s is not one of OpenSSH: it must begin with \"ssh:\", "+
			"or is that of a passkey, which has format webauthn",
			quote(app))
	}

	switch pub := k.cryptoKey().(type) {
	case ed25519.PublicKey:
		if len(pub) != ed25519.PublicKeySize || lowOrder(pub) {
			return errors.New("an Ed25519 point of low order: anyone can sign for it")
		}
	case *rsa.PublicKey:
		if bits := pub.N.BitLen(); bits < minRSABits || pub.N.Sign() < 0 {
			return fmt.Errorf("an RSA key of %d bits is too weak, %d or more are required: "+
				"make another key with ssh-keygen -t ed25519", bits, minRSABits)
		}
	case *ecdsa.PublicKey:
	default:
		return errors.New("a public key that can't verify")
	}
	return nil
}

// Material returns the bare public key, without type and application. Keys with the same material are the same key: they
// must not count twice, nor belong to two people. It is empty for invalid keys.
func (k Key) Material() string {
	if k.Public == nil {
		return ""
	}
	switch pub := k.cryptoKey().(type) {
	case ed25519.PublicKey:
		return string(pub)
	case *rsa.PublicKey:
		return string(pub.N.Bytes()) // the holder of one private exponent can compute all others
	case *ecdsa.PublicKey:
		if b, err := pub.Bytes(); err == nil {
			return string(b)
		}
	}
	return ""
}

func (k Key) cryptoKey() any {
	if c, ok := k.Public.(ssh.CryptoPublicKey); ok {
		return c.CryptoPublicKey()
	}
	return nil
}

// application returns the application of a FIDO key, the last part of its public blob (OpenSSH: PROTOCOL.u2f).
func (k Key) application() (app string, fido bool) {
	switch k.Public.Type() {
	case ssh.KeyAlgoSKED25519:
		var ed struct{ Type, Key, Application string }
		if ssh.Unmarshal(k.Public.Marshal(), &ed) != nil {
			return "", true
		}
		return ed.Application, true
	case ssh.KeyAlgoSKECDSA256:
		var ec struct{ Type, Curve, Key, Application string }
		if ssh.Unmarshal(k.Public.Marshal(), &ec) != nil {
			return "", true
		}
		return ec.Application, true
	}
	return "", false
}

// lowOrder reports whether a public key is one of the eight points of low order, for which signatures can be forged. It
// compares the y coordinate, including encodings that are not reduced modulo the field's order.
func lowOrder(pub ed25519.PublicKey) bool {
	y := slices.Clone(pub)
	y[31] &= 0x7f // without the sign of x
	return slices.Contains([]string{
		"0000000000000000000000000000000000000000000000000000000000000000", // order 4
		"0100000000000000000000000000000000000000000000000000000000000000", // order 1
		"ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f", // order 2
		"26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05", // order 8
		"c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a", // order 8
		"edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f", // 0 again
		"eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f", // 1 again
	}, hex.EncodeToString(y))
}
