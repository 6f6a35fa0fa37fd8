package op

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
)

// An attempt's token name depends only on its nonce and number. So all copies of a ledger, even old ones, use the same name, and
// the host lets only one of them create the token. All names for one nonce share a prefix: 160 bits of a SHA-256, which don't
// reveal the nonce.
const (
	tokenTag         = "writ-attempt-token-v1\x00"
	tokenPrefixBytes = 20
)

// TokenPrefix returns the prefix that the token names of all attempts under the nonce share.
func (n Nonce) TokenPrefix() string {
	sum := sha256.Sum256([]byte(tokenTag + string(n)))
	return "w-" + hex.EncodeToString(sum[:tokenPrefixBytes]) + "-"
}

var attemptCredential = regexp.MustCompile(`!(w-[0-9a-f]{40}-)[1-9][0-9]*$`)

// TokenPrefixIn returns the [Nonce.TokenPrefix] in a credential of the form user!token. It is empty unless the token is an attempt's.
func TokenPrefixIn(credential string) string {
	if m := attemptCredential.FindStringSubmatch(credential); m != nil {
		return m[1]
	}
	return ""
}
