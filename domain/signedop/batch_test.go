package signedop_test

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// several returns unsigned writs for different guests.
func several(tb testing.TB, n int) [][]byte {
	tb.Helper()
	var writs [][]byte
	for i := range n {
		writs = append(writs, seal(tb, withDoc(order(), func(d *signedop.Document) {
			d.Nonce, d.Target.Guest = op.Nonce(fmt.Sprintf("%032x", i+1)), &op.Guest{Type: op.QEMU, VMID: 105 + i}
		})))
	}
	return writs
}

// batchText writes the payload of a batch without asking the package.
func batchText(digests ...op.Digest) string {
	var quoted []string
	for _, d := range digests {
		quoted = append(quoted, `"`+hex.EncodeToString(d[:])+`"`)
	}
	return `{"documents":[` + strings.Join(quoted, ",") + `],"version":1}`
}

// withBatch puts a batch beside the first signature of an envelope.
func withBatch(raw []byte, batch string) []byte {
	return bytes.Replace(raw, []byte(`{"keyid":`), []byte(`{"batch":"`+base64.StdEncoding.EncodeToString([]byte(batch))+`","keyid":`), 1)
}

func TestOneSignatureApprovesExactlyTheListedWrits(t *testing.T) {
	for name, s := range map[string]signedop.Signer{
		"raw": rawSigner(t, "alice"), "ssh": sshSigner(t, "bob"),
		"FIDO": docKind{namespace: signedop.BatchSSHNamespace}.inNamespace(newFIDO(t, "token", 0x01)),
	} {
		t.Run(name, func(t *testing.T) {
			writs := several(t, 4)
			signed, err := signedop.CosignBatch(writs[:3], s)
			if err != nil {
				t.Fatal(err)
			}
			var sigs []signedop.SignatureInfo
			for i, raw := range signed {
				u := parse(t, raw)
				if v, outcomes := u.Verify(keysOf(s)); v == nil || v.Digest() != parse(t, writs[i]).Digest() {
					t.Errorf("writ %d: got %v", i, outcomes)
				}
				if err := signedop.ReadBothWays(raw); err != nil {
					t.Error(err)
				}
				sigs = append(sigs, u.Signatures()...)
			}
			// The same signature on a document that is not in the list.
			given := signatureOf(t, signed[0])
			other, err := signedop.Assemble(encode(t, parse(t, writs[3]).UnverifiedDocument()), given)
			if err != nil {
				t.Fatal(err)
			}
			if v, outcomes := parse(t, other).Verify(keysOf(s)); v != nil || !strings.Contains(outcomes[0].Why, "doesn't list this one") {
				t.Errorf("a writ outside the list: got %v, %v", v, outcomes)
			}
			// The list and the signature must belong together, and the signature is not for the document itself.
			for name, bent := range map[string]signedop.GivenSignature{
				"another list": {KeyID: given.KeyID, Signature: given.Signature, Batch: []byte(batchText(parse(t, writs[3]).Digest()))},
				"no list":      {KeyID: given.KeyID, Signature: given.Signature},
			} {
				raw, err := signedop.Assemble(encode(t, parse(t, writs[3]).UnverifiedDocument()), bent)
				if err != nil {
					t.Fatal(err)
				}
				if v, _ := parse(t, raw).Verify(keysOf(s)); v != nil {
					t.Errorf("%s: verified", name)
				}
			}
			if !bytes.Equal(sigs[0].Batch, sigs[2].Batch) {
				t.Error("the writs hold different lists")
			}
		})
	}
}

// signatureOf returns the first signature of a writ.
func signatureOf(t *testing.T, raw []byte) signedop.GivenSignature {
	t.Helper()
	_, after, _ := strings.Cut(string(raw), `"sig":"`)
	text, _, _ := strings.Cut(after, `"`)
	sig, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	info := parse(t, raw).Signatures()[0]
	return signedop.GivenSignature{KeyID: info.KeyID, Signature: sig, Batch: info.Batch}
}

func TestBatchLimits(t *testing.T) {
	slowtest.OnlyInCI(t)
	alice := rawSigner(t, "alice")
	full := several(t, signedop.MaxBatch+1)
	signed := full[:signedop.MaxBatch]
	if _, err := signedop.CosignBatch(full, alice); err == nil || !strings.Contains(err.Error(), "101 documents") {
		t.Errorf("101 writs: got %v", err)
	}
	for i, name := range []string{"a", "b", "c", "d", "e", "f"} {
		var err error
		if signed, err = signedop.CosignBatch(signed, sshSigner(t, name)); err != nil {
			t.Fatalf("signature %d on 100 writs: %v", i+1, err)
		}
	}
	for name, writs := range map[string][][]byte{
		"none": nil, "one twice": {full[0], full[0]}, "a resolution": {full[0], sealResolution(t, settlement())},
		"one that this key has signed": {full[1], seal(t, order(), alice)},
	} {
		if _, err := signedop.CosignBatch(writs, alice); err == nil {
			t.Errorf("%s: signed", name)
		}
	}
}

func TestMalformedBatches(t *testing.T) {
	digests := []op.Digest{op.DigestOf([]byte("a")), op.DigestOf(encode(t, order()))}
	slices.SortFunc(digests, func(x, y op.Digest) int { return bytes.Compare(x[:], y[:]) })
	many := make([]op.Digest, signedop.MaxBatch+1)
	for i := range many {
		many[i][0], many[i][31] = byte(i), 1
	}
	good := batchText(digests...)
	signed := seal(t, order(), rawSigner(t, "alice"))
	if _, err := signedop.Parse(withBatch(signed, good)); err != nil {
		t.Fatalf("a good batch: %v", err)
	}
	for name, text := range map[string]string{
		"empty":               "",
		"no documents":        batchText(),
		"101 documents":       batchText(many...),
		"in descending order": batchText(digests[1], digests[0]),
		"a document twice":    batchText(digests[0], digests[0]),
		"upper case":          strings.Replace(good, digests[0].String(), strings.ToUpper(digests[0].String()), 1),
		"another version":     strings.Replace(good, `"version":1`, `"version":2`, 1),
		"an unknown member":   strings.Replace(good, `{`, `{"a":1,`, 1),
		"a space":             good + " ",
	} {
		raw := withBatch(signed, text)
		if err := signedop.ReadBothWays(raw); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		_, err := signedop.Parse(raw)
		if bad, ok := errors.AsType[*signedop.MalformedError](err); !ok || bad.Field != "signatures[0].batch" {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if _, err := signedop.ParseResolution(withBatch(sealResolution(t, settlement(), rawSigner(t, "alice")), good)); err == nil {
		t.Error("a resolution was signed in a batch")
	}
}

// Anyone can check with stock tools which documents were approved.
func TestSSHKeygenAndSha256sumCheckBatches(t *testing.T) {
	bob := sshSigner(t, "bob")
	writs := several(t, 3)
	signed, err := signedop.CosignBatch(writs[:2], bob)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	given := signatureOf(t, signed[1])
	parsed, err := sshsig.ParseSignature(given.Signature)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, dir, "batch.json", given.Batch)
	writeFile(t, dir, "batch.sig", sshsig.Armor(parsed))
	writeFile(t, dir, "allowed", append([]byte("bob "), ssh.MarshalAuthorizedKey(bob.Key().Public)...))
	for i, raw := range writs {
		writeFile(t, dir, fmt.Sprintf("%d.json", i), encode(t, parse(t, raw).UnverifiedDocument()))
	}
	if out, err := sshKeygen(t, dir, paeOf(signedop.BatchPayloadType, given.Batch), "-Y", "verify",
		"-f", "allowed", "-I", "bob", "-n", signedop.BatchSSHNamespace, "-s", "batch.sig"); err != nil {
		t.Errorf("verify: %v\n%s", err, out)
	}
	if out, err := sshKeygen(t, dir, paeOf(signedop.BatchPayloadType, append(given.Batch, ' ')), "-Y", "verify",
		"-f", "allowed", "-I", "bob", "-n", signedop.BatchSSHNamespace, "-s", "batch.sig"); err == nil {
		t.Errorf("another list was accepted: %s", out)
	}
	slowtest.Program(t, "sha256sum")
	for i, listed := range []bool{true, true, false} {
		sum := exec.CommandContext(t.Context(), "sh", "-c", fmt.Sprintf(`grep -q "$(sha256sum < %d.json | cut -c 1-64)" batch.json`, i))
		sum.Dir = dir
		if err := sum.Run(); (err == nil) != listed {
			t.Errorf("document %d: %v, want it listed: %t", i, err, listed)
		}
	}
}

func TestAttachBatch(t *testing.T) {
	bob := sshSigner(t, "bob")
	writs := several(t, 2)
	batch, err := signedop.BatchOf(writs[1], writs[0])
	if err != nil {
		t.Fatal(err)
	}
	pae, err := batch.PAE()
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := sshsig.ParseSignature(must(t, bob, pae))
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signedop.AttachBatch(writs, bob.Key(), sshsig.Armor(parsed))
	if err != nil {
		t.Fatal(err)
	}
	for _, raw := range signed {
		if v, outcomes := parse(t, raw).Verify(keysOf(bob)); v == nil {
			t.Errorf("got %v", outcomes)
		}
	}
	if _, err := signedop.AttachBatch(writs[:1], bob.Key(), sshsig.Armor(parsed)); err == nil {
		t.Error("a signature for two writs was attached to one")
	}
}

func TestDocumentsThatFollowAnother(t *testing.T) {
	stop := op.Nonce(strings.Repeat("ab", 16))
	for name, tt := range map[string]struct {
		after op.Nonce
		class op.Class
		ok    bool
	}{
		"a destroy after a shutdown": {stop, op.GuestDestroy, true}, "itself": {testNonce, op.GuestDestroy, false},
		"no nonce": {"x", op.GuestDestroy, false}, "a shutdown": {stop, op.GuestShutdown, false},
	} {
		d := withDoc(order(), func(d *signedop.Document) { d.After, d.Class = tt.after, tt.class })
		if tt.class != op.GuestDestroy {
			d.Params = op.Params{}
		}
		_, err := d.Encode()
		if bad, ok := errors.AsType[*signedop.MalformedError](err); (err == nil) != tt.ok || (!tt.ok && (!ok || bad.Field != "after")) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
