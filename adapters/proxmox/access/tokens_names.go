package access

import (
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A TokenMode selects the credentials for destructive requests.
type TokenMode string

const (
	// ModeShared uses the configured API token for all requests. The tasks of two ops on a guest then can't be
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

// TokenPrefix returns the prefix that all token names for a nonce share.
func TokenPrefix(n op.Nonce) string { return n.TokenPrefix() }

// TokenName returns the name of an attempt's token. It has at most 52 characters, because it becomes part of a
// task's UPID, which the host uses as a file name.
func TokenName(n op.Nonce, attempt int) string {
	return TokenPrefix(n) + strconv.Itoa(attempt)
}

// AttemptNumber returns the attempt's number if the token's name begins with prefix.
func AttemptNumber(name, prefix string) (int, bool) {
	digits, ok := strings.CutPrefix(name, prefix)
	if !ok || !api.AttemptTokenForm.MatchString(name) {
		return 0, false
	}
	n, err := strconv.Atoi(digits)
	return n, err == nil
}

// Keys of the notes that writ stores in a token's comment, and parses later.
const (
	clockMark  = "node_clock="
	expiryMark = "document_expires="
)

// ClockNote formats a note with the node's time just before the token was created.
func ClockNote(t time.Time) string { return clockMark + t.UTC().Format(time.RFC3339) }

// ParseClockNote finds a ClockNote in a token's comment.
func ParseClockNote(comment string) (time.Time, bool) { return parseNote(comment, clockMark) }

// ExpiryNote formats a note with the expiry of the signed document.
func ExpiryNote(t time.Time) string { return expiryMark + t.UTC().Format(time.RFC3339) }

func parseExpiryNote(comment string) (time.Time, bool) { return parseNote(comment, expiryMark) }

func parseNote(comment, mark string) (time.Time, bool) {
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
// and it takes a shell on a node to repair that.
const (
	// UserConfigMax is the largest size in bytes at which the host still works.
	UserConfigMax = 1_048_552
	// UserConfigWarn is the size at which writ warns.
	UserConfigWarn = UserConfigMax / 2
	// UserConfigStop is the size at which writ stops launching. Running ops still need tokens, and others write
	// to the file too.
	UserConfigStop = UserConfigMax / 4 * 3
	// userConfigHardStop is the size above which writ doesn't even add a fence's token, so that it never fills the file.
	userConfigHardStop = UserConfigMax / 100 * 97
)
