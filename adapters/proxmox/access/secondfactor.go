package access

import (
	"context"
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
)

// challengePrefix begins a ticket that still needs a second factor. The user's factors follow as escaped JSON.
const challengePrefix = "PVE:!tfa!"

// A SecondFactorError is a login whose password was right, and that waits for a second factor.
type SecondFactorError struct {
	login     *Administrator
	user      string
	challenge string // the incomplete ticket
}

func (e *SecondFactorError) Error() string { return e.user + " " + ErrSecondFactor.Error() }

func (e *SecondFactorError) Unwrap() error { return ErrSecondFactor }

// has reports whether the user has a kind of second factor.
func (e *SecondFactorError) has(kind string) bool {
	escaped, _, _ := strings.Cut(strings.TrimPrefix(e.challenge, challengePrefix), ":")
	var factors map[string]any
	if err := json.Unmarshal([]byte(strings.ReplaceAll(escaped, "%3A", ":")), &factors); err != nil {
		return kind == "totp" // the usual one is worth a try
	}
	if unused, isList := factors[kind].([]any); isList { // of recovery keys
		return len(unused) > 0
	}
	return factors[kind] != nil && factors[kind] != false
}

// TakesCode reports whether the user has a second factor that can be typed. A security key needs a browser.
func (e *SecondFactorError) TakesCode() bool {
	return e.has("totp") || e.has("yubico") || e.has("recovery")
}

var recoveryKey = regexp.MustCompile(`^[0-9a-f]{4}(-[0-9a-f]{4}){3}$`)

// Answer completes the login with the code of an app, a Yubico OTP or a recovery key. After ErrWrongCode it can be called again.
func (e *SecondFactorError) Answer(ctx context.Context, typed string) (*Administrator, error) {
	code := strings.ToLower(strings.Join(strings.Fields(typed), "")) // apps show "123 456"
	kind := "totp"
	if recoveryKey.MatchString(code) {
		kind = "recovery"
	} else if e.has("yubico") && strings.Trim(code, "0123456789") != "" {
		kind = "yubico"
	}
	return e.login.logIn(ctx, e.user, url.Values{"tfa-challenge": {e.challenge}, "password": {kind + ":" + code}}, ErrWrongCode)
}
