package gateway

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"slices"

	"github.com/writ-pve/writ/domain/client"
)

// A Client is a named credential. Several may have the same name.
type Client struct {
	Name   string
	AuthID string // user@realm, or user@realm!token
	// Own is set for an API token that only the gateway accepts.
	Own *OwnSecret
}

// An OwnSecret maps a secret that only the gateway accepts to the host's.
type OwnSecret struct {
	SHA256 [sha256.Size]byte // of the client's secret
	Behind string            // the host's secret
}

// Clients are the named credentials.
type Clients []Client

// Names returns the lookup by which the gateway names its callers. The first entry of a credential counts.
func (all Clients) Names() client.Names {
	names := make(client.Names, len(all))
	for _, c := range slices.Backward(all) {
		names[c.AuthID] = c.Name
	}
	return names
}

// hostCredential returns the credential to use on the host. It differs from who only in a secret that the host
// doesn't know.
func (all Clients) hostCredential(who credential) credential {
	if who.secret == "" {
		return who
	}
	shown := sha256.Sum256([]byte(who.secret))
	for _, c := range all {
		if c.Own != nil && c.AuthID == who.AuthID && subtle.ConstantTimeCompare(c.Own.SHA256[:], shown[:]) == 1 {
			who.secret = c.Own.Behind
			return who
		}
	}
	return who
}

// Behind replaces a credential that only the gateway accepts with the host's.
func (c *Callers) Behind(h http.Header) {
	who, err := readCredential(h)
	if err != nil {
		return // the host rejects it
	}
	if taken := c.clients().hostCredential(who); taken != who {
		h.Set("Authorization", "PVEAPIToken="+taken.AuthID+"="+taken.secret)
	}
}
