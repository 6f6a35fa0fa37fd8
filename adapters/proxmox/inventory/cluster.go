package inventory

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/removal"
)

// A Cluster reads a Proxmox VE cluster as an API token and a service user see it. Its methods may be called concurrently.
type Cluster struct {
	*api.Client

	// SyncTimeout is how long a node may take to see writes of another one. It normally takes 20 ms.
	SyncTimeout time.Duration

	// UserReader is the service user, for reads that take more than audit rights; nil if there is none.
	UserReader api.UserReader
	// ServiceUser is that user's name. Each installation has its own.
	ServiceUser string
	// Signer is nil for a service.
	Signer *Signer
	// MovedBetween reports whether a recorded move proves that two storages, given by their locations, hold different files for a
	// guest. An empty node stands for any. It is nil without a ledger.
	MovedBetween func(ctx context.Context, vmid int, node, a, b string) (bool, error)
	// FailedRemovals returns the attempts on record that may have removed snapshots of a VMID's volumes. It is nil without a ledger.
	FailedRemovals func(ctx context.Context, vmid int) ([]removal.Failure, error)
	// HasPinRecord reports whether the ledger has pins for a backup's VMID and storage. It is nil without a ledger.
	HasPinRecord func(ctx context.Context, backup op.Target) (bool, error)

	front *FrontChoice

	userLists atomic.Bool // see lister
	configs   configReads

	stateReads singleflight.Group // see joinRead
	hungLists  hangLog            // by path, see askStorage

	mu     sync.Mutex
	direct map[string]bool          // guarded by mu: nodes that answer at their own endpoint
	starts map[string]*nodeStarts   // guarded by mu, by node
	lanes  map[laneKey]*serverLanes // guarded by mu

	oneSection map[int]string // guarded by mu: digests by VMID, see HasOneSection
}

// NewCluster returns the cluster behind a client.
func NewCluster(c *api.Client) *Cluster {
	cl := &Cluster{
		Client: c, SyncTimeout: DefaultSyncTimeout, front: NewFrontChoice(),
		direct: make(map[string]bool), starts: make(map[string]*nodeStarts),
	}
	c.PickFront = cl.chosenFront
	return cl
}

// A State is the cluster as one of its nodes sees it.
type State struct {
	Quorate bool
	Online  map[string]bool
	Local   string // the node that answered; empty if unknown

	version int  // of corosync's configuration; 0 if unknown
	single  bool // the node answers like one without a cluster
}

// HasMember reports whether a node belongs to the cluster, online or not.
func (s State) HasMember(node string) bool {
	_, isMember := s.Online[node]
	return isMember
}

// State returns the state that one node sees. After a split, other nodes may see another one. If several nodes are configured,
// the answer of a node without a cluster, or with a new one that lacks most of them, is a *LoneNodeError.
func (cl *Cluster) State(ctx context.Context, at api.Endpoint) (State, error) {
	s, err := cl.listedState(ctx, at)
	if err != nil {
		return State{}, err
	}
	// The list's quorum can be wrong in both directions. Checking a claimed one every time would add a request to each look.
	if !s.Quorate || cl.hasFailedAsFront(at) {
		s.Quorate = cl.hasQuorumNow(ctx, at, s.Local)
	}
	return s, nil
}

// listedState returns the state as a node lists it.
func (cl *Cluster) listedState(ctx context.Context, at api.Endpoint) (State, error) {
	const path = "/cluster/status"
	var rows []struct {
		Type    string     `json:"type"`
		Name    string     `json:"name"`
		Version api.Number `json:"version"`
		Quorate *api.Flag  `json:"quorate"`
		Online  *api.Flag  `json:"online"`
		Local   *api.Flag  `json:"local"`
	}
	if err := cl.Read(ctx, at, path, &rows); err != nil {
		return State{}, err
	}

	s := State{Online: make(map[string]bool)}
	var clusters int
	for _, row := range rows {
		switch {
		case row.Type == "cluster" && row.Quorate != nil:
			clusters++
			s.Quorate, s.version = bool(*row.Quorate), int(row.Version)
		case row.Type == "node" && row.Online != nil:
			s.Online[row.Name] = bool(*row.Online)
			if row.Local != nil && bool(*row.Local) {
				s.Local = row.Name
			}
		default:
			return State{}, fmt.Errorf("GET %s: a row of type %q lacks required fields", path, api.Clip(row.Type))
		}
	}

	switch {
	case clusters == 1 && cl.isNewCluster(s) && !cl.hasMostNodes(s):
		return State{}, &LoneNodeError{Node: s.Local, Configured: len(cl.Nodes), NewCluster: true}
	case clusters == 1:
	case clusters == 0 && len(s.Online) == 1 && cl.hasSeveralNodes():
		return State{}, &LoneNodeError{Node: s.Local, Configured: len(cl.Nodes)}
	case clusters == 0 && len(s.Online) == 1:
		s.Quorate, s.single = true, true
	default:
		return State{}, fmt.Errorf("GET %s: %d clusters and %d nodes listed", path, clusters, len(s.Online))
	}
	return s, nil
}

// A Placement is where a guest's configuration is. It comes from the cluster's list of guests. Names and
// statuses in that list are outdated and never read.
type Placement struct {
	Guest op.Guest
	Node  string
	pool  string // a hint, to be checked in the pool's list
	Lock  string // only set by AllGuests
}

// FindVMID looks a VMID up. False means that the token sees no such guest, not that there is none.
func (cl *Cluster) FindVMID(ctx context.Context, vmid int) (Placement, bool, error) {
	rows, err := listGuests[struct {
		Type op.GuestType `json:"type"`
		VMID api.Number   `json:"vmid"`
		Node string       `json:"node"`
		Pool string       `json:"pool"`
	}](ctx, cl)
	if err != nil {
		return Placement{}, false, err
	}

	for _, row := range rows {
		if int(row.VMID) != vmid {
			continue
		}
		if row.Type != op.QEMU && row.Type != op.LXC {
			return Placement{}, false, fmt.Errorf("GET %s: guest %d is of type %q, neither qemu nor lxc",
				guestListPath, vmid, api.Clip(string(row.Type)))
		}
		if err := op.CheckNodeName(row.Node); err != nil {
			return Placement{}, false, fmt.Errorf("GET %s: guest %d: %w", guestListPath, vmid, err)
		}
		return Placement{Guest: op.Guest{Type: row.Type, VMID: vmid}, Node: row.Node, pool: row.Pool}, true, nil
	}
	return Placement{}, false, nil
}

// VMIDFree reports whether no guest of the cluster has the VMID, which any token may ask. Half-destroyed
// guests still have theirs. The host may still forbid a free VMID for new guests.
func (cl *Cluster) VMIDFree(ctx context.Context, at api.Endpoint, vmid int) (bool, error) {
	path := "/cluster/nextid?vmid=" + api.FormatVMID(vmid)
	r, err := cl.Get(ctx, at, path)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusBadRequest {
		if free, known := freeByRefusal(vmid, e.ParamError("vmid")); known {
			return free, nil
		}
	}
	if err != nil {
		return false, err
	}
	var answer api.Number
	if err := r.Decode(&answer); err != nil {
		return false, fmt.Errorf("GET %s: %w", path, err)
	}
	if int(answer) != vmid {
		return false, fmt.Errorf("GET %s: the answer is %d", path, answer)
	}
	return true, nil
}

// A VMIDStatus reports whether a VMID is free.
type VMIDStatus struct {
	Free bool
	// Quorate reports whether the node that answered was quorate before and after. Otherwise its copy of the
	// cluster's state may be outdated, and Free proves nothing.
	Quorate bool
}

// VMIDStatus asks a quorate node, or else another one. For the guest of an op, pass the op's node. Only a cluster that has this node can
// prove what became of the guest: any other one may never have known it, or may have dropped its configuration while the disks are whole.
func (cl *Cluster) VMIDStatus(ctx context.Context, node string, vmid int) (VMIDStatus, error) {
	var old *VMIDStatus
	var failed []error
	for _, at := range cl.endpoints(ctx, "") {
		v, err := cl.vmidStatusAt(ctx, at, node, vmid)
		switch {
		case err != nil:
			failed = append(failed, err)
		case v.Quorate:
			return v, nil
		case old == nil:
			old = &v
		}
	}
	if old != nil {
		return *old, nil
	}
	return VMIDStatus{}, errors.Join(failed...)
}

// vmidStatusAt gets all answers from one node, and so from one copy of the cluster's state.
func (cl *Cluster) vmidStatusAt(ctx context.Context, at api.Endpoint, node string, vmid int) (VMIDStatus, error) {
	ctx = api.ReadAgain(ctx) // the order of the answers is the proof
	before, err := cl.State(ctx, at)
	if err != nil {
		return VMIDStatus{}, err
	}
	if err := cl.checkMember(at, before); err != nil {
		return VMIDStatus{}, err
	}
	if err := before.checkHas(node); err != nil {
		return VMIDStatus{}, err
	}

	free, err := cl.VMIDFree(ctx, at, vmid)
	if err != nil {
		return VMIDStatus{}, err
	}

	if len(before.Online) > 1 { // a member's list can claim a quorum that it has lost
		if !before.Quorate {
			return VMIDStatus{Free: free}, nil
		}
		live, err := cl.liveQuorum(ctx, at, before.Local)
		return VMIDStatus{Free: free, Quorate: live}, err
	}
	after, err := cl.State(ctx, at)
	if err != nil {
		return VMIDStatus{}, err
	}
	return VMIDStatus{Free: free, Quorate: before.Quorate && after.Quorate}, nil
}

// PoolOf returns the resource pool of a guest; empty if there is none, or if the token may not see it. Only
// the pool's own list of members counts.
func (cl *Cluster) PoolOf(ctx context.Context, g op.Guest) (string, error) {
	p, listed, err := cl.FindVMID(ctx, g.VMID)
	if err != nil || !listed || p.pool == "" {
		return "", err
	}

	path := "/pools?poolid=" + url.QueryEscape(p.pool)
	var pools []struct {
		PoolID  string `json:"poolid"`
		Members []struct {
			Type string     `json:"type"`
			VMID api.Number `json:"vmid"`
		} `json:"members"`
	}
	if err := cl.ReadCluster(ctx, path, &pools); err != nil {
		return "", err
	}

	for _, pool := range pools {
		for _, m := range pool.Members {
			if pool.PoolID == p.pool && m.Type == string(g.Type) && int(m.VMID) == g.VMID {
				return pool.PoolID, nil
			}
		}
	}
	return "", errors.New("read the pool of " + string(g.Type) + " " + api.FormatVMID(g.VMID) + ": it is being changed; try again")
}

func (p Placement) String() string { return string(p.Guest.Type) + "/" + api.FormatVMID(p.Guest.VMID) }

// Rights returns the token's own privileges on one object.
func (cl *Cluster) Rights(ctx context.Context, object string) (map[string]bool, error) {
	return cl.token().rights(ctx, object)
}

// Version asks the front node for its version. It is the cheapest call that needs a valid token.
func (cl *Cluster) Version(ctx context.Context) (*api.Version, error) {
	v, err := cl.Typed().Version(ctx)
	if err == nil && v.Version == "" {
		return nil, errors.New("GET /version: the answer holds no version, is this Proxmox VE?")
	}
	return v, err
}
