package audit

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A phrase is a list of known properties.
type phrase []string

func (w *phrase) add(name, value string) {
	if value != "" {
		*w = append(*w, name+" "+value)
	}
}

func (w *phrase) addIf(applies bool, words string) {
	if applies {
		*w = append(*w, words)
	}
}

func (w *phrase) seconds(name string, t int64) {
	if t != 0 {
		w.add(name, time.Unix(t, 0).UTC().Format(time.RFC3339))
	}
}

func (w *phrase) bytes(name string, n int64) {
	if n == 0 {
		w.add(name, "unknown size")
		return
	}
	w.add(name, strconv.FormatInt(n, 10)+" bytes")
}

func (w phrase) String() string {
	if len(w) == 0 {
		return "nothing"
	}
	return strings.Join(w, ", ")
}

// intentWords describes class, target and parameters.
func intentWords(in op.Intent) string {
	var w phrase
	p := in.Params
	w.add("snapshot", p.Snapshot)
	w.add("archive", p.Archive)
	w.add("storage", p.Storage)

	for _, x := range []struct {
		name  string
		value *bool
	}{
		{"purge", p.Purge},
		{"force", p.Force},
		{"unique", p.Unique},
		{"start", p.Start},
		{"allow_identity_mismatch", p.AllowIdentityMismatch},
		{"sync_time_on_resume", p.SyncTimeOnResume},
		{"cleanup_disks", p.CleanupDisks},
		{"cleanup_config", p.CleanupConfig},
		{"destroy_unreferenced_disks", p.DestroyUnreferencedDisks},
		{"force_stop", p.ForceStop},
		{"overrule_shutdown", p.OverruleShutdown},
	} {
		if x.value != nil {
			w.add(x.name, map[bool]string{false: "no", true: "yes"}[*x.value])
		}
	}
	if p.Timeout != nil {
		w.add("timeout", plural(uint64(max(0, *p.Timeout)), "second", "seconds"))
	}
	w = append(w, p.RestoreOptions()...)

	text := fmt.Sprintf("%s on %s", in.Class, in.Target)
	if len(w) > 0 {
		text += " with " + w.String()
	}
	return text
}

func factsWords(t op.Target, f op.Facts) string {
	if !f.Found {
		return "no such target on the host"
	}
	var w phrase
	w.add("name", f.Name)
	w.add("on node", f.Node)
	w.add("in pool", f.Pool)
	w.add("tagged", strings.Join(f.Tags, " "))
	if t.Guest != nil {
		w.add("with volumes on", strings.Join(f.Storages, " "))
		w.add("possibly on other storages:", f.StoragesUnclear)
		if b := f.Backup; b != nil {
			w.add("backed up in", b.ID)
			w.addIf(b.Verified, "verified")
		}
	} else {
		w.add("known to rules as", strings.Join(f.Storages, " "))
	}
	return w.String()
}

func observedWords(s op.Observed) string {
	if !s.Found {
		return "no such target"
	}

	var w phrase
	if s.VMID != 0 {
		w.add(string(s.Type), strconv.Itoa(s.VMID))
	}
	w.add("name", s.Name)
	w.add("on node", s.Node)
	w.add("SMBIOS UUID", s.SMBIOSUUID)
	w.add("generation id", s.VMGenID)
	w.registration(s.UID, s.RTime)
	w.add("writ id", s.WritID)
	w.add("config digest", s.Digest)
	w.add("without its uid", s.DigestBeforeUID)
	w.add("MAC addresses", strings.Join(s.MACs, " "))

	w.add("status", s.Status)
	w.add("volumes", strings.Join(s.Volumes, " "))
	w.add("unreferenced volumes", strings.Join(s.Stray, " "))
	w.add("lock", s.Lock)
	w.addIf(s.Protection, "protected")
	w.addIf(s.Template, "a template")
	w.addIf(s.HAManaged, "managed by HA")
	w.add("HA state", s.HAState)

	w.add("clones", strings.Join(s.Clones, " "))
	w.add("replication", strings.Join(s.Replication, " "))
	w.add("volumes used by", strings.Join(s.Users, ", "))
	w.add("use not checked for", strings.Join(s.NotSeen, "; "))
	w.add("staying behind", strings.Join(s.Stays.Strings(), "; "))
	w.add("old values", s.Old)
	return w.String()
}

// subjectWords describes what an op acts on besides a guest, such as a snapshot or a disk. It may be empty.
func subjectWords(s op.Observed) string {
	var w phrase
	if x := s.Snapshot; x != nil {
		w.add("snapshot", x.Name)
		w.seconds("made", x.Time)
		w.add("in state", x.State)
	}
	w.volume("archive", s.Archive)
	w.volume("volume", s.Volume)

	if p := s.Pool; p != nil {
		w = append(w, p.Pool.String())
		w.bytes("of", p.Size)
		w.add("on", strings.Join(p.Members, " "))
		w.add("with the storages", strings.Join(p.Storages, " "))
		w.add("used by", strings.Join(p.Users, " "))
	}

	if d := s.Disk; d != nil {
		w.add("disk", d.Path)
		w.add("serial", d.Serial)
		w.add("WWN", d.WWN)
		w.add("model", d.Model)
		w.bytes("of", d.Size)
		w.add("used for", d.Used)
		w.add("holding", strings.Join(d.Holds, " and "))
	}
	w.add("plan", s.Plan)
	return strings.Join(w, ", ")
}

func (w *phrase) volume(name string, v *op.VolumeSeen) {
	if v == nil {
		return
	}
	w.add(name, v.ID)
	w.bytes("of", v.Size)
	w.seconds("made", v.CTime)
	w.add("holding", v.Content)
	w.addIf(v.Protected, "protected")
	w.add("used by", strings.Join(v.Users, " "))
}

func (w *phrase) registration(uid string, rtime int64) {
	w.add("uid", uid)
	if rtime != 0 {
		w.add("rtime", strconv.FormatInt(rtime, 10))
	}
}

func expectWords(x signedop.Expect) string {
	var w phrase
	w.add("name", x.Name)
	w.add("SMBIOS UUID", x.SMBIOSUUID)
	w.add("generation id", x.VMGenID)
	w.registration(x.UID, x.RTime)
	w.add("writ id", x.WritID)
	w.add("config digest", x.Digest)
	w.add("status", x.Status)

	if r := x.Run; r != nil {
		w.seconds("running since", r.Started)
		if r.PID != 0 {
			w.add("in process", strconv.FormatInt(r.PID, 10))
		}
	}
	if x.CTime != nil {
		w.seconds("created", *x.CTime)
	}
	w.list("MAC addresses", "no network", x.MACs)
	w.list("volumes", "no volume", x.Volumes)

	if x.Snapshot != nil {
		w.seconds("the snapshot made", x.Snapshot.Time)
	}
	w.expectedVolume("the archive", x.Archive)
	w.expectedVolume("the volume", x.Volume)
	if p := x.Pool; p != nil {
		w.bytes("the pool of", p.Size)
		w.add("on", strings.Join(p.Members, " "))
	}
	if d := x.Disk; d != nil {
		w.bytes("the disk of", d.Size)
		w.add("serial", d.Serial)
		w.add("WWN", d.WWN)
		w.add("model", d.Model)
	}
	w.add("plan", x.Plan)
	return w.String()
}

// list adds the expected items. An empty list expects none, and a nil list allows any.
func (w *phrase) list(name, none string, items []string) {
	w.addIf(items != nil && len(items) == 0, none)
	w.add(name, strings.Join(items, " "))
}

func (w *phrase) expectedVolume(name string, v *signedop.VolumeExpect) {
	if v == nil {
		return
	}
	w.bytes(name+" of", v.Size)
	if v.CTime != nil {
		w.seconds("made", *v.CTime)
	}
}
