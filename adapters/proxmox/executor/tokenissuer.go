package executor

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// tokenIssuer makes the token that sends one attempt's request.
//
// If it fails, the request wasn't sent and never will be, as that needs the token's secret, which only this value has.
// So all errors are definite, with two exceptions. An *host.OtherCopyError means that another copy of the ledger has
// this attempt and may send its request. If the answer to the token's creation is lost and the host can't be asked
// again, there may be such a copy.
type tokenIssuer struct {
	host    *access.ServiceUser
	driver  *Driver
	at      api.Endpoint // the guest's node, or the front node if its URL isn't known
	attempt Attempt
	earlier []int
	expires time.Time // of the signed document
	prefix  string
	number  int
	by      api.Scope
	opID    string
	what    string // describes the attempt in comments
	comment string // of the token; set by makeToken
	log     *slog.Logger

	nodeTime   time.Time // before the token's creation; set by checkClock
	nodeTimeAt time.Time // when that answer arrived
	rereadAt   time.Time // by the node's clock; zero unless recheck has read the target

	usersRights permissions // see allPermissions
}

func (h *Launcher) tokenIssuer(d *Driver, t Attempt, a host.Attempt) *tokenIssuer {
	by := api.Scope{User: h.Service.User, Token: access.TokenName(a.Nonce, a.Number), Role: h.Service.Role, Rights: rightsOf(t)}
	return &tokenIssuer{
		host: h.Service, driver: d, at: h.At(t.Node), attempt: t, earlier: a.Earlier, expires: a.ExpiresAt,
		prefix: access.TokenPrefix(a.Nonce), number: a.Number,
		by:   by,
		opID: t.Announced.OpID,
		what: t.tokenComment() + " " + access.ExpiryNote(a.ExpiresAt),
		log:  h.log.With("op_id", t.Announced.OpID, "attempt", a.Number),
	}
}

// issue returns the credential for the launch. It takes no longer than the token is valid.
func (p *tokenIssuer) issue(ctx context.Context) (*api.Credential, error) {
	ctx, cancel := context.WithTimeout(ctx, p.host.Lease)
	defer cancel()

	// If one of the first three steps fails, the host has nothing of this attempt. Reads run side by side, because other ops are waiting
	// for this one's turn.
	var tokens []access.TokenInfo
	err := inventory.Together(
		func() error { return p.checkNode(ctx) },
		func() (err error) { tokens, err = p.listTokens(ctx); return err },
		func() error { return p.checkClock(ctx) },
	)
	if err != nil {
		return nil, host.Definite(err)
	}
	if err := p.checkRegister(ctx, tokens); err != nil {
		if host.IsOtherCopy(err) {
			return nil, err
		}
		return nil, host.Definite(err)
	}
	secret, err := p.makeToken(ctx)
	if err != nil {
		return nil, err
	}

	// From here on, the host has a token of this attempt, which can destroy the guest once it has its rights. Only this process
	// has the token's secret, and drops it after any error.
	if err := p.grantRights(ctx); err != nil {
		p.discard(ctx)
		return nil, host.Definite(err)
	}
	return &api.Credential{ID: p.by.FullToken(), Secret: secret}, nil
}

// checkNode refuses a node without quorum, which would destroy volumes and then fail.
func (p *tokenIssuer) checkNode(ctx context.Context) error {
	state, err := p.host.Identify(host.WithLook(ctx, p.attempt.recheck), p.at)
	switch {
	case err != nil:
		return err
	case !state.Quorate:
		return fmt.Errorf("node %s has no quorum", p.attempt.Node)
	case !state.Online[p.attempt.Node]:
		return fmt.Errorf("node %s is not online", p.attempt.Node)
	}
	if _, listed := p.host.Nodes[p.attempt.Node]; listed && state.Local != p.attempt.Node {
		return fmt.Errorf("the URL configured for node %s leads to node %q: correct the URLs of the nodes",
			p.attempt.Node, state.Local)
	}
	return nil
}

// listTokens lists the tokens that checkRegister needs.
func (p *tokenIssuer) listTokens(ctx context.Context) ([]access.TokenInfo, error) {
	if c := p.attempt.Class; (c == op.GuestSetAside || c.ChangesPin()) && p.number == 1 {
		// The nonce is new and random. Only a clone of this process can share it, and makeToken detects that clone's token.
		return nil, nil
	}
	return p.host.List(ctx, p.at)
}

// checkRegister compares the host's tokens of this nonce with the ledger. A token that the ledger hasn't announced is
// another copy's.
//
// An announced token may be missing, if the launch failed before it was made. A tombstone then takes its name, so that
// a copy of the ledger that doesn't know the attempt can't use it.
func (p *tokenIssuer) checkRegister(ctx context.Context, list []access.TokenInfo) error {
	missing := make(map[int]bool)
	for _, n := range p.earlier {
		missing[n] = true
	}
	for _, t := range list {
		n, ok := access.AttemptNumber(t.Name, p.prefix)
		if ok && !slices.Contains(p.earlier, n) {
			return &host.OtherCopyError{
				Why: fmt.Sprintf("the host has token %s, of attempt %d of this op, "+
					"which this ledger has not announced", t.Name, n),
			}
		}
		delete(missing, n)
	}

	for _, n := range slices.Sorted(maps.Keys(missing)) {
		by := p.by
		by.Token = fmt.Sprintf("%s%d", p.prefix, n)
		_, err := p.host.Make(ctx, p.at, by, access.VoidExpiry, fmt.Sprintf("writ tombstone attempt=%d %s", n, p.what))
		if errors.Is(err, access.ErrTokenExists) {
			return &host.OtherCopyError{
				Why: fmt.Sprintf("token %s, of attempt %d of this op, was created while attempt %d was prepared",
					by.Token, n, p.number),
			}
		}
		if err != nil {
			return fmt.Errorf("take the name of the missing token of attempt %d: %w", n, err)
		}
	}
	return nil
}

// maxLaunchDelay is how long after an attempt's expiry, by the node's clock, its token may still be made, as clocks
// differ. Together with the longest lease it is less than the hour for which the host keeps the token after that
// (host.Register).
const maxLaunchDelay = 30 * time.Minute

// checkClock reads the node's time. The token's lease counts from that, so a sleep of this machine after the read leaves a dead token.
func (p *tokenIssuer) checkClock(ctx context.Context) error {
	now, err := p.host.NodeTime(host.WithLook(ctx, p.attempt.recheck), p.attempt.Node)
	if err != nil {
		return err
	}
	p.nodeTime = now
	p.nodeTimeAt = time.Now()

	// This machine may have slept since the launch began, and its clock may be wrong. Meanwhile the host may have
	// forgotten the attempt's tombstone, so that its name is free.
	if late := now.Sub(p.expires); late > maxLaunchDelay {
		return fmt.Errorf("by the clock of node %s this attempt's launch deadline passed %s ago: "+
			"this machine was suspended, or a clock is wrong",
			p.attempt.Node, late.Round(time.Second))
	}
	return nil
}

// makeToken makes the attempt's token. If several copies of the ledger try, only one succeeds.
func (p *tokenIssuer) makeToken(ctx context.Context) (api.Secret, error) {
	// The random part distinguishes our token from that of a copy of this process with the same op id, as a running
	// virtual machine can be cloned.
	var launch [8]byte
	_, _ = rand.Read(launch[:]) // never fails
	p.comment = fmt.Sprintf("writ op=%s attempt=%d %s launch=%s %s", p.opID, p.number, p.what,
		hex.EncodeToString(launch[:]), access.ClockNote(p.nodeTime))

	secret, err := p.host.Make(ctx, p.at, p.by, p.nodeTime.Add(p.host.Lease).Unix(), p.comment)
	switch {
	case err == nil:
		return secret, nil
	case errors.Is(err, access.ErrTokenExists):
		return "", &host.OtherCopyError{Why: fmt.Sprintf("the host has a token of attempt %d of this op already", p.number)}
	case notMade(err):
		return "", host.Definite(err)
	case refusedUnderLock(err):
		return "", p.onRefused(ctx, err)
	}
	return "", p.onLostAnswer(ctx, err)
}

// refusedUnderLock reports whether the host couldn't make the token because it didn't get its file's lock or couldn't
// write the file, for example because it is full.
func refusedUnderLock(err error) bool {
	e := api.AsStatus(err)
	if e == nil || e.HTML {
		return false
	}
	return e.Status == http.StatusInternalServerError && strings.HasPrefix(e.Text(), "generating token failed: ")
}

// onRefused trusts the refusal, as the host shows a secret only after success. Only another copy of the ledger may
// have made the same token, which is then there. It makes no tombstone, which could fill the file; the next attempt
// does.
func (p *tokenIssuer) onRefused(ctx context.Context, refusal error) error {
	if t, found, err := p.host.Read(ctx, p.at, p.by); err == nil && found && t.Comment != p.comment {
		return &host.OtherCopyError{
			Why: fmt.Sprintf("the host's token of attempt %d of this op was made by another copy", p.number),
		}
	}
	return host.Definite(fmt.Errorf("the host could not make the attempt's token: %w", refusal))
}

// notMade reports whether an error proves that no token was made. Every error after the host has begun to write has status
// 500 (pve-access-control API2/User.pm#generate_token).
func notMade(err error) bool {
	if re, ok := errors.AsType[*api.RequestError](err); ok {
		return !re.Written
	}
	e := api.AsStatus(err)
	if e == nil || e.HTML {
		return false
	}
	switch e.Status {
	case http.StatusBadRequest:
		return len(e.Errors) > 0
	case http.StatusUnauthorized, http.StatusForbidden, 595:
		return true
	}
	return false
}

// onLostAnswer finds out what a lost answer to the token's creation means.
//
// Our request can't have been sent, as the secret was only in that answer. So without another copy of the ledger, the
// error is definite whether or not the token exists. But another copy may have made it and have the secret. The
// token's comment shows whether it is ours. If there is no token yet, either request may still arrive, so a tombstone
// is made, which decides that too.
func (p *tokenIssuer) onLostAnswer(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.host.SyncTimeout)
	defer cancel()
	found, err := p.revoke(ctx)
	switch {
	case found.Comment == p.comment:
		// The token is ours. If err isn't nil, it stays valid until its lease ends, but no one has its secret.
		return host.Definite(fmt.Errorf("the answer with the token's secret is lost, so it can never be used: %w", cause))
	case found.Comment != "", err == nil:
		return &host.OtherCopyError{
			Why: fmt.Sprintf("the host's token of attempt %d of this op was made by another copy", p.number),
		}
	}
	return fmt.Errorf("the answer to the creation of the token is lost (%w), and the host can't be asked about it: %v; "+
		"this process has not sent the request, but writ can't tell whether another copy of the ledger has", cause, err)
}

// grantRights grants the token its rights and checks them.
func (p *tokenIssuer) grantRights(ctx context.Context) error {
	if further := p.driver.ExtraRights; further != nil {
		more, err := further(ctx, p.host.Cluster, p.attempt)
		if err != nil {
			return err
		}
		p.by.Rights = slices.Concat(p.by.Rights, more)
	}

	for _, r := range p.by.Rights {
		if err := p.host.Grant(ctx, p.at, p.by, r); err != nil {
			return err
		}
	}
	if err := p.grantOptional(ctx); err != nil {
		return err
	}

	var checks []func() error
	for _, r := range p.by.Rights {
		checks = append(checks, func() error { return p.checkRight(ctx, r) })
	}
	checks = append(checks, func() error { return p.recheck(ctx) })
	return inventory.Together(checks...)
}

// recheck compares the target once more after the wait for the token, and notes when that read began. That time is never ahead of
// the node's clock: the node's answer was already old when it arrived, and a sleep of this machine doesn't count. So a call that
// really is late is still caught.
func (p *tokenIssuer) recheck(ctx context.Context) error {
	t := p.attempt
	t.waitedForToken = time.Since(p.nodeTimeAt)
	if err := recheck(ctx, p.host.Cluster, p.driver, t, p.expires); err != nil {
		return err
	}

	if !reliesOnSurvey(t) {
		p.rereadAt = p.nodeTime.Add(t.waitedForToken)
	}
	return nil
}

// permissions maps objects to their privileges, and those to whether they propagate.
type permissions map[string]map[string]api.Flag

// permissions reads those of the service user, or of the token that the query names.
func (p *tokenIssuer) permissions(ctx context.Context, query string) (permissions, error) {
	path := "/access/permissions" + query
	reply, err := p.host.GetAsUser(ctx, p.at, path)
	if err != nil {
		return nil, err
	}
	byPath := permissions{}
	if err := reply.Decode(&byPath); err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	return byPath, nil
}

// checkRight checks at the node that the token's privileges on an object are exactly those that the request needs.
func (p *tokenIssuer) checkRight(ctx context.Context, r api.Right) error {
	byPath, err := p.permissions(ctx, "?"+url.Values{"path": {r.Object}, "userid": {p.by.FullToken()}}.Encode())
	if err != nil {
		return err
	}
	rights, role := byPath[r.Object], p.by.RoleFor(r.Privilege)
	needed := 0
	for _, other := range p.by.Rights {
		if other.Object == r.Object {
			needed++
		}
	}
	propagates, held := rights[r.Privilege]
	switch {
	case !held:
		return fmt.Errorf("the attempt's token lacks %s on %s: user %s must have it there, and role %s hold it",
			r.Privilege, r.Object, p.by.User, role)
	case len(rights) > needed || (bool(propagates) && r.Propagate() == "0"):
		return fmt.Errorf("the attempt's token may do more than it needs on %s (%q): role %s must hold %s and nothing else",
			r.Object, slices.Sorted(maps.Keys(rights)), role, r.Privilege)
	}
	return nil
}

// discardTimeout limits an optional clean-up.
const discardTimeout = 15 * time.Second

// discard revokes a token whose secret this process drops. If that fails, the token stays valid until its lease ends,
// but can't be used.
func (p *tokenIssuer) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	if _, err := p.revoke(ctx); err != nil {
		p.log.Warn("the token of an attempt that was not launched stays until its lease ends",
			"token", p.by.FullToken(), "err", err)
	}
}

func (p *tokenIssuer) revoke(ctx context.Context) (access.TokenInfo, error) {
	at, _, err := p.host.QuorateEndpoint(ctx, p.attempt.Node)
	if err != nil {
		return access.TokenInfo{}, err
	}
	return p.host.Revoke(ctx, at, p.by, p.comment)
}

// credentialFor returns the full name of the token or user that sends an attempt's request.
func (h *Launcher) credentialFor(a host.Attempt) (string, error) {
	if c := DriverOf(a.Intent.Class); c != nil && c.On(a.Intent.Target).ByRoot {
		if h.root == nil {
			return "", errNoRoot
		}
		return api.RootUser, nil
	}
	if h.Service == nil {
		return h.TokenID, nil
	}
	if _, err := op.ParseNonce(string(a.Nonce)); err != nil {
		return "", err
	}
	name := access.TokenName(a.Nonce, a.Number)
	if !api.AttemptTokenForm.MatchString(name) {
		return "", fmt.Errorf("%d is not a valid attempt number", a.Number)
	}
	return h.Service.User + "!" + name, nil
}
