package signedop

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"sync"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// SSHNamespace is the SSHSIG namespace for op documents. It prevents the use of signatures that a key made for another
// purpose.
const SSHNamespace = "writ-op@v1"

// Result is the result of verifying a signature.
type Result uint8

// The results. Only Valid counts.
const (
	// Valid: a trusted key signed exactly these bytes.
	Valid Result = iota + 1
	// UnknownKey: no trusted key has this fingerprint.
	UnknownKey
	// BadSignature: the signature names a trusted key, but is not valid.
	BadSignature
	// Repeated: an earlier signature of the same key is valid.
	Repeated
)

// String describes the result.
func (r Result) String() string {
	switch r {
	case Valid:
		return "valid"
	case UnknownKey:
		return "unknown key"
	case BadSignature:
		return "bad signature"
	case Repeated:
		return "repeated"
	}
	return "invalid result"
}

// An Outcome describes the verification of a signature.
type Outcome struct {
	KeyID  string // claimed fingerprint
	Result Result
	// Touched and PINVerified are as in VerifiedKey; false unless Valid.
	Touched, PINVerified bool
	Why                  string // empty if Valid
}

// verify checks every signature, and returns the distinct keys that signed.
func (e envelope) verify(trusted []Key, done *checks) ([]VerifiedKey, []Outcome) {
	var keys []VerifiedKey
	outcomes := make([]Outcome, 0, len(e.signatures))
	var signed []string // key material, because fingerprints also cover the key's type
	for i, s := range e.signatures {
		check := func(k Key) (flags, error) { return done.verify(e, i, k) }
		out, material := s.verify(check, trusted, signed)
		if out.Result == Valid {
			signed = append(signed, material)
			keys = append(keys, VerifiedKey{Fingerprint: out.KeyID, Touched: out.Touched, PINVerified: out.PINVerified})
		}
		outcomes = append(outcomes, out)
	}
	return keys, outcomes
}

// verify checks a signature, and also returns the material of its key. signed lists the material of keys that have already
// signed.
func (s signature) verify(check func(Key) (flags, error), trusted []Key, signed []string) (Outcome, string) {
	out := Outcome{KeyID: s.keyID, Result: UnknownKey, Why: "no trusted key has this fingerprint"}
	// A key may be trusted in several formats, so several can match.
	for _, k := range trusted {
		if k.Fingerprint != s.keyID {
			continue
		}
		fl, err := check(k)
		if err != nil {
			out.Result, out.Why = BadSignature, err.Error()
			continue
		}
		if material := k.Material(); !slices.Contains(signed, material) {
			return Outcome{KeyID: s.keyID, Result: Valid, Touched: fl.touched, PINVerified: fl.pinVerified}, material
		}
		return Outcome{KeyID: s.keyID, Result: Repeated, Why: "the same key has signed already; it counts once"}, ""
	}
	return out, ""
}

// checks caches the results for an envelope's signatures. The gate checks a writ several times, but whether a key made a
// signature never changes.
type checks struct {
	mu   sync.Mutex // guards done
	done []checked  // usually few, so faster than a map
}

// A check holds everything that a verification depends on, besides the envelope.
type check struct {
	signature   int // index in the envelope
	format      Format
	fingerprint string
	keyType     string
	public      string // the key's bytes
	origins     string // a passkey's
}

func checkOf(i int, k Key) check {
	c := check{signature: i, format: k.Format, fingerprint: k.Fingerprint, keyType: k.Public.Type(), origins: strings.Join(k.Origins, " ")}
	if bare, ok := k.cryptoKey().(ed25519.PublicKey); ok && c.keyType == ssh.KeyAlgoED25519 {
		c.public = string(bare) // cheaper than Marshal
	} else {
		c.public = string(k.Public.Marshal())
	}
	return c
}

type checked struct {
	check check
	flags flags
	err   error
}

func (c *checks) verify(e envelope, i int, k Key) (flags, error) {
	if k.Public == nil {
		return e.check(k, e.signatures[i])
	}
	id := checkOf(i, k)
	c.mu.Lock()
	defer c.mu.Unlock()
	for j := range c.done {
		if got := &c.done[j]; got.check == id {
			return got.flags, got.err
		}
	}
	fl, err := e.check(k, e.signatures[i])
	c.done = append(c.done, checked{check: id, flags: fl, err: err})
	return fl, err
}

// check reports whether a key made a signature of the envelope.
func (e envelope) check(k Key, s signature) (flags, error) {
	as, message, err := e.signed(s)
	if err != nil {
		return flags{}, err
	}
	return k.verify(as, message, s.sig)
}

// flags are the signed flags of a FIDO key.
type flags struct{ touched, pinVerified bool }

// Bits of the flags in a FIDO signature (CTAP 2: authenticator data).
const (
	flagUserPresent  = 0x01
	flagUserVerified = 0x04
)

// verify checks whether this key made this signature over a message, the encoding of a document of the given kind. All
// verification goes through here.
func (k Key) verify(as kind, message, sig []byte) (flags, error) {
	if err := k.check(); err != nil {
		return flags{}, fmt.Errorf("the trusted key is unusable: %w", err)
	}
	if k.Format == SSH || k.Format == WebAuthn {
		return k.verifySSH(as.namespace(), message, sig)
	}
	pub, ok := k.cryptoKey().(ed25519.PublicKey)
	if !ok {
		return flags{}, errors.New("the trusted key is unusable: no Ed25519 key")
	}
	if len(sig) != ed25519.SignatureSize {
		return flags{}, fmt.Errorf("%d bytes where a raw signature has %d", len(sig), ed25519.SignatureSize)
	}
	if !ed25519.Verify(pub, message, sig) {
		return flags{}, errors.New("the key did not make this signature over these bytes")
	}
	return flags{}, nil
}

// armourBegin is the first line of what ssh-keygen -Y sign writes.
const armourBegin = "-----BEGIN SSH SIGNATURE-----"

var errArmoured = errors.New("the SSH signature is armoured: strip its BEGIN and END lines and its line breaks, " +
	"and use the rest as it is, which is already base64")

// verifySSH checks an SSHSIG blob. The key, namespace and hash in the blob are only compared, for clear errors. The
// verification itself uses the required values.
func (k Key) verifySSH(namespace string, message, blob []byte) (flags, error) {
	if bytes.HasPrefix(blob, []byte(armourBegin)) { // a signature has only one form on record
		return flags{}, errArmoured
	}
	claimed, err := sshsig.ParseSignature(blob)
	if err != nil {
		return flags{}, fmt.Errorf("not an SSHSIG blob: %s", printable(err.Error()))
	}

	inner := claimed.Signature
	required := &sshsig.Signature{
		Version: 1, PublicKey: k.Public, Namespace: namespace, HashAlgorithm: sshsig.HashSHA512, Signature: inner,
	}
	switch {
	case !bytes.Equal(claimed.PublicKey.Marshal(), k.Public.Marshal()):
		return flags{}, errors.New("the SSHSIG blob holds another public key than the trusted one")
	case claimed.Namespace != namespace:
		return flags{}, fmt.Errorf("SSHSIG namespace %s, %s is required (ssh-keygen -Y sign -n %s)",
			quote(claimed.Namespace), namespace, namespace)
	case claimed.HashAlgorithm != sshsig.HashSHA512:
		return flags{}, fmt.Errorf("SSHSIG hash %s, %s is required", quote(claimed.HashAlgorithm.String()), sshsig.HashSHA512)
	case !bytes.Equal(required.Marshal(), blob):
		return flags{}, errors.New("the SSHSIG blob is not in canonical form, or its reserved field is not empty")
	}

	if k.Format == WebAuthn {
		return k.verifyWebAuthn(sshsigData(namespace, message), inner)
	}

	fl, err := k.checkInner(inner)
	if err != nil {
		return flags{}, err
	}
	if err := sshsig.Verify(bytes.NewReader(message), required, k.Public, sshsig.HashSHA512, namespace); err != nil {
		return flags{}, fmt.Errorf("the key did not make this signature over these bytes: %s", printable(err.Error()))
	}
	// The flags are part of the signed data. (Since version 0.52, x/crypto/ssh rejects FIDO signatures without touch.)
	return fl, nil
}

// checkInner rejects signatures whose type doesn't match the key, and non-canonical encodings. It returns a FIDO signature's
// flags, which must not be used before the signature is verified.
func (k Key) checkInner(sig *ssh.Signature) (flags, error) {
	if pub, ok := k.cryptoKey().(*rsa.PublicKey); ok {
		return flags{}, checkRSA(pub, sig)
	}
	keyType := k.Public.Type()
	if sig.Format != keyType {
		return flags{}, fmt.Errorf("signature of type %s by a key of type %s", quote(sig.Format), keyType)
	}
	if keyType == ssh.KeyAlgoECDSA256 || keyType == ssh.KeyAlgoSKECDSA256 {
		var rs struct{ R, S *big.Int }
		if err := ssh.Unmarshal(sig.Blob, &rs); err != nil || !bytes.Equal(ssh.Marshal(rs), sig.Blob) {
			return flags{}, errors.New("the ECDSA signature is not two integers in their shortest form")
		}
	} else if len(sig.Blob) != ed25519.SignatureSize {
		return flags{}, fmt.Errorf("%d bytes where an Ed25519 signature has %d", len(sig.Blob), ed25519.SignatureSize)
	}

	// Only a FIDO key signs what follows. For other keys, anyone could append flags that claim a touch.
	if _, isFIDO := k.application(); !isFIDO {
		if len(sig.Rest) > 0 {
			return flags{}, fmt.Errorf("%d more bytes after the signature", len(sig.Rest))
		}
		return flags{}, nil
	}
	var fido struct {
		Flags   byte
		Counter uint32
	}
	if err := ssh.Unmarshal(sig.Rest, &fido); err != nil {
		return flags{}, errors.New("the FIDO signature does not end with flags and counter")
	}
	return flags{touched: fido.Flags&flagUserPresent != 0, pinVerified: fido.Flags&flagUserVerified != 0}, nil
}

// checkRSA allows one algorithm and one encoding. The library also accepts weaker hashes, and signatures without their
// leading zeros.
func checkRSA(pub *rsa.PublicKey, sig *ssh.Signature) error {
	switch {
	case sig.Format != ssh.KeyAlgoRSASHA512:
		return fmt.Errorf("RSA signature of type %s, %s is required", quote(sig.Format), ssh.KeyAlgoRSASHA512)
	case len(sig.Blob) != pub.Size():
		return fmt.Errorf("%d bytes where a signature of this RSA key has %d", len(sig.Blob), pub.Size())
	case len(sig.Rest) > 0:
		return fmt.Errorf("%d more bytes after the signature", len(sig.Rest))
	}
	return nil
}
