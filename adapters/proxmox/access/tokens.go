package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// TokenInfo is what the host shows of an API token, without its secret.
type TokenInfo struct {
	Name    string `json:"tokenid"` // in lists only
	Comment string `json:"comment"`
	// Expire is in UNIX seconds by the checking node's clock; 0 is never.
	Expire api.Number `json:"expire"`
}

// VoidExpiry is the expiry of a revoked token, a second of 1970. The token's owner could raise it again, but this
// program never does.
const VoidExpiry = 1

// ErrTokenExists means that the host has a token of that name.
var ErrTokenExists = errors.New("the host has a token of this name already")

// List lists the service user's tokens as one node has them.
func (s *ServiceUser) List(ctx context.Context, at api.Endpoint) ([]TokenInfo, error) {
	path := api.TokensPath(s.User)
	r, err := s.GetAsUser(ctx, at, path)
	if err != nil {
		return nil, err
	}
	var list []TokenInfo
	if err := r.Decode(&list); err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	for i, t := range list {
		if t.Name == "" {
			// A missed token would make its attempt look as if it never existed.
			return nil, fmt.Errorf("GET %s: row %d names no token", path, i+1)
		}
	}
	return list, nil
}

// Read reads a token as one node has it, and reports whether the node has it.
func (s *ServiceUser) Read(ctx context.Context, at api.Endpoint, by api.Scope) (t TokenInfo, found bool, err error) {
	r, err := s.GetAsUser(ctx, at, by.TokenPath())
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusInternalServerError && e.Text() == noSuchToken(by) {
		return TokenInfo{}, false, nil
	}
	if err != nil {
		return TokenInfo{}, false, err
	}
	if err := r.Decode(&t); err != nil {
		return TokenInfo{}, false, fmt.Errorf("GET %s: %w", by.TokenPath(), err)
	}
	return t, true, nil
}

func noSuchToken(by api.Scope) string {
	return fmt.Sprintf("no such token '%s' for user '%s'", by.Token, by.User)
}

// Make makes the token if its name is free in the cluster's replicated store (pve-access-control
// API2/User.pm#generate_token). Only one caller succeeds, and the others get ErrTokenExists. The host shows the
// secret only in this answer.
func (s *ServiceUser) Make(ctx context.Context, at api.Endpoint, by api.Scope, expire int64, comment string) (api.Secret, error) {
	// Everything is in the query, as the host then checks the credential when it has the complete request. With a body
	// it would continue later without checking again.
	query := url.Values{"comment": {comment}, "expire": {strconv.FormatInt(expire, 10)}, "privsep": {"1"}}
	body, err := s.write(ctx, at, api.Mutation{
		Kind: api.MakeToken, Scope: by, Request: op.Request{Method: http.MethodPost, Path: by.TokenPath(), Query: query.Encode()},
	})
	if err != nil {
		e, answered := errors.AsType[*api.StatusError](err)
		switch {
		case !answered:
		case e.Status == http.StatusBadRequest && e.ParamError("tokenid") == "Token already exists.":
			return "", ErrTokenExists
		case e.Status == http.StatusInternalServerError && e.Text() == "generating token failed: Token already exists.":
			return "", ErrTokenExists // found only under the lock
		}
		return "", err
	}

	var made struct {
		Full  string `json:"full-tokenid"`
		Value string `json:"value"`
	}
	r, err := api.ParseReply(body)
	if err == nil {
		err = r.Decode(&made)
	}
	if err != nil || made.Full != by.FullToken() || !api.ValidSecret(made.Value) {
		// Not quoted, as it may have the secret in it.
		return "", fmt.Errorf("POST %s: the answer does not hold the secret of the token", by.TokenPath())
	}
	return api.Secret(made.Value), nil
}

// expireToken makes each node refuse the token once the change has reached it.
func (s *ServiceUser) expireToken(ctx context.Context, at api.Endpoint, by api.Scope) error {
	_, err := s.write(ctx, at, api.Mutation{
		Kind: api.ExpireToken, Scope: by,
		Request: op.Request{Method: http.MethodPut, Path: by.TokenPath(), Query: "expire=" + strconv.Itoa(VoidExpiry)},
	})
	return err
}

// Grant adds one of the token's rights. The host removes a right on a guest with the guest.
func (s *ServiceUser) Grant(ctx context.Context, at api.Endpoint, by api.Scope, r api.Right) error {
	query := url.Values{"path": {r.Object}, "propagate": {r.Propagate()}, "roles": {by.RoleFor(r.Privilege)}, "tokens": {by.FullToken()}}
	_, err := s.write(ctx, at, api.Mutation{
		Kind: api.GrantRight, Scope: by, Request: op.Request{Method: http.MethodPut, Path: api.ACLPath, Query: query.Encode()},
	})
	return err
}

// Revoke makes sure that the token is dead at this node forever. It expires the token, or makes a tombstone if there
// is none. A missing token alone proves nothing: a delayed request could still make it, but not with the tombstone
// there.
//
// The returned TokenInfo is valid even with an error; its comment is empty if nothing was read.
func (s *ServiceUser) Revoke(ctx context.Context, at api.Endpoint, by api.Scope, comment string) (TokenInfo, error) {
	t, found, err := s.Read(ctx, at, by)
	if err != nil {
		return TokenInfo{}, err
	}

	if !found {
		// If this fails after it took effect, the next read finds the tombstone.
		_, made := s.Make(ctx, at, by, VoidExpiry, comment)
		if made == nil {
			return TokenInfo{Comment: comment, Expire: VoidExpiry}, nil
		}
		if t, found, err = s.Read(ctx, at, by); err != nil || !found {
			return TokenInfo{}, errors.Join(made, err)
		}
	}
	if t.Expire == VoidExpiry {
		return t, nil
	}

	if err := s.expireToken(ctx, at, by); err != nil {
		again, found, readErr := s.Read(ctx, at, by)
		if readErr == nil && found && again.Expire == VoidExpiry {
			return again, nil // only the answer was lost
		}
		return t, err
	}
	t.Expire = VoidExpiry
	return t, nil
}
