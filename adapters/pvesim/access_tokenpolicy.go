package pvesim

import (
	"fmt"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// This file enforces the datacenter's option token-policy, which came with 9.3 (pve-access-control:
// src/test/token-policy-test.pl). The host's texts are only known in part.

var tokenPolicyFormat = map[string]cluster.Param{
	"require-expiry": cluster.BooleanParam, "max-lifetime": cluster.NaturalParam, "default-to-max-lifetime": cluster.BooleanParam,
	"require-privilege-separation": cluster.BooleanParam,
	"disallow-expiry-extension":    cluster.BooleanParam, "allow-extension-on-regenerate": cluster.BooleanParam,
}

// tokenRule returns a member of the policy as a number; 0 if it isn't set.
func (c *accessCall) tokenRule(name string) int64 {
	if !c.s.cluster.Version.Since93() {
		return 0
	}
	n, _ := strconv.ParseInt(cluster.Option(c.s.cluster.Options["token-policy"], name), 10, 64)
	return n
}

// latestExpiry is the latest that max-lifetime allows, by the node's clock.
func (c *accessCall) latestExpiry() int64 {
	return c.s.cluster.Clock.Now().Add(c.Node.Skew).Unix() + c.tokenRule("max-lifetime")
}

// newExpiry returns the expiry of a token that the call makes.
func (c *accessCall) newExpiry() int64 {
	hasDefault := c.tokenRule("default-to-max-lifetime") == 1 && c.tokenRule("max-lifetime") > 0
	if hasDefault && !c.Has("expire") {
		return c.latestExpiry()
	}
	return int64(c.Int("expire", 0))
}

// refuseToken returns why the policy forbids a token, or "". was is nil for a new token. For an existing token, only what
// changes is checked.
func (c *accessCall) refuseToken(was *cluster.Token, t cluster.Token) string {
	const policy = "the datacenter token policy "
	wasSeparated := was == nil || was.Privsep
	if wasSeparated && !t.Privsep && c.tokenRule("require-privilege-separation") == 1 {
		return policy + "requires privilege separation"
	}
	if was != nil && was.Expire == t.Expire {
		return ""
	}
	longest := c.tokenRule("max-lifetime")
	mustExpire := longest > 0 || c.tokenRule("require-expiry") == 1
	hadExpiry := was != nil && was.Expire != 0
	extends := hadExpiry && (t.Expire == 0 || t.Expire > was.Expire)
	excused := c.On("regenerate") && c.tokenRule("allow-extension-on-regenerate") == 1
	switch {
	case mustExpire && t.Expire == 0:
		return policy + "requires an expiration date"
	case longest > 0 && t.Expire > c.latestExpiry():
		return fmt.Sprintf("the expiration date exceeds the maximum token lifetime of %d seconds", longest)
	case extends && !excused && c.tokenRule("disallow-expiry-extension") == 1:
		return policy + "does not allow extending the expiration date"
	}
	return ""
}
