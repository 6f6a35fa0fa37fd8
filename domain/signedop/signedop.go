// Package signedop encodes, signs and verifies writs and the other documents that people sign.
//
// A writ is an op document, which orders a single operation, in a DSSE envelope with its exact bytes and signatures.
//
// A signer fills in a [Document] and calls [Seal]. More people sign with [Cosign], or with [Attach] if the signature was made
// elsewhere, such as by "ssh-keygen -Y sign" over the bytes of [PAEOf]. A receiver calls [Parse], which doesn't verify
// signatures, and then [Unverified.Verify], which returns the document only if at least one trusted key has signed exactly
// these bytes. The gate decides whether the signers suffice (people, roles, quorum, touch).
//
// A [Resolution] settles an operation of unknown outcome. [SealResolution] and [ParseResolution] handle its envelope, and
// Cosign, Attach and PAEOf work for all kinds of documents. Each kind has its own payload type and SSHSIG namespace, so a
// signature for one kind never counts for another.
//
// A [StandingOrder] allows a program to order certain operations itself, and an [Unfreeze] puts all standing orders back into
// force after a freeze. [ParseStandingOrder] and [ParseUnfreeze] parse them.
//
// One signature can approve several operations. It is then over a [Batch], the list of their documents' hashes, which is stored
// beside the signature. See [CosignBatch].
//
// There is a single, strict parser. Envelopes and documents must be in the canonical form of RFC 8785, without unknown or
// duplicate members, null, or numbers other than integers. So a document has exactly one encoding, and all readers understand
// it in the same way. All limits are checked before the first signature.
//
// The trusted [Key] determines a signature's algorithm and format, never the message. Ed25519 signatures are verified without
// the cofactor and with S below the group order, as in crypto/ed25519 and OpenSSH, so a second signature can't be derived
// for the same message. ECDSA has no such rule: from the signature (r, s) anyone can derive (r, -s). Anyone can
// also remove signatures, or add ones that don't count. This changes the envelope, but neither the document nor its signers.
// So identify a writ by its nonce and the digest of its document, never by the envelope's bytes.
//
// The package does no I/O and uses no clock. Values can be read concurrently.
package signedop

import "github.com/writ-pve/writ/domain/op"

// PayloadType is the DSSE payload type of an op document, version 1.
const PayloadType = "application/vnd.writ.op.v1+json"

// An Unverified is a valid writ whose signatures are not verified: anyone may have written it. It is immutable.
type Unverified struct {
	received

	doc Document
}

// Parse parses an envelope with an op document, and rejects other kinds of documents. It copies the bytes. Its errors are
// *MalformedError.
func Parse(raw []byte) (*Unverified, error) {
	env, err := parseEnvelope(raw, kindOp)
	if err != nil {
		return nil, err
	}
	doc, err := parseDocument(env.payload)
	if err != nil {
		return nil, err
	}
	return &Unverified{received: receivedFrom(raw, env), doc: doc}, nil
}

// Nonce returns the unverified nonce. Use it only to look up the operation.
func (u *Unverified) Nonce() op.Nonce { return u.doc.Nonce }

// StandingOrder returns the nonce of the document's standing order, empty if people must sign it.
func (u *Unverified) StandingOrder() op.Nonce { return u.doc.StandingOrder }

// String shortens the nonce.
func (u *Unverified) String() string { return "unverified writ " + u.Nonce().Short() }

// UnverifiedDocument returns the unverified document, to show it to people. For decisions use [Unverified.Verify].
func (u *Unverified) UnverifiedDocument() Document { return u.doc.clone() }

// Verify checks each signature against the trusted key with its key id. It returns an outcome for each signature, in the order
// of the envelope. Invalid signatures don't affect valid ones. The first result is nil if no signature is valid.
func (u *Unverified) Verify(trusted []Key) (*Verified, []Outcome) {
	keys, outcomes := u.verify(trusted)
	if len(keys) == 0 {
		return nil, outcomes
	}
	return &Verified{proven: u.proven(keys), doc: &u.doc}, outcomes
}

// A Verified is an op document with at least one valid signature of a trusted key. Only [Unverified.Verify] returns it. It is
// immutable.
type Verified struct {
	proven

	doc *Document // shared with the Unverified
}

// String shortens the nonce.
func (v *Verified) String() string { return "verified writ " + v.doc.Nonce.Short() }

// Document returns a copy of the signed document.
func (v *Verified) Document() Document { return v.doc.clone() }
