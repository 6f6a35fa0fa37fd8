package guest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// replicationJob copies a guest's ZFS volumes to another node.
type replicationJob struct {
	id     string
	vmid   int
	target string
}

// DropReplication removes a guest's jobs. Their snapshots stay.
func (s *Guests) DropReplication(vmid int) {
	s.jobs = slices.DeleteFunc(s.jobs, func(r *replicationJob) bool { return r.vmid == vmid })
}

// replicated returns the id of one of the guest's jobs, or "".
func (s *Guests) replicated(vmid int) string {
	for _, r := range s.jobs {
		if r.vmid == vmid {
			return r.id
		}
	}
	return ""
}

// replicable returns the volumes that replication copies.
func (s *Guests) replicable(g *Guest, of []cluster.Drive) []*storage.Volume {
	var out []*storage.Volume
	for _, d := range of {
		if st, v := s.storages.Volume(g.Node, d.VolID); v != nil && isReplicable(st) {
			out = append(out, v)
		}
	}
	return out
}

func isReplicable(st *storage.Storage) bool { return st.Type == "zfspool" }

// reverseReplication reverses the job that copies a guest to the node it moves to, and reports whether there was one.
func (s *Guests) reverseReplication(g *Guest, to *cluster.Node) (found bool) {
	for _, r := range s.jobs {
		if r.vmid == g.VMID && r.target == to.Name {
			r.target, found = g.Node.Name, true
		}
	}
	return found
}

// listReplication lists the jobs of guests that the caller may audit, on one node or on all.
func listReplication(c *call) {
	out := []map[string]any{}
	for _, r := range c.s.jobs {
		g := c.s.Guests[r.vmid]
		if g == nil || !c.Can("/vms/"+strconv.Itoa(r.vmid), "VM.Audit") {
			continue
		}
		otherNode := c.Has("node") && g.Node != c.Node
		otherGuest := c.Has("guest") && r.vmid != c.Int("guest", 0)
		if otherNode || otherGuest {
			continue
		}
		_, num, _ := strings.Cut(r.id, "-")
		out = append(out, map[string]any{
			"id": r.id, "type": "local", "guest": r.vmid, "jobnum": int(cluster.LeadingInt(num)), "source": g.Node.Name, "target": r.target,
		})
	}
	c.OK(out)
}

// AddReplication makes a job and returns its id, or "" if the guest or node doesn't exist.
func (s *Guests) AddReplication(vmid int, target string) (id string) {
	if s.Guests[vmid] == nil || s.cluster.Nodes[target] == nil {
		return id
	}
	n := 0
	for _, r := range s.jobs {
		if r.vmid == vmid {
			n++
		}
	}
	id = strconv.Itoa(vmid) + "-" + strconv.Itoa(n)
	s.jobs = append(s.jobs, &replicationJob{id: id, vmid: vmid, target: target})
	return id
}

// replicationSnapshot begins the name of the snapshot from which a job's next run continues.
const replicationSnapshot = "__replicate_"

// RunReplication runs a guest's jobs at once.
func (s *Guests) RunReplication(vmid int) (found bool) {
	g := s.Guests[vmid]
	for _, r := range s.jobs {
		if g == nil || r.vmid != vmid {
			continue
		}
		found = true
		target := s.cluster.Nodes[r.target]
		for _, v := range s.replicable(g, cluster.Drives(g.Conf.Values)) {
			st := s.storages.Stores[storage.StorageOf(v.VolID)]
			prefix := replicationSnapshot + r.id + "_"
			v.Snapshots = slices.DeleteFunc(v.Snapshots, func(name string) bool { return strings.HasPrefix(name, prefix) })
			v.Snapshots = append(v.Snapshots, prefix+strconv.FormatInt(g.Node.Now().Unix(), 10)+"__")
			s.storages.PutVolume(st, target, v.VolumeInfo)
			_, replica := s.storages.Volume(target, v.VolID)
			replica.Snapshots = slices.Clone(v.Snapshots)
		}
	}
	return found
}

// replicationInPath returns the job in the call's path, or answers with an error.
func (c *call) replicationInPath(privilege, missing string) *replicationJob {
	id := c.Params["id"]
	vmid, _, _ := strings.Cut(id, "-")
	if refusal := c.Rights().All("/vms/"+vmid, privilege); refusal != "" {
		c.Forbid(refusal)
		return nil
	}
	i := slices.IndexFunc(c.s.jobs, func(r *replicationJob) bool { return r.id == id })
	if i < 0 {
		c.Fail(missing + " '" + id + "'")
		return nil
	}
	return c.s.jobs[i]
}

func showReplication(c *call) {
	if r := c.replicationInPath("VM.Audit", "no such replication job"); r != nil {
		c.OK(map[string]any{"id": r.id, "type": "local", "guest": r.vmid, "target": r.target})
	}
}

// removeReplication removes a job at once. The host only marks it, and removes it and its copies at the next run. Here the copies stay.
// (pve-manager: PVE::API2::ReplicationConfig#delete)
func removeReplication(c *call) {
	if r := c.replicationInPath("VM.Replicate", "no such job"); r != nil {
		c.s.jobs = slices.DeleteFunc(c.s.jobs, func(other *replicationJob) bool { return other == r })
		c.OK(nil)
	}
}

// jobMethods returns the methods that show and remove replication jobs.
func (s *Guests) jobMethods() []cluster.Method {
	return []cluster.Method{
		cluster.Get("/cluster/replication", cluster.Method{Handle: s.with(listReplication)}),
		cluster.Get("/cluster/replication/{id}", cluster.Method{Handle: s.with(showReplication)}),
		cluster.Del("/cluster/replication/{id}", cluster.Method{
			Protected: true, Params: map[string]cluster.Param{
				"keep": cluster.BooleanParam, "force": cluster.BooleanParam,
			}, Handle: s.with(removeReplication),
		}),
		cluster.Get("/nodes/{node}/replication", cluster.Method{
			Params: map[string]cluster.Param{"guest": cluster.InPath["vmid"]}, Handle: s.with(listReplication),
		}),
	}
}
