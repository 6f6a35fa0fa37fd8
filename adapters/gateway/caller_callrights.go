package gateway

import (
	"strconv"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// callNeeds returns the main rights for a host-call, so that clients without them can't ask people. The host checks all rights
// when the op sends the call.
func callNeeds(in op.Intent) ([]need, error) {
	c, err := in.Params.ParseCall()
	if err != nil {
		return nil, err
	}

	guests := func(privilege string) (needs []need) {
		for _, vmid := range append(c.OtherGuests(), in.Target.Owner()) {
			if vmid != 0 {
				needs = append(needs, needAny("/vms/"+strconv.Itoa(vmid), privilege))
			}
		}
		return needs
	}

	switch {
	case c.IsJob(), c.Topic == class.VMIDReuse, c.Topic == class.CephCopies, c.Path == class.MaintenancePath:
		return []need{needAny("/", "Sys.Modify")}, nil
	case c.IsBackup():
		return append(guests("VM.Backup"), needAny("/storage/"+c.Form.Get("storage"), "Datastore.AllocateSpace")), nil
	case c.JoinedPool() != "":
		return []need{needAny("/pool/"+c.JoinedPool(), "Pool.Allocate")}, nil
	case c.Storage() != "":
		return []need{needAny("/storage", "Datastore.Allocate")}, nil
	case in.Target.Volume != "":
		n := volumeNeed(in.Target.Volume)
		n.ways = append(n.ways, needAny("/storage/"+in.Target.Storage(), "Datastore.Allocate").ways...)
		return []need{n}, nil
	case c.Topic == class.Shell:
		return []need{needAny("/nodes/"+in.Target.Node, "Sys.Console")}, nil
	case c.Topic == class.Unprotection:
		return guests("VM.Config.Options"), nil
	case c.Topic == class.DiskReassign, c.Topic == class.ReplicationRemoval && in.Target.Guest != nil:
		return guests("VM.Config.Disk"), nil
	case c.Topic == class.Restart:
		return guests("VM.Migrate"), nil
	case c.Topic == class.ReplicationRemoval:
		n := need{waysBefore9: needAny("/storage", "Datastore.Allocate").ways}
		for _, guest := range guests("VM.Replicate") {
			n.ways = append(n.ways, guest.ways...)
		}
		return []need{n}, nil
	case c.StopsNode():
		return []need{needAny("/nodes/"+in.Target.Node, "Sys.PowerMgmt")}, nil
	}
	return nil, errUnknownNeeds
}
