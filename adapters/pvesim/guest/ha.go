package guest

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // the digest that Proxmox VE itself uses
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// HAManaged reports whether power calls for a VMID go to the HA stack. It is false for a resource in state "ignored", and while HA is
// disarmed in the mode "ignore". A destroy still checks for a resource.
func (s *Guests) HAManaged(vmid int) bool {
	state, there := s.HA[vmid]
	return there && state != "ignored" && s.haDisarmed != "ignore"
}

// HAManagerState returns the state that a guest's status and the cluster's list show. It is the manager's, not the requested one
// (pve-ha-manager HA/Config.pm#get_service_status).
func (s *Guests) HAManagerState(vmid int) string {
	if state := cmp.Or(s.haLagging[vmid], s.HA[vmid]); state != "disabled" {
		return state
	}
	return "stopped"
}

// requestHAState stores a requested state, which the manager only sees in its next round.
func (s *Guests) requestHAState(vmid int, state string) {
	if s.cluster.Pace.HA > 0 {
		s.haLagging[vmid] = s.HAManagerState(vmid)
	}
	s.HA[vmid] = state
}

// startAfterTask starts a guest after a restore or rollback, in a separate task of the caller.
func (s *Guests) startAfterTask(t *cluster.Task, kind cluster.GuestKind, vmid int) {
	if s.HAManaged(vmid) {
		s.tasks.Spawn(t.Node, "hastart", strconv.Itoa(vmid), t.User, s.haStages(kind, vmid, "start", 0)...)
		return
	}
	s.SpawnStart(t.Node, kind, vmid, t.User)
}

// requestHA is a power call for a guest under HA. Its task only stores the request. The guest's node acts on it later,
// in a task of root@pam.
func (c *call) requestHA(kind cluster.GuestKind, what string) {
	s, vmid := c.s, c.VMID()
	word := what
	if what == "shutdown" {
		word = "stop"
	}
	timeout := 0
	if what == "shutdown" {
		timeout = c.Int("timeout", 60)
	}
	c.s.tasks.Fork(c.Call, "ha"+word, strconv.Itoa(vmid), s.haStages(kind, vmid, word, timeout)...)
}

// haStages returns the stages of that task.
func (s *Guests) haStages(kind cluster.GuestKind, vmid int, word string, timeout int) []cluster.Stage {
	command := "ha-manager crm-command stop " + sid(kind, vmid) + " " + strconv.Itoa(timeout)
	state := "stopped"
	if word == "start" {
		command, state = "ha-manager set "+sid(kind, vmid)+" --state started", "started"
	}
	return []cluster.Stage{s.tasks.StartStage(), cluster.Instant(cluster.StageAct, 0, func(t *cluster.Task) string {
		t.Print("Requesting HA " + word + " for " + kind.Word() + " " + strconv.Itoa(vmid))
		if !t.Node.Quorate {
			return "command '" + command + "' failed: exit code 255"
		}
		// A worker that is killed from here on has stored the request, which will be carried out.
		if _, there := s.HA[vmid]; there {
			s.requestHAState(vmid, state)
		}
		t.After = append(t.After, func() { s.applyHAState(vmid, time.Duration(timeout)*time.Second) })
		return ""
	})}
}

func sid(kind cluster.GuestKind, vmid int) string {
	if kind == cluster.LXC {
		return "ct:" + strconv.Itoa(vmid)
	}
	return "vm:" + strconv.Itoa(vmid)
}

// applyHAState brings the guest to the requested state. A stop with a timeout is a shutdown that is forced at the end.
func (s *Guests) applyHAState(vmid int, timeout time.Duration) {
	s.cluster.Clock.After(s.cluster.Pace.HA, func() {
		delete(s.haLagging, vmid)
		g := s.Guests[vmid]
		if g == nil || !s.HAManaged(vmid) || s.haDisarmed != "" {
			return
		}
		if g.Node.Down || !g.Node.Quorate {
			return
		}

		p := &powerJob{s: s, kind: g.Kind, vmid: vmid, what: "start"}
		switch wanted := s.HA[vmid]; {
		case wanted == "started" && g.Running, wanted != "started" && !g.Running:
			return
		case wanted == "started":
		case timeout > 0:
			p.what = "shutdown"
			p.force = true
			p.timeout = &timeout
		default:
			p.what = "stop"
		}
		s.tasks.Spawn(g.Node, g.Kind.Prefix()+p.what, strconv.Itoa(vmid), cluster.RootUser, p.stages()...)
	})
}

// RestartByHA starts a guest that is down but should run, once. A stack without delays only acts on requests.
func (s *Guests) RestartByHA(vmid int) {
	if s.cluster.Pace.HA > 0 && s.HAManaged(vmid) && s.HA[vmid] == "started" {
		s.applyHAState(vmid, 0)
	}
}

// enforceHA restores the requested state after a rollback has stopped or started the guest.
func (s *Guests) enforceHA(vmid int) {
	if s.cluster.Pace.HA > 0 && s.HAManaged(vmid) {
		s.applyHAState(vmid, shutdownTimeout)
	}
}

// DropHA removes a guest from the HA configuration.
func (s *Guests) DropHA(vmid int) {
	delete(s.HA, vmid)
	delete(s.haLagging, vmid)
	delete(s.haOptions, vmid)
	delete(s.haLeft, vmid)
}

// haMethods returns the methods below /cluster/ha.
// (pve-ha-manager: PVE::API2::HA::Resources, PVE::API2::HA::Status)
func (s *Guests) haMethods() []cluster.Method {
	one := "/cluster/ha/resources/{sid}"
	options := func() map[string]cluster.Param {
		return map[string]cluster.Param{
			"state":   cluster.EnumParam("started", "stopped", "enabled", "disabled", "ignored"),
			"comment": {Kind: "string", MaxLen: 4096}, "group": cluster.SnapshotName,
			"failback": cluster.BooleanParam, "auto-rebalance": cluster.BooleanParam,
			"max_relocate": cluster.NaturalParam, "max_restart": cluster.NaturalParam,
		}
	}

	add, change := options(), options()
	add["sid"], add["type"] = cluster.Required(cluster.InPath["sid"]), cluster.EnumParam("ct", "vm")
	change["delete"], change["digest"] = cluster.StringListParam, cluster.Param{Kind: "string", MaxLen: 64}

	return append(s.haRuleMethods(),
		cluster.Post("/cluster/ha/resources",
			cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Console"), Params: add, Handle: s.with(addHA)}),
		cluster.Get(one, cluster.Method{Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(haResource)}),
		cluster.Put(one, cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Console"), Params: change, Handle: s.with(changeHA)}),
		cluster.Del(one, cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Console"),
			Params: map[string]cluster.Param{"purge": cluster.BooleanParam}, Handle: s.with(removeHA),
		}),
		cluster.Get("/cluster/ha/status/current", cluster.Method{Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(haStatus)}),
		cluster.Get("/cluster/ha/resources", cluster.Method{Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(listHA)}),
		cluster.Post("/cluster/ha/status/arm-ha",
			cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Console"), Handle: s.with(switchArming)}),
		cluster.Post("/cluster/ha/status/disarm-ha", cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Console"), Handle: s.with(switchArming),
			Params: map[string]cluster.Param{"resource-mode": cluster.Required(cluster.EnumParam("freeze", "ignore"))},
		}),
	)
}

// switchArming disarms HA, or without a mode arms it. The cluster's list keeps the last state of each guest meanwhile.
func switchArming(c *call) {
	c.s.haDisarmed = c.Params["resource-mode"]
	for _, vmid := range slices.Sorted(maps.Keys(c.s.HA)) {
		c.s.enforceHA(vmid)
	}
	c.OK(nil)
}

func listHA(c *call) {
	out := []map[string]any{}
	for _, vmid := range slices.Sorted(maps.Keys(c.s.HA)) {
		out = append(out, c.s.haRow(vmid))
	}
	c.OK(out)
}

// parseSID returns the resource's id and VMID, or answers with an error. A number alone must be an existing guest's.
func (c *call) parseSID() (id string, vmid int, ok bool) {
	id = c.Params["sid"]
	if n, err := strconv.Atoi(id); err == nil {
		ref, there := c.Node.Exists(n)
		if !there {
			c.Fail("unable to detect SID from VMID - VM/CT " + id + " does not exist")
			return "", 0, false
		}
		return sid(ref.Kind, n), n, true
	}
	_, name, _ := strings.Cut(id, ":")
	return id, int(cluster.LeadingInt(name)), true
}

// configured reports whether the HA config has a resource with exactly this id.
func (s *Guests) configured(id string, vmid int) bool {
	_, there := s.HA[vmid]
	return there && s.sidOf(vmid) == id
}

func (s *Guests) sidOf(vmid int) string {
	if g := s.Guests[vmid]; g != nil {
		return sid(g.Kind, vmid)
	}
	return sid(cluster.QEMU, vmid)
}

func haResource(c *call) {
	id, vmid, ok := c.parseSID()
	if !ok {
		return
	}
	if !c.s.configured(id, vmid) {
		c.Fail("no such resource '" + id + "'")
		return
	}
	c.OK(c.s.haRow(vmid))
}

func (s *Guests) haRow(vmid int) map[string]any {
	id := s.sidOf(vmid)
	kind, _, _ := strings.Cut(id, ":")
	m := map[string]any{"sid": id, "type": kind, "state": s.HA[vmid], "digest": s.haDigest()}
	for k, v := range s.haOptions[vmid] {
		if n, err := strconv.Atoi(v); err == nil && k != "comment" {
			m[k] = n
			continue
		}
		m[k] = v
	}
	return m
}

// haDigest returns the digest of the file that holds all resources.
func (s *Guests) haDigest() string {
	var b strings.Builder
	for _, vmid := range slices.Sorted(maps.Keys(s.HA)) {
		b.WriteString(s.sidOf(vmid) + " " + s.HA[vmid] + "\n")
		for _, k := range slices.Sorted(maps.Keys(s.haOptions[vmid])) {
			b.WriteString("\t" + k + " " + s.haOptions[vmid][k] + "\n")
		}
	}
	sum := sha1.Sum([]byte(b.String())) //nolint:gosec // as above
	return hex.EncodeToString(sum[:])
}

func addHA(c *call) {
	if !c.Node.Quorate {
		c.Fail(noQuorum)
		return
	}
	id, vmid, ok := c.parseSID()
	if !ok {
		return
	}

	kind, _, _ := strings.Cut(id, ":")
	word := map[string]string{"vm": "VM", "ct": "CT"}[kind]
	ref, there := c.Node.Exists(vmid)
	switch {
	case c.Has("type") && c.Params["type"] != kind:
		c.Fail("types does not match")
	case word == "":
		c.Fail("unknown section type '" + kind + "'")
	case !there:
		c.Fail("resource '" + id + "' does not exist in cluster")
	case ref.Kind.Word() != word:
		c.Fail("resource '" + id + "' - guest with ID " + strconv.Itoa(vmid) + " is not a " + word)
	case c.s.configured(id, vmid):
		c.Fail("create resource failed: resource ID '" + id + "' already defined")
	default:
		c.s.HA[vmid] = "started"
		c.setHA(vmid)
	}
}

func changeHA(c *call) {
	id, vmid, ok := c.parseSID()
	if !ok {
		return
	}
	switch d := c.Params["digest"]; {
	case !c.Node.Quorate:
		c.Fail("update resources config failed: cfs-lock 'domain-ha' error: no quorum!")
	case d != "" && d != c.s.haDigest():
		c.Fail("update resources config failed: detected modified configuration - file changed by other user? Try again.")
	case !c.s.configured(id, vmid):
		c.Fail("update resources config failed: no such resource '" + id + "'")
	default:
		for _, k := range cluster.SplitList(c.Params["delete"]) {
			delete(c.s.haOptions[vmid], k)
		}
		c.setHA(vmid)
	}
}

// setHA stores the request's options and makes the HA stack act on the state. A stop through it is a shutdown.
func (c *call) setHA(vmid int) {
	extra := maps.Clone(c.s.haOptions[vmid])
	if extra == nil {
		extra = map[string]string{}
	}
	for k, v := range c.Params {
		switch k {
		case "sid", "type", "delete", "digest":
		case "state":
			if v == "enabled" {
				v = "started"
			}
			c.s.requestHAState(vmid, v)
		default:
			extra[k] = v
		}
	}
	c.s.haOptions[vmid] = extra
	c.OK(nil)
	c.s.applyHAState(vmid, shutdownTimeout)
}

func removeHA(c *call) {
	id, vmid, ok := c.parseSID()
	switch {
	case !ok:
	case !c.s.configured(id, vmid):
		c.Fail("cannot delete service '" + id + "', not HA managed!")
	case !c.Node.Quorate:
		c.Fail("cfs-lock 'domain-ha' error: no quorum!")
	default:
		c.s.DropHA(vmid)
		c.OK(nil)
	}
}

// haStatus shows the quorum and a row for each managed resource.
func haStatus(c *call) {
	n := c.Node
	quorate := n.Quorate || n.Corosync == cluster.CorosyncRemoved || n.Corosync == cluster.CorosyncFounded
	quorum := map[string]any{"id": "quorum", "type": "quorum", "node": n.Name, "status": "OK", "quorate": cluster.Flag(quorate)}
	if !quorate {
		quorum["status"] = "No quorum on node '" + n.Name + "'!"
	}
	out := []map[string]any{quorum}
	if mode := c.s.haDisarmed; mode != "" {
		out = append(out, map[string]any{"id": "fencing", "type": "fencing", "armed-state": "disarmed", "resource_mode": mode})
	}
	for _, vmid := range slices.Sorted(maps.Keys(c.s.HA)) {
		id, state := c.s.sidOf(vmid), c.s.HA[vmid]
		m := map[string]any{"id": "service:" + id, "type": "service", "sid": id, "state": state, "request_state": state}
		node := "---"
		if g := c.s.Guests[vmid]; g != nil {
			node = g.Node.Name
			m["node"], m["crm_state"] = node, state
		}
		m["status"] = id + " (" + node + ", " + state + ")"
		out = append(out, m)
	}
	c.OK(out)
}
