package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// ForeignAttempts returns the attempts' tokens on the host that the ledger doesn't know. known is called with a
// token's full name, which is the credential of the attempt's OpLaunching, after the host's list was read. It must use
// the ledger's state at that time. A token is made only after that event is durable. So an unknown one means that this
// ledger is older than one that has acted, and nothing may be launched. Call this before the first launch and
// regularly, as another copy may start later.
//
// The result includes Entries, which restore.Unwitnessed compares with the ledger.
//
// An error means that the host couldn't be asked, and proves nothing. The service user must belong to this ledger
// only.
func (s *ServiceUser) ForeignAttempts(ctx context.Context, known func(credential string) bool) ([]string, error) {
	_, list, err := s.tokensLike(ctx, api.InRegister)
	if err != nil {
		return nil, err
	}
	var foreign []string
	for _, t := range list {
		if full := s.User + "!" + t.Name; !known(full) {
			foreign = append(foreign, full)
		}
	}
	return foreign, nil
}

// tokensLike lists the tokens with matching names as a quorate node has them.
func (s *ServiceUser) tokensLike(ctx context.Context, matches func(name string) bool) (at api.Endpoint, list []TokenInfo, err error) {
	at, _, err = s.QuorateEndpoint(ctx, "")
	if err == nil {
		list, err = s.List(ctx, at)
	}
	if err != nil {
		return api.Endpoint{}, nil, fmt.Errorf("list the tokens of attempts: %w", err)
	}
	return at, slices.DeleteFunc(list, func(t TokenInfo) bool { return !matches(t.Name) }), nil
}

// Kept implements host.Register.
func (s *ServiceUser) Kept(ctx context.Context) ([]host.KeptCredential, time.Time, error) {
	at, list, err := s.tokensLike(ctx, api.AttemptTokenForm.MatchString)
	if err != nil {
		return nil, time.Time{}, err
	}
	now, err := s.TimeAt(ctx, at)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("list the tokens of attempts: %w", err)
	}
	var kept []host.KeptCredential
	for _, t := range list {
		k := host.KeptCredential{ID: s.User + "!" + t.Name}
		if t.Expire > 0 {
			k.Ends = time.Unix(int64(t.Expire), 0)
		}
		k.Expires, _ = parseExpiryNote(t.Comment)
		kept = append(kept, k)
	}
	return kept, now, nil
}

// Forget implements host.Register with one write. The host drops a token's rights with it, as it ignores entries of
// unknown tokens. Their text stays in the file until the next write.
func (s *ServiceUser) Forget(ctx context.Context, credential string) error {
	at, by, err := s.nodeForWrite(ctx, credential)
	if err != nil {
		return fmt.Errorf("remove token %s: %w", credential, err)
	}
	_, err = s.write(ctx, at, api.Mutation{
		Kind: api.RemoveToken, Scope: by, Request: op.Request{Method: http.MethodDelete, Path: by.TokenPath()},
	})
	if e, ok := errors.AsType[*api.StatusError](err); ok && e.Status == http.StatusInternalServerError && e.Text() == noSuchToken(by) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove token %s: %w", credential, err)
	}
	return nil
}

// Retire implements host.Register. It writes even if the token is revoked already: any write removes the entries of
// deleted tokens, about which the host's processes log warnings until then.
func (s *ServiceUser) Retire(ctx context.Context, credential string) error {
	at, by, err := s.nodeForWrite(ctx, credential)
	if err == nil {
		err = s.expireToken(ctx, at, by)
	}
	if err != nil {
		return fmt.Errorf("make token %s void: %w", credential, err)
	}
	return nil
}

// nodeForWrite returns a node for a write, and refuses tokens that aren't in the register.
func (s *ServiceUser) nodeForWrite(ctx context.Context, credential string) (api.Endpoint, api.Scope, error) {
	user, name, _ := strings.Cut(credential, "!")
	if user != s.User || !api.InRegister(name) {
		return api.Endpoint{}, api.Scope{}, fmt.Errorf("it is not the token of an attempt by %s", s.User)
	}
	at, _, err := s.QuorateEndpoint(ctx, "")
	return at, api.Scope{User: user, Token: name}, err
}
