package executor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// diskDriver wipes a whole disk: the host erases the signatures on it and its partitions, and overwrites its first 200 MiB.
// Only root@pam may do that, with a ticket (pve-storage API2/Disks.pm: wipedisk has no permissions). So the attempt has no
// token of its own and no fence, and its task looks like an administrator's.
func diskDriver() *Driver {
	return &Driver{
		Class:   op.StorageWipe,
		ByRoot:  true,
		Observe: observeDisk,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			return op.Request{
				Method: http.MethodPut, Path: wipePath(seen.Node), Query: url.Values{"disk": {in.Target.Disk}}.Encode(),
			}
		},
		Refusals: func(Attempt) []api.Pattern { return beforeWipeFork },
		NoEffect: api.WholeTexts(`Couldn't get the size of the device [^\n]*`), // pve-storage Diskmanage.pm#wipe_blockdev
		Recheck:  sameDisk,
		Probe:    probeDisk,
	}
}

// beforeWipeFork are the refusals before a task starts (pve-storage Diskmanage.pm#verify_blockdev_path, #is_mounted and
// #has_holder).
var beforeWipeFork = api.WholeTexts(
	`disk/partition '[^'\n]+' is mounted`,
	`disk/partition '[^'\n]+' has a holder`,
	`not a valid block device`,
	`got unusual device path '[^\n]*'`,
	`failed to get absolute path to [^\n]*`,
)

func wipePath(node string) string { return "/nodes/" + url.PathEscape(node) + "/disks/wipedisk" }

// observeDisk reads a disk and its users.
func observeDisk(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	t := a.Intent.Target
	state, err := h.State(ctx, h.At(t.Node))
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	seen := op.Observed{Node: t.Node, NodeOnline: state.Online[t.Node], Quorate: state.Quorate}

	disk, err := h.ReadDisk(ctx, t.Node, t.Disk)
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	if disk == nil {
		return seen, nil
	}
	seen.Found = true

	guests, err := inventory.GuestsReferring(ctx, h, func(device string) bool { return passedTo(disk, device) })
	if err != nil {
		return op.Observed{}, fmt.Errorf("read who uses %s: %w", t, err)
	}
	if len(guests) > 0 {
		// The configuration doesn't say which node's disk of that name it means.
		disk.Seen.Used = strings.TrimPrefix(disk.Seen.Used+", passed to "+strings.Join(guests, ", "), ", ")
	}

	seen.Disk = &disk.Seen
	return seen, nil
}

// passedTo reports whether a device in a guest's configuration may be the disk: by its path, that of a partition, or a link
// with its serial number or WWN. Links that show neither always count, because the host even wipes disks that a running guest
// has open.
func passedTo(d *inventory.Disk, device string) bool {
	device = path.Clean(device)
	if !strings.HasPrefix(device, "/dev/") {
		return false
	}

	for _, folder := range anonymousLinks {
		if strings.HasPrefix(device, folder) {
			return true
		}
	}

	for _, known := range []string{d.Seen.Path, d.ByID} {
		rest, hasPrefix := strings.CutPrefix(device, known)
		isDiskOrPartition := rest == "" || partitionForm.MatchString(rest)
		if known != "" && hasPrefix && isDiskOrPartition {
			return true
		}
	}

	link := strings.ToLower(path.Base(device))
	for _, mark := range []string{d.Seen.Serial, strings.TrimPrefix(strings.ToLower(d.Seen.WWN), "0x")} {
		if len(mark) >= 4 && strings.Contains(link, strings.ToLower(mark)) {
			return true
		}
	}
	return false
}

// anonymousLinks are prefixes of links that show neither serial number nor WWN.
var anonymousLinks = []string{
	"/dev/block/", "/dev/disk/by-diskseq/", "/dev/disk/by-label/", "/dev/disk/by-partlabel/", "/dev/disk/by-partuuid/",
	"/dev/disk/by-path/", "/dev/disk/by-uuid/", "/dev/disk/by-id/lvm-pv-uuid-",
}

// partitionForm matches what follows a disk's name in that of a partition.
var partitionForm = regexp.MustCompile(`^(?:p?\d+|-part\d+)$`)

// sameDisk reads the disk once more. The next disk that is plugged in may get its path.
func sameDisk(ctx context.Context, h *inventory.Cluster, t Attempt) error {
	now, err := h.ReadDisk(ctx, t.Node, t.Target.Disk)
	switch {
	case err != nil:
		return err
	case now == nil:
		return fmt.Errorf("there is no %s any more", t.Target)
	case !isDisk(now.Seen, *t.Seen.Disk):
		return fmt.Errorf("at %s there is another disk than before: %s, it was %s",
			t.Target, describeDisk(now.Seen), describeDisk(*t.Seen.Disk))
	case now.Seen.Used != "":
		return fmt.Errorf("%s is in use by now: %s", t.Target, now.Seen.Used)
	case !slices.Equal(now.Seen.Holds, t.Seen.Disk.Holds):
		return fmt.Errorf("%s no longer holds the same: %q, it was %q", t.Target, now.Seen.Holds, t.Seen.Disk.Holds)
	}
	return nil
}

// isDisk reports whether two observations show the same disk.
func isDisk(a, b op.DiskSeen) bool {
	sameIDs := a.Serial == b.Serial && a.WWN == b.WWN
	return sameIDs && a.Model == b.Model && a.Size == b.Size
}

// describeDisk describes a disk.
func describeDisk(d op.DiskSeen) string {
	var parts []string
	for _, x := range []struct{ name, value string }{{"model", d.Model}, {"serial", d.Serial}, {"wwn", d.WWN}} {
		if x.value != "" {
			parts = append(parts, x.name+" "+api.Clip(x.value))
		}
	}
	return strings.Join(append(parts, fmt.Sprintf("%d bytes", d.Size)), ", ")
}

// busyDisk is the error of a task whose wipefs didn't get exclusive access, which it needs before it writes.
var busyDisk = api.WholeTexts(`error wiping '[^'\n]+': wipefs: error: [^\n]+: probing initialization failed: Device or resource busy`)

// probeDisk finds out what the wipe of a disk did. The task erases the signatures on the partitions, then those on the disk,
// and then overwrites its beginning. It only succeeds after all of that. The API doesn't show how much was overwritten.
func probeDisk(ctx context.Context, p *Probe) (host.Finding, error) {
	before := *p.Before.Disk
	now, err := readWipedDisk(ctx, p)
	if err != nil {
		return host.Finding{}, err
	}

	said := fmt.Sprintf("the task ended with %q", api.Clip(p.ExitStatus))
	switch {
	case now == nil:
		return unknownEffect(ctx, p,
			fmt.Sprintf("node %s lists no disk at %s any more: it was %s, look at that one",
				p.Attempt.Node, before.Path, describeDisk(before)))
	case !isDisk(*now, before):
		// Another disk may have got the path.
		return unknownEffect(ctx, p,
			fmt.Sprintf("at %s there is another disk now: %s; it was %s. "+
				"A wipe of %s may have hit either of them: check both",
				before.Path, describeDisk(*now), describeDisk(before), before.Path))
	}

	held := fmt.Sprintf("%s (%s) holds %s", before.Path, describeDisk(*now), describeContent(now.Holds))
	same := slices.Equal(now.Holds, before.Holds)
	if same {
		p.note(host.LooksUntouched, "the disk shows the same contents")
	} else {
		p.note(host.LooksDone, "the disk's contents have changed")
	}

	switch {
	case p.taskSucceeded() && same && len(before.Holds) > 0:
		return newFinding(op.EffectUnknown, nil, held+", as it did before", "yet "+said), nil
	case p.taskSucceeded() && len(now.Holds) > 0:
		return newFinding(op.EffectDone, nil, said, "and since: "+held), nil
	case p.taskSucceeded():
		return newFinding(op.EffectDone, nil, said, held), nil
	case p.ExitStatus == "" && same && len(before.Holds) > 0:
		return newFinding(op.EffectNone, nil, held+", as it did before", "no task of the attempt is known to have begun"), nil
	case p.ExitStatus == "" && same:
		return newFinding(op.EffectUnknown, nil, held+", as it did before: writ can't tell whether it was wiped"), nil
	case p.ExitStatus == "":
		return newFinding(op.EffectUnknown, nil,
			held+", it held "+describeContent(before.Holds)+", and writ can't tell who changed it"), nil
	case same && api.MatchAny(busyDisk, p.ExitStatus) && !hasPartitions(before):
		return newFinding(op.EffectNone, nil, held+", as it did before", said+": nothing was written to it"), nil
	case same:
		return unknownEffect(ctx, p, held+", as it did before, but parts of it may have been overwritten")
	case slices.ContainsFunc(now.Holds, func(text string) bool { return !slices.Contains(before.Holds, text) }):
		return unknownEffect(ctx, p, held+", it held "+describeContent(before.Holds)+": someone has used it since")
	}
	return halfWiped(ctx, p, held, before)
}

// halfWiped decides about a disk that lost its content to a failed task.
func halfWiped(ctx context.Context, p *Probe, held string, before op.DiskSeen) (host.Finding, error) {
	f, err := unknownEffect(ctx, p, held+", it held "+describeContent(before.Holds),
		fmt.Sprintf("the wipe did not finish: the disk's data is inaccessible, "+
			"but its beginning may not be overwritten; sign another wipe of %s",
			before.Path))
	f.Evidence.Effect = op.EffectPartial
	return f, err
}

// unknownEffect returns an unknown effect. A child process of a killed task may still write.
func unknownEffect(ctx context.Context, p *Probe, reasons ...string) (host.Finding, error) {
	orphan, proof, err := p.orphanProcesses(ctx)
	if err != nil {
		return host.Finding{}, err
	}
	if p.ExitStatus != "" {
		reasons = append(reasons, fmt.Sprintf("the task ended with %q", api.Clip(p.ExitStatus)))
	}
	for _, more := range []string{orphan.String(), proof} {
		if more != "" {
			reasons = append(reasons, more)
		}
	}
	f := newFinding(op.EffectUnknown, nil, reasons...)
	f.MayStillAct = orphan.Exists()
	return f, nil
}

// readWipedDisk reads the disk; nil if there is none at its path. After a successful task, it waits until the node has noticed
// the changes (udev).
func readWipedDisk(ctx context.Context, p *Probe) (*op.DiskSeen, error) {
	limit := time.Now().Add(p.Host.SyncTimeout)
	for pause := inventory.FirstPause; ; pause = min(2*pause, inventory.LastPause) {
		disk, err := p.Host.ReadDisk(ctx, p.Attempt.Node, p.Before.Disk.Path)
		if err != nil || disk == nil {
			return nil, err
		}
		holdsOldContent := len(disk.Seen.Holds) > 0 && slices.Equal(disk.Seen.Holds, p.Before.Disk.Holds)
		stale := p.taskSucceeded() && isDisk(disk.Seen, *p.Before.Disk) && holdsOldContent
		if !stale || time.Now().After(limit) {
			return &disk.Seen, nil
		}
		if err := inventory.Wait(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// hasPartitions reports whether a disk had partitions, which are wiped first.
func hasPartitions(d op.DiskSeen) bool {
	return slices.ContainsFunc(d.Holds, func(text string) bool {
		device, _, _ := strings.Cut(text, " ")
		return device != d.Path
	})
}

func describeContent(holds []string) string {
	if len(holds) == 0 {
		return "nothing that the node knows"
	}
	return strings.Join(holds, ", ")
}
