package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
	"github.com/writ-pve/writ/domain/hostversion"
)

// Doctor ends within 30 seconds, however many nodes are silent. It may wait twice for nodes, once for a balancer, and twice for a
// service that waits five seconds for the host.
const (
	nodeTimeout     = 7 * time.Second
	balancerTimeout = 3 * time.Second
	balancerTries   = 6
)

// skipSilentNodes returns a context under which no check waits for a silent node.
func (dr *doctor) skipSilentNodes(ctx context.Context) context.Context {
	if dr.fileMissing(pvehost.CAFileKey) {
		return ctx // nothing is sent
	}

	dr.progress("ask who answers")
	return dr.host.SkipSilentNodes(ctx, nodeTimeout, !dr.fileMissing(pvehost.TokenFileKey))
}

// checkHost checks the cluster and its nodes.
func (dr *doctor) checkHost(ctx context.Context) {
	dr.shared().Secrets(dr.missingFiles)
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
	dr.checkFallback()
	dr.checkBalancer(ctx, first)
	dr.checkVersion(ctx)
	dr.checkVMIDReuse(ctx)
	dr.checkCertificates(endpoints)
	dr.shared().Quorum(first)
	dr.shared().Nodes(ctx, endpoints, func(node string) { dr.checkHistory(ctx, node) })
}

func (dr *doctor) checkFallback() {
	if e, ok := checkup.Fallback(dr.conf, dr.host); ok {
		fallback, _ := dr.host.Fallback()
		remedy := "bring that node back, unless it was removed from the cluster, or correct host.proxmox.url: " +
			"writ setup needs it, and so do cluster-wide changes that need approval"
		if dr.host.IsRemoved(dr.host.UsualNode()) {
			remedy = e.Remedy
		}
		dr.diagnosis.add(Fail, "fallback", remedy,
			"using the fallback node %s instead of %s: %v", fallback.Node, dr.conf.Host.Proxmox.URL, fallback.Why)
	}
}

// checkBalancer warns if the usual address leads to changing nodes. It can't notice a balancer that keeps a client on one node.
func (dr *doctor) checkBalancer(ctx context.Context, front inventory.EndpointCheck) {
	if len(front.Online) < 2 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, balancerTimeout)
	defer cancel()
	if nodes := dr.host.NodesAtUsualAddress(ctx, balancerTries); len(nodes) > 1 {
		dr.diagnosis.add(Warn, "balancer", "put one node's own address into host.proxmox.url, and list all nodes in host.proxmox.nodes: "+
			"writ then switches to another node automatically",
			"host.proxmox.url is answered by changing nodes (%s), so writ can't tell which node has confirmed something",
			strings.Join(nodes, ", "))
	}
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

// checkCertificates also offers the trust file to a configuration that pins certificates.
func (dr *doctor) checkCertificates(endpoints []inventory.EndpointCheck) {
	if len(dr.conf.Host.Proxmox.Fingerprints) > 0 {
		dr.diagnosis.add(Warn, "certificate", "let writ follow renewals: "+trustfiles.Command(dr.conf),
			"host.proxmox.fingerprints: nothing runs, and the gateway is down, once a node renews its certificate")
	}
	dr.shared().Certificates(endpoints)
}

// checkHistory compares the length of a node's task history with the lifetime of signed files.
// Recovery needs the history to find out what happened to an attempt.
func (dr *doctor) checkHistory(ctx context.Context, node string) {
	const check = "tasks of "
	now := dr.now()
	t, err := dr.host.TaskHistory(ctx, node, now)
	switch {
	case err != nil:
		dr.diagnosis.add(Fail, check+node, checkup.NodeRemedy(node, err), "%v", err)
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
