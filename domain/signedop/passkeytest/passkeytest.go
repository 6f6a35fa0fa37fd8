// Package passkeytest signs as a passkey does on a web page, for tests without a browser.
package passkeytest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/big"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/signedop"
)

const (
	keyType       = "sk-ecdsa-sha2-nistp256@openssh.com"
	signatureType = "webauthn-sk-ecdsa-sha2-nistp256@openssh.com"
)

// A Passkey is a signer of format WebAuthn that always confirms touch and PIN.
type Passkey struct {
	private *ecdsa.PrivateKey
	blob    []byte // of the public key
	site    string
	origin  string
	key     signedop.Key
}

// New creates a passkey for a site (WebAuthn: RP ID) that signs on a page of origin.
func New(site, origin string) (*Passkey, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	point, err := private.PublicKey.Bytes()
	if err != nil {
		return nil, err
	}
	p := &Passkey{private: private, site: site, origin: origin, blob: ssh.Marshal(struct {
		Type, Curve string
		Point       []byte
		Application string
	}{keyType, "nistp256", point, site})}
	if p.key, err = signedop.ParseKey(p.Line(), signedop.WebAuthn); err != nil {
		return nil, err
	}
	p.key, err = p.key.WithOrigins([]string{origin})
	return p, err
}

// Line returns the key's line for a policy.
func (p *Passkey) Line() string { return keyType + " " + base64.StdEncoding.EncodeToString(p.blob) }

// Key implements [signedop.Signer].
func (p *Passkey) Key() signedop.Key { return p.key }

// Sign implements [signedop.Signer].
func (p *Passkey) Sign(pae []byte) ([]byte, error) {
	namespace := signedop.SSHNamespace
	for payloadType, other := range map[string]string{
		signedop.ResolutionPayloadType:    signedop.ResolutionSSHNamespace,
		signedop.StandingOrderPayloadType: signedop.StandingOrderSSHNamespace,
		signedop.UnfreezePayloadType:      signedop.UnfreezeSSHNamespace,
	} {
		if bytes.Contains(pae[:min(len(pae), 64)], []byte(" "+payloadType+" ")) {
			namespace = other
		}
	}
	return p.SignAs(namespace, pae)
}

// SignAs returns the SSHSIG blob for a document in a namespace.
func (p *Passkey) SignAs(namespace string, pae []byte) ([]byte, error) {
	clientData := fmt.Sprintf(`{"type":"webauthn.get","challenge":"%s","origin":"%s","crossOrigin":false}`,
		Challenge(namespace, pae), p.origin)
	return p.Assert(namespace, Assertion{Flags: UserPresent | UserVerified, Origin: p.origin, ClientData: []byte(clientData)})
}

// Flags of an assertion.
const (
	UserPresent  = 0x01
	UserVerified = 0x04
)

// An Assertion is the data that a browser and an authenticator sign. Tests can set anything.
type Assertion struct {
	Flags      byte
	Origin     string // as written in ClientData
	ClientData []byte
	Extensions []byte
}

// Challenge returns the challenge for a passkey, as in the client data.
func Challenge(namespace string, pae []byte) string {
	hash := sha512.Sum512(pae)
	return base64.RawURLEncoding.EncodeToString(append([]byte("SSHSIG"), ssh.Marshal(struct {
		Namespace, Reserved, HashAlgorithm string
		Hash                               []byte
	}{namespace, "", "sha512", hash[:]})...))
}

// Assert signs an assertion and returns the SSHSIG blob.
func (p *Passkey) Assert(namespace string, a Assertion) ([]byte, error) {
	const counter = 7
	site, client := sha256.Sum256([]byte(p.site)), sha256.Sum256(a.ClientData)
	signed := binary.BigEndian.AppendUint32(append(site[:], a.Flags), counter)
	digest := sha256.Sum256(append(append(signed, a.Extensions...), client[:]...))
	r, s, err := ecdsa.Sign(rand.Reader, p.private, digest[:])
	if err != nil {
		return nil, err
	}

	inner := ssh.Marshal(struct {
		Type      string
		Signature []byte
		Flags     byte
		Counter   uint32
		Origin    string
		Client    []byte
		Extension []byte
	}{signatureType, ssh.Marshal(struct{ R, S *big.Int }{r, s}), a.Flags, counter, a.Origin, a.ClientData, a.Extensions})

	return append([]byte("SSHSIG"), ssh.Marshal(struct {
		Version                            uint32
		PublicKey                          []byte
		Namespace, Reserved, HashAlgorithm string
		Signature                          []byte
	}{1, p.blob, namespace, "", "sha512", inner})...), nil
}
