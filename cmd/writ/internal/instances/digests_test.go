//go:build slow || long

package instances_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/op"
)

var (
	created     = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	otherSecret = op.DigestOf([]byte("other"))
)

func TestDigestOfTokens(t *testing.T) {
	digest := func(change func(all []route.Token)) op.Digest {
		all := []route.Token{
			{Name: "ci", SHA256: op.DigestOf([]byte("random")), Scopes: []route.Scope{route.ScopeRead, route.ScopeSubmit}, Created: created},
			{Name: "inline", SHA256: op.DigestOf([]byte("weak"))},
		}
		change(all)
		return instances.DigestOfTokens(all, nil)
	}

	for name, c := range map[string]struct {
		change  func(all []route.Token)
		differs bool
	}{
		"order":                      {func(all []route.Token) { all[0], all[1] = all[1], all[0] }, false},
		"order of scopes":            {func(all []route.Token) { all[0].Scopes = []route.Scope{route.ScopeSubmit, route.ScopeRead} }, false},
		"sign-in link":               {func(all []route.Token) { all[0].Links = []route.Link{{SHA256: otherSecret}} }, false},
		"time zone":                  {func(all []route.Token) { all[0].Created = created.In(time.FixedZone("", 3600)) }, false},
		"secret that people chose":   {func(all []route.Token) { all[1].SHA256 = otherSecret }, false},
		"secret that writ has drawn": {func(all []route.Token) { all[0].SHA256 = otherSecret }, true},
		"scopes":                     {func(all []route.Token) { all[1].Scopes = []route.Scope{route.ScopeRead} }, true},
		"owner":                      {func(all []route.Token) { all[0].Owner = "alice" }, true},
		"expiry":                     {func(all []route.Token) { all[0].Expires = created }, true},
	} {
		if differs := digest(c.change) != digest(func([]route.Token) {}); differs != c.differs {
			t.Errorf("another %s changes the digest: %t", name, differs)
		}
	}
}

func TestDigestsIgnoreOrderAndSecretsOfOthers(t *testing.T) {
	clients := func(all ...config.GatewayClient) op.Digest { return instances.DigestOfClients(all) }
	a, b := config.GatewayClient{Name: "a", Secret: "one"}, config.GatewayClient{Name: "b"}
	if clients(a, b) != clients(b, config.GatewayClient{Name: "a", Secret: "two"}) || clients(a, b) == clients(a) {
		t.Error("the digest of the clients must cover the clients, but neither their order nor the host's secrets")
	}

	recipients := func(all ...config.Notify) op.Digest { return instances.DigestOfRecipients(all) }
	team, hook := config.Notify{Name: "team", URLFile: "/one/url"}, config.Notify{Name: "hook"}
	if recipients(team, hook) != recipients(hook, config.Notify{Name: "team", URLFile: "/two/url"}) || recipients(team, hook) == recipients(team) {
		t.Error("the digest of the recipients must cover the recipients, but neither their order nor their files")
	}

	self := func(all ...config.GuestRef) op.Digest { return instances.DigestOfSelf(config.Self{Guests: all}) }
	if one, two := (config.GuestRef{VMID: 100}), (config.GuestRef{VMID: 101}); self(one, two) != self(two, one) || self(one, two) == self(one) {
		t.Error("the digest of self must cover the guests, but not their order")
	}
}
