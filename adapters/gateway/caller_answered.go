package gateway

import (
	"net/http"
	"strings"
)

// Answered returns the sender of a read that the host has answered, and thus authenticated. It sends nothing.
func (c *Callers) Answered(r *http.Request) (Caller, error) {
	who, err := c.credentialOf(r.Header)
	if err != nil {
		return Caller{}, err
	}
	c.rememberReader(who)
	return Caller{Client: c.NameOf(who.AuthID), AuthID: who.AuthID}, nil
}

// NameOf returns the name of the client that uses a credential, or authID if the credential has no name.
func (c *Callers) NameOf(authID string) string { return c.clients().Names().Of(authID) }

// claimedUser returns the user that a request's credential names, without checking it; "" if it names none.
func claimedUser(r *http.Request) string {
	who, _ := readCredential(r.Header) // empty after an error
	user, _, _ := strings.Cut(who.AuthID, "!")
	return user
}
