package signedop_test

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestArmouredSignatureIsRefusedWithTheFix(t *testing.T) {
	const fix = "strip its BEGIN and END lines"
	alice, payload := sshSigner(t, "alice"), encode(t, order())
	blob, err := alice.Sign(pae(payload))
	if err != nil {
		t.Fatal(err)
	}
	armoured := pem.EncodeToMemory(&pem.Block{Type: "SSH SIGNATURE", Bytes: blob})
	raw, err := signedop.Assemble(payload, signedop.GivenSignature{KeyID: alice.Key().Fingerprint, Signature: armoured})
	if err != nil {
		t.Fatal(err)
	}

	_, outcomes := parse(t, raw).Verify(keysOf(alice))
	if got := outcomes[0]; got.Result != signedop.BadSignature || !strings.Contains(got.Why, fix) {
		t.Errorf("in base64: got %+v", got)
	}

	quoted, err := json.Marshal(string(armoured))
	if err != nil {
		t.Fatal(err)
	}
	pasted := strings.Replace(string(raw), `"`+base64.StdEncoding.EncodeToString(armoured)+`"`, string(quoted), 1)
	if _, err := signedop.Parse([]byte(pasted)); err == nil || !strings.Contains(err.Error(), fix) {
		t.Errorf("as text: got %v", err)
	}
}
