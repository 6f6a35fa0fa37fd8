package trace

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"io"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// The name of a trace is too short for roles and rules. So the trace of a policy has the whole policy attached, and a restore
// puts it in force again. Likewise, the trace of a keep has the identities that it covers.

// maxUnpacked limits the size to which an attachment can expand.
const maxUnpacked = 1 << 20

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

// maxKeepAttachment has room for about two identities. The host stores up to MaxKeeps of them.
const maxKeepAttachment = 300

// dictionary returns the preset dictionary with which a trace's attachment is compressed. It is part of the format.
func (t Trace) dictionary() []byte {
	if !t.IsKeep() {
		return nil
	}
	return []byte(`[{"type":"lxc","name":"[{"type":"qemu","name":"","smbios_uuid":"","vmgenid":"","ctime":17,"macs":["BC:24:11:"],` +
		`"uid":"","rtime":17`)
}

// attachmentOf returns what a restore needs to know besides a trace's name, or nil.
func (r register) attachmentOf(ctx context.Context, t Trace) []byte {
	if t.IsPolicy() && !t.lost { // at the revision of a lost policy, this ledger may have another one
		e, _, _ := eventAt(ctx, r.store, t.Stream, t.revision)
		return e.Data
	}
	if !t.IsKeep() || bin.IsVolumeStream(t.Stream) {
		return nil
	}
	g, err := bin.Load(ctx, r.store, t.Stream)
	if err != nil || g.State == bin.StateLeaving { // people may have changed its identity, which only MarksRemoved records
		return nil
	}
	var kept []bin.Identity
	for _, k := range g.Keeps {
		if k.Identity.Type == "" { // it covers any guest
			return nil
		}
		kept = append(kept, k.Identity)
	}
	data, _ := op.Marshal(kept) // they were read from JSON
	return data
}

// enter writes a trace, even if its attachment can't be read. The name is what halts an older copy.
func (r register) enter(ctx context.Context, t Trace) error {
	data := r.attachmentOf(ctx, t)
	aead, hasKey, _ := attachmentCipher(ctx, r.store)
	if !hasKey || len(data) == 0 {
		return r.entries.Enter(ctx, t.name(), nil)
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriterDict(&packed, flate.BestCompression, t.dictionary()) // the level is valid, and a buffer never fails
	_, _ = w.Write(data)
	_ = w.Close()
	sealed := aead.Seal(nil, nil, packed.Bytes(), []byte(t.name())) //nolint:gosec // this cipher draws its own nonce
	if t.IsKeep() && len(sealed) > maxKeepAttachment {
		sealed = nil
	}
	return r.entries.Enter(ctx, t.name(), sealed)
}

// AttachedPolicy returns the policy that a trace stands for. It returns false if the host has no intact copy of it.
func (t Trace) AttachedPolicy(ctx context.Context, store eventstore.Reader, entries host.Entries) (l gate.Loaded, found bool, _ error) {
	return attached[gate.Loaded](ctx, t, store, entries)
}

// AttachedKeep returns the identities that a keep covers. It returns false if they are unknown.
func (t Trace) AttachedKeep(ctx context.Context, store eventstore.Reader, entries host.Entries) ([]bin.Identity, bool, error) {
	kept, found, err := attached[[]bin.Identity](ctx, t, store, entries)
	return kept, found && len(kept) > 0, err
}

func attached[T any](ctx context.Context, t Trace, store eventstore.Reader, entries host.Entries) (value T, found bool, _ error) {
	aead, hasKey, err := attachmentCipher(ctx, store)
	if !hasKey {
		return value, false, err
	}
	sealed, err := entries.Attachment(ctx, t.credential)
	if err != nil {
		return value, false, err
	}
	packed, forged := aead.Open(nil, nil, sealed, []byte(t.name()))
	data, damaged := io.ReadAll(io.LimitReader(flate.NewReaderDict(bytes.NewReader(packed), t.dictionary()), maxUnpacked))
	found = forged == nil && damaged == nil && op.Unmarshal(data, &value) == nil
	return value, found, nil
}
