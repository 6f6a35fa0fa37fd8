package call_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// An haHost also has machine 100 and the stopped container 304 on pve1, and machine 204 on pve2.
type haHost struct{ host }

func (h haHost) BulkGuests([]int) ([]op.Observed, error) {
	all, err := h.host.BulkGuests(nil)
	for vmid, node := range map[int]string{302: "pve1", 303: "pve2", 304: "pve1"} {
		all = append(all, op.Observed{Type: op.LXC, VMID: vmid, Node: node})
	}
	return all, err
}

func (haHost) HAConfig(section string) (map[string]retention.Settings, error) {
	return map[string]map[string]retention.Settings{
		"resources": {"ct:302": {"group": "left", "auto-rebalance": "0"}, "ct:303": {"failback": "0"}},
		"groups":    {"left": {"nodes": "pve1"}, "right": {"nodes": "pve2"}},
		"rules": {
			"pair": {"type": "resource-affinity", "affinity": "positive", "resources": "vm:100,ct:302"},
			"home": {"type": "node-affinity", "resources": "ct:303", "nodes": "pve1"},
			"off":  {"type": "node-affinity", "resources": "ct:302", "nodes": "pve2", "disable": "1"},
		},
	}[section], nil
}

func TestHAPlacementIsRefusedOnlyIfItRestartsContainer(t *testing.T) {
	const (
		nodes, resources = "POST rules rule=new&type=node-affinity&", "POST rules rule=new&type=resource-affinity&"
		restarts         = "refused: it restarts container "
	)
	for request, want := range map[string]string{
		nodes + "resources=ct:302&nodes=pve2":                   restarts + "302",
		nodes + "resources=ct:302&nodes=pve2:2,pve1":            restarts + "302",
		nodes + "resources=ct:302&nodes=pve1&affinity=negative": restarts + "302",
		nodes + "resources=vm:100&nodes=pve2":                   restarts + "302",
		nodes + "resources=ct:302&nodes=pve2,pve1":              passes,
		nodes + "resources=ct:302&nodes=pve2&disable=1":         passes,
		nodes + "resources=vm:103,ct:301,ct:304&nodes=pve2":     passes,
		resources + "resources=ct:302,vm:204&affinity=positive": restarts + "302",
		resources + "resources=ct:303,vm:204&affinity=negative": restarts + "303",
		resources + "resources=ct:302,ct:303&affinity=negative": passes,
		"PUT rules/off delete=disable":                          restarts + "302",
		"PUT rules/home strict=1":                               restarts + "303",
		"PUT rules/home comment=x":                              passes,
		"PUT groups/left nodes=pve2":                            restarts + "302",
		"PUT groups/left nodes=pve2&nofailback=1":               passes,
		"PUT resources/302 group=right":                         restarts + "302",
		"PUT resources/ct:303 delete=failback":                  restarts + "303",
		"PUT resources/ct:302 group=left&failback=1":            passes,
	} {
		part := strings.Fields(request)
		checkVerdict(t, haHost{}, part[0], "/cluster/ha/"+part[1], part[2], want)
	}
	for was, want := range map[string]string{"": restarts + "303", `{"ha-auto-rebalance":1}`: passes} {
		checkVerdict(t, haHost{host{"/cluster/options": {"crs": was}}}, "PUT", "/cluster/options", "crs=ha-auto-rebalance=1", want)
	}
}
