package cluster

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	refusedNoTicket = "No ticket"
	refusedAuth     = "Authentication failed!"
	refusedCSRF     = "Permission denied - invalid csrf token"
)

// authenticate checks a request's credentials against user.cfg and the clock of node n. A ticket takes
// precedence over a token. Only the first node checks the CSRF token.
// (pve-http-server: AnyEvent.pm#authenticate_and_handle_request)
func (s *Service) authenticate(n *Node, req *Request, csrf bool) (auth, refusal string) {
	if ticket := ticketOf(req.Header); ticket != "" {
		userid, ok := s.VerifyTicket(n, ticket)
		if !ok {
			return "", refusedAuth
		}
		needsCSRF := csrf && req.Method != http.MethodGet && !IsUpload(req.Method, req.Path)
		if needsCSRF && !s.verifyCSRF(n, userid, req.Header.Get("CSRFPreventionToken")) {
			return "", refusedCSRF
		}
		return userid, ""
	}

	text, ok := tokenText(req.Header)
	if !ok {
		return "", refusedNoTicket
	}
	id, secret, ok := strings.Cut(text, "=")
	t := n.Users().Token(id)
	if !ok || t == nil || subtle.ConstantTimeCompare([]byte(t.Secret), []byte(secret)) != 1 {
		return "", refusedAuth
	}

	userid, _ := SplitToken(id)
	now := n.Now().Unix()
	expired := t.Expire != 0 && now > t.Expire
	if expired || !n.Users().Users[userid].Active(now) {
		return "", refusedAuth
	}
	return id, ""
}

const (
	ticketName = "PVEAuthCookie"
	tokenName  = "PVEAPIToken"
)

// extract finds a value in a header and decodes it.
// (pve-http-server: AnyEvent.pm#extract_auth_value)
func extract(key string, h http.Header, name string) string {
	text := " " + strings.Join(h.Values(name), ", ")
	for {
		before, after, _ := strings.Cut(text, key)
		if after == "" {
			return ""
		}
		if beginsWord := strings.TrimRight(before, " \t\n\f\r") != before; beginsWord && (after[0] == '=' || after[0] == ' ') {
			value, _, _ := strings.Cut(after[1:], ";")
			return unescape(value)
		}
		text = after
	}
}

func tokenText(h http.Header) (string, bool) {
	text := extract(tokenName, h, "Authorization")
	return text, text != ""
}

// ticketOf returns the ticket in the cookie or in the Authorization header.
func ticketOf(h http.Header) string {
	return cmp.Or(extract(ticketName, h, "Cookie"), extract(ticketName, h, "Authorization"))
}

// claimed returns the unverified id of the caller.
func claimed(h http.Header) string {
	if t := ticketOf(h); t != "" {
		parts := strings.SplitN(t, ":", 3)
		if len(parts) == 3 {
			return parts[1]
		}
		return ""
	}
	text, _ := tokenText(h)
	id, _, _ := strings.Cut(text, "=")
	return id
}

// NewTicket logs a user in and returns the value of the cookie and the CSRF token.
func (s *Service) NewTicket(n *Node, userid string) (ticket, csrf string) {
	at := fmt.Sprintf("%08X", n.Now().Unix())
	body := "PVE:" + userid + ":" + at
	return body + "::" + s.sign(body), at + ":" + s.sign("csrf:"+at+":"+userid)
}

func (s *Service) sign(text string) string {
	h := hmac.New(sha256.New, s.ticket)
	h.Write([]byte(text))
	return base64.RawStdEncoding.EncodeToString(h.Sum(nil))
}

// VerifyTicket returns the user of a ticket that the node accepts.
func (s *Service) VerifyTicket(n *Node, ticket string) (userid string, ok bool) {
	body, sig, found := strings.Cut(ticket, "::")
	parts := strings.Split(body, ":")
	wellFormed := found && len(parts) == 3 && parts[0] == "PVE"
	if !wellFormed || !hmac.Equal([]byte(sig), []byte(s.sign(body))) {
		return "", false
	}
	if !fresh(n, parts[2]) || !n.Users().Users[parts[1]].Active(n.Now().Unix()) {
		return "", false
	}
	return parts[1], true
}

func (s *Service) verifyCSRF(n *Node, userid, csrf string) bool {
	at, sig, found := strings.Cut(csrf, ":")
	return found && fresh(n, at) && hmac.Equal([]byte(sig), []byte(s.sign("csrf:"+at+":"+userid)))
}

// fresh allows five minutes of clock difference into the future.
func fresh(n *Node, hexTime string) bool {
	t, err := strconv.ParseInt(hexTime, 16, 64)
	age := n.Now().Sub(time.Unix(t, 0))
	return err == nil && age < ticketLife && age > -5*time.Minute
}

// Grant holds the caller's rights and the request for a permission check.
type Grant struct {
	Rights

	Vars map[string]string
	Raw  map[string]Value
}

// OnGuest requires all of these privileges on the guest in the path.
func OnGuest(privs ...string) func(*Grant) string {
	return func(g *Grant) string { return g.All("/vms/"+g.Vars["vmid"], privs...) }
}

// OnNode requires them on the node in the path.
func OnNode(privs ...string) func(*Grant) string {
	return func(g *Grant) string { return g.All("/nodes/"+g.Vars["node"], privs...) }
}

// OnRoot requires them on /.
func OnRoot(privs ...string) func(*Grant) string {
	return func(g *Grant) string { return g.All("/", privs...) }
}

// Rights returns the caller's rights as the executing node sees them.
func (c *Call) Rights() *Grant {
	return &Grant{Rights: Rights{Config: c.Node.Users(), ID: c.Auth}, Vars: c.vars, Raw: c.raw}
}

// Can reports whether the caller has a privilege on a path.
func (c *Call) Can(path, priv string) bool { return c.Rights().All(path, priv) == "" }

// Timings that Proxmox VE has built in.
const (
	refusalDelay = 3 * time.Second // of a 401
	ticketLife   = 2 * time.Hour
)
