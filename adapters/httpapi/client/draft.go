package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// SignWrit drafts a writ for a guest and signs it, as writ sign does. It refuses if the guest with that number has another name than
// r.Expect. The writ only runs while the op would destroy the same things as now. It doesn't use the recycle bin. SignWrit can't
// check the MAC address of a virtual machine that has a UUID, so it refuses an r.Expect with one.
//
// r needs Intent, Expect and Reason, and [Removal] sets all three. Role defaults to operator, and ValidFor to an hour. The key's owner is
// the requester. SignWrit needs the scope read, and records nothing. Each call returns a new writ, so save it before you submit it.
func (c *Client) SignWrit(ctx context.Context, r Request, key signedop.Signer) ([]byte, error) {
	validFor, err := text.ParseDuration(cmp.Or(r.ValidFor, "1h"))
	setsHandling := r.Key != "" || r.In != "" || r.Strict
	setsRemoval := r.ShutDown || r.AtOnce || r.SetAside != ""
	switch {
	case err != nil:
		return nil, fmt.Errorf("valid_for: %w", err)
	case r.Intent.Target.Guest == nil || r.Expect == nil:
		return nil, errors.New("name the guest by its number in Intent, and by its name in Expect")
	case setsHandling || setsRemoval:
		return nil, errors.New("the fields Key, In, Strict, ShutDown, AtOnce and SetAside only work for requests: use Request and Sign")
	}

	plan, err := c.plan(ctx, r.Intent)
	if err != nil {
		return nil, err
	}
	if !isExpected(*r.Expect, *plan.Expect) {
		return nil, fmt.Errorf("expect: guest %d is %q, and not the expected %q, so nothing was signed",
			r.Intent.Target.Guest.VMID, plan.Expect.Name, strings.TrimSpace(r.Expect.Name+" "+r.Expect.MAC))
	}
	if r.Expect.MAC != "" && len(plan.Expect.MACs) == 0 {
		return nil, fmt.Errorf("expect: the plan of guest %d has no MAC address to compare with %s, so nothing was signed: "+
			"omit Expect.MAC, or use Request and Sign", r.Intent.Target.Guest.VMID, r.Expect.MAC)
	}

	session, err := get[httpapi.Session](ctx, c, "/v1/session")
	if err != nil {
		return nil, err
	}
	owner, err := c.ownerOf(ctx, key)
	if err != nil {
		return nil, err
	}

	var random op.Claim
	_, _ = rand.Read(random[:]) // it never fails
	now := time.Now().UTC().Truncate(time.Second)
	return signedop.Seal(signedop.Document{
		Version: signedop.Version, Nonce: op.NonceOf(random), Audience: session.Audience,
		Class: r.Intent.Class, Target: op.Target{Node: plan.Target.Node, Guest: r.Intent.Target.Guest}, Params: r.Intent.Params,
		Expect: *plan.Expect, Role: cmp.Or(r.Role, "operator"), RequestedBy: owner, Reason: signedop.TidyReason(r.Reason),
		NotBefore: now, ExpiresAt: now.Add(validFor),
	}, key)
}

// plan returns the plan of an op on a guest. Without an error, its Expect is set.
func (c *Client) plan(ctx context.Context, in op.Intent) (plan ops.Plan, err error) {
	guest := in.Target.Guest
	query := url.Values{"class": {string(in.Class)}, "type": {string(guest.Type)}, "vmid": {strconv.Itoa(guest.VMID)}}
	encoded, err := op.Marshal(in.Params)
	var params map[string]json.RawMessage
	if err := cmp.Or(err, json.Unmarshal(encoded, &params)); err != nil {
		return plan, err
	}
	for name, value := range params {
		plain := string(value)
		_ = json.Unmarshal(value, &plain) // this only unquotes strings
		query.Set(name, plain)
	}
	if plan, err = get[ops.Plan](ctx, c, "/v1/plan?"+query.Encode()); err != nil || plan.Expect != nil {
		return plan, err
	}
	causes := plan.Obstacles
	for _, gap := range plan.Unknown {
		causes = append(causes, gap.What+": "+gap.Why)
	}
	return plan, fmt.Errorf("no writ can be drafted for %s %d: %s", guest.Type, guest.VMID,
		cmp.Or(strings.Join(causes, "; "), "the token lacks the scope read, or the guest can't be identified"))
}

func (c *Client) ownerOf(ctx context.Context, key signedop.Signer) (string, error) {
	policy, err := get[httpapi.PolicySummary](ctx, c, "/v1/policy")
	if err != nil {
		return "", err
	}
	fingerprint := key.Key().Fingerprint
	i := slices.IndexFunc(policy.Keys, func(k httpapi.PolicyKey) bool { return k.Fingerprint == fingerprint })
	if i < 0 {
		return "", fmt.Errorf("the policy has no key %s: add it with writ people add-key", fingerprint)
	}
	return policy.Keys[i].Person, nil
}
