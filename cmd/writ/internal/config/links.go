package config

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

// secretPrefix lets people and secret scanners recognize secrets.
const secretPrefix = "writ_"

// NewSecret returns 256 random bits. rand.Read never fails.
func NewSecret() string {
	var bits [32]byte
	_, _ = rand.Read(bits[:])
	return secretPrefix + base64.RawURLEncoding.EncodeToString(bits[:])
}

// personScopes are the default scopes of people who sign in to the web page. They exclude copies of
// the ledger, which contain complete writs.
func personScopes() []route.Scope {
	return []route.Scope{route.ScopeRead, route.ScopeSubmit, route.ScopeRequest, route.ScopeResolve, route.ScopeVoid}
}

// AddToken adds a token for a caller. save runs before the service can accept it.
func (c *Config) AddToken(entry TokenEntry, save func() error) error {
	return c.ChangeTokens(func(file *TokensFile) error {
		i := slices.IndexFunc(file.Tokens, func(t TokenEntry) bool { return t.Name == entry.Name })
		switch {
		case i < 0:
			file.Tokens = append(file.Tokens, entry)
		case file.Tokens[i].SHA256 != (op.Digest{}):
			return fmt.Errorf("there is a token of %s: add --replace to give it a new secret, or choose another name", entry.Name)
		default: // a person who has only signed in to the web page
			if err := file.Tokens[i].fits(entry); err != nil {
				return err
			}
			file.Tokens[i].SHA256 = entry.SHA256
		}
		return nil
	}, save)
}

// ReplaceToken gives a caller the secret and expiry of an entry, and its scopes if it has any. It returns the caller's entry, and
// the digest of its old secret. The time of creation and the links stay, because they decide which passkeys and browsers can sign in.
// save runs before the service can accept the secret.
func (c *Config) ReplaceToken(with TokenEntry, save func() error) (entry TokenEntry, old op.Digest, err error) {
	err = c.ChangeTokens(func(file *TokensFile) error {
		i := slices.IndexFunc(file.Tokens, func(t TokenEntry) bool { return t.Name == with.Name })
		if i < 0 {
			return fmt.Errorf("--replace: no token of %s is in %s: see writ token ls, or leave --replace out", with.Name, c.TokensFile)
		}

		t := &file.Tokens[i]
		if with.Owner != "" && !strings.EqualFold(with.Owner, t.Owner) {
			return fmt.Errorf("--owner: %s has the owner %q, which a new secret doesn't change: leave it out, or revoke the token first",
				t.Name, t.Owner)
		}
		old = t.SHA256
		t.SHA256, t.Expires = with.SHA256, with.Expires
		if len(with.Scopes) > 0 {
			t.Scopes = with.Scopes
		}
		entry = *t
		return nil
	}, save)
	return entry, old, err
}

// AddLink creates a sign-in link for the web page and returns the caller's entry. A new caller gets
// the scopes and owner in as, or those of a person who approves. save runs before the service can
// accept the link.
func (c *Config) AddLink(page string, as TokenEntry, save func(link string) error) (entry TokenEntry, err error) {
	secret := NewSecret()
	link := LinkEntry{SHA256: op.DigestOf([]byte(secret)), Created: as.Created}
	err = c.ChangeTokens(func(file *TokensFile) error {
		i := slices.IndexFunc(file.Tokens, func(t TokenEntry) bool { return t.Name == as.Name })
		if i < 0 {
			if len(as.Scopes) == 0 {
				as.Scopes = personScopes()
			}
			if as.Owner == "" {
				as.Owner = as.Name // so that they can't approve their own requests
			}
			i = len(file.Tokens)
			file.Tokens = append(file.Tokens, as)
		} else if err := file.Tokens[i].fits(as); err != nil {
			return err
		}

		t := &file.Tokens[i]
		// Sessions of older links have ended.
		t.Links = slices.DeleteFunc(t.Links, func(l LinkEntry) bool {
			return link.Created.Sub(l.Created) > route.LinkLifetime+signin.Lifetime
		})
		t.Links = append(t.Links, link)
		entry = *t
		return nil
	}, func() error {
		// Browsers don't send what follows #. So the secret appears in no log, and link previews in chats don't
		// use the link up.
		return save(page + "/#/sign-in/" + secret)
	})
	return entry, err
}

// fits returns an error if the existing entry differs from what is asked for.
func (t TokenEntry) fits(asked TokenEntry) error {
	var wrong string
	switch {
	case !t.Expires.IsZero() && !asked.Created.Before(t.Expires):
		wrong = "expired at " + t.Expires.UTC().Format(time.RFC3339)
	case len(asked.Scopes) > 0 && !sameScopes(t.Scopes, asked.Scopes):
		wrong = fmt.Sprintf("has the scopes %v", t.Scopes)
	case asked.Owner != "" && !strings.EqualFold(asked.Owner, t.Owner):
		wrong = fmt.Sprintf("has the owner %q", t.Owner)
	case !asked.Expires.IsZero() && !asked.Expires.Equal(t.Expires):
		wrong = "has another expiry time"
	default:
		return nil
	}
	return fmt.Errorf("%[1]s is known already, and %[2]s: "+
		"leave out the flags that differ, or choose another name. To change its scopes or expiry, run writ token create %[1]s --replace. "+
		"writ token revoke %[1]s also signs out every browser, and its passkeys can't sign in again", t.Name, wrong)
}

func sameScopes(a, b []route.Scope) bool {
	a, b = slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))
	return slices.Equal(slices.Compact(a), slices.Compact(b))
}
