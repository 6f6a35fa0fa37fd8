package checkup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/attention"
)

// Quorum checks what the front node says about the quorum.
func (c *Checkup) Quorum(front inventory.EndpointCheck) {
	if front.Quorate {
		c.ok("quorum", "the cluster has quorum, by node %s", console.OrDash(front.Node))
		return
	}
	c.add(Fail, "quorum", "bring the other nodes back; nothing is launched until then", "node %s has no quorum", console.OrDash(front.Node))
	c.list(attention.OfLostQuorum())
}

// Fallback returns the entry of the fallback node, or false if the usual node is in use. It sends nothing.
func Fallback(conf *config.Config, host *proxmox.Host) (attention.Entry, bool) {
	fallback, ok := host.Fallback()
	if usual := host.UsualNode(); ok && host.IsRemoved(usual) {
		return attention.OfRemovedUsualNode(usual, fallback.Node, conf.Host.Proxmox.Nodes[fallback.Node]), true
	}
	return attention.OfFallback(fallback.Node), ok
}

// Certificates checks the certificates that the nodes have shown. The service lists untrusted ones as its handshakes meet them.
func (c *Checkup) Certificates(endpoints []inventory.EndpointCheck) {
	seen := make(map[string]bool)
	follows := c.Conf.Host.Proxmox.FollowsRenewals()
	for _, s := range endpoints {
		cert := s.Certificate
		if cert == nil || seen[cert.Fingerprint] {
			if cert == nil && s.Err == nil {
				c.add(Warn, "certificate", "use https for anything but trials",
					"%s is plain HTTP, on this machine alone", s.URL)
			}
			continue
		}
		seen[cert.Fingerprint] = true

		basis, err := c.Trust.Check(hosttrust.AddressOf(s.URL), cert.Chain)
		if err != nil {
			c.add(Fail, "certificate", pvehost.Remedy(err), "%v", err)
			continue
		}

		how := "trusted by " + string(basis)
		first := c.Trust.FirstToExpire(hosttrust.AddressOf(s.URL), cert.Chain)
		until := console.Time(first.NotAfter)
		switch {
		case basis == hosttrust.ByPin && !follows:
			// A pinned certificate doesn't expire, but its renewal changes the fingerprint.
			c.ok("certificate", "%s: %s, until it is renewed (%s)", s.URL, how, until)
		case attention.ExpiresSoon(first.NotBefore, first.NotAfter, c.Now()):
			c.add(Warn, "certificate", "pvenode cert, or pvecm updatecerts on the node",
				"%s: %s, expires on %s", s.URL, how, until)
			c.list(attention.OfNodeCertificate(s.URL, first.NotAfter, c.Now()))
		default:
			c.ok("certificate", "%s: %s, until %s", s.URL, how, until)
		}
	}
}

// Nodes checks whether each node is reachable, and its clock. It calls more for each node that is online.
func (c *Checkup) Nodes(ctx context.Context, endpoints []inventory.EndpointCheck, more func(node string)) {
	urls := make(map[string]inventory.EndpointCheck)
	for _, s := range endpoints {
		if s.For != "" {
			urls[s.For] = s
		}
	}

	online := endpoints[0].Online
	c.compareMembers(online)

	for _, node := range slices.Sorted(maps.Keys(online)) {
		c.progress("look at node " + node)
		if !online[node] {
			c.add(Warn, "node "+node,
				"bring it back: nothing is launched on it, and what was in flight there waits", "it is offline")
			continue
		}

		s, listed := urls[node]
		switch {
		case !listed && (c.Host.Mode() != access.ModeAttempt || endpoints[0].Node == node):
			c.ok("node "+node, "online")
		case !listed:
			c.add(Warn, "node "+node, "run writ setup again, or name its URL in host.proxmox.nodes",
				"online, and its URL is not known: writ can't make sure that a lost call there is harmless")
		case errors.Is(s.Err, context.DeadlineExceeded):
			c.failNode(node, "node "+node, NodeRemedy(node, s.Err), "%s: %v", s.URL, s.Err)
			continue // its other checks would only repeat that
		case s.Err != nil:
			c.failNode(node, "node "+node, "correct host.proxmox.nodes, or its certificate", "%s: %v", s.URL, s.Err)
		case s.Node != node:
			c.failNode(node, "node "+node, "correct host.proxmox.nodes",
				"%s is answered by node %s", s.URL, console.OrDash(s.Node))
		case !s.Quorate:
			c.failNode(node, "node "+node, "bring it back into the cluster", "at %s it answers, but has no quorum", s.URL)
		default:
			c.ok("node "+node, "online, answers at %s", s.URL)
		}

		c.checkClock(ctx, node)
		more(node)
	}
}

// compareMembers compares the configured nodes with the cluster's members, which are the keys of online.
func (c *Checkup) compareMembers(online map[string]bool) {
	for _, node := range slices.Sorted(maps.Keys(c.Host.Nodes)) {
		if _, isMember := online[node]; isMember {
			continue
		}

		c.add(Fail, "node "+node, "correct host.proxmox.nodes, and restart the service", "the cluster has no such node")
		if _, hasOwnEntry := c.Host.Fallback(); !hasOwnEntry || node != c.Host.UsualNode() {
			c.list(attention.OfRemovedNode(node))
		}
	}

	unlisted := slices.DeleteFunc(slices.Sorted(maps.Keys(online)), func(node string) bool {
		_, listed := c.Host.Nodes[node]
		return listed
	})
	if len(online) > 1 && len(unlisted) > 0 {
		e := attention.OfUnlistedNodes(unlisted)
		c.add(Warn, "nodes", e.Remedy, "%s", e.Text)
		c.list(e)
	}
}

// NodeRemedy returns what to do if a node doesn't answer about itself.
func NodeRemedy(node string, err error) string {
	if refused, ok := errors.AsType[*api.StatusError](err); ok && refused.Status == http.StatusForbidden {
		return fmt.Sprintf("give the API token Sys.Audit on /nodes/%s, as the commands below do", node)
	}
	return "see whether the node answers, and what it logs: journalctl -u pveproxy -u pvedaemon"
}

func (c *Checkup) checkClock(ctx context.Context, node string) {
	const check, remedy = "clock of ", "set the clocks of this machine and the node by the same time server"
	ahead, margin, err := c.Host.ClockAhead(ctx, node, c.Now)
	limit := time.Duration(c.Conf.Limits.ClockSkew)
	size := ahead.Abs() - margin // at least
	switch {
	case err != nil:
		c.failNode(node, check+node, NodeRemedy(node, err), "%v", err)
	case size > limit:
		c.failNode(node, check+node, remedy,
			"its clock is off by %s, more than limits.clock_skew (%s): nothing is launched", clockOffset(ahead), limit)
	case size > limit/4:
		c.add(Warn, check+node, remedy,
			"its clock is off by %s; beyond %s (limits.clock_skew) nothing is launched", clockOffset(ahead), limit)
	default:
		c.ok(check+node, "within %s of this machine's", max(time.Second, (ahead.Abs()+margin).Round(time.Second)))
	}
}

// clockOffset formats how far a clock is off.
func clockOffset(ahead time.Duration) string {
	side := "ahead"
	if ahead < 0 {
		side = "behind"
	}
	return fmt.Sprintf("%s (%s)", ahead.Abs().Round(time.Second), side)
}
