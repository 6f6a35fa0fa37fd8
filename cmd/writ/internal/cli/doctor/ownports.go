package doctor

import (
	"context"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	fw "github.com/writ-pve/writ/domain/firewall"
)

// checkOwnPorts checks what Proxmox VE's firewall does with writ's ports, if writ runs on a node.
func (dr *doctor) checkOwnPorts(ctx context.Context) {
	node := thisnode.Name()
	if node == "" || len(dr.conf.PublicPorts()) == 0 || dr.hostUnavailable || dr.tokenRefused {
		return
	}
	dr.progress("the node's firewall")
	dr.judgeOwnPorts(node, func(path string, into any) error { return dr.host.ReadNode(ctx, node, path, into) })
}

func (dr *doctor) judgeOwnPorts(node string, read fw.Reader) {
	const check = "firewall"
	var rules []fw.Rule
	options, err := read.Options(node)
	if err == nil {
		rules, err = read.Rules(node)
	}

	gateway, closed := dr.conf.PublicGatewayPort(), fw.Closed(rules, dr.conf.PublicPorts())
	switch {
	case err != nil:
		dr.diagnosis.add(Warn, check, "", "the firewall of node %s can't be read: %v", node, err)
	case gateway != 0 && fw.LacksDrop(options, rules, gateway):
		remedy := fmt.Sprintf("first accept only the networks of the gateway's users, such as with %s; %s. "+
			"Then add IN DROP -p tcp -dport %d below those rules", fw.AcceptRules([]int{gateway})[0], fw.ManagementAdvice, gateway)
		dr.diagnosis.add(Warn, check, remedy,
			"the gateway's port %d is open to all addresses: with policy_in: ACCEPT, only a DROP closes a port", gateway)
	case gateway != 0 && fw.Exposes(options, rules, gateway):
		remedy := fmt.Sprintf("give port %d the same rules as port %d. If that port has none, replace the gateway's rule with %s; %s",
			gateway, fw.APIPort, fw.AcceptRules([]int{gateway})[0], fw.ManagementAdvice)
		dr.diagnosis.add(Warn, check, remedy,
			"the gateway's port %d is open to addresses that can't reach port %d, so they can sign in to Proxmox VE", gateway, fw.APIPort)
	case options.ClosesPorts() && len(closed) > 0:
		dr.diagnosis.add(Warn, check, "add "+strings.Join(fw.AcceptRules(closed), " and ")+"; "+fw.ManagementAdvice,
			"the firewall of node %s closes writ's port %d", node, closed[0])
	case gateway != 0 && fw.IsOpen(options, rules, gateway):
		dr.diagnosis.ok(check, "node %s opens the gateway's port %d to all addresses, as it does port %d", node, gateway, fw.APIPort)
	default:
		dr.diagnosis.ok(check, "node %s doesn't close writ's ports, and no rule for all addresses exposes the gateway", node)
	}
}
