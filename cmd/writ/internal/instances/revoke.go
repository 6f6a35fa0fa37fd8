package instances

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

// RevokeTokens removes the tokens with these names from the tokens file, and ends them at all other instances. It returns how
// many the file had, and a warning if the other instances can't be told.
func RevokeTokens(ctx context.Context, c *config.Config, now time.Time, names ...string) (found int, warnings []string, _ error) {
	removed, err := removeTokens(c, func(t config.TokenEntry) bool { return slices.Contains(names, t.Name) })
	if err != nil || len(removed) == 0 {
		return 0, nil, err
	}

	var revoked []op.CallerRevoked
	for _, t := range removed {
		revoked = append(revoked, op.CallerRevoked{Name: t.Name, Created: t.Created})
	}
	return len(removed), publish(ctx, c, c.TokensFile, revoked, now), nil
}

// WithdrawSecret ends a token's earlier secrets at all instances, after its entry has got a new one. old is the digest that the entry
// had. It returns a warning if the other instances can't be told. A later replacement can't make up for that, because the file
// no longer has the old digest.
func WithdrawSecret(ctx context.Context, c *config.Config, now time.Time, t config.TokenEntry, old op.Digest) (warnings []string) {
	replaced := op.CallerRevoked{Name: t.Name, Created: t.Created, OldSecret: secretID(old), NewSecret: secretID(t.SHA256)}
	switch {
	case c.Store.Remote():
	case old == op.Digest{}: // only another instance could have had a secret
		return nil
	default:
		return note(c, c.TokensFile, []op.CallerRevoked{replaced}, now)
	}

	if err := record(ctx, c, []op.CallerRevoked{replaced}, now); err != nil {
		return []string{fmt.Sprintf("the old secret has ended on this machine, but other instances still accept it: %v. "+
			"Another --replace here doesn't end it there. To finish, copy %s to each of them, and copy none of theirs back. "+
			"If the old secret has leaked, run writ token revoke %s once the database answers", err, c.TokensFile, t.Name)}
	}
	return nil
}

// RemoveClients is like RevokeTokens for the gateway's clients. It returns the credentials that it has removed.
func RemoveClients(
	ctx context.Context, c *config.Config, now time.Time, isRemoved func(config.GatewayClient) bool,
) (credentials, warnings []string, _ error) {
	removed, err := removeClients(c, isRemoved)
	if err != nil || len(removed) == 0 {
		return nil, nil, err
	}

	var revoked []op.CallerRevoked
	for _, g := range removed {
		revoked = append(revoked, op.CallerRevoked{Name: g.Name, Credential: g.Credential, Created: g.Created})
		credentials = append(credentials, g.Credential)
	}
	return credentials, publish(ctx, c, c.Serve.ProxmoxClientsFile, revoked, now), nil
}

// DropRevoked removes the entries that were revoked, and that this machine's files still have. Commands call it before they add
// a caller: a new secret or link would otherwise join the revoked entry of its name, and never work.
func DropRevoked(ctx context.Context, c *config.Config) error {
	var revoked Revocations
	_ = inDatabase(ctx, c, func(ctx context.Context, store eventstore.Store) (err error) { // adding a caller needs no database
		if revoked, err = revoked.Read(ctx, store); err != nil {
			return err
		}
		provenance, err := leader.ReadProvenance(ctx, store)
		revoked = revoked.WithTags(LostRevocations(provenance))
		return err
	})

	_, err := revoked.WithTags(NotedTags(c)).drop(c)
	return err
}

// LostRevocations returns the tags of the revocations that a ledger has lost in its restores.
func LostRevocations(p leader.Provenance) []string {
	return restore.RevokedCallers(slices.Collect(maps.Keys(p.Accepted)))
}

// RevokeAgain removes the callers from this machine's files that people have revoked since a copy of the ledger was made, and tells
// people about them. The service refuses them anyway, at every instance, once the copy is accepted.
func RevokeAgain(c *config.Config, since restore.Comparison) (warnings []string, _ error) {
	revoked := Revocations{}.WithTags(restore.RevokedCallers(since.Attempts))
	names, err := revoked.drop(c)
	if len(names) > 0 {
		warnings = append(warnings, "people revoked these callers after this copy was made, and they stay revoked: "+strings.Join(names, ", "))
	}
	if err != nil || c.TokensFile == "" || revoked.Count() == 0 {
		return warnings, err
	}

	file, err := config.ReadTokens(c.TokensFile)
	if err != nil {
		return warnings, err
	}
	for _, t := range file.Tokens {
		if revoked.hasSecret(t.Name, t.Created, t.SHA256) {
			warnings = append(warnings, fmt.Sprintf("people replaced the secret of %[1]s after this copy was made. The old one stays "+
				"revoked, and the new one is lost, so run writ token create %[1]s --replace", t.Name))
		}
	}
	return warnings, nil
}

// drop removes the revoked entries from this machine's files, and returns their names.
func (r Revocations) drop(c *config.Config) (names []string, _ error) {
	if r.Count() == 0 {
		return nil, nil
	}

	if c.TokensFile != "" {
		tokens, err := removeTokens(c, func(t config.TokenEntry) bool { return r.HasToken(t.Name, t.Created) })
		if err != nil {
			return nil, err
		}
		for _, t := range tokens {
			names = append(names, t.Name)
		}
	}

	clients, err := removeClients(c, r.hasClient)
	for _, client := range clients {
		names = append(names, client.Name)
	}
	return names, err
}

func removeTokens(c *config.Config, matches func(config.TokenEntry) bool) (removed []config.TokenEntry, _ error) {
	err := c.ChangeTokens(func(file *config.TokensFile) (err error) {
		removed, err = cut(&file.Tokens, matches)
		return err
	})
	if errors.Is(err, errNoMatch) {
		return nil, nil
	}
	return removed, err
}

func removeClients(c *config.Config, matches func(config.GatewayClient) bool) (removed []config.GatewayClient, _ error) {
	err := c.ChangeGatewayClients(func(file *config.GatewayClients) (err error) {
		removed, err = cut(&file.Clients, matches)
		return err
	})
	if errors.Is(err, errNoMatch) {
		return nil, nil
	}
	return removed, err
}

// errNoMatch leaves a file as it is.
var errNoMatch = errors.New("no such entry")

// cut removes the matching entries from a list, and returns them.
func cut[E any](list *[]E, matches func(E) bool) ([]E, error) {
	removed := slices.DeleteFunc(slices.Clone(*list), func(e E) bool { return !matches(e) })
	if len(removed) == 0 {
		return nil, errNoMatch
	}
	*list = slices.DeleteFunc(*list, matches)
	return removed, nil
}

// publish records revocations for the other instances. The local file has changed before, so that a revocation never waits for
// the database. If the command dies in between, the instances' digests differ, and the status says so.
//
// A failure is only a warning: there may be no other instance, and a script that repeats the command would find no entry.
func publish(ctx context.Context, c *config.Config, file string, all []op.CallerRevoked, now time.Time) (warnings []string) {
	if !c.Store.Remote() {
		return note(c, file, all, now)
	}
	if err := record(ctx, c, all, now); err != nil {
		return []string{fmt.Sprintf("the revocation is in force on this machine, but other instances don't have it yet: %v. "+
			"To finish, copy %s to each of them, or run this command there", err, file)}
	}
	return nil
}

// record appends revocations to a ledger in a database.
func record(ctx context.Context, c *config.Config, all []op.CallerRevoked, now time.Time) error {
	return inDatabase(ctx, c, func(ctx context.Context, store eventstore.Store) error {
		if err := appendAll(ctx, store, stamped(c, all, now)); err != nil {
			return err
		}
		return journal.ConfirmOpen(ctx, store)
	})
}

// stamped returns revocations with the place and time at which people have made them.
func stamped(c *config.Config, all []op.CallerRevoked, now time.Time) (events []op.CallerRevoked) {
	for _, e := range all {
		e.Created, e.Instance, e.At = e.Created.UTC(), c.Instance, now.UTC()
		events = append(events, e)
	}
	return events
}

func appendAll(ctx context.Context, store eventstore.Store, all []op.CallerRevoked) error {
	stream := journal.NewAppender(store, op.RevocationsStream)
	for _, e := range all {
		if _, err := stream.Append(ctx, e.Name, op.TypeCallerRevoked, func(uint64) ([]byte, error) { return op.Marshal(e) }); err != nil {
			return err
		}
	}
	return nil
}
