// Package op models an operation, which is identified by its nonce and stored as a stream of events.
//
// The package defines the events (events.go), their order (machine.go), how a stream is folded into a state
// (fold.go), and how events are chained (chain.go). It does no I/O, and uses no clock and no random numbers, so every
// instance and every auditor folds the same stream into the same Op.
//
// The state machine is checked before every append and in every fold. So this program never writes an illegal
// stream, and reports a *CorruptStreamError when it reads one.
package op

import (
	"fmt"
	"strings"
)

// Limits for the length of a nonce in hex digits: 128 to 512 bits.
const (
	MinNonceDigits = 32
	MaxNonceDigits = 128
)

// A Nonce is an operation's identity, replay protection and idempotency key: 128 to 512 random bits in lower-case hex.
// It is never logged in full, because a party that knows the nonce of a pending writ may be able to submit it.
type Nonce string

// ParseNonce accepts only the canonical form.
func ParseNonce(s string) (Nonce, error) {
	switch {
	case len(s) < MinNonceDigits:
		return "", FieldErrorf("nonce", "got %d hex digits, want at least %d (128 random bits)", len(s), MinNonceDigits)
	case len(s) > MaxNonceDigits:
		return "", FieldErrorf("nonce", "got %d hex digits, want at most %d", len(s), MaxNonceDigits)
	case len(s)%2 != 0:
		return "", FieldErrorf("nonce", "got %d hex digits, want an even number", len(s))
	}

	for i := range len(s) {
		if !isHexDigit(s[i]) {
			return "", FieldErrorf("nonce", "byte %d is not a lower-case hex digit", i)
		}
	}
	return Nonce(s), nil
}

// NonceOf returns the nonce of 128 bits.
func NonceOf(random Claim) Nonce { return Nonce(hexText(random[:])) }

func isHexDigit(c byte) bool { return isDigit(c) || ('a' <= c && c <= 'f') }

// StreamPrefix is the prefix of all operations' streams.
const StreamPrefix = "op-"

// Stream returns the name of the operation's stream.
func (n Nonce) Stream() string { return StreamPrefix + string(n) }

// NonceOfStream returns the nonce of an operation's stream, and false for other streams.
func NonceOfStream(stream string) (Nonce, bool) {
	return NonceIn(stream, StreamPrefix)
}

// NonceIn returns what follows the prefix in a stream's name; false unless it is a nonce.
func NonceIn(stream, prefix string) (Nonce, bool) {
	s, ok := strings.CutPrefix(stream, prefix)
	if !ok {
		return "", false
	}

	n, err := ParseNonce(s)
	return n, err == nil
}

// Short returns the form for people and logs: enough to recognise a nonce, but too little to use it.
func (n Nonce) Short() string {
	if len(n) <= 8 {
		return string(n)
	}
	return string(n[:8]) + "…"
}

// String returns Short, so that a nonce is never printed in full by accident. Convert it with string(n) for the nonce
// itself.
func (n Nonce) String() string { return n.Short() }

// GoString returns Short, quoted.
func (n Nonce) GoString() string { return fmt.Sprintf("%q", n.Short()) }
