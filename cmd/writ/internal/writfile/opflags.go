package writfile

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Flags describe an operation.
type Flags struct {
	class, Node  string
	QEMU, LXC    int
	vmids        []int      // see AllowSeveral
	volumes      []string   // as above
	named        []op.Guest // see SetGuests
	volume, disk string
	pool         string

	// params holds strings. Other types are kept by flag, to distinguish false and 0 from a missing
	// flag.
	params op.Params
	bools  map[string]*bool
	ints   map[string]*int

	changed func(flag string) bool
}

// Register adds the flags to a command.
func (f *Flags) Register(cmd *cobra.Command, class op.Class) {
	fl := cmd.Flags()
	f.changed = fl.Changed
	fl.StringVar(&f.class, "class", string(class), "what to do: "+classNames(class == ""))
	fl.IntVar(&f.QEMU, "qemu", 0, "VMID of the virtual machine")
	fl.IntVar(&f.LXC, "lxc", 0, "VMID of the container")
	fl.StringVar(&f.Node, "node", "", "the node (of a guest a hint, as guests migrate; read from the host if not given)")
	fl.StringVar(&f.volume, "volume", "", "id of the volume or backup to delete, such as local-lvm:vm-105-disk-1 (with --node)")
	fl.StringVar(&f.pool, "pool", "", "pool to take down: zfs/NAME, lvm/NAME, directory/NAME or lvmthin/GROUP/NAME (with --node)")
	fl.StringVar(&f.disk, "disk", "", "disk to wipe, such as /dev/sdb (with --node)")

	f.bools, f.ints = make(map[string]*bool), make(map[string]*int)
	for _, p := range f.params.Fields() {
		if !p.Orderable() {
			continue
		}
		flag, usage := paramFlag(p), strings.TrimSuffix(p.Doc, ".")
		switch at := p.At.(type) {
		case *string:
			fl.StringVar(at, flag, "", usage)
		case **bool:
			f.bools[flag] = fl.Bool(flag, false, usage)
		case **int:
			f.ints[flag] = fl.Int(flag, 0, usage)
		}
	}
}

// HideSignedFlags hides the flags of Register that no benign class takes. The command still accepts them.
func HideSignedFlags(cmd *cobra.Command) {
	shown := map[string]bool{"qemu": true, "lxc": true, "node": true}
	for _, c := range op.Orderable() {
		if !c.Benign() {
			continue
		}

		shown["volume"] = shown["volume"] || !c.ActsOnGuest()
		for _, p := range c.About().Params {
			shown[paramFlag(op.ParamField{Name: p.Name})] = true
		}
	}

	for _, name := range FlagNames() {
		cmd.Flag(name).Hidden = !shown[name]
	}
}

// paramFlag returns the flag of a parameter.
func paramFlag(p op.ParamField) string { return strings.ReplaceAll(p.Name, "_", "-") }

// classNames lists the benign or the signed classes.
func classNames(benign bool) string {
	var names []string
	for _, c := range op.Orderable() {
		if c.Benign() == benign {
			names = append(names, string(c))
		}
	}
	return strings.Join(names, ", ")
}

// FlagNames are the flags that Register adds, except class.
func FlagNames() []string {
	names := []string{"qemu", "lxc", "node", "volume", "pool", "disk"}
	for _, p := range new(op.Params).Fields() {
		if p.Orderable() {
			names = append(names, paramFlag(p))
		}
	}
	return names
}

func unknownClass(class string) error {
	known := make([]string, len(op.Orderable()))
	for i, c := range op.Orderable() {
		known[i] = string(c)
	}
	if meant := text.Nearest(class, known); meant != "" {
		return console.Usagef("--class: unknown class %q; did you mean %s?", class, meant)
	}
	return console.Usagef("--class: unknown class %q; the classes are %s", class, strings.Join(known, ", "))
}

// Intent returns the intent of the flags. Intent.Check validates it.
func (f *Flags) Intent() (op.Intent, error) {
	in := op.Intent{Class: op.Class(f.class), Target: op.Target{Node: f.Node, Volume: f.volume, Disk: f.disk}}
	if !in.Class.Known() {
		return op.Intent{}, unknownClass(f.class)
	}
	if by := in.Class.OrderedBy(); by != "" {
		return op.Intent{}, console.Usagef("--class: %s can't be ordered like this: use %s", in.Class, by)
	}
	if err := f.aim(&in.Target); err != nil {
		return op.Intent{}, err
	}

	in.Params = f.params
	for _, p := range in.Params.Fields() {
		flag := paramFlag(p)
		switch at := p.At.(type) {
		case **bool:
			if f.changed(flag) {
				*at = f.bools[flag]
			}
		case **int:
			if f.changed(flag) {
				*at = f.ints[flag]
			}
		}
	}
	return in, nil
}

// aim adds the guest or pool.
func (f *Flags) aim(t *op.Target) error {
	named := 0
	for _, given := range []bool{f.QEMU != 0, f.LXC != 0, f.volume != "", f.pool != "", f.disk != ""} {
		if given {
			named++
		}
	}
	if named != 1 {
		return console.Usagef("exactly one target is required: --qemu VMID, --lxc VMID, --volume ID, --pool KIND/NAME or --disk DEVICE")
	}

	switch {
	case f.QEMU != 0:
		t.Guest = &op.Guest{Type: op.QEMU, VMID: f.QEMU}
	case f.LXC != 0:
		t.Guest = &op.Guest{Type: op.LXC, VMID: f.LXC}
	case f.pool != "":
		kind, name, ok := strings.Cut(f.pool, "/")
		if !ok {
			return console.Usagef("--pool: %q is not KIND/NAME, such as zfs/tank, or lvmthin/GROUP/NAME", f.pool)
		}
		t.Pool = &op.Pool{Kind: op.PoolKind(kind), Name: name}
		group, thin, two := strings.Cut(name, "/")
		if thinPool := t.Pool.Kind == op.LVMThin; two != thinPool {
			return console.Usagef("--pool: %q: a thin pool is lvmthin/GROUP/NAME, every other one KIND/NAME", f.pool)
		}
		if two {
			t.Pool.VolumeGroup, t.Pool.Name = group, thin
		}
	}

	if t.Guest == nil && f.Node == "" {
		return console.Usagef("--node is required: volumes, pools and disks of one name are on many nodes")
	}
	return nil
}

// ExpectFlags describe the target if it isn't read from the host.
type ExpectFlags struct {
	name, smbiosUUID, vmGenID, digest, writID, status string
	ctime, started                                    int64
	uid                                               string
	rtime                                             int64
	macs, volumes                                     []string
	noMACs, noVolumes                                 bool

	snapshotTime, size, volumeCTime int64
	members                         []string
	serial, wwn                     string
	Plan                            string
}

// ExpectFlagNames are the flags that Register adds.
func ExpectFlagNames() []string {
	return []string{
		"expect-name", "expect-smbios-uuid", "expect-vmgenid", "expect-digest", "expect-writ-id", "expect-status", "expect-started",
		"expect-uid", "expect-rtime", "expect-ctime", "expect-mac", "no-macs", "expect-volume", "no-volumes",
		"expect-snapshot-time", "expect-size", "expect-volume-ctime", "expect-member", "expect-serial", "expect-wwn", "expect-plan",
	}
}

// Register adds the flags to a command.
func (f *ExpectFlags) Register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.name, "expect-name", "", "offline: the guest's name (lxc: hostname)")
	fl.StringVar(&f.smbiosUUID, "expect-smbios-uuid", "", "offline: its SMBIOS UUID (qemu)")
	fl.StringVar(&f.vmGenID, "expect-vmgenid", "", "offline: its generation id (qemu; required if it has one)")
	fl.StringVar(&f.uid, "expect-uid", "", "offline: the uid in its option meta (Proxmox VE 9.3 and later)")
	fl.Int64Var(&f.rtime, "expect-rtime", 0, "offline: the rtime in its option meta, UNIX milliseconds")
	fl.StringVar(&f.digest, "expect-digest", "", "offline: SHA-1 of its config, as the host shows it")
	fl.StringVar(&f.writID, "expect-writ-id", "", "offline: the marker writ-id in its description")
	fl.StringVar(&f.status, "expect-status", "", "offline: running or stopped")
	fl.Int64Var(&f.started, "expect-started", 0,
		"offline: since when it has been running, UNIX seconds; then the writ is not for a later run (stop, shutdown, reboot)")
	fl.Int64Var(&f.ctime, "expect-ctime", 0, "offline: creation time of its config, UNIX seconds (qemu)")
	fl.StringArrayVar(&f.macs, "expect-mac", nil, "offline: a MAC address, in the order of its interfaces; repeat for each")
	fl.BoolVar(&f.noMACs, "no-macs", false, "offline: it has no network interface")
	fl.StringArrayVar(&f.volumes, "expect-volume", nil, "offline: a volume id such as local-lvm:vm-105-disk-0; repeat for each")
	fl.BoolVar(&f.noVolumes, "no-volumes", false, "offline: it has no volume")
	fl.Int64Var(&f.snapshotTime, "expect-snapshot-time", 0, "offline: when the snapshot was made, UNIX seconds")
	fl.Int64Var(&f.size, "expect-size", -1, "offline: size of the archive, volume, pool or disk, in bytes")
	fl.Int64Var(&f.volumeCTime, "expect-volume-ctime", 0,
		"offline: time of the archive or volume, UNIX seconds (required where its storage has one)")
	fl.StringArrayVar(&f.members, "expect-member", nil, "offline: a device of the pool, such as /dev/sdb; repeat for each")
	fl.StringVar(&f.serial, "expect-serial", "", "offline: serial number of the disk")
	fl.StringVar(&f.wwn, "expect-wwn", "", "offline: world wide name of the disk")
	fl.StringVar(&f.Plan, "expect-plan", "", "offline: digest of what is taken away, as writ plan has shown it")
}

// Expect returns the expectations. Document.Check checks whether they are complete.
func (f ExpectFlags) Expect(in op.Intent) (signedop.Expect, error) {
	switch {
	case f.noVolumes && len(f.volumes) > 0:
		return signedop.Expect{}, console.Usagef("--no-volumes and --expect-volume exclude each other")
	case f.noMACs && len(f.macs) > 0:
		return signedop.Expect{}, console.Usagef("--no-macs and --expect-mac exclude each other")
	}

	x := signedop.Expect{
		Name: f.name, SMBIOSUUID: strings.ToLower(f.smbiosUUID), VMGenID: strings.ToLower(f.vmGenID),
		Digest: strings.ToLower(f.digest), WritID: strings.ToLower(f.writID), Status: f.status, Plan: strings.ToLower(f.Plan),
		UID: strings.ToLower(f.uid), RTime: f.rtime,
	}
	if f.ctime != 0 {
		x.CTime = &f.ctime
	}
	if f.started != 0 {
		x.Run = &signedop.RunExpect{Started: f.started}
	}

	for _, m := range f.macs {
		x.MACs = append(x.MACs, strings.ToUpper(m))
	}
	x.Volumes = slices.Clone(f.volumes)
	slices.Sort(x.Volumes)
	if f.noVolumes {
		x.Volumes = []string{}
	}
	if f.noMACs {
		x.MACs = []string{}
	}

	f.subject(in, &x)
	return x, nil
}

// subject adds what is expected of a snapshot, archive, volume, pool or disk.
func (f ExpectFlags) subject(in op.Intent, x *signedop.Expect) {
	if f.snapshotTime != 0 {
		x.Snapshot = &signedop.SnapshotExpect{Time: f.snapshotTime}
	}
	if f.size < 0 {
		return
	}
	volume := &signedop.VolumeExpect{Size: f.size}
	if f.volumeCTime != 0 {
		volume.CTime = &f.volumeCTime
	}
	switch {
	case in.Params.Archive != "":
		x.Archive = volume
	case in.Target.Volume != "":
		x.Volume = volume
	case in.Target.Pool != nil:
		x.Pool = &signedop.PoolExpect{Size: f.size, Members: slices.Sorted(slices.Values(f.members))}
	case in.Target.Disk != "":
		x.Disk = &signedop.DiskExpect{Serial: f.serial, WWN: f.wwn, Size: f.size}
	}
}
