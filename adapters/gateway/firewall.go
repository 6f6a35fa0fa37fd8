package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/firewall"
)

// refuseLockout refuses to turn the firewall on if it would close writ's own ports. It reports whether it has answered.
func (g *Gateway) refuseLockout(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	if c.Method != http.MethodPut || !strings.HasSuffix(c.Path, "/firewall/options") {
		return false
	}
	node, ports := g.cfg.OwnPorts()
	if node == "" || len(ports) == 0 || !mayClosePorts(c, node) {
		return false
	}

	if _, ok := g.identify(w, r, c); !ok {
		return true
	}

	closed, err := g.closedFor(r, c, node, ports)
	switch {
	case err != nil:
		refuseCaller(w, c, err)
	case len(closed) > 0:
		g.refuse(w, r, c, call.Verdict{Why: fmt.Sprintf(
			"the firewall would close writ's ports on node %s, and lock you out. "+
				"First create the IP set %s under Datacenter > Firewall > IPSet, unless it exists, and add your local network to it. "+
				"Then add and enable these rules at the top of Datacenter > Firewall: %s",
			node, firewall.Management, strings.Join(firewall.AcceptRules(closed), "; "))})
	default:
		return false
	}
	return true
}

// mayClosePorts reports whether a call can make the node's firewall close ports, whatever the present options are. So turning the
// firewall off never waits for a read.
func mayClosePorts(c call.Call, node string) bool {
	possible := []firewall.Options{{}, {Enable: "1", PolicyIn: "ACCEPT"}, {Enable: "1", NodeEnable: "0"}}
	return slices.ContainsFunc(possible, func(o firewall.Options) bool {
		return optionsAfter(c, node, o).ClosesPorts()
	})
}

// optionsAfter applies a call to the options. The host deletes before it sets (pve-firewall API2/Firewall/Cluster.pm#set_options).
func optionsAfter(c call.Call, node string, o firewall.Options) firewall.Options {
	apply := func(name string, value *string) {
		if c.Params.Has(name) || slices.Contains(deletedBy(c), name) {
			*value = c.Params.Get(name)
		}
	}
	switch strings.TrimSuffix(c.Path, "/options") {
	case firewall.ClusterPath:
		apply("enable", &o.Enable)
		apply("policy_in", &o.PolicyIn)
	case firewall.NodePath(node), firewall.NodePath("localhost"):
		apply("enable", &o.NodeEnable)
	}
	return o
}

// closedFor is closedBy for a caller that may change the options. Other callers get the host's refusal, and learn nothing.
func (g *Gateway) closedFor(r *http.Request, c call.Call, node string, ports []int) ([]int, error) {
	object := "/nodes/" + node
	if strings.HasPrefix(c.Path, firewall.ClusterPath) {
		object = "/"
	}
	if err := g.cfg.Callers.meets(r.Context(), r, needAny(object, "Sys.Modify")); err != nil {
		return nil, err
	}

	session, err := g.cfg.Callers.SessionOf(r)
	if err != nil {
		return nil, err
	}
	return closedBy(r.Context(), changeReader{g, session}, c, node, ports)
}

// closedBy returns those of a node's ports that a change of the firewall's options would close.
func closedBy(ctx context.Context, s dataReader, c call.Call, node string, ports []int) ([]int, error) {
	read := firewall.Reader(func(path string, into any) error { return s.Read(ctx, path, "", into) })
	now, err := read.Options(node)
	if err != nil || now.ClosesPorts() || !optionsAfter(c, node, now).ClosesPorts() {
		return nil, err
	}
	rules, err := read.Rules(node)
	return firewall.Closed(rules, ports), err
}
