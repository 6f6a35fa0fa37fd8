package inventory

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// The host deletes a machine's disks before it makes the new ones, so a restore needs proof that its destinations work. Only a
// storage's own list gives that proof. The node's list is weaker: it calls a Ceph pool active as long as the monitors answer, and
// plugins may cache their status (pve-storage RBDPlugin.pm#status).

// A Destination is a storage that must take a restore's disks. It is proven to work if it is neither off nor unproven.
type Destination struct {
	Storage  string
	Off      op.Obstacle // why the node can't use it
	Unproven error       // why its check has failed
}

// A destinationKey is the key under which a look notes a Destination. So a request waits only once for a list that hangs.
type destinationKey nodeStorage

// CheckDestinations checks the destinations of a restore over a guest, in parallel.
func (cl *Cluster) CheckDestinations(ctx context.Context, node string, vmid int, storages []string) []Destination {
	defined, unread := ReadStorages(ctx, cl)

	found := make([]Destination, len(storages))
	var checks sync.WaitGroup
	for i, name := range storages {
		if unread != nil {
			found[i] = Destination{Storage: name, Unproven: unread}
			continue
		}
		checks.Go(func() { found[i] = defined.checkDestination(ctx, nodeStorage{node, name}, vmid) })
	}

	checks.Wait()
	return found
}

// checkDestination only reads st, so it may be called concurrently.
func (st *Storages) checkDestination(ctx context.Context, at nodeStorage, vmid int) Destination {
	s := st.byName(at.storage).Storage
	switch hidden, err := st.isHidden(ctx, at.node, s); {
	case err != nil:
		return Destination{Storage: s.Name, Unproven: err}
	case hidden:
		return Destination{Storage: s.Name, Unproven: st.hiddenError(s.Name)}
	}

	if why := s.whyNotEnabled(at.node); why.Exists() {
		return Destination{Storage: s.Name, Off: why}
	}

	answers := answersOf(ctx)
	noted, _ := answers.Load(destinationKey(at))
	if d, known := noted.(Destination); known {
		return d
	}

	state, err := st.proveState(ctx, at.node, s, vmid)
	d := Destination{Storage: s.Name, Unproven: err}
	if state == stateOff {
		d.Off = notActive(at)
	}

	answers.Store(destinationKey(at), d)
	return d
}

// proveState returns stateActive, stateOff or an error. Unlike in readState, the node never overrules a list that has failed.
func (st *Storages) proveState(ctx context.Context, node string, s Storage, vmid int) (storageState, error) {
	// The check of the guest's old disks may have found the storage off. Its "active" doesn't count: that may be the node's word.
	if state, _ := answersOf(ctx).Load(activeStorage{node, s.Name}); state == stateOff {
		return stateOff, nil
	}

	state, err := st.host.listDestination(ctx, node, s, vmid)
	if err != nil {
		return stateUnproven, briefly(err)
	}
	if state != stateUnproven {
		return state, nil
	}

	states, err := st.host.askNode(ctx, node)
	if err != nil {
		return stateUnproven, st.nodeListError(node, err)
	}
	if state, listed := states[s.Name]; listed {
		return state, nil
	}
	return stateUnproven, fmt.Errorf("node %s doesn't list it among the storages for disks", node)
}

// listDestination returns what a storage's own list proves. If the look has listed the guest's disks there, that list counts, even
// during the pause after a hang.
func (cl *Cluster) listDestination(ctx context.Context, node string, s Storage, vmid int) (storageState, error) {
	if !cl.hasListedVolumesOf(ctx, node, s.Name, vmid) {
		return cl.joinList(ctx, node, s, 0)
	}

	rows, err := cl.VolumesOf(ctx, node, s.Name, vmid)
	if err != nil {
		return stateUnproven, err
	}
	return s.provenBy(rows), nil
}

// hasListedVolumesOf reports whether the context's look has the answer of VolumesOf.
func (cl *Cluster) hasListedVolumesOf(ctx context.Context, node, storage string, vmid int) bool {
	path := contentPath(node, storage) + ownerQuery(vmid)
	return api.HasRead(ctx, cl.At(node), path) || api.HasReadAs(ctx, cl.UserReader, cl.At(node), path)
}

// nodeListError explains that the node's list has failed, and names the shares that may have held it up.
func (st *Storages) nodeListError(node string, cause error) error {
	err := fmt.Errorf("only the node's list of storages shows whether it is active, and that has failed: %w", briefly(cause))

	var all []Storage
	for _, s := range st.rows {
		all = append(all, s.Storage)
	}
	shares := sharesForDisks(all, node)
	if len(shares) == 0 || !api.Unavailable(cause) {
		return err
	}
	return fmt.Errorf("%w. That list also waits for %s, so disable the shares that are off", err, strings.Join(shares, ", "))
}

// briefly returns the cause of a failed list without its request.
func briefly(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("no answer in time")
	}
	if e := api.AsStatus(err); e != nil {
		return fmt.Errorf("%d %s", e.Status, api.Clip(e.Text()))
	}
	return err
}
