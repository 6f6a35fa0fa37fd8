package launch

import (
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A rule says how Proxmox VE carries out ops of a class, and when one may be launched. Names in braces are placeholders
// (see names).
type rule struct {
	call   string            // method and path of its request
	form   map[string]string // the request's parameters, besides the ordered ones
	may    map[string]string // parameters that depend on options of the guest that aren't on record
	task   string            // the type of its task
	ends   bool              // it leaves nothing by which to recognise the target
	benign bool              // it takes nothing away, so it may run without a signature
	needs  []need
}

// onGuests holds the rules of classes that act on a guest.
var onGuests = map[op.Class]rule{
	op.GuestDestroy: {
		call: "DELETE {guest}", task: "{qm}destroy", ends: true,
		needs: []need{
			unprotected, lockedByNoTask, stoppedOrForced, idleInHA, noClones,
			disksNotShared, disksRemovable, strayDisksBesideOwn, notReplicated,
		},
	},
	op.RestoreOverwrite: {
		call: "POST {node}/{type}", task: "{qm}restore", ends: true,
		form: map[string]string{"vmid": "{vmid}", "force": "1", "storage": "{storage}"}, // requestOf adds the archive
		needs: []need{
			unprotected, unlocked, stoppedOrForced, idleInHA, noClones,
			disksNotShared, disksRemovable, strayDisksBesideOwn, archiveMatches,
		},
	},
	op.SnapshotRollback: {
		call: "POST {guest}/snapshot/{snapshot}/rollback", task: "{qm}rollback",
		needs: []need{unlocked, noTemplate, idleInHA, disksNotShared, wholeSnapshot},
	},
	op.SnapshotDelete: {
		call: "DELETE {guest}/snapshot/{snapshot}", task: "{qm}delsnapshot",
		needs: []need{unlocked, noTemplate, disksNotShared, wholeSnapshot},
	},
	op.SnapshotCreate: {
		call: "POST {guest}/snapshot", task: "{qm}snapshot", form: map[string]string{"snapname": "{snapshot}"},
		benign: true, needs: []need{unlocked, noTemplate, noSuchSnapshot},
	},
	op.GuestStop:     {call: "POST {guest}/status/stop", task: "{qm}stop", needs: []need{unlocked, outsideHA, running}},
	op.GuestShutdown: {call: "POST {guest}/status/shutdown", task: "{qm}shutdown", needs: []need{unlocked, outsideHA, running}},
	op.GuestReboot:   {call: "POST {guest}/status/reboot", task: "{qm}reboot", needs: []need{unlocked, outsideHA, running}},
	op.GuestReset:    {call: "POST {guest}/status/reset", task: "{qm}reset", needs: []need{unlocked, running, machine}},
	op.GuestStart: {
		call: "POST {guest}/status/start", task: "{qm}start", benign: true,
		needs: []need{lockedByNoTask, outsideHA, noTemplate, stopped},
	},
	op.GuestResume: {
		call: "POST {guest}/status/resume", task: "{qm}resume", benign: true,
		needs: []need{lockedByNoTask, outsideHA, asleep, machine},
	},
	op.GuestSetAside: {
		call: "PUT {guest}/config", benign: true, needs: []need{asOrdered, unprotected, unlocked, stopped, idleInHA},
		form: map[string]string{"digest": "{digest}", "protection": "1"},
		may: map[string]string{
			"onboot": "0",
			"description": "In writ's recycle bin ({stay}), can be destroyed from {day} on. " +
				"To keep it: writ keep --{type} {vmid}.{mark}",
		},
	},
	op.GuestKeep: {
		call: "PUT {guest}/config", benign: true, needs: []need{asOrdered, unlocked},
		form: map[string]string{"digest": "{digest}", "delete": "protection"},
		may:  map[string]string{"onboot": "1", "description": "Kept by writ ({stay})."}, // only older versions write that line
	},
	op.BackupCreate: {
		call: "POST {node}/vzdump", task: "vzdump", benign: true, needs: []need{unlocked},
		form: map[string]string{"vmid": "{vmid}", "storage": "{storage}", "mode": "snapshot", "remove": "0"},
		may:  map[string]string{"prune-backups": "keep-all=1"},
	},
	op.BackupOffline: {
		call: "POST {node}/vzdump", task: "vzdump", needs: []need{unlocked, outsideHA, running},
		form: map[string]string{
			"vmid": "{vmid}", "storage": "{storage}", "mode": "stop", "remove": "0",
			"compress": "zstd", "notes-template": "{{guestname}}",
		},
		may: map[string]string{"prune-backups": "keep-all=1"},
	},
}

// poolRemovalTasks holds the type of the task that removes each kind of pool.
var poolRemovalTasks = map[op.PoolKind]string{
	op.ZFS: "zfsremove", op.LVM: "lvmremove", op.LVMThin: "lvmthinremove", op.Directory: "dirremove",
}

// Benign reports whether an op takes nothing away, so that it may run without a signature.
func Benign(in op.Intent) bool { return ruleOf(in.Class, in.Target).benign }

// TakesGuest reports whether an op removes or replaces its guest.
func TakesGuest(in op.Intent) bool {
	return in.Target.Guest != nil && ruleOf(in.Class, in.Target).ends
}

// TakesData reports whether an op removes or overwrites data of a guest or a volume.
func TakesData(in op.Intent) bool {
	if in.Class == op.SnapshotRollback || in.Class == op.SnapshotDelete {
		return true
	}
	if in.Class == op.HostCall {
		return in.Target.Owner() != 0
	}
	return in.Target.Pool == nil && ruleOf(in.Class, in.Target).ends
}

// ruleOf returns the rule of an op. It has no request if the class doesn't act on such a target.
func ruleOf(c op.Class, t op.Target) rule {
	switch {
	case c == op.HostCall:
		return rule{needs: []need{oldValuesHold}}
	case t.Guest != nil:
		return onGuests[c]
	case t.Volume != "" && (c == op.VolumeDelete || c == op.BackupDelete):
		return rule{call: "DELETE {node}/storage/{storage}/content/{volume}", task: "imgdel", ends: true, needs: []need{volumeNotNeeded}}
	case t.Volume != "" && c == op.BackupProtect:
		return rule{call: "PUT {node}/storage/{storage}/content/{volume}", benign: true, form: map[string]string{
			"protected": "1", "notes": "Protected by writ ({stay}): the policy only lets its guest be destroyed with this backup.",
		}}
	case t.Volume != "" && c == op.BackupPin:
		return rule{call: "PUT {node}/storage/{storage}/content/{volume}", benign: true, form: map[string]string{
			"protected": "1",
			"notes": "Temporarily protected by writ while guest " + strconv.Itoa(t.Owner()) + " is in the recycle bin. " +
				"To keep the protection, delete this line.",
		}}
	case t.Volume != "" && c == op.BackupUnpin:
		form := map[string]string{"protected": "0", "notes": ""}
		return rule{call: "PUT {node}/storage/{storage}/content/{volume}", benign: true, form: form}
	case t.Disk != "" && c == op.StorageWipe:
		return rule{
			call: "PUT {node}/disks/wipedisk", task: "wipedisk",
			form: map[string]string{"disk": "{disk}"}, needs: []need{diskNotUsed},
		}
	case t.Pool != nil && c == op.StorageWipe:
		r := rule{call: "DELETE {node}/disks/{pool kind}/{pool}", ends: true, needs: []need{poolNotNeeded}}
		r.task = poolRemovalTasks[t.Pool.Kind]
		if t.Pool.VolumeGroup != "" {
			r.form = map[string]string{"volume-group": "{volume group}"}
		}
		return r
	}
	return rule{}
}

// placeholders lists names in braces, each followed by its value. A strings.Replacer takes far longer to build
// than to use once.
type placeholders []string

// fill replaces the names in a text by their values. Names within values stay.
func (p placeholders) fill(text string) string {
	var filled strings.Builder
	for text != "" {
		skip, value := p.first(text)
		filled.WriteString(value)
		text = text[skip:]
	}
	return filled.String()
}

// first returns length and value of the name that a text begins with, or else its first byte.
func (p placeholders) first(text string) (length int, value string) {
	if text[0] != '{' {
		return 1, text[:1]
	}
	for i := 0; i < len(p); i += 2 {
		if strings.HasPrefix(text, p[i]) {
			return len(p[i]), p[i+1]
		}
	}
	return 1, text[:1]
}

// names returns the values of a rule's placeholders.
func names(in op.Intent, node string) placeholders {
	t, p := in.Target, in.Params
	at := "/nodes/" + node
	all := append(make(placeholders, 0, 22), "{node}", at, "{snapshot}", p.Snapshot, "{stay}", p.SetAside[:min(8, len(p.SetAside))])
	switch {
	case t.Guest != nil:
		vmid := strconv.Itoa(t.Guest.VMID)
		qm, mark := "qm", ""
		if t.Guest.Type == op.LXC {
			qm, mark = "vz", " writ-id:"+p.SetAside
		}
		all = append(all, "{digest}", p.Digest, "{day}", p.Day, "{mark}", mark)
		all = append(all, "{guest}", at+"/"+string(t.Guest.Type)+"/"+vmid, "{type}", string(t.Guest.Type))
		all = append(all, "{vmid}", vmid, "{qm}", qm, "{storage}", p.Storage)
	case t.Volume != "":
		all = append(all, "{storage}", t.Storage(), "{volume}", t.Volume)
	case t.Disk != "":
		all = append(all, "{disk}", t.Disk)
	case t.Pool != nil:
		all = append(all, "{pool kind}", string(t.Pool.Kind), "{pool}", t.Pool.Name, "{volume group}", t.Pool.VolumeGroup)
	}
	return all
}

// requestOf returns the only valid request for an intent.
func requestOf(in op.Intent, node string) op.Request {
	r, n := ruleOf(in.Class, in.Target), names(in, node)
	method, path, _ := strings.Cut(r.call, " ")
	form := orderedForm(in.Params)
	for name, value := range r.form {
		form.Set(name, n.fill(value))
	}
	if isSet(in.Params.LeaveProtected) {
		form.Del("delete")
	}

	if in.Class == op.RestoreOverwrite {
		if g := in.Target.Guest; g != nil && g.Type == op.LXC {
			form.Set("ostemplate", in.Params.Archive)
			form.Set("restore", "1")
			if form.Has("name") {
				form["hostname"] = form["name"]
				form.Del("name")
			}
		} else {
			form.Set("archive", in.Params.Archive)
			if in.Params.Storage == "" {
				form.Del("storage") // each disk goes to the storage that it was on
			}
		}
	}

	return op.Request{Method: method, Path: n.fill(path), Query: form.Encode()}
}

// withoutOptional returns a query without the parameters that an op's request may have or lack.
func withoutOptional(query string, in op.Intent, node string) string {
	may := ruleOf(in.Class, in.Target).may
	values, err := url.ParseQuery(query)
	if err != nil || len(may) == 0 {
		return query
	}
	n := names(in, node)
	for name, value := range may {
		if slices.Equal(values[name], []string{n.fill(value)}) {
			values.Del(name)
		}
	}
	return values.Encode()
}

// orderedForm returns the parameters that are sent as ordered.
func orderedForm(p op.Params) url.Values {
	form := make(url.Values)
	for name, value := range map[string]*bool{
		"purge": p.Purge, "force": p.Force, "unique": p.Unique, "cleanup-disks": p.CleanupDisks, "cleanup-config": p.CleanupConfig,
		"destroy-unreferenced-disks": p.DestroyUnreferencedDisks, "forceStop": p.ForceStop,
		"overrule-shutdown": p.OverruleShutdown, "start": p.Start, "unprivileged": p.Unprivileged,
		"allow-identity-mismatch": p.AllowIdentityMismatch, "sync-time-on-resume": p.SyncTimeOnResume,
	} {
		if value != nil {
			form.Set(name, map[bool]string{false: "0", true: "1"}[*value])
		}
	}
	for name, n := range map[string]*int{
		"timeout": p.Timeout, "bwlimit": p.BWLimit, "memory": p.Memory, "cores": p.Cores, "sockets": p.Sockets,
	} {
		if n != nil {
			form.Set(name, strconv.Itoa(*n))
		}
	}
	if p.GuestName != "" {
		form.Set("name", p.GuestName)
	}
	return form
}

// TaskOf returns type and id of the task that an announced request starts.
func TaskOf(l *op.Launching) (typ, id string) {
	t := l.Target
	typ = names(op.Intent{Target: t}, l.Node).fill(ruleOf(l.Class, t).task)
	switch {
	case typ == "":
	case t.Guest != nil:
		id = strconv.Itoa(t.Guest.VMID)
	case t.Volume != "":
		id = t.Storage()
		if v := l.Observed.Volume; v != nil && v.VMID != 0 && !isOwnerlessBackup(t.Volume) {
			id = fmt.Sprintf("%d@%s", v.VMID, id)
		}
	case t.Disk != "":
		id = path.Base(t.Disk)
	case t.Pool != nil && t.Pool.Kind == op.LVMThin:
		id = t.Pool.VolumeGroup + "-" + t.Pool.Name
	case t.Pool != nil:
		id = t.Pool.Name
	}
	return typ, id
}

var backupFile = regexp.MustCompile(`:backup/(vzdump-(?:qemu|lxc|openvz)-\d+-)?[^/]+\.(?:tgz|(?:tar|vma)(?:\.\w+)?)$`)

// isOwnerlessBackup reports whether a backup's file name shows no guest. The host's list may still take a number in it for one.
func isOwnerlessBackup(volume string) bool {
	m := backupFile.FindStringSubmatch(volume)
	return m != nil && m[1] == ""
}
