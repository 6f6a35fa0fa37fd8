package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Credential is an API token or the ticket of a login. nil is none, for the login itself. Use it only by pointer, as
// package fmt ignores the Format method of unexported fields.
type Credential struct {
	ID           string // full name of the token, or of the ticket's user
	Secret       Secret // of the token
	ticket, csrf Secret
}

// Format implements fmt.Formatter, for every verb.
func (*Credential) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, Redacted) }

// setOn sets the credential on a request and removes all others.
func (c *Credential) setOn(h http.Header) {
	for _, name := range []string{"Authorization", "Cookie", "CSRFPreventionToken"} {
		h.Del(name)
	}
	switch {
	case c == nil:
	case c.ticket != "":
		h.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(string(c.ticket)))
		h.Set("CSRFPreventionToken", string(c.csrf))
	default:
		h.Set("Authorization", "PVEAPIToken="+c.ID+"="+string(c.Secret))
	}
}

// RootUser is the only user who may wipe disks, and only without a token.
const RootUser = "root@pam"

// isTicketOf reports whether the credential is a ticket of the given user.
func (c *Credential) isTicketOf(user string) bool { return c != nil && c.ticket != "" && c.ID == user }

// LogIn logs a user in.
func (c *Client) LogIn(ctx context.Context, at Endpoint, user string, password Secret) (*Credential, error) {
	// In the body, as the host logs paths with their queries.
	form := url.Values{"username": {user}, "password": {string(password)}}
	body, err := c.Send(ctx, at, Mutation{
		Kind: LogIn, Scope: Scope{User: user}, Body: form,
		Request: op.Request{Method: http.MethodPost, Path: ticketPath},
	}, nil, c.PollTimeout)
	if err != nil {
		return nil, err
	}

	var answer struct {
		Username string `json:"username"`
		Ticket   string `json:"ticket"`
		CSRF     string `json:"CSRFPreventionToken"`
		NeedTFA  *Flag  `json:"NeedTFA"`
	}
	r, err := ParseReply(body)
	if err == nil {
		err = r.Decode(&answer)
	}
	needsTFA := answer.NeedTFA != nil && bool(*answer.NeedTFA)
	switch {
	case err != nil:
		// The answer may have a ticket in it, which a decoding error would quote.
		return nil, errors.New("the answer is not a login response")
	case needsTFA || strings.HasPrefix(answer.Ticket, "PVE:!tfa!"):
		return nil, errors.New("the user has a second factor, which a service can't give: use a user without one")
	case answer.Username != user || answer.Ticket == "" || answer.CSRF == "":
		return nil, errors.New("the answer holds no ticket of this user")
	}
	return &Credential{ID: user, ticket: Secret(answer.Ticket), csrf: Secret(answer.CSRF)}, nil
}

// Secret is a password or the secret of an API token. It is always printed, logged and encoded as [redacted].
type Secret string

const Redacted = "[redacted]"

// Format implements fmt.Formatter, for every verb.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, Redacted) }

// String returns [redacted].
func (Secret) String() string { return Redacted }

// LogValue implements slog.LogValuer.
func (Secret) LogValue() slog.Value { return slog.StringValue(Redacted) }

// MarshalText keeps the secret out of encodings too.
func (Secret) MarshalText() ([]byte, error) { return []byte(Redacted), nil }

// ValidSecret reports whether a token's secret can be sent in a header.
func ValidSecret(s string) bool {
	isForbidden := func(r rune) bool {
		isVisibleASCII := r > ' ' && r < 0x7f
		return !isVisibleASCII || r == ';' || r == '%'
	}
	return s != "" && !strings.ContainsFunc(s, isForbidden)
}
