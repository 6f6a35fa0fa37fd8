package requests

import (
	"errors"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
)

// keyed returns the nonce of a request with an Idempotency-Key (draft-ietf-httpapi-idempotency-key-header), and the digest of
// its body. Both only depend on the call, so every instance finds the first request in the ledger, even after a restart. The
// nonce includes the caller's name, so keys of different callers can't collide.
func keyed(by route.Caller, key string, body any) (op.Nonce, op.Digest, *route.Problem) {
	wrong := func(err error) (op.Nonce, op.Digest, *route.Problem) {
		return "", op.Digest{}, route.InvalidField("header.Idempotency-Key", err)
	}

	// Many clients leave out the quotes.
	if inner, quoted := strings.CutPrefix(key, `"`); quoted {
		key = strings.TrimSuffix(inner, `"`)
	}
	isForbidden := func(r rune) bool {
		isVisible := r >= '!' && r <= '~'
		return !isVisible || r == '"' || r == '\\'
	}
	if key == "" || len(key) > 128 || strings.ContainsFunc(key, isForbidden) {
		return wrong(errors.New("must be 1 to 128 visible ASCII characters other than quotes and backslashes, enclosed in double quotes"))
	}

	said, err := json.Marshal(body)
	if err != nil {
		return wrong(err)
	}
	if err := (*jsontext.Value)(&said).Canonicalize(); err != nil { // another version may order members differently
		return wrong(err)
	}

	sum := op.DigestOf([]byte("writ-idempotency-key-v1\x00" + by.Name + "\x00" + key))
	return op.NonceOf(op.Claim(sum[:len(op.Claim{})])), op.DigestOf(said), nil
}
