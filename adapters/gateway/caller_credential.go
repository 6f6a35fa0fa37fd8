package gateway

import (
	"net/http"
	"net/url"
	"regexp"
)

// A credential is the ticket or API token in a request. Requests to the host contain only what was parsed
// here, so the host can't authenticate the sender by a different credential.
type credential struct {
	AuthID string // user@realm, or user@realm!token

	ticket, csrf string // of a signed-in user
	secret       string // of an API token
}

// The host finds credentials with these expressions (pve-http-server
// APIServer/AnyEvent.pm#extract_auth_value).
var (
	ticketPart = regexp.MustCompile(`(?:^|\s)PVEAuthCookie[= ]([^;]*)`)
	tokenPart  = regexp.MustCompile(`(?:^|\s)PVEAPIToken[= ]([^;]*)`)
)

var (
	ticketForm = regexp.MustCompile(`^PVE:([^\s:/!]+@[A-Za-z][A-Za-z0-9.\-_]+):[0-9A-F]{8}::[!-~]+$`)
	tokenForm  = regexp.MustCompile(`^([^\s:/!;%=]+@[A-Za-z][A-Za-z0-9.\-_]+![A-Za-z][A-Za-z0-9.\-_]+)=([!-~]+)$`)
)

var severalCredentials = &Refusal{Status: http.StatusBadRequest, Text: "the request has several credentials: send one"}

// readCredential returns the credential that the host would use: a ticket before a token, and a cookie before the
// Authorization header. Without one, the error has the host's text.
func readCredential(h http.Header) (credential, error) {
	for _, name := range []string{"Cookie", "Authorization"} {
		text, err := singleMatch(ticketPart, h.Values(name))
		if err != nil {
			return credential{}, err
		}
		if text == "" {
			continue
		}
		m := ticketForm.FindStringSubmatch(text)
		if m == nil {
			return credential{}, notAccepted
		}
		return credential{AuthID: m[1], ticket: text, csrf: h.Get("CSRFPreventionToken")}, nil
	}

	text, err := singleMatch(tokenPart, h.Values("Authorization"))
	switch {
	case err != nil:
		return credential{}, err
	case text == "":
		return credential{}, noTicket
	}

	m := tokenForm.FindStringSubmatch(text)
	if m == nil {
		return credential{}, notAccepted
	}
	return credential{AuthID: m[1], secret: m[2]}, nil
}

// singleMatch returns the unescaped match in a header, or "". More than one is an error, because the host might
// choose another one than the gateway.
func singleMatch(form *regexp.Regexp, lines []string) (string, error) {
	var found []string
	for _, line := range lines {
		for _, m := range form.FindAllStringSubmatch(line, -1) {
			found = append(found, m[1])
		}
	}
	switch len(found) {
	case 0:
		return "", nil
	case 1:
	default:
		return "", severalCredentials
	}
	if plain, err := url.PathUnescape(found[0]); err == nil {
		return plain, nil
	}
	return found[0], nil
}

// put sets the credential in the header of a new request.
func (c credential) put(h http.Header) {
	h.Del("Authorization")
	if c.ticket == "" {
		h.Set("Authorization", "PVEAPIToken="+c.AuthID+"="+c.secret)
		return
	}
	h.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(c.ticket))
	if c.csrf != "" {
		h.Set("CSRFPreventionToken", c.csrf)
	}
}
