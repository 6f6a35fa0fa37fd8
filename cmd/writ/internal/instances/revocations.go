package instances

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// An entry identifies a token, or one credential of a client.
type entry struct{ name, credential, created string }

// A secret identifies one secret of a token, without the digest that the tokens file has.
type secret struct {
	token entry
	id    op.Digest
}

// secretID returns the id of a secret with a digest; zero if there is no secret.
func secretID(digest op.Digest) op.Digest {
	if digest == (op.Digest{}) {
		return digest
	}
	return op.DigestOf([]byte("writ secret " + digest.String()))
}

// Revocations are the callers that people have revoked at any instance. A value is never changed. The zero value has read nothing.
type Revocations struct {
	entries  map[entry]bool
	replaced map[secret]bool
	newest   map[entry]op.Digest // the id of each token's last new secret
	next     eventstore.Revision
	tags     map[string]bool // of the revocations that the stream may lack
}

// WithTags returns the revocations with others that are only known by their op.CallerRevoked.Tag, as after a restore.
func (r Revocations) WithTags(tags []string) Revocations {
	r.tags = copyOf(r.tags)
	for _, tag := range tags {
		r.tags[tag] = true
	}
	return r
}

// Read returns the revocations with those that were recorded since. After an error, it returns as many as it could read.
func (r Revocations) Read(ctx context.Context, store eventstore.Reader) (Revocations, error) {
	newer := r
	for e, err := range store.ReadStream(ctx, op.RevocationsStream, r.next) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		if err != nil {
			return newer, fmt.Errorf("read the revoked tokens and clients: %w", err)
		}

		if newer.next == r.next {
			newer.entries, newer.replaced, newer.newest = copyOf(r.entries), copyOf(r.replaced), copyOf(r.newest)
		}
		newer.next = e.Revision + 1

		// The audit reports any other event, which must not hide later revocations.
		var revoked op.CallerRevoked
		if e.Type == op.TypeCallerRevoked && op.Unmarshal(e.Data, &revoked) == nil {
			newer.add(revoked)
		}
	}
	return newer, nil
}

// add changes the maps, so only call it on a copy.
func (r Revocations) add(e op.CallerRevoked) {
	caller := entry{e.Name, e.Credential, stamp(e.Created)}
	if e.NewSecret == (op.Digest{}) {
		r.entries[caller] = true
		return
	}

	for _, id := range []op.Digest{e.OldSecret, r.newest[caller]} {
		if id != (op.Digest{}) && id != e.NewSecret { // the same event may be on record twice
			r.replaced[secret{caller, id}] = true
		}
	}
	r.newest[caller] = e.NewSecret
}

// copyOf is maps.Clone, but never returns nil.
func copyOf[K comparable, V any](m map[K]V) map[K]V {
	copied := make(map[K]V, len(m))
	maps.Copy(copied, m)
	return copied
}

// Count returns how many entries and secrets have ended. It never falls.
func (r Revocations) Count() int { return len(r.entries) + len(r.replaced) + len(r.tags) }

// HasToken reports whether an entry of the tokens is revoked.
func (r Revocations) HasToken(name string, created time.Time) bool {
	return r.entries[entry{name: name, created: stamp(created)}] || r.tags[op.CallerRevoked{Name: name, Created: created}.Tag()]
}

// hasSecret reports whether a token's secret, given by its digest, was replaced.
func (r Revocations) hasSecret(name string, created time.Time, digest op.Digest) bool {
	id := secretID(digest)
	isTagged := id != (op.Digest{}) && r.tags[op.CallerRevoked{Name: name, Created: created, OldSecret: id}.Tag()]
	return isTagged || r.replaced[secret{entry{name: name, created: stamp(created)}, id}]
}

// ValidTokens returns the tokens that aren't revoked. A token with a replaced secret stays for its browsers and passkeys, with a digest
// that no known secret has.
func (r Revocations) ValidTokens(all []route.Token) []route.Token {
	valid := slices.DeleteFunc(slices.Clone(all), func(t route.Token) bool { return r.HasToken(t.Name, t.Created) })

	for i, t := range valid {
		if r.hasSecret(t.Name, t.Created, t.SHA256) {
			valid[i].SHA256[0] ^= 1 // not the digest of a fixed text, which would then be a secret
		}
	}
	return valid
}

// ValidClients returns the clients that aren't removed.
func (r Revocations) ValidClients(all *config.GatewayClients) *config.GatewayClients {
	return &config.GatewayClients{Clients: slices.DeleteFunc(slices.Clone(all.Clients), r.hasClient)}
}

func (r Revocations) hasClient(c config.GatewayClient) bool {
	tag := op.CallerRevoked{Name: c.Name, Credential: c.Credential, Created: c.Created}.Tag()
	return r.entries[entry{c.Name, c.Credential, stamp(c.Created)}] || r.tags[tag]
}
