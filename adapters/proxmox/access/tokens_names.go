package access

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// TokenMode is which credentials destructive requests use.
type TokenMode string

const (
	// ModeShared uses the configured API token for all of them. Then tasks of two ops on a guest can't be
	// distinguished reliably, and only the guest's protection stops a late request.
	ModeShared TokenMode = "shared"
	// ModeAttempt uses an API token for each attempt and revokes it afterwards.
	ModeAttempt TokenMode = "attempt"
)

// Mode returns ModeShared for a nil ServiceUser and ModeAttempt otherwise.
func (s *ServiceUser) Mode() TokenMode {
	if s == nil {
		return ModeShared
	}
	return ModeAttempt
}

// An attempt's token name depends only on nonce and number. So all copies of a ledger, even old ones, use the same name, and
// the host lets only one of them make the token. The names of a nonce share a prefix, 160 bits of a SHA-256, which doesn't
// reveal the nonce.
const (
	tokenTag  = "writ-attempt-token-v1\x00"
	stemBytes = 20
)

// TokenPrefix returns the beginning of all token names of a nonce.
func TokenPrefix(n op.Nonce) string {
	sum := sha256.Sum256([]byte(tokenTag + string(n)))
	return "w-" + hex.EncodeToString(sum[:stemBytes]) + "-"
}

// TokenName returns the name of an attempt's token. It has at most 52 characters, as a task's UPID contains it and is a
// file name.
func TokenName(n op.Nonce, attempt int) string {
	return TokenPrefix(n) + strconv.Itoa(attempt)
}

// AttemptNumber returns the attempt's number if the token's name begins with this stem.
func AttemptNumber(name, stem string) (int, bool) {
	digits, ok := strings.CutPrefix(name, stem)
	if !ok || !api.AttemptTokenForm.MatchString(name) {
		return 0, false
	}
	n, err := strconv.Atoi(digits)
	return n, err == nil
}

// Notes in a token's comment that are read again.
const (
	clockMark  = "node_clock="
	expiryMark = "document_expires="
)

// ClockNote returns the note of the node's clock before the token was made.
func ClockNote(t time.Time) string { return clockMark + t.UTC().Format(time.RFC3339) }

// ClockIn reads a ClockNote.
func ClockIn(comment string) (time.Time, bool) { return noteIn(comment, clockMark) }

// ExpiryNote returns the note of when the signed document expires.
func ExpiryNote(t time.Time) string { return expiryMark + t.UTC().Format(time.RFC3339) }

func expiryIn(comment string) (time.Time, bool) { return noteIn(comment, expiryMark) }

func noteIn(comment, mark string) (time.Time, bool) {
	for word := range strings.FieldsSeq(comment) {
		if text, ok := strings.CutPrefix(word, mark); ok {
			t, err := time.Parse(time.RFC3339, text)
			return t, err == nil
		}
	}
	return time.Time{}, false
}

// The host keeps users, groups, tokens, roles, pools and rights in one file, /etc/pve/user.cfg, and reads it for each
// request. If the file gets nearly as long as the cluster's file system allows, every request fails, even root@pam's,
// and only a shell on a node helps.
const (
	// UserConfigMax is the largest length in bytes with which the host works.
	UserConfigMax = 1_048_552
	// UserConfigWarn is the length for a warning.
	UserConfigWarn = UserConfigMax / 2
	// UserConfigStop is the length from which nothing may be launched. Current ops still need tokens, and others write
	// to the file too.
	UserConfigStop = UserConfigMax / 4 * 3
	// userConfigBrink is the length from which not even a fence's token is added, so that we never fill the file.
	userConfigBrink = UserConfigMax / 100 * 97
)
