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

// Revocations are the callers that people have revoked at any instance. A value is never changed. The zero value has read nothing.
type Revocations struct {
	entries map[entry]bool
	next    eventstore.Revision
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
			newer.entries = make(map[entry]bool)
			maps.Copy(newer.entries, r.entries)
		}
		newer.next = e.Revision + 1

		// The audit reports any other event, which must not hide later revocations.
		var revoked op.CallerRevoked
		if e.Type == op.TypeCallerRevoked && op.Unmarshal(e.Data, &revoked) == nil {
			newer.entries[entry{revoked.Name, revoked.Credential, stamp(revoked.Created)}] = true
		}
	}
	return newer, nil
}

// Count returns how many entries are revoked. It never falls.
func (r Revocations) Count() int { return len(r.entries) }

// HasToken reports whether an entry of the tokens is revoked.
func (r Revocations) HasToken(name string, created time.Time) bool {
	return r.entries[entry{name: name, created: stamp(created)}]
}

// ValidTokens returns the tokens that aren't revoked.
func (r Revocations) ValidTokens(all []route.Token) []route.Token {
	return slices.DeleteFunc(slices.Clone(all), func(t route.Token) bool { return r.HasToken(t.Name, t.Created) })
}

// ValidClients returns the clients that aren't removed.
func (r Revocations) ValidClients(all *config.GatewayClients) *config.GatewayClients {
	return &config.GatewayClients{Clients: slices.DeleteFunc(slices.Clone(all.Clients), r.hasClient)}
}

func (r Revocations) hasClient(c config.GatewayClient) bool {
	return r.entries[entry{c.Name, c.Credential, stamp(c.Created)}]
}
