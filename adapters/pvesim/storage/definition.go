package storage

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // the digest that Proxmox VE itself uses
	"encoding/hex"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// definition returns a storage's section of storage.cfg as the API shows it.
func (s *Storages) definition(st *Storage) map[string]any {
	m := map[string]any{"storage": st.ID, "type": st.Type, "content": st.ContentList(), "digest": s.storageDigest()}
	options := map[string]string{
		"path": st.Path, "server": st.Server, "export": st.Export, "monhost": st.MonHost, "nodes": strings.Join(st.Nodes, ","),
		"vgname": st.VG, "thinpool": st.ThinPool, "pool": st.Pool, "prune-backups": st.PruneBackups,
	}
	switch st.Type { // mandatory options
	case "lvm":
		options["vgname"] = st.group()
	case "lvmthin":
		options["vgname"], options["thinpool"] = st.group(), cmp.Or(st.ThinPool, defaultThinPool)
	case "zfspool":
		options["pool"] = st.group()
	}
	maps.Copy(options, st.Options)

	for key, text := range options {
		if text != "" {
			m[key] = text
		}
	}
	for key, on := range map[string]bool{"shared": st.Shared, "disable": st.Disabled, "saferemove": st.SafeRemove} {
		if on {
			m[key] = 1
		}
	}
	return m
}

// storageDigest returns the digest of storage.cfg.
func (s *Storages) storageDigest() string {
	h := sha1.New() //nolint:gosec // as above
	for _, id := range slices.Sorted(maps.Keys(s.Stores)) {
		fmt.Fprintf(h, "%+v\n", s.Stores[id].Definition)
	}
	return hex.EncodeToString(h.Sum(nil))
}

func readStorage(c *call) {
	st := c.s.Stores[c.Params["storage"]]
	if st == nil {
		c.Fail("storage '" + c.Params["storage"] + "' does not exist")
		return
	}
	c.OK(c.s.definition(st))
}

// removeDefinition removes a storage from storage.cfg and user.cfg.
func (s *Storages) removeDefinition(id string) {
	delete(s.Stores, id)
	s.cluster.Users.RemovePath("/storage/" + id)
	for _, p := range s.cluster.Users.Pools {
		delete(p.Storages, id)
	}
	s.cluster.Users.Changed()
}

// removeFromNode removes one node from matching storages, and storages without any other node from the configuration.
// (pve-storage: PVE::API2::Storage::Config#cleanup_storages_for_node)
func (s *Storages) removeFromNode(t *cluster.Task, match func(st *Definition) bool, done func(failure string)) {
	s.withStorageConfig(t.Node, func() string {
		for _, id := range slices.Sorted(maps.Keys(s.Stores)) {
			st := s.Stores[id]
			nodes := slices.Clone(st.Nodes)
			if len(nodes) == 0 {
				for _, n := range s.cluster.Order {
					nodes = append(nodes, n.Name)
				}
			}
			i := slices.Index(nodes, t.Node.Name)
			if !match(&st.Definition) || i < 0 {
				continue
			}
			if nodes = slices.Delete(nodes, i, i+1); len(nodes) > 0 {
				st.Nodes = nodes
				continue
			}
			s.removeDefinition(id)
			s.tasks.Record(t, cluster.Effect{Kind: cluster.StorageRemoved, Device: id})
		}
		return ""
	}, done)
}

// VolumeName is the parsed name of a volume, which needn't exist.
type VolumeName struct {
	Content string // images, backup, iso, vztmpl, snippets
	Owner   int    // 0: none
	base    bool   // of a template
	format  string
	file    string // path on a file-based storage
}

var (
	volumeID    = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9\-_.]*[a-zA-Z0-9]):(.+)$`)
	imageName   = regexp.MustCompile(`^(?:\d+/\S+/)?(\d+)/([^/\s]+)$`)
	imageFile   = regexp.MustCompile(`^(base-)?[^/\s]+\.(raw|qcow2|vmdk|subvol)$`)
	isoName     = regexp.MustCompile(`^iso/([^/]+\.(?i:iso|img))$`)
	tmplName    = regexp.MustCompile(`^vztmpl/([^/]+\.tar(?:\.(?:gz|xz|zst|bz2))?)$`)
	backupName  = regexp.MustCompile(`^backup/([^/]+\.(?:tgz|(?:tar|vma)(?:\.(?:gz|lzo|zst|bz2))?))$`)
	archiveName = regexp.MustCompile(`^vzdump-(?:openvz|lxc|qemu)-(\d+)-.+`)
	snippetName = regexp.MustCompile(`^snippets/([^/]+)$`)
	lvmName     = regexp.MustCompile(`^(vm|base)-(\d+)-\S+$`)
	zfsName     = regexp.MustCompile(`^(?:(?:base|basevol)-\d+-\S+/)?((?:base|basevol|vm|subvol))-(\d+)-\S+$`)
	pbsName     = regexp.MustCompile(`^backup/([^\s_]+)/([^\s_]+)/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)$`)
	anyOwner    = regexp.MustCompile(`(?:^|/)(?:vm|base|subvol|basevol)-(\d+)-`)
	stampedName = regexp.MustCompile(`vzdump-(?:lxc|qemu|openvz)-\d+-(\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d)\.|/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)$`)

	standardArchive = regexp.MustCompile(`/vzdump-[a-z]+-\d+-\d{4}(?:_\d\d){2}-\d\d(?:_\d\d){2}\.(?:tgz|(?:tar|vma)(?:\.[a-z0-9]+)?)$`)
)

// Parse parses the name of a volume, or returns an error text.
// (pve-storage: parse_volname of each plugin)
func (st *Storage) Parse(name string) (VolumeName, string) {
	switch {
	case st.FileBased():
		return parseFileName(name)
	case st.Type == "pbs":
		m := pbsName.FindStringSubmatch(name)
		if m == nil {
			return VolumeName{}, "unable to parse PBS volume name '" + name + "'"
		}
		owner, _ := strconv.Atoi(m[2])
		return VolumeName{Content: "backup", Owner: owner, format: "pbs-" + m[1]}, ""
	case st.Type == "zfspool" || st.Type == "rbd":
		m := zfsName.FindStringSubmatch(name)
		if m == nil {
			return VolumeName{}, "unable to parse " + strings.TrimSuffix(st.Type, "pool") + " volume name '" + name + "'"
		}
		owner, _ := strconv.Atoi(m[2])
		v := VolumeName{Content: "images", Owner: owner, base: strings.HasPrefix(m[1], "base"), format: "raw"}
		if m[1] == "subvol" || m[1] == "basevol" {
			v.format = "subvol"
		}
		return v, ""
	case st.plugin():
		if strings.ContainsAny(name, " /") {
			return VolumeName{}, "unable to parse " + st.Type + " volume name '" + name + "'"
		}
		return VolumeName{Content: "images", format: "raw"}, ""
	default:
		m := lvmName.FindStringSubmatch(name)
		unsupportedBase := m != nil && st.Type == "lvm" && m[1] == "base"
		if m == nil || unsupportedBase {
			return VolumeName{}, "unable to parse lvm volume name '" + name + "'"
		}
		owner, _ := strconv.Atoi(m[2])
		v := VolumeName{Content: "images", Owner: owner, base: m[1] == "base", format: "raw"}
		if st.Type == "lvm" && strings.HasSuffix(name, ".qcow2") {
			v.format = "qcow2"
		}
		return v, ""
	}
}

func parseFileName(name string) (VolumeName, string) {
	if m := imageName.FindStringSubmatch(name); m != nil {
		file := imageFile.FindStringSubmatch(m[2])
		if file == nil {
			return VolumeName{}, "unable to parse volume filename '" + m[2] + "'"
		}
		owner, _ := strconv.Atoi(m[1])
		return VolumeName{Content: "images", Owner: owner, base: file[1] != "", format: file[2], file: "images/" + m[1] + "/" + m[2]}, ""
	}

	if m := isoName.FindStringSubmatch(name); m != nil {
		return VolumeName{Content: "iso", format: "raw", file: "template/iso/" + m[1]}, ""
	}
	if m := tmplName.FindStringSubmatch(name); m != nil {
		return VolumeName{Content: "vztmpl", format: "raw", file: "template/cache/" + m[1]}, ""
	}
	if m := backupName.FindStringSubmatch(name); m != nil {
		v := VolumeName{Content: "backup", format: "raw", file: "dump/" + m[1]}
		if who := archiveName.FindStringSubmatch(m[1]); who != nil {
			v.Owner, _ = strconv.Atoi(who[1])
		}
		return v, ""
	}
	if m := snippetName.FindStringSubmatch(name); m != nil {
		return VolumeName{Content: "snippets", format: "raw", file: "snippets/" + m[1]}, ""
	}
	return VolumeName{}, "unable to parse directory volume name '" + name + "'"
}

// FilePath returns the path of a volume for messages.
func (st *Storage) FilePath(volid string) string {
	_, name, _ := strings.Cut(volid, ":")
	if v, bad := st.Parse(name); st.FileBased() && bad == "" {
		return st.Path + "/" + v.file
	}
	switch {
	case st.FileBased():
		return st.Path + "/" + name
	case st.Type == "zfspool":
		return "/dev/zvol/" + st.group() + "/" + name
	default:
		return "/dev/" + st.group() + "/" + name
	}
}

// group returns the volume group or pool of the storage.
func (st *Storage) group() string {
	switch {
	case st.Pool != "":
		return st.Pool
	case st.VG != "":
		return st.VG
	case st.Type == "rbd":
		return "rbd" // the default
	default:
		return st.ID
	}
}

// FileBased reports whether the volumes are files.
func (st *Storage) FileBased() bool {
	return slices.Contains([]string{"dir", "nfs", "cifs", "btrfs", "cephfs"}, st.Type)
}

// ResolveFormat returns the format of a restored disk. It is that of the original, if the storage supports that.
// (pve-storage: PVE::Storage#resolve_format_hint)
func (st *Storage) ResolveFormat(original string) string {
	var others []string
	switch {
	case st.Type == "lvm" && st.Options["snapshot-as-volume-chain"] == "1":
		others = []string{"qcow2"}
	case st.FileBased() && st.Type != "btrfs":
		others = []string{"qcow2", "vmdk"}
	}

	if slices.Contains(others, original) {
		return original
	}
	return "raw"
}

// ownerByName returns the VMID in the name of a disk, or 0.
func ownerByName(volid string) int {
	_, name, ok := strings.Cut(volid, ":")
	all := anyOwner.FindAllStringSubmatch(name, -1)
	if !ok || len(all) == 0 {
		return 0
	}
	n, _ := strconv.Atoi(all[len(all)-1][1])
	return n
}

// archiveTime returns the time in the name of a backup.
func archiveTime(volid string) (at int64, named bool) {
	m := stampedName.FindStringSubmatch(volid)
	if m == nil {
		return 0, false
	}
	t, err := time.Parse("2006_01_02-15_04_05", m[1])
	if m[1] == "" {
		t, err = time.Parse("2006-01-02T15:04:05Z", m[2])
	}
	return t.Unix(), err == nil
}
