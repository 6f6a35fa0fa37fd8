package signedop

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// A Signer signs with one key.
type Signer interface {
	// Key returns the public key, with the format of Sign.
	Key() Key
	// Sign signs the DSSE encoding of a document of any kind. It returns 64 bytes (Raw), or a binary SSHSIG blob in the
	// namespace of the document's kind. It may wait for a person to touch a key.
	Sign(pae []byte) ([]byte, error)
}

// NewRawSigner returns a signer of format Raw.
func NewRawSigner(private ed25519.PrivateKey) (Signer, error) {
	if len(private) != ed25519.PrivateKeySize {
		return nil, fmt.Errorf("raw signer: got %d bytes, an Ed25519 private key has %d", len(private), ed25519.PrivateKeySize)
	}
	pub, err := ssh.NewPublicKey(private.Public())
	if err != nil {
		return nil, fmt.Errorf("raw signer: %w", err)
	}
	key, err := newKey(pub, Raw)
	if err != nil {
		return nil, fmt.Errorf("raw signer: %w", err)
	}
	return &rawSigner{key: key, private: slices.Clone(private)}, nil
}

type rawSigner struct {
	key     Key
	private ed25519.PrivateKey
}

func (s *rawSigner) Key() Key { return s.key }

func (s *rawSigner) Sign(pae []byte) ([]byte, error) { return ed25519.Sign(s.private, pae), nil }

// NewSSHSigner returns a signer of format SSH for a key file or an agent's key, including FIDO keys. It only signs documents
// of writ.
func NewSSHSigner(signer ssh.Signer) (Signer, error) {
	key, err := newKey(signer.PublicKey(), SSH)
	if err != nil {
		return nil, fmt.Errorf("ssh signer: %w", err)
	}
	return &sshSigner{key: key, signer: signer}, nil
}

type sshSigner struct {
	key    Key
	signer ssh.Signer
}

func (s *sshSigner) Key() Key { return s.key }

func (s *sshSigner) Sign(pae []byte) ([]byte, error) {
	k, err := kindOfPAE(pae)
	if err != nil {
		return nil, err
	}
	sig, err := sshsig.SignWithRand(bytes.NewReader(pae), rand.Reader, s.signer, sshsig.HashSHA512, k.namespace())
	if err != nil {
		return nil, err
	}
	return sig.Marshal(), nil
}

// Seal returns the writ of a document, signed by all signers.
func Seal(doc Document, signers ...Signer) ([]byte, error) {
	payload, err := doc.Encode()
	if doc.StandingOrder != "" && len(signers) > 0 {
		err = errors.Join(err, errOfStandingOrder)
	}
	return seal(kindOp, payload, err, signers)
}

// seal returns the signed envelope for the results of Encode.
func seal(k kind, payload []byte, err error, signers []Signer) ([]byte, error) {
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	env := envelope{kind: k, payload: payload}
	if _, err := env.encode(); err != nil { // check the size before people are asked to sign
		return nil, fmt.Errorf("seal: %w", err)
	}
	for _, s := range signers {
		if err := env.sign(s); err != nil {
			return nil, fmt.Errorf("seal: %w", err)
		}
	}
	return env.encode()
}

// errOfStandingOrder prevents signatures on documents under a standing order, where they would have no effect.
var errOfStandingOrder = malformed("standing_order",
	"a program orders this under a standing order: there is nothing to sign")

// open parses the envelope of a document that people can sign.
func open(raw []byte) (envelope, error) {
	env, err := parseEnvelope(raw, kinds()...)
	if err != nil {
		return envelope{}, err
	}
	switch env.kind {
	case kindOp:
		var d Document
		if d, err = parseDocument(env.payload); err == nil && d.StandingOrder != "" {
			err = errOfStandingOrder
		}
	case kindResolution:
		_, err = parseResolution(env.payload)
	case kindStandingOrder:
		_, err = parseStandingOrder(env.payload)
	case kindUnfreeze:
		_, err = parseUnfreeze(env.payload)
	case kindBatch: // has no envelope of its own
	}
	if err != nil {
		return envelope{}, err
	}
	return env, nil
}

// Cosign adds a signature to a valid document of any kind, without verifying existing signatures. It rejects a second
// signature of the same key.
func Cosign(raw []byte, s Signer) ([]byte, error) {
	env, err := open(raw)
	if err != nil {
		return nil, fmt.Errorf("cosign: %w", err)
	}
	if err := env.sign(s); err != nil {
		return nil, fmt.Errorf("cosign: %w", err)
	}
	return env.encode()
}

// Attach adds a signature that was made elsewhere over the bytes of PAEOf. For keys of format SSH or WebAuthn it may be
// binary, or armored as written by "ssh-keygen -Y sign". It rejects invalid signatures, and a second one of the same key.
func Attach(raw []byte, key Key, sig []byte) ([]byte, error) {
	env, err := open(raw)
	if err != nil {
		return nil, fmt.Errorf("attach: %w", err)
	}
	if sig, err = unarmored(key, sig); err == nil {
		err = env.add(key, signature{sig: sig})
	}
	if err != nil {
		return nil, fmt.Errorf("attach: %w", err)
	}
	return env.encode()
}

// unarmored returns the binary form of a signature.
func unarmored(key Key, sig []byte) ([]byte, error) {
	if key.Format == Raw || !bytes.HasPrefix(bytes.TrimSpace(sig), []byte("-----BEGIN")) {
		return sig, nil
	}
	parsed, err := sshsig.Unarmor(sig)
	if err != nil {
		return nil, fmt.Errorf("not an armored SSH signature: %s", printable(err.Error()))
	}
	return parsed.Marshal(), nil
}

// PAEOf returns the exact bytes to sign, the document's DSSE pre-authentication encoding. For a writ, sign them with
// "ssh-keygen -Y sign -n writ-op@v1", and for other documents with the namespace of their kind.
func PAEOf(raw []byte) ([]byte, error) {
	env, err := open(raw)
	if err != nil {
		return nil, err
	}
	return env.pae(), nil
}

// sign adds a signer's signature. It first checks whether the signature can be added, to spare people a touch.
func (e *envelope) sign(s Signer) error {
	key := s.Key()
	if err := e.mayAdd(key); err != nil {
		return err
	}
	sig, err := s.Sign(e.pae())
	if err != nil {
		return fmt.Errorf("sign with key %s: %w", key.Fingerprint, err)
	}
	return e.add(key, signature{sig: sig})
}

// add verifies a signature as a receiver does, and appends it.
func (e *envelope) add(key Key, s signature) error {
	if err := e.mayAdd(key); err != nil {
		return err
	}
	if _, err := e.check(key, s); err != nil {
		return fmt.Errorf("signature of key %s: %w", key.Fingerprint, err)
	}
	e.signatures = append(e.signatures, signature{keyID: key.Fingerprint, sig: slices.Clone(s.sig), batch: s.batch})
	return nil
}

// ErrAlreadySigned means that the envelope holds a signature of this key, valid or not.
var ErrAlreadySigned = errors.New("already holds a signature of this key")

func (e *envelope) mayAdd(key Key) error {
	if len(e.signatures) >= MaxSignatures {
		return fmt.Errorf("the envelope holds %d signatures, no more are allowed", len(e.signatures))
	}
	for _, s := range e.signatures {
		if s.keyID == key.Fingerprint {
			return fmt.Errorf("the envelope %w, %s", ErrAlreadySigned, key.Fingerprint)
		}
	}
	return nil
}
