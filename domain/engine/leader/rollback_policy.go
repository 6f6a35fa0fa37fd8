package leader

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"io"
	"slices"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// The name of a trace is too short for roles and rules. So the trace of a policy has the whole policy attached, and a restore
// puts it in force again.

// maxUnpacked limits the size to which an attachment can expand.
const maxUnpacked = 1 << 20

// IsPolicy reports whether the trace stands for a whole policy, rather than one of its keys.
func (t Trace) IsPolicy() bool { return t.Stream == gate.PolicyStream && t.Key == "" }

// attachmentCipher takes its key from the ledger's first policy, which all copies share. So a user of the host can't read or
// forge an attachment without also reading the ledger.
func attachmentCipher(ctx context.Context, store eventstore.Reader) (_ cipher.AEAD, found bool, _ error) {
	first, found, err := eventAt(ctx, store, gate.PolicyStream, 0)
	if !found {
		return nil, false, err
	}
	key := sha256.Sum256(slices.Concat([]byte("writ trace\x00"), first.Metadata, first.Data))
	block, _ := aes.NewCipher(key[:]) // the key has a valid size
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return aead, err == nil, err
}

// enter writes a trace. A policy that can't be read still gets its trace, because that is what halts an older copy.
func (r register) enter(ctx context.Context, name string) error {
	trace, _ := ParseTrace("!" + name)
	attachments, ok := r.entries.(host.Attachments)
	if !ok || !trace.IsPolicy() {
		return r.entries.Enter(ctx, name)
	}
	aead, hasKey, _ := attachmentCipher(ctx, r.store)
	e, found, _ := eventAt(ctx, r.store, trace.Stream, trace.revision)
	if !hasKey || !found {
		return r.entries.Enter(ctx, name)
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestCompression) // the level is valid, and a buffer never fails
	_, _ = w.Write(e.Data)
	_ = w.Close()
	sealed := aead.Seal(nil, nil, packed.Bytes(), []byte(name)) //nolint:gosec // this cipher draws its own nonce
	return attachments.EnterWith(ctx, name, sealed)
}

// AttachedPolicy returns the policy that a trace stands for. It returns false if the host has no intact copy of it.
func (t Trace) AttachedPolicy(ctx context.Context, store eventstore.Reader, entries host.Entries) (l gate.Loaded, found bool, _ error) {
	attachments, ok := entries.(host.Attachments)
	aead, hasKey, err := attachmentCipher(ctx, store)
	if !ok || !hasKey {
		return l, false, err
	}
	sealed, err := attachments.Attachment(ctx, t.credential)
	if err != nil {
		return l, false, err
	}
	packed, forged := aead.Open(nil, nil, sealed, []byte(t.name()))
	data, damaged := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), maxUnpacked))
	found = forged == nil && damaged == nil && op.Unmarshal(data, &l) == nil
	return l, found, nil
}
