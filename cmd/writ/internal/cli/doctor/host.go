package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/hostversion"
)

// certificateSoon is how long before its expiry a certificate causes a warning.
const certificateSoon = 14 * 24 * time.Hour

// checkHost checks the cluster and its nodes.
func (dr *doctor) checkHost(ctx context.Context) {
	for _, e := range dr.missingFiles {
		dr.diagnosis.add(Fail, "secrets", e.Remedy, "%s: %v", e.Key, e.Err)
	}
	dr.progress("ask who answers")
	look := dr.host.CheckEndpoints
	askable := !dr.fileMissing(pvehost.TokenFileKey)
	switch {
	case dr.fileMissing(pvehost.CAFileKey):
		dr.hostUnavailable = true
		return // without the CA, no answer can be trusted
	case !askable:
		look = dr.host.CheckConnections
	}
	endpoints := look(ctx)
	first := endpoints[0]
	if first.Err != nil || !askable {
		dr.hostUnavailable = true
	}
	switch {
	case first.Err != nil:
		answer, answered := errors.AsType[*api.StatusError](first.Err)
		dr.tokenRefused = answered && answer.Status == http.StatusUnauthorized
		dr.diagnosis.add(Fail, "api", pvehost.Remedy(first.Err), "%s: %v", first.URL, first.Err)
		return
	case !askable:
		dr.diagnosis.ok("api", "%s can be reached; without the token's secret nothing was asked there", first.URL)
		dr.checkCertificates(endpoints)
		return
	}
	dr.diagnosis.ok("api", "%s answers; it is node %s", first.URL, console.OrDash(first.Node))
	dr.checkVersion(ctx)
	dr.checkVMIDReuse(ctx)
	dr.checkCertificates(endpoints)
	if first.Quorate {
		dr.diagnosis.ok("quorum", "the cluster has quorum, by node %s", console.OrDash(first.Node))
	} else {
		dr.diagnosis.add(Fail, "quorum", "bring the other nodes back; nothing is launched until then",
			"node %s has no quorum", console.OrDash(first.Node))
	}
	dr.checkNodes(ctx, endpoints)
}

func (dr *doctor) checkVersion(ctx context.Context) {
	v, err := dr.host.Version(ctx)
	if err != nil {
		dr.diagnosis.add(Fail, "version", "", "%v", err)
		return
	}
	dr.judgeVersion(v.Version)
}

func (dr *doctor) judgeVersion(version string) {
	release, _ := hostversion.Parse(version) // one that doesn't parse isn't supported
	switch {
	case release.After(hostversion.Newest):
		dr.diagnosis.add(Warn, "version", "run writ rehearse, and look for a newer writ",
			"Proxmox VE %s is newer than %s, the newest release that this writ knows", version, hostversion.Newest)
	case release.After(hostversion.Release{Major: 8, Minor: 3}):
		dr.diagnosis.ok("version", "Proxmox VE %s", version)
	case release.After(hostversion.Release{Major: 8, Minor: 0}):
		dr.diagnosis.add(Warn, "version", "upgrade to 8.4 or 9",
			"Proxmox VE %s: tests run against what 8.4 and 9.2 accept", version)
	default:
		dr.diagnosis.add(Fail, "version", "upgrade to 8.4 or 9", "Proxmox VE %s is not supported", version)
	}
}

// offerRenewals offers the trust file to a configuration that pins certificates.
func (dr *doctor) offerRenewals() {
	if len(dr.conf.Host.Proxmox.Fingerprints) > 0 {
		dr.diagnosis.add(Warn, "certificate", "let writ follow renewals: "+hosttrust.Command(dr.conf),
			"host.proxmox.fingerprints: nothing runs, and the gateway is down, once a node renews its certificate")
	}
}

func (dr *doctor) checkCertificates(endpoints []inventory.EndpointCheck) {
	seen := make(map[string]bool)
	trust := hosttrust.New(dr.conf)
	follows := dr.conf.Host.Proxmox.FollowsRenewals()
	dr.offerRenewals()
	for _, s := range endpoints {
		c := s.Certificate
		if c == nil || seen[c.Fingerprint] {
			if c == nil && s.Err == nil {
				dr.diagnosis.add(Warn, "certificate", "use https for anything but trials",
					"%s is plain HTTP, on this machine alone", s.URL)
			}
			continue
		}
		seen[c.Fingerprint] = true
		basis, err := trust.Check(hosttrust.AddressOf(s.URL), c.Chain)
		if err != nil {
			dr.diagnosis.add(Fail, "certificate", pvehost.Remedy(err), "%v", err)
			continue
		}
		how := "trusted by " + string(basis)
		left := c.NotAfter.Sub(dr.now())
		until := c.NotAfter.Format(time.DateOnly)
		switch {
		case basis == hosttrust.ByPin && !follows:
			// A pinned certificate doesn't expire, but its renewal changes the fingerprint.
			dr.diagnosis.ok("certificate", "%s: %s, until it is renewed (%s)", s.URL, how, until)
		case left < certificateSoon:
			dr.diagnosis.add(Warn, "certificate", "pvenode cert, or pvecm updatecerts on the node",
				"%s: %s, expires on %s", s.URL, how, until)
		default:
			dr.diagnosis.ok("certificate", "%s: %s, until %s", s.URL, how, until)
		}
	}
}

// checkNodes checks whether each node is reachable, its clock, and its task history.
func (dr *doctor) checkNodes(ctx context.Context, endpoints []inventory.EndpointCheck) {
	urls := make(map[string]inventory.EndpointCheck)
	for _, s := range endpoints {
		if s.For != "" {
			urls[s.For] = s
		}
	}
	online := endpoints[0].Online
	for _, node := range slices.Sorted(maps.Keys(urls)) {
		if _, there := online[node]; !there {
			dr.diagnosis.add(Fail, "node "+node, "correct host.proxmox.nodes", "the cluster has no such node")
		}
	}
	for _, node := range slices.Sorted(maps.Keys(online)) {
		dr.progress("look at node " + node)
		if !online[node] {
			dr.diagnosis.add(Warn, "node "+node,
				"bring it back: nothing is launched on it, and what was in flight there waits", "it is offline")
			continue
		}
		s, listed := urls[node]
		switch {
		case !listed && (dr.host.Mode() != access.ModeAttempt || endpoints[0].Node == node):
			dr.diagnosis.ok("node "+node, "online")
		case !listed:
			dr.diagnosis.add(Warn, "node "+node, "run writ setup again, or name its URL in host.proxmox.nodes",
				"online, and its URL is not known: writ can't make sure that a lost request there is harmless")
		case s.Err != nil:
			dr.diagnosis.add(Fail, "node "+node, "correct host.proxmox.nodes, or its certificate", "%s: %v", s.URL, s.Err)
		case s.Node != node:
			dr.diagnosis.add(Fail, "node "+node, "correct host.proxmox.nodes",
				"%s is answered by node %s", s.URL, console.OrDash(s.Node))
		case !s.Quorate:
			dr.diagnosis.add(Fail, "node "+node, "bring it back into the cluster", "at %s it answers, but has no quorum", s.URL)
		default:
			dr.diagnosis.ok("node "+node, "online, answers at %s", s.URL)
		}
		dr.checkClock(ctx, node)
		dr.checkHistory(ctx, node)
	}
}

// nodeRemedy returns what to do if a node doesn't answer about itself.
func nodeRemedy(node string, err error) string {
	if refused, ok := errors.AsType[*api.StatusError](err); ok && refused.Status == http.StatusForbidden {
		return fmt.Sprintf("give the API token Sys.Audit on /nodes/%s, as the commands below do", node)
	}
	return "see whether the node answers, and what it logs: journalctl -u pveproxy -u pvedaemon"
}

func (dr *doctor) checkClock(ctx context.Context, node string) {
	const check, remedy = "clock of ", "set the clocks of this machine and the node by the same time server"
	ahead, margin, err := dr.host.ClockAhead(ctx, node, dr.now)
	limit := time.Duration(dr.conf.Limits.ClockSkew)
	size := ahead.Abs() - margin // at least
	switch {
	case err != nil:
		dr.diagnosis.add(Fail, check+node, nodeRemedy(node, err), "%v", err)
	case size > limit:
		dr.diagnosis.add(Fail, check+node, remedy,
			"it is off by %s, more than limits.clock_skew (%s): nothing is launched", clockOffset(ahead), limit)
	case size > limit/4:
		dr.diagnosis.add(Warn, check+node, remedy,
			"it is off by %s; beyond %s (limits.clock_skew) nothing is launched", clockOffset(ahead), limit)
	default:
		dr.diagnosis.ok(check+node, "within %s of this machine's", max(time.Second, (ahead.Abs()+margin).Round(time.Second)))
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

// checkHistory compares the length of a node's task history with the lifetime of signed files.
// Recovery needs the history to find out what happened to an attempt.
func (dr *doctor) checkHistory(ctx context.Context, node string) {
	const check = "tasks of "
	now := dr.now()
	t, err := dr.host.TaskHistory(ctx, node, now)
	switch {
	case err != nil:
		dr.diagnosis.add(Fail, check+node, nodeRemedy(node, err), "%v", err)
		return
	case t.Oldest.IsZero():
		dr.diagnosis.add(Warn, check+node, "let any task run there once, such as the start of a guest",
			"it lists no finished task: if the reply to a launch is lost, writ can't prove that no task began")
		return
	}
	found := fmt.Sprintf("%s, the oldest ended %s ago, %d within a day",
		console.Count(t.Rows, "task is listed", "tasks are listed"),
		roughDuration(now.Sub(t.Oldest)), t.LastDay)
	need := max(dr.lifetime, dr.lease())
	if t.Kept > 0 && t.Kept < need {
		dr.diagnosis.add(Warn, check+node, "recover within that time: after that, people must settle launches whose reply was lost",
			"%s: at that rate a task may be forgotten after %s, and documents may be valid for %s",
			found, roughDuration(t.Kept), roughDuration(need))
		return
	}
	if t.Kept > 0 {
		found += fmt.Sprintf("; at that rate none is forgotten within %s", roughDuration(t.Kept))
	}
	dr.diagnosis.ok(check+node, "%s", found)
}

func (dr *doctor) lease() time.Duration {
	if l := time.Duration(dr.conf.Host.Proxmox.AttemptLease); l > 0 {
		return l
	}
	return proxmox.DefaultAttemptLease
}

// roughDuration formats a duration in its largest useful unit.
func roughDuration(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return strconv.Itoa(int(d/(24*time.Hour))) + " days"
	case d >= 2*time.Hour:
		return strconv.Itoa(int(d/time.Hour)) + " hours"
	case d >= 2*time.Minute:
		return strconv.Itoa(int(d/time.Minute)) + " minutes"
	}
	return strconv.Itoa(max(0, int(d/time.Second))) + " seconds"
}

// checkUserConfig checks the size of the host's user.cfg. Each attempt adds a token to it, and once
// it is full the API of the whole cluster stops.
func (dr *doctor) checkUserConfig(ctx context.Context) {
	const check = "user.cfg"
	if dr.hostUnavailable || dr.host.Mode() != access.ModeAttempt {
		return
	}
	dr.progress("work out how long user.cfg is")
	u, err := dr.host.Access.UserConfig(ctx)
	switch {
	case err != nil:
		dr.diagnosis.add(Warn, check, "see what the host says to GET /access/users and /access/acl",
			"its size can't be determined: %v", err)
	case u.Bytes >= access.UserConfigStop:
		dr.diagnosis.add(Fail, check, pvehost.UserConfigRemedy(u), "%s: nothing is launched", pvehost.UserConfigSize(u))
	case u.Bytes >= access.UserConfigWarn:
		dr.diagnosis.add(Warn, check, pvehost.UserConfigRemedy(u),
			"%s; at %s launching stops", pvehost.UserConfigSize(u), config.ByteSize(access.UserConfigStop))
	default:
		dr.diagnosis.ok(check, "some %s of %s; %s of attempts", config.ByteSize(u.Bytes), config.ByteSize(access.UserConfigMax),
			console.Count(u.Attempts, "token", "tokens"))
	}
}
