package access

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// TokenPolicy is the datacenter's option token-policy, which came with Proxmox VE 9.3. The zero value demands nothing.
// The tokens of attempts always comply: they are separated, and expire within minutes or in the past.
type TokenPolicy struct {
	RequireExpiry     api.Flag   `json:"require-expiry"`
	MaxLifetime       api.Number `json:"max-lifetime"` // in seconds; it implies RequireExpiry
	RequireSeparation api.Flag   `json:"require-privilege-separation"`
	NoExtension       api.Flag   `json:"disallow-expiry-extension"`
}

const optionsPath = "/cluster/options"

type datacenterOptions struct {
	TokenPolicy TokenPolicy `json:"token-policy"`
}

// TokenPolicy reads the datacenter's policy for API tokens.
func (h *Reader) TokenPolicy(ctx context.Context) (TokenPolicy, error) {
	var options datacenterOptions
	err := h.ReadCluster(ctx, optionsPath, &options)
	return options.TokenPolicy, err
}

const (
	// usualLifetime is for a token that must expire, if the policy sets no shorter limit.
	usualLifetime = 365 * 24 * time.Hour
	// usualWarning is how long before its expiry a token is due for renewal.
	usualWarning = 14 * 24 * time.Hour
)

func (p TokenPolicy) demandsExpiry() bool { return bool(p.RequireExpiry) || p.MaxLifetime > 0 }

// limit shortens a lifetime to what the host accepts. The host measures it by its own clock, which may be behind ours.
func (p TokenPolicy) limit(wanted time.Duration) time.Duration {
	if p.MaxLifetime <= 0 {
		return wanted
	}
	longest := time.Duration(min(int64(p.MaxLifetime), int64(2*usualLifetime/time.Second))) * time.Second
	margin := min(longest/10, 30*time.Minute)
	return min(wanted, longest-margin)
}

// A TokenTerm is how long the service's API token is valid.
type TokenTerm struct {
	Expires time.Time // zero: never
	Policy  TokenPolicy
}

// Due reports whether the token should be renewed. Under a short maximum lifetime, that is the last third of it.
func (t TokenTerm) Due(now time.Time) bool {
	warning := min(usualWarning, t.Policy.limit(usualLifetime)/3)
	return !t.Expires.IsZero() && t.Expires.Sub(now) < warning
}

// TokenTerm reads when the API token expires. The service can't renew the token: the right for that would let it make
// tokens for any user.
func (h *Reader) TokenTerm(ctx context.Context) (TokenTerm, error) {
	a := &Access{Users: make(map[string]User)}
	if err := ReadUsers(ctx, h.Cluster, a); err != nil {
		return TokenTerm{}, err
	}
	user, name, _ := strings.Cut(h.TokenID, "!")
	token, listed := a.Users[user].Tokens[name]
	if !listed {
		return TokenTerm{}, fmt.Errorf("the host doesn't list token %s: give it Sys.Audit on /access/groups", h.TokenID)
	}
	if token.Expire == 0 {
		return TokenTerm{}, nil
	}
	policy, err := h.TokenPolicy(ctx)
	return TokenTerm{Expires: time.Unix(token.Expire, 0).UTC(), Policy: policy}, err
}

// tokenSteps returns the steps that make the service's API token, or renew it.
func (s Setup) tokenSteps(have *Access) []Step {
	user, name, _ := strings.Cut(s.Reader, "!")
	expire := s.Now.Add(s.TokenPolicy.limit(usualLifetime)).Unix()
	token, there := have.Users[user].Tokens[name]
	if !there {
		if !s.TokenPolicy.demandsExpiry() {
			expire = 0
		}
		return []Step{addToken(user, name, expire)}
	}
	due := token.Expire != 0 && TokenTerm{time.Unix(token.Expire, 0), s.TokenPolicy}.Due(s.Now)
	if due && bool(s.TokenPolicy.NoExtension) {
		return s.replaceToken(have, expire)
	}
	var steps []Step
	if due {
		steps = append(steps, extendToken(user, name, expire))
	}
	if !token.Separated && !s.OnlyAdd {
		steps = append(steps, separateToken(user, name))
	}
	return steps
}

// replaceToken returns the steps that make the API token again, with a new secret and the same rights.
func (s Setup) replaceToken(have *Access, expire int64) []Step {
	user, name, _ := strings.Cut(s.Reader, "!")
	steps := []Step{RemoveToken(user, name), addToken(user, name, expire)}
	for _, e := range slices.SortedFunc(slices.Values(have.ACL), compareEntries) {
		if e.Who == s.Reader {
			steps = append(steps, grant(e))
		}
	}
	return steps
}

// A TemporaryToken is an administrator's API token for one command.
type TemporaryToken struct {
	ID     string
	Secret api.Secret
	// Remove removes the token. If that fails, the token expires. Further calls do nothing.
	Remove func()
}

// TemporaryToken makes a token with all rights of its owner, who must be the administrator. Its name is the prefix and
// some random digits. It expires after life, or sooner if the datacenter's token policy demands that.
func (a *Administrator) TemporaryToken(
	ctx context.Context, owner, prefix string, now time.Time, life time.Duration,
) (TemporaryToken, error) {
	return a.temporaryToken(ctx, owner, prefix, "/", now, life)
}

// GuestToken is TemporaryToken for a token that only has rights on one VMID. The host removes them when it destroys the guest.
func (a *Administrator) GuestToken(
	ctx context.Context, owner, prefix string, vmid int, now time.Time, life time.Duration,
) (TemporaryToken, error) {
	return a.temporaryToken(ctx, owner, prefix, "/vms/"+strconv.Itoa(vmid), now, life)
}

// As returns a login at the same host with a token.
func (a *Administrator) As(t TemporaryToken) *Administrator {
	header := http.Header{"Authorization": {"PVEAPIToken=" + t.ID + "=" + string(t.Secret)}}
	return &Administrator{base: a.base, client: a.client, as: header}
}

// temporaryToken makes a token with its owner's rights on an object and everything below it.
func (a *Administrator) temporaryToken(
	ctx context.Context, owner, prefix, object string, now time.Time, life time.Duration,
) (TemporaryToken, error) {
	var options datacenterOptions
	if err := a.Do(ctx, http.MethodGet, optionsPath, nil, &options); err != nil {
		return TemporaryToken{}, fmt.Errorf("read the datacenter's token policy: %w", err)
	}
	policy := options.TokenPolicy
	var random [4]byte
	_, _ = rand.Read(random[:])
	name := prefix + hex.EncodeToString(random[:])
	id := owner + "!" + name

	add := addToken(owner, name, now.Add(policy.limit(life)).Unix())
	separated := bool(policy.RequireSeparation) || object != "/"
	add.Params.Set("privsep", strconv.Itoa(boolToInt(separated)))
	var made struct {
		Value string `json:"value"`
	}
	if err := a.Do(ctx, add.Method, add.Path, add.Params, &made); err != nil {
		return TemporaryToken{}, fmt.Errorf("make a token for this: %w", err)
	}
	undo := []Step{RemoveToken(owner, name)}
	token := TemporaryToken{ID: id, Secret: api.Secret(made.Value), Remove: func() {
		// The cleanup also runs after an interrupt.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		for _, step := range undo {
			_ = a.Do(ctx, step.Method, step.Path, step.Params, nil)
		}
		undo = nil
	}}
	if !separated {
		return token, nil
	}
	// A separated token has the rights that both it and its owner have, so this role gives it no more than its owner's.
	all := Entry{Path: object, Kind: "token", Who: id, Role: administrator, Propagate: true}
	undo = []Step{Revoke(all), RemoveToken(owner, name)}
	give := grant(all)
	if err := a.Do(ctx, give.Method, give.Path, give.Params, nil); err != nil {
		token.Remove()
		return TemporaryToken{}, fmt.Errorf("give token %s its owner's rights: %w", id, err)
	}
	return token, nil
}

// addToken makes a separated token. With an expiry of 0, it never expires.
func addToken(user, name string, expire int64) Step {
	s := Step{
		Command: fmt.Sprintf("pveum user token add %s %s --privsep 1", api.ShellQuote(user), name),
		Method:  http.MethodPost, Path: api.TokensPath(user) + "/" + name, Params: url.Values{"privsep": {"1"}}, Token: user + "!" + name,
	}
	if expire != 0 {
		s.Command += fmt.Sprintf(" --expire %d", expire)
		s.Params.Set("expire", strconv.FormatInt(expire, 10))
	}
	return s
}

// extendToken keeps the token's secret, so a running service isn't interrupted.
func extendToken(user, name string, expire int64) Step {
	return Step{
		Command: fmt.Sprintf("pveum user token modify %s %s --expire %d", api.ShellQuote(user), name, expire),
		Method:  http.MethodPut, Path: api.TokensPath(user) + "/" + name, Params: url.Values{"expire": {strconv.FormatInt(expire, 10)}},
	}
}
