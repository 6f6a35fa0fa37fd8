package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// OfLostQuorum is the entry of a cluster without quorum. Every caller may see it, so it names no node.
func OfLostQuorum() Entry {
	return Entry{
		Kind: Quorum, Notify: IfLasting, Text: "Proxmox VE has no quorum, so no operation can run",
		Remedy: "Bring the other nodes back. pvecm status shows which are missing",
	}
}

// OfLoneNode is the entry of a node that answers without a cluster, or with a new one, although several nodes are configured, and
// none can replace it. Every caller may see it, so it names no node.
func OfLoneNode() Entry {
	return Entry{
		Kind: Quorum, Notify: IfLasting,
		Text: "Proxmox VE answers as a single node or as a new cluster, but writ expects its own cluster, so no operation can run",
		Remedy: "If that node is still a member, start corosync there. " +
			"If it has left, or the cluster was dissolved, correct host.proxmox.nodes and host.proxmox.url, and restart the service",
	}
}

// OfFallback is the entry of a fallback node that is in use.
func OfFallback(node string) Entry {
	return Entry{
		Kind: Node, Subject: "fallback", Notify: IfLasting, NeedsHost: true,
		Text: "The node of host.proxmox.url is unreachable or has no quorum, so writ is using the fallback node " + node,
		Remedy: "Bring that node back, unless it was removed from the cluster: then put another node into host.proxmox.url. " +
			"Until then, cluster-wide changes that need approval are refused. " + RunDoctor,
	}
}

// OfRemovedUsualNode replaces [OfFallback] once the usual node is no member of the cluster. url is the fallback node's.
func OfRemovedUsualNode(removed, fallback, url string) Entry {
	e := OfFallback(fallback)
	e.Text = "Node " + removed + " of host.proxmox.url is no longer a member of the cluster, so writ is using the fallback node " + fallback
	e.Remedy = fmt.Sprintf("Set host.proxmox.url to %s, remove %s from host.proxmox.nodes, and restart the service. "+
		"Don't reconnect %[2]s with its old configuration", url, removed)
	return e
}

// OfRemovedNode is the entry of a configured node that the cluster lacks.
func OfRemovedNode(node string) Entry {
	return Entry{
		Kind: Node, Subject: "node " + node, Notify: IfLasting, NeedsHost: true,
		Text:   "host.proxmox.nodes lists " + node + ", but the cluster has no such node",
		Remedy: "Remove it there, or correct its name, and restart the service",
	}
}

// UnlistedNodes is the subject of the entry of [OfUnlistedNodes].
const UnlistedNodes = "unlisted"

// OfUnlistedNodes is the entry of members whose addresses aren't configured. A site that lets writ reach only one address
// can't change that, so it is advice, and sends no notice.
func OfUnlistedNodes(nodes []string) Entry {
	return Entry{
		Kind: Advice, Subject: UnlistedNodes, Notify: Elsewhere, NeedsHost: true,
		Text:   "host.proxmox.nodes lacks " + brief(strings.Join(nodes, ", ")) + ". Only a listed node can be the fallback if another one is lost",
		Remedy: "Run sudo writ setup while those nodes are online. Or add their addresses there, and restart the service",
	}
}

// OfFirstCheckup is the entry of a service whose first check of the host hasn't ended. That can take a while at a healthy site.
func OfFirstCheckup() Entry {
	return Entry{
		Kind: Advice, Subject: "first checkup", Notify: Elsewhere, NeedsHost: true,
		Text: "The first check of the cluster's nodes and writ's rights is still running", Remedy: "Ask again in a minute",
	}
}

// OfBrokenNode is the entry of a node that is online, but on which no op can run.
func OfBrokenNode(node, problem string) Entry {
	return Entry{
		Kind: Node, Subject: "node " + node, Notify: IfLasting, NeedsHost: true,
		Text: "No operation can run on node " + node + ": " + brief(problem), Remedy: RunDoctor,
	}
}

// OfBrokenAccess is the entry of a user, role or right on the host that doesn't work as setup made it. subject names the check.
func OfBrokenAccess(subject, problem string) Entry {
	return Entry{
		Kind: Access, Subject: subject, Notify: IfLasting, NeedsHost: true,
		Text:   "writ's access to Proxmox VE is broken: " + brief(problem),
		Remedy: "To see how to repair it, run writ doctor on the service's machine",
	}
}

// OfFillingUserConfig is the entry of a host that is running out of room for the tokens of attempts.
func OfFillingUserConfig(percent int, remedy string) Entry {
	return Entry{
		Kind: Access, Subject: "user.cfg", Notify: IfLasting, Remedy: text.Capitalize(remedy),
		Text: fmt.Sprintf("The host's /etc/pve/user.cfg is %d%% full. At 75%%, no operation can start", percent),
	}
}

// nearlyFull is the share of a storage, in percent, from which the space of waiting guests matters.
const nearlyFull = 90

// A StorageUse says how full a storage is on a node.
type StorageUse struct {
	Storage, Node string
	Shared        bool
	Used, Size    int64 // in bytes
}

func (u StorageUse) percent() int64 { return (u.Used*100 + u.Size/2) / u.Size }

func (u StorageUse) isNearlyFull() bool { return u.Size > 0 && u.percent() >= nearlyFull }

// AnyNearlyFull reports whether OfStorages can find anything.
func AnyNearlyFull(uses []StorageUse) bool { return slices.ContainsFunc(uses, StorageUse.isNearlyFull) }

// OfStorages lists the storages that are nearly full, and hold disks of guests that wait. writ never destroys those early.
func OfStorages(uses []StorageUse, guests []request.Recycled) (all []Entry) {
	for _, u := range uses {
		if !u.isNearlyFull() {
			continue
		}

		name := u.Storage
		if !u.Shared {
			name += " on node " + u.Node
		}

		waiting := 0
		for i := range guests {
			if u.holds(&guests[i]) {
				waiting++
			}
		}
		if waiting == 0 || slices.ContainsFunc(all, func(e Entry) bool { return e.Subject == name }) {
			continue
		}

		all = append(all, Entry{
			Kind: Storage, Subject: name, View: "bin", Notify: IfLasting,
			Text: fmt.Sprintf("Storage %s is %d%% full, and holds %s in the recycle bin",
				name, u.percent(), count(waiting, "guest", "guests")),
			Remedy: "writ destroys no guest early. Add space, or free some: writ bin destroy GUEST",
		})
	}
	return all
}

func (u StorageUse) holds(g *request.Recycled) bool {
	if g.OrderStatus().GuestKept() || (!u.Shared && cmp.Or(g.Wait.Node, g.Node) != u.Node) {
		return false
	}
	return slices.ContainsFunc(g.Plan.TakesAway, func(item op.PlanItem) bool {
		return item.Kind == op.PlanVolume && strings.HasPrefix(item.Name, u.Storage+":")
	})
}
