package signedop

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json"
	"github.com/secure-systems-lab/go-securesystemslib/dsse"

	"github.com/writ-pve/writ/domain/op"
)

const (
	// BatchPayloadType is the DSSE payload type of a Batch, version 1.
	BatchPayloadType = "application/vnd.writ.batch.v1+json"

	// BatchSSHNamespace is the SSHSIG namespace for batches.
	BatchSSHNamespace = "writ-batch@v1"

	// BatchVersion is the supported version of Batch.
	BatchVersion = 1

	// MaxBatch is the maximum number of documents in a batch. An envelope then has room for six such signatures. Roles can't
	// lower it: signers see the whole list, and could sign its documents one after another.
	MaxBatch = 100
)

// A Batch lists op documents that one signature approves. The signature is over the list, which is stored beside it in the
// envelope of each of these documents. So anyone can check an operation on its own, with ssh-keygen and sha256sum.
type Batch struct {
	// Documents are the SHA-256 hashes of the documents' exact bytes, in ascending order.
	Documents []op.Digest `json:"documents"`
	Version   int         `json:"version"` // 1
}

// BatchOf returns the batch of some writs, in any order.
func BatchOf(writs ...[]byte) (Batch, error) {
	b := Batch{Version: BatchVersion}
	for _, raw := range writs {
		env, err := openWrit(raw)
		if err != nil {
			return Batch{}, err
		}
		b.Documents = append(b.Documents, op.DigestOf(env.payload))
	}
	slices.SortFunc(b.Documents, compareDigests)
	return b, b.Check()
}

func compareDigests(x, y op.Digest) int { return bytes.Compare(x[:], y[:]) }

// Check validates a batch. Its errors are *MalformedError.
func (b Batch) Check() error {
	if b.Version != BatchVersion {
		return malformed("version", "%d, this program knows only %d", b.Version, BatchVersion)
	}
	if n := len(b.Documents); n < 1 || n > MaxBatch {
		return malformed("documents", "%d documents: one signature approves 1 to %d", n, MaxBatch)
	}
	for i := 1; i < len(b.Documents); i++ {
		if compareDigests(b.Documents[i-1], b.Documents[i]) >= 0 {
			return malformed(fmt.Sprintf("documents[%d]", i), "not in ascending order, or listed twice")
		}
	}
	return nil
}

// Lists reports whether the batch approves a document.
func (b Batch) Lists(document op.Digest) bool {
	_, found := slices.BinarySearchFunc(b.Documents, document, compareDigests)
	return found
}

// Encode returns the canonical bytes, or the *MalformedError of Check.
func (b Batch) Encode() ([]byte, error) {
	if err := b.Check(); err != nil {
		return nil, err
	}
	data, err := json.Marshal(b)
	if err != nil {
		return nil, malformed("batch", "%v", err)
	}
	return canonicalize(data)
}

// PAE returns the exact bytes to sign, in the namespace [BatchSSHNamespace].
func (b Batch) PAE() ([]byte, error) {
	payload, err := b.Encode()
	return dsse.PAE(BatchPayloadType, payload), err
}

// ParseBatch parses the exact signed bytes of a batch.
func ParseBatch(payload []byte) (Batch, error) {
	return parsePayload[Batch]("batch", payload, []string{"documents", "version"})
}

// openWrit parses the envelope of an op document that people can sign.
func openWrit(raw []byte) (envelope, error) {
	env, err := open(raw)
	if err == nil && env.kind != kindOp {
		err = malformed("payloadType", "%s, %s is required: other documents are signed one by one",
			quote(env.kind.payloadType()), PayloadType)
	}
	return env, err
}

// CosignBatch adds one signature to several writs. It approves exactly these. Otherwise it works like [Cosign].
func CosignBatch(writs [][]byte, s Signer) ([][]byte, error) {
	return addBatch(writs, s.Key(), func(pae []byte) ([]byte, error) { return s.Sign(pae) })
}

// AttachBatch adds a signature that was made elsewhere over the bytes of [Batch.PAE]. Otherwise it works like [Attach].
func AttachBatch(writs [][]byte, key Key, sig []byte) ([][]byte, error) {
	return addBatch(writs, key, func([]byte) ([]byte, error) { return unarmored(key, sig) })
}

func addBatch(writs [][]byte, key Key, sign func(pae []byte) ([]byte, error)) ([][]byte, error) {
	batch, err := BatchOf(writs...)
	if err != nil {
		return nil, fmt.Errorf("sign together: %w", err)
	}
	payload, err := batch.Encode()
	if err != nil {
		return nil, fmt.Errorf("sign together: %w", err)
	}

	envelopes := make([]envelope, len(writs))
	for i, raw := range writs { // before people are asked to touch a key
		if envelopes[i], err = openWrit(raw); err == nil {
			err = envelopes[i].mayAdd(key)
		}
		if err != nil {
			return nil, fmt.Errorf("sign together: %w", err)
		}
	}

	sig, err := sign(dsse.PAE(BatchPayloadType, payload))
	if err != nil {
		return nil, fmt.Errorf("sign with key %s: %w", key.Fingerprint, err)
	}

	signed := make([][]byte, len(writs))
	for i := range envelopes {
		if err = envelopes[i].add(key, signature{sig: sig, batch: payload}); err == nil {
			signed[i], err = envelopes[i].encode()
		}
		if err != nil {
			return nil, fmt.Errorf("sign together: %w", err)
		}
	}
	return signed, nil
}

// signed returns the kind and the exact bytes that a signature of the envelope is for.
func (e envelope) signed(s signature) (kind, []byte, error) {
	if s.batch == nil {
		return e.kind, e.pae(), nil
	}
	b, err := ParseBatch(s.batch)
	switch {
	case err != nil:
		return 0, nil, err
	case !b.Lists(op.DigestOf(e.payload)):
		return 0, nil, errors.New("the signature is for other documents: its batch doesn't list this one")
	}
	return kindBatch, dsse.PAE(BatchPayloadType, s.batch), nil
}

// decodeBatch decodes the batch beside a signature. Only writs can have one: signed together with a resolution or standing
// order, a document could count for more than its signers saw.
func decodeBatch(k kind, text string) ([]byte, error) {
	if k != kindOp {
		return nil, errors.New("only writs can be signed together")
	}
	payload, err := decodeBase64(text)
	if err != nil {
		return nil, err
	}
	if _, err := ParseBatch(payload); err != nil {
		return nil, err
	}
	return payload, nil
}
