package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// endedTimeout limits the wait for the service, because listing tokens doesn't need it.
const endedTimeout = 5 * time.Second

// endedTokens names the tokens whose people were removed from the policy. After a restore, or at a standby, the file still has them.
func endedTokens(ctx context.Context, c *config.Config, tokens []config.TokenEntry, now time.Time) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, endedTimeout)
	defer cancel()
	if service, err := apiclient.Local(c); err == nil {
		if policy, err := service.Policy(ctx); err == nil {
			return policy.EndedTokens
		}
	}
	// Opening the ledger could lock out a service that is starting, so the policy's files must do.
	doc, file := config.PolicyOrNil(c.Policy.Path).Document(), files.Stat(c.Policy.Path)
	if file == nil || len(doc.People) == 0 {
		return nil
	}
	versions, _ := config.KeptPolicies(c.Policy.Path) // without them, no removal is known
	for _, t := range tokens {
		person := cmp.Or(t.Owner, t.Name)
		had := func(version string) bool { return config.PolicyOrNil(version).Document().HasPerson(person, now) }
		if !doc.HasPerson(person, now) && t.Created.Before(file.ModTime()) && slices.ContainsFunc(versions, had) {
			names = append(names, t.Name)
		}
	}
	return names
}
