package call

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/class"
)

// A replication job only copies the disks that don't have replicate=0, and deletes its copies of the others (pve-guest-common
// Replication.pm#prepare).

var replicateOff = regexp.MustCompile(`(?i)(?:^|,)\s*replicate=(?:0|off|no|false)\s*(?:,|$)`)

// unreplicatedVolumes returns the existing volumes for which a change of a guest's configuration has replicate=0. Devices, bind
// mounts and CD drives are never replicated.
func (m matched) unreplicatedVolumes() (volumes []string) {
	for name := range m.Params {
		value := m.Params.Get(name)
		volume := mountedVolume(value)
		isDisk := driveName.MatchString(name) && !strings.Contains(value, "media=cdrom")
		exists := strings.Contains(volume, ":") && !strings.HasPrefix(volume, "/") && !newDisk.MatchString(volume)
		if isDisk && exists && replicateOff.MatchString(value) {
			volumes = append(volumes, volume)
		}
	}
	return volumes
}

// dependsOnReplication needs approval if the call makes a replication job drop a disk. Otherwise the other verdict stands.
func (m matched) dependsOnReplication(otherwise Verdict) Verdict {
	id, err := vmid(m.named["vmid"])
	if err != nil {
		return refuse("%s", err)
	}

	v := m.depends(func(h Host) (Verdict, error) {
		now, err := h.ReplicatedConfig(m.Path, id)
		if err != nil || !m.dropsReplica(now) {
			return otherwise, err
		}
		return m.asksToDropReplica(now, h), nil
	})
	v.PassesIf = otherwise.PassesIf // so that the caller's rights for those are checked
	return v
}

// dropsReplica reports whether the call turns replication off for a volume that has it in a configuration, under any key.
func (m matched) dropsReplica(now map[string]string) bool {
	volumes := m.unreplicatedVolumes()
	for name, value := range now {
		if driveName.MatchString(name) && slices.Contains(volumes, mountedVolume(value)) && !replicateOff.MatchString(value) {
			return true
		}
	}
	return false
}

// asksToDropReplica asks people for what the call really changes. Their approval only names the replicas, so it carries no other
// loss. Nor does it carry a new identity, which the gateway must record first.
func (m matched) asksToDropReplica(now map[string]string, h Host) Verdict {
	settings := slices.DeleteFunc(slices.AppendSeq(m.list("delete"), maps.Keys(m.Params)), func(name string) bool {
		return slices.Contains(notSettings, name)
	})
	slices.Sort(settings)

	var repeated, uncarried []string
	for _, name := range slices.Compact(settings) {
		staysUnprotected := name == "protection" && m.Unprotects() && now[name] != "1"
		switch {
		case staysUnprotected || m.repeats(name, now, h):
			repeated = append(repeated, name)
		case m.needsOwnCall(name):
			uncarried = append(uncarried, name)
		}
	}
	if len(uncarried) > 0 {
		return refuse("replicate: the disk's copy on the other node would be deleted, which needs approval: "+
			"change %s in a call of its own, or leave replicate on", listOfNames(uncarried))
	}

	m.Call = m.without(repeated)
	return m.hostCall()
}

// needsOwnCall reports whether the gateway judges or records the change of a guest's setting.
func (m matched) needsOwnCall(name string) bool {
	identifies := name == "smbios1" || name == "vmgenid"
	if strings.HasPrefix(m.row.Path, "/nodes/{node}/lxc/") {
		identifies = name == "hostname" || name == "description" || strings.HasPrefix(name, "net")
	}
	return identifies || name == "protection" || name == "revert" || detached.MatchString(name)
}

// orUnprotects is orApproved for a change of a guest's configuration that drops no replica. A drive with replicate=1 must not make it
// look like such a change, whose approval could then carry anything.
func (m matched) orUnprotects(v Verdict) Verdict {
	asked := m.orApproved(v)
	if c, _ := asked.Intent.Params.ParseCall(); c.Topic != class.Unprotection {
		return v
	}
	return asked
}
