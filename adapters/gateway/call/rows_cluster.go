package call

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// clusterRows are the calls for the whole cluster. They can interrupt networks, which destroys no data.
var clusterRows = map[string]rule{
	"POST /cluster/acme/account":                                          passes,
	"DELETE /cluster/acme/account/{name}":                                 passes,
	"PUT /cluster/acme/account/{name}":                                    passes,
	"POST /cluster/acme/plugins":                                          passes,
	"DELETE /cluster/acme/plugins/{id}":                                   passes,
	"PUT /cluster/acme/plugins/{id}":                                      passes,
	"POST /cluster/bulk-action/guest/migrate":                             migratesMany,
	"POST /cluster/bulk-action/guest/shutdown":                            shutsDownMany,
	"POST /cluster/bulk-action/guest/start":                               passes,
	"POST /cluster/bulk-action/guest/suspend":                             refused(oneByOne),
	"POST /cluster/config":                                                passes,
	"POST /cluster/config/join":                                           refused(clusterByHand),
	"DELETE /cluster/config/nodes/{node}":                                 refused(clusterByHand),
	"POST /cluster/config/nodes/{node}":                                   passes,
	"POST /cluster/firewall/aliases":                                      passes,
	"DELETE /cluster/firewall/aliases/{name}":                             passes,
	"PUT /cluster/firewall/aliases/{name}":                                passes,
	"POST /cluster/firewall/groups":                                       passes,
	"DELETE /cluster/firewall/groups/{group}":                             passes,
	"POST /cluster/firewall/groups/{group}":                               passes,
	"DELETE /cluster/firewall/groups/{group}/{pos}":                       passes,
	"PUT /cluster/firewall/groups/{group}/{pos}":                          passes,
	"POST /cluster/firewall/ipset":                                        passes,
	"DELETE /cluster/firewall/ipset/{name}":                               passes,
	"POST /cluster/firewall/ipset/{name}":                                 passes,
	"DELETE /cluster/firewall/ipset/{name}/{cidr}":                        passes,
	"PUT /cluster/firewall/ipset/{name}/{cidr}":                           passes,
	"PUT /cluster/firewall/options":                                       passes,
	"POST /cluster/firewall/rules":                                        passes,
	"DELETE /cluster/firewall/rules/{pos}":                                passes,
	"PUT /cluster/firewall/rules/{pos}":                                   passes,
	"POST /cluster/ha/groups":                                             passes,
	"DELETE /cluster/ha/groups/{group}":                                   passes,
	"PUT /cluster/ha/groups/{group}":                                      passes,
	"POST /cluster/ha/resources":                                          stopsByHA,
	"DELETE /cluster/ha/resources/{sid}":                                  passes,
	"PUT /cluster/ha/resources/{sid}":                                     stopsByHA,
	"POST /cluster/ha/resources/{sid}/migrate":                            migratesByHA,
	"POST /cluster/ha/resources/{sid}/relocate":                           refused("it stops the guest: migrate it instead"),
	"POST /cluster/ha/rules":                                              passes,
	"DELETE /cluster/ha/rules/{rule}":                                     passes,
	"PUT /cluster/ha/rules/{rule}":                                        passes,
	"POST /cluster/ha/status/arm-ha":                                      passes,
	"POST /cluster/ha/status/disarm-ha":                                   passes,
	"DELETE /cluster/jobs/realm-sync/{id}":                                passes,
	"POST /cluster/jobs/realm-sync/{id}":                                  passes,
	"PUT /cluster/jobs/realm-sync/{id}":                                   passes,
	"POST /cluster/mapping/dir":                                           passes,
	"DELETE /cluster/mapping/dir/{id}":                                    passes,
	"PUT /cluster/mapping/dir/{id}":                                       passes,
	"POST /cluster/mapping/pci":                                           passes,
	"DELETE /cluster/mapping/pci/{id}":                                    passes,
	"PUT /cluster/mapping/pci/{id}":                                       passes,
	"POST /cluster/mapping/usb":                                           passes,
	"DELETE /cluster/mapping/usb/{id}":                                    passes,
	"PUT /cluster/mapping/usb/{id}":                                       passes,
	"DELETE /cluster/metrics/server/{id}":                                 passes,
	"POST /cluster/metrics/server/{id}":                                   passes,
	"PUT /cluster/metrics/server/{id}":                                    passes,
	"POST /cluster/notifications/endpoints/gotify":                        passes,
	"DELETE /cluster/notifications/endpoints/gotify/{name}":               passes,
	"PUT /cluster/notifications/endpoints/gotify/{name}":                  passes,
	"POST /cluster/notifications/endpoints/sendmail":                      passes,
	"DELETE /cluster/notifications/endpoints/sendmail/{name}":             passes,
	"PUT /cluster/notifications/endpoints/sendmail/{name}":                passes,
	"POST /cluster/notifications/endpoints/smtp":                          passes,
	"DELETE /cluster/notifications/endpoints/smtp/{name}":                 passes,
	"PUT /cluster/notifications/endpoints/smtp/{name}":                    passes,
	"POST /cluster/notifications/endpoints/webhook":                       passes,
	"DELETE /cluster/notifications/endpoints/webhook/{name}":              passes,
	"PUT /cluster/notifications/endpoints/webhook/{name}":                 passes,
	"POST /cluster/notifications/matchers":                                passes,
	"DELETE /cluster/notifications/matchers/{name}":                       passes,
	"PUT /cluster/notifications/matchers/{name}":                          passes,
	"POST /cluster/notifications/targets/{name}/test":                     passes,
	"PUT /cluster/options":                                                changesOptions,
	"POST /cluster/qemu/custom-cpu-models":                                passes,
	"DELETE /cluster/qemu/custom-cpu-models/{cputype}":                    passes,
	"PUT /cluster/qemu/custom-cpu-models/{cputype}":                       passes,
	"PUT /cluster/sdn":                                                    passes,
	"POST /cluster/sdn/controllers":                                       passes,
	"DELETE /cluster/sdn/controllers/{controller}":                        passes,
	"PUT /cluster/sdn/controllers/{controller}":                           passes,
	"POST /cluster/sdn/dns":                                               passes,
	"DELETE /cluster/sdn/dns/{dns}":                                       passes,
	"PUT /cluster/sdn/dns/{dns}":                                          passes,
	"POST /cluster/sdn/fabrics/fabric":                                    passes,
	"DELETE /cluster/sdn/fabrics/fabric/{id}":                             passes,
	"PUT /cluster/sdn/fabrics/fabric/{id}":                                passes,
	"POST /cluster/sdn/fabrics/node/{fabric_id}":                          passes,
	"DELETE /cluster/sdn/fabrics/node/{fabric_id}/{node_id}":              passes,
	"PUT /cluster/sdn/fabrics/node/{fabric_id}/{node_id}":                 passes,
	"POST /cluster/sdn/ipams":                                             passes,
	"DELETE /cluster/sdn/ipams/{ipam}":                                    passes,
	"PUT /cluster/sdn/ipams/{ipam}":                                       passes,
	"DELETE /cluster/sdn/lock":                                            passes,
	"POST /cluster/sdn/lock":                                              passes,
	"POST /cluster/sdn/prefix-lists":                                      passes,
	"DELETE /cluster/sdn/prefix-lists/{id}":                               passes,
	"PUT /cluster/sdn/prefix-lists/{id}":                                  passes,
	"POST /cluster/sdn/prefix-lists/{id}/entries":                         passes,
	"DELETE /cluster/sdn/prefix-lists/{id}/entries/{url_seq}":             passes,
	"PUT /cluster/sdn/prefix-lists/{id}/entries/{url_seq}":                passes,
	"POST /cluster/sdn/rollback":                                          passes,
	"POST /cluster/sdn/route-maps/entries":                                passes,
	"DELETE /cluster/sdn/route-maps/entries/{route-map-id}/entry/{order}": passes,
	"PUT /cluster/sdn/route-maps/entries/{route-map-id}/entry/{order}":    passes,
	"POST /cluster/sdn/vnets":                                             passes,
	"DELETE /cluster/sdn/vnets/{vnet}":                                    passes,
	"PUT /cluster/sdn/vnets/{vnet}":                                       passes,
	"PUT /cluster/sdn/vnets/{vnet}/firewall/options":                      passes,
	"POST /cluster/sdn/vnets/{vnet}/firewall/rules":                       passes,
	"DELETE /cluster/sdn/vnets/{vnet}/firewall/rules/{pos}":               passes,
	"PUT /cluster/sdn/vnets/{vnet}/firewall/rules/{pos}":                  passes,
	"DELETE /cluster/sdn/vnets/{vnet}/ips":                                passes,
	"POST /cluster/sdn/vnets/{vnet}/ips":                                  passes,
	"PUT /cluster/sdn/vnets/{vnet}/ips":                                   passes,
	"POST /cluster/sdn/vnets/{vnet}/subnets":                              passes,
	"DELETE /cluster/sdn/vnets/{vnet}/subnets/{subnet}":                   passes,
	"PUT /cluster/sdn/vnets/{vnet}/subnets/{subnet}":                      passes,
	"POST /cluster/sdn/zones":                                             passes,
	"DELETE /cluster/sdn/zones/{zone}":                                    passes,
	"PUT /cluster/sdn/zones/{zone}":                                       passes,
	"DELETE /pools":                                                       passes,
	"POST /pools":                                                         passes,
	"PUT /pools":                                                          changesPool,
	"DELETE /pools/{poolid}":                                              passes,
	"PUT /pools/{poolid}":                                                 changesPool,
}

const (
	oneByOne      = "this isn't available for several guests at once: do it for each guest"
	clusterByHand = "guests' configurations could be lost: do it on the node itself"
)

// shutsDownMany orders a shutdown for each listed guest. The host's defaults are explicit, because people approve them.
func shutsDownMany(m matched) Verdict {
	timeout := 180
	in := op.Intent{
		Class: op.GuestShutdown, Target: op.Target{Node: m.named["node"]}, Params: op.Params{ForceStop: new(m.Params.Get("force-stop") != "0"), Timeout: &timeout},
	}
	if m.Params.Has("timeout") {
		var err error
		if timeout, err = plainNumber(m.Params.Get("timeout")); err != nil {
			return refuse("timeout: %s", err)
		}
		timeout = max(timeout, 1)
	}
	var many []int
	for _, name := range m.list("vms") {
		id, err := vmid(name)
		if err != nil {
			return refuse("vms: %s", err)
		}
		many = append(many, id)
	}
	slices.Sort(many)
	if many = slices.Compact(many); len(many) == 0 {
		return refuse("vms: choose the guests")
	}
	return Verdict{Kind: Orders, Intent: in, Many: many}
}

// stopsByHA refuses states in which HA would stop a running guest.
func stopsByHA(m matched) Verdict {
	state := m.Params.Get("state")
	if slices.Contains([]string{"", "started", "enabled", "ignored"}, state) {
		return Verdict{Kind: Passes}
	}
	v := refuse("state=%s stops the guest: take it out of HA first, and then stop it", clip(state))
	sid := m.named["sid"]
	if sid == "" {
		sid = m.Params.Get("sid")
	}
	kind, number, typed := strings.Cut(sid, ":")
	if !typed {
		number = sid
	}
	guest := op.Guest{Type: map[string]op.GuestType{"vm": op.QEMU, "ct": op.LXC}[kind]}
	var err error
	if guest.VMID, err = vmid(number); err == nil && (guest.Type != "" || !typed) {
		v.PassesIf = []orders.Condition{{Fact: orders.Stopped, Guest: guest, Why: v.Why}}
	}
	return v
}
