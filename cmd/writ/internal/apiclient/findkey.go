package apiclient

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
)

// FindKey names the user's key in ~/.ssh, unless the flags say how to sign. Several people may share root's home, so it takes the
// caller's key. If the service doesn't know the caller's name, it only takes the key of the one person who has any there.
//
// It returns an error if there are keys, and the service doesn't answer whose they are.
func (f *Flags) FindKey(cmd *cobra.Command, key *writfile.KeyFlags) error {
	if key.Given() || len(console.Given(cmd, "key", "agent-key", "attach", "pae")) > 0 {
		return nil
	}
	c, err := f.Open()
	if err != nil {
		return nil //nolint:nilerr // the flags' check asks for a key
	}

	var policy *httpapi.PolicySummary
	var unread error
	ownerOf := func(fingerprint string) string {
		if policy == nil { // only read if there is a key
			policy = new(httpapi.PolicySummary)
			*policy, unread = c.Policy(cmd.Context())
		}
		for _, k := range policy.Keys {
			if k.Fingerprint == fingerprint && k.Counts {
				return k.Person
			}
		}
		return ""
	}

	var owners []string
	key.Find(func(fingerprint string) bool {
		if owner := ownerOf(fingerprint); owner != "" && !slices.Contains(owners, owner) {
			owners = append(owners, owner)
		}
		return false
	})
	if isRefusal := errors.As(unread, new(*route.Problem)); unread != nil && !isRefusal {
		return unread
	}
	if len(owners) == 0 {
		return nil
	}

	session, err := c.Session(cmd.Context())
	person := session.Person
	if person == "" && len(owners) == 1 {
		person = owners[0]
	}
	if err == nil && person != "" {
		key.Find(func(fingerprint string) bool { return strings.EqualFold(ownerOf(fingerprint), person) })
	}
	return nil
}
