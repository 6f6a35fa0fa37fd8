package storage

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// PruneBackups applies a retention to the backups of a guest, or of each guest if vmid is 0, and returns their ids.
func (s *Storages) PruneBackups(t *cluster.Task, store, keep string, vmid int) (removed []string) {
	return s.pruneOfType(t, store, keep, vmid, "")
}

// pruneOfType is like PruneBackups, but only prunes the backups of one guest type. An empty type means both.
func (s *Storages) pruneOfType(t *cluster.Task, store, keep string, vmid int, guests string) (removed []string) {
	st := s.Stores[store]
	for _, v := range outdated(st.VolumesOn(t.Node, vmid), keep) {
		if guests != "" && guests != subtype(v.VolID) {
			continue
		}
		v.Drop()
		removed = append(removed, st.VolID(v))
		s.tasks.Record(t, cluster.Effect{Kind: cluster.BackupDeleted, VMID: v.VMID, Volume: st.VolID(v)})
	}
	return removed
}

// outdated returns the backups among some volumes that a pruning removes, the newest first. The nodes' time zone is UTC.
// (pve-storage: PVE::Storage#prune_mark_backup_group)
func outdated(volumes []*Volume, keep string) []*Volume {
	counts := map[string]int{}
	for _, option := range cluster.SplitList(keep) {
		name, value, _ := strings.Cut(option, "=")
		if n, _ := strconv.Atoi(value); n > 0 {
			counts[name] = n
		}
	}
	if len(counts) == 0 || counts["keep-all"] > 0 {
		return nil
	}
	backups := slices.DeleteFunc(slices.Clone(volumes), func(v *Volume) bool {
		return v.Content != "backup" || v.Protected || isRenamed(v)
	})
	slices.SortFunc(backups, func(a, b *Volume) int { return cmp.Compare(b.CTime, a.CTime) })
	byGuest, stays := map[int][]*Volume{}, map[*Volume]bool{}
	for _, v := range backups {
		byGuest[v.VMID] = append(byGuest[v.VMID], v)
	}
	for _, group := range byGuest {
		for _, option := range []string{"keep-last", "keep-hourly", "keep-daily", "keep-weekly", "keep-monthly", "keep-yearly"} {
			markPeriods(group, option, counts[option], stays)
		}
	}
	return slices.DeleteFunc(backups, func(v *Volume) bool { return stays[v] })
}

// markPeriods keeps the newest backup of some periods that have no kept backup yet, and gives up the others of those periods.
func markPeriods(group []*Volume, option string, count int, stays map[*Volume]bool) {
	covered, taken := map[string]bool{}, map[string]bool{}
	for _, v := range group {
		if stays[v] {
			covered[periodOf(v, option)] = true
		}
	}
	for _, v := range group {
		period := periodOf(v, option)
		if _, decided := stays[v]; decided || covered[period] {
			continue
		}
		if !taken[period] && len(taken) == count {
			return
		}
		stays[v], taken[period] = !taken[period], true
	}
}

func periodOf(v *Volume, option string) string {
	at := time.Unix(v.CTime, 0).UTC()
	switch option {
	case "keep-last":
		return v.VolID
	case "keep-weekly":
		return fmt.Sprint(at.ISOWeek())
	}
	layouts := map[string]string{
		"keep-hourly": "2006-01-02 15", "keep-daily": time.DateOnly, "keep-monthly": "2006-01", "keep-yearly": "2006",
	}
	return at.Format(layouts[option])
}

// previewPruning is GET prunebackups. Unlike the list of a storage's content, it shows every backup to the caller. Since 9.3, it
// needs the rights to prune.
func previewPruning(c *call) {
	if refusal := c.refusePruning(); refusal != "" && c.s.cluster.Version.Since93() {
		c.Forbid(refusal)
		return
	}

	id := c.Params["storage"]
	st := c.s.Stores[id]
	text := c.s.Usable(id, c.Node)
	switch {
	case st != nil && !slices.Contains(st.Content, "backup"):
		text = "storage '" + id + "' does not support backups"
	case st != nil && !c.Has("prune-backups"):
		text = "no prune-backups options configured for storage '" + id + "'"
	case text == "" && st.BackupServer.NoPrune:
		text = "error pruning backups - check log"
	}
	if text != "" {
		c.Fail(text)
		return
	}

	volumes := st.VolumesOn(c.Node, c.VMID())
	old, rows := outdated(volumes, c.Params["prune-backups"]), []map[string]any{}
	for _, v := range volumes {
		otherType := c.Has("type") && c.Params["type"] != subtype(v.VolID)
		if v.Content != "backup" || otherType {
			continue
		}

		row := map[string]any{"volid": st.VolID(v), "ctime": v.CTime, "type": subtype(v.VolID), "vmid": v.VMID, "mark": "keep"}
		if v.VMID == 0 {
			row["type"], row["mark"] = "unknown", "renamed"
			delete(row, "vmid")
		} else if isRenamed(v) {
			row["mark"] = "renamed"
		}
		if v.Protected {
			row["mark"] = "protected"
		} else if slices.Contains(old, v) {
			row["mark"] = "remove"
		}
		rows = append(rows, row)
	}
	c.OK(rows)
}

// refusePruning returns why the caller may not prune, or "".
// (pve-storage: PVE::API2::Storage::PruneBackups#assert_prune_permission)
func (c *call) refusePruning() string {
	object, r := "/storage/"+c.Params["storage"], c.Rights()
	forAll := r.All(object, "Datastore.Allocate")
	if c.VMID() == 0 || (forAll == "" && c.s.cluster.Version.Since93()) {
		return forAll
	}
	return cmp.Or(r.All(object, "Datastore.AllocateSpace"), r.All("/vms/"+strconv.Itoa(c.VMID()), "VM.Backup"))
}

// pruneBackups is DELETE prunebackups.
func pruneBackups(c *call) {
	if refusal := c.refusePruning(); refusal != "" {
		c.Forbid(refusal)
		return
	}

	store, vmid := c.Params["storage"], c.VMID()
	id := store
	if vmid != 0 {
		id = strconv.Itoa(vmid) + "@" + store
	}
	c.s.tasks.Fork(c.Call, "prunebackups", id, c.s.tasks.StartStage(),
		cluster.Instant(cluster.StageAct, c.s.cluster.Pace.Volume, func(t *cluster.Task) string {
			if text := c.s.Usable(store, t.Node); text != "" {
				return text
			}
			for _, volid := range c.s.pruneOfType(t, store, c.Params["prune-backups"], vmid, c.Params["type"]) {
				t.Print("removing backup '" + volid + "'")
			}
			return ""
		}), cluster.EndStage())
}

// isRenamed reports whether a guest's archive lacks the standard name, without which it is never pruned.
// (pve-storage: PVE::Storage, archive_info)
func isRenamed(v *Volume) bool {
	return strings.Contains(v.VolID, ":backup/vzdump-") && !standardArchive.MatchString(v.VolID)
}
