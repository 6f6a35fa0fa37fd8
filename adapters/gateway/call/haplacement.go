package call

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// HA restarts a running container to move it to the node that a rule or group prefers (pve-ha-manager
// HA/Manager.pm#select_service_node). As with HA's migrate, people approve the container's own migration instead. The same rule
// passes after that.

// An haConfig has HA's resources, groups and rules, each by id.
type haConfig map[string]map[string]retention.Settings

// placesByHA judges a new or changed resource, group or rule by the containers that HA would move because of it.
func placesByHA(m matched) Verdict {
	return m.depends(func(h Host) (Verdict, error) {
		config, err := readHA(h, m.Params.Get("group") != "")
		if err != nil {
			return Verdict{}, err
		}
		guests, err := h.BulkGuests(nil)
		if err != nil {
			return Verdict{}, err
		}

		section := strings.Split(m.Path, "/")[3]
		id := cmp.Or(m.named["sid"], m.named["rule"], m.named["group"], m.Params.Get("sid"), m.Params.Get("rule"))
		nodeOf := make(map[string]string, len(guests))
		for _, g := range guests {
			nodeOf[sidOf(g)] = g.Node
			if section == "resources" && id == strconv.Itoa(g.VMID) {
				id = sidOf(g)
			}
		}

		before := config.moves(nodeOf)
		config[section][id] = config[section][id].After(m.Params)
		after := config.moves(nodeOf)
		stays := func(g op.Observed) bool {
			return !slices.ContainsFunc(after[sidOf(g)], func(cause string) bool { return !slices.Contains(before[sidOf(g)], cause) })
		}
		return refuseRestarts(h, slices.DeleteFunc(guests, stays),
			"use the container's Migrate button first, which people can approve, or shut the container down")
	})
}

// changesOptions judges the datacenter's options. Automatic rebalancing restarts containers at any later time.
func changesOptions(m matched) Verdict {
	rebalances := func(crs string) bool { return isTrue(membersOf(crs)["ha-auto-rebalance"]) }
	otherwise := changesNextID(m)
	if !rebalances(m.Params.Get("crs")) {
		return otherwise
	}
	return m.depends(func(h Host) (Verdict, error) {
		options, err := h.AuditedSettings(m.Path)
		if err != nil {
			return Verdict{}, err
		}
		if !rebalances(options["crs"]) {
			if v, err := judgeRebalancing(h); err != nil || v.Kind != Passes {
				return v, err
			}
		}
		return otherwise.final(h)
	})
}

func judgeRebalancing(h Host) (Verdict, error) {
	config, err := readHA(h, false)
	if err != nil {
		return Verdict{}, err
	}
	guests, err := h.BulkGuests(nil)
	if err != nil {
		return Verdict{}, err
	}
	stays := func(g op.Observed) bool {
		resource := config["resources"][sidOf(g)]
		return resource == nil || resource["auto-rebalance"] == "0"
	}
	return refuseRestarts(h, slices.DeleteFunc(guests, stays), "set auto-rebalance=0 in its HA resource first")
}

// refuseRestarts refuses a call if HA would move a running container whose restart needs approval.
func refuseRestarts(h Host, moved []op.Observed, fix string) (Verdict, error) {
	var vmids []int
	for _, g := range moved {
		if g.Type == op.LXC {
			vmids = append(vmids, g.VMID)
		}
	}
	if len(vmids) == 0 {
		return Verdict{Kind: Passes}, nil
	}
	running, err := h.RunningContainers("", vmids)
	if err != nil {
		return Verdict{}, err
	}
	for _, at := range running {
		if passes, err := h.MayReboot(at); err != nil || !passes {
			return refuse("it restarts container %d: %s", at.Guest.VMID, fix), err
		}
	}
	return Verdict{Kind: Passes}, nil
}

func sidOf(g op.Observed) string {
	if g.Type == op.LXC {
		return "ct:" + strconv.Itoa(g.VMID)
	}
	return "vm:" + strconv.Itoa(g.VMID)
}

// readHA only reads the groups if they are in use, because Proxmox VE 9 fails to list them once it has turned them into rules.
func readHA(h Host, withGroups bool) (_ haConfig, err error) {
	config := haConfig{"resources": {}, "rules": {}, "groups": {}}
	for _, section := range []string{"resources", "rules"} {
		if config[section], err = h.HAConfig(section); err != nil {
			return nil, err
		}
	}
	for _, resource := range config["resources"] {
		withGroups = withGroups || resource["group"] != ""
	}
	if withGroups {
		config["groups"], err = h.HAConfig("groups")
	}
	return config, err
}

// moves returns the resources that HA wants elsewhere, each with the lists of nodes or resources that cause this. An ignored
// resource counts, because ending that state needs no approval.
func (c haConfig) moves(nodeOf map[string]string) map[string][]string {
	causes := make(map[string][]string)
	prefer := func(sid string, rule retention.Settings) {
		failsBack := c["resources"][sid]["failback"] != "0" && !isTrue(rule["nofailback"])
		if leavesNode(rule, nodeOf[sid], failsBack) {
			causes[sid] = append(causes[sid], rule["affinity"]+strings.Join(rule.Sorted("nodes"), ","))
		}
	}

	for sid, resource := range c["resources"] {
		if group := c["groups"][resource["group"]]; group != nil {
			prefer(sid, group)
		}
	}

	var bundles [][]string
	for _, rule := range c["rules"] {
		if isTrue(rule["disable"]) {
			continue
		}
		members, together := rule.Sorted("resources"), rule["affinity"] == "positive"
		for _, sid := range members {
			breaksRule := func(other string) bool { return other != sid && (nodeOf[other] == nodeOf[sid]) != together }
			if rule["type"] == "node-affinity" {
				prefer(sid, rule)
			} else if slices.ContainsFunc(members, breaksRule) {
				causes[sid] = append(causes[sid], rule["affinity"]+strings.Join(members, ","))
			}
		}
		if together && rule["type"] != "node-affinity" {
			bundles = append(bundles, members)
		}
	}

	for range bundles { // resources that stay together follow each other, also along a chain of rules
		for _, members := range bundles {
			var shared []string
			for _, sid := range members {
				shared = append(shared, causes[sid]...)
			}
			for _, sid := range members {
				causes[sid] = slices.Compact(slices.Sorted(slices.Values(shared)))
			}
		}
	}
	return causes
}

// leavesNode reports whether a node affinity or a group moves a resource off a node.
func leavesNode(rule retention.Settings, node string, failsBack bool) bool {
	priorities := make(map[string]int)
	for _, entry := range rule.Sorted("nodes") {
		name, priority, _ := strings.Cut(entry, ":")
		priorities[name], _ = strconv.Atoi(priority) // the default is 0
	}
	own, listed := priorities[node]
	switch {
	case rule["affinity"] == "negative":
		return listed
	case !listed:
		return failsBack || isTrue(rule["strict"]) || isTrue(rule["restricted"])
	}
	return failsBack && own < slices.Max(slices.Collect(maps.Values(priorities)))
}
