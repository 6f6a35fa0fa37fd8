package executor

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// backupDriver backs up a guest while it runs, and keeps all earlier backups.
func backupDriver() *Driver {
	return &Driver{
		Class:    op.BackupCreate,
		Observe:  observeBackup,
		Compose:  composeBackup(url.Values{"mode": {"snapshot"}}),
		NoEffect: backupTaskTexts,
		// The host ignores guests on other nodes (pve-manager API2/VZDump.pm#vzdump).
		NothingToDo: "OK",
		Recheck:     sameConfig,
		Probe:       probeBackup,
	}
}

// offlineDriver backs a guest up while it is shut down.
func offlineDriver() *Driver {
	d := backupDriver()
	d.Class, d.Probe = op.BackupOffline, probeOffline
	d.Compose = composeBackup(url.Values{"mode": {"stop"}, "compress": {"zstd"}, "notes-template": {"{{guestname}}"}})
	return d
}

// observeBackup reads the guest, and whether its retention is full. A retention that can't be read counts as full: the
// call then lifts it, which never prunes. A shared token usually lacks the right for that, so its backup is tried as it is.
func observeBackup(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	seen, err := observeGuest(ctx, h, a)
	if err != nil || !seen.Found {
		return seen, err
	}

	shelf, unread := h.Shelf(ctx, seen.Node, a.Intent.Params.Storage, seen.VMID)
	seen.RetentionFull = shelf.Full() || (unread != nil && h.UserReader != nil)
	return seen, nil
}

func composeBackup(options url.Values) func(op.Intent, op.Observed) op.Request {
	return func(in op.Intent, seen op.Observed) op.Request {
		query := url.Values{"vmid": {api.FormatVMID(in.Target.Guest.VMID)}, "storage": {in.Params.Storage}, "remove": {"0"}}
		maps.Copy(query, options)
		if seen.RetentionFull {
			query.Set("prune-backups", "keep-all=1")
		}
		return op.Request{Method: http.MethodPost, Path: "/nodes/" + url.PathEscape(seen.Node) + "/vzdump", Query: query.Encode()}
	}
}

// probeOffline finds out whether a backup was made, and what became of the guest, which the task shuts down and starts again.
func probeOffline(ctx context.Context, p *Probe) (host.Finding, error) {
	f, err := probeBackup(ctx, p)
	isDecided := f.Evidence.Effect == op.EffectDone || f.Evidence.Effect == op.EffectNone
	if err != nil || !isDecided {
		return f, err
	}

	w, err := readPowerState(ctx, p)
	if err != nil {
		return host.Finding{}, err
	}

	untouched := w.stayed || w.gone != "" || w.unknown != ""
	told := slices.ContainsFunc(p.Log, func(line string) bool { return strings.Contains(line, "stopping virtual guest") })
	switch {
	case f.Evidence.Effect == op.EffectDone && w.now.Status == "stopped":
		f.Evidence.Reasons = append(f.Evidence.Reasons,
			w.state()+": either the task failed to restart it, or it was stopped later; start it")
	case f.Evidence.Effect == op.EffectDone:
	case told:
		f = newFinding(op.EffectPartial, nil,
			append(f.Evidence.Reasons, "but the guest was told to shut down, and by now "+w.state())...)
	case !w.taskRan() && !untouched:
		f = newFinding(op.EffectUnknown, nil,
			append(f.Evidence.Reasons, "but the guest was stopped since, and writ can't tell by whom: "+w.state())...)
	}
	return f, nil
}

// backupTaskTexts come before a task touches the guest (pve-manager VZDump.pm#new, #exec_backup).
var backupTaskTexts = api.WholeTexts(
	`could not activate storage '[^\n]+`,
	`could not get storage information for '[^\n]+`,
	`can't acquire lock '/var/run/vzdump\.lock' - got timeout`,
)

// probeBackup finds out whether a backup was made. The task locks the guest, writes the archive under a temporary name,
// renames it, and unlocks. It removes incomplete archives.
func probeBackup(ctx context.Context, p *Probe) (host.Finding, error) {
	s, err := p.readGuest(ctx)
	if err != nil {
		return host.Finding{}, err
	}
	made, blind, err := backupsSince(ctx, p)
	if err != nil {
		return host.Finding{}, err
	}

	own := namedInLog(p, made)
	listed := "backups of the guest that were made since: " + strings.Join(made, ", ")
	locked := s.Gone == "" && s.Now.Lock == "backup"
	noneListed := len(made) == 0 && blind == ""
	switch {
	case p.taskSucceeded() && len(made) > 0:
		return newFinding(op.EffectDone, nil, s.taskOutcome, "the storage lists "+listed), nil
	case p.taskSucceeded():
		return newFinding(op.EffectDone, nil, s.taskOutcome,
			strings.TrimSpace("by now the storage shows no backup of the guest that was made since "+blind)), nil
	case own != "" && locked:
		return s.unclear(op.EffectPartial, "the backup was made: "+own, s.taskOutcome,
			"the guest is still locked (backup): "+unlockAfterBackup(p, s.Now.Node)), nil
	case own != "":
		return newFinding(op.EffectDone, nil, "the backup was made: "+own+", as the task's log names it", s.taskOutcome), nil
	case backupCompleteLine(p.Log) != "" && noneListed && !locked:
		return newFinding(op.EffectDone, nil, s.taskOutcome, "a backup was made, says the task's log ("+backupCompleteLine(p.Log)+
			"); by now the storage shows no backup of the guest that was made since"), nil
	case len(made) > 0:
		return s.unclear(op.EffectUnknown,
			"the storage lists "+listed+"; writ can't tell whether the attempt made one of them", s.taskOutcome), nil
	case blind != "":
		return s.unclear(op.EffectUnknown, "writ can't tell whether a backup was made "+blind, s.taskOutcome), nil
	case locked && s.taskRan():
		return s.unclear(op.EffectPartial,
			"no backup was made, and the guest is locked (backup): "+unlockAfterBackup(p, s.Now.Node), s.taskOutcome), nil
	case locked:
		return s.unclear(op.EffectUnknown,
			"no backup was made, and the guest is locked (backup), "+
				"but writ can't tell by which task: "+unlockAfterBackup(p, s.Now.Node)), nil
	case s.Gone != "":
		return s.vanished(), nil
	case p.ExitStatus != "" && !inventory.HasLog(p.Log):
		// Only the log would show a backup that was made and deleted since.
		return s.unclear(op.EffectUnknown,
			"no new backup is listed, and writ can't tell whether the task made one: its log can't be read", s.taskOutcome), nil
	}
	return s.unchanged("the guest is not locked by a backup, and its storage lists no backup of it that was made since"), nil
}

func unlockAfterBackup(p *Probe, node string) string {
	text := "if no backup of it is running, " + unlockAdvice(p.Guest, node) +
		", and remove incomplete files from the storage's dump folder"
	if p.Guest.Type == op.LXC {
		text += ", and the container's snapshot vzdump if there is one"
	}
	return text
}

// backupsSince returns the guest's backups that began after the announcement. If there may be more, blind says why.
func backupsSince(ctx context.Context, p *Probe) (made []string, blind string, err error) {
	storage := p.Attempt.query().Get("storage")
	rows, err := p.Host.BackupsLike(ctx, p.Attempt.Node, storage, p.Guest.VMID)
	switch e := api.AsStatus(err); {
	case inventory.IsNoStorage(err, storage):
		return nil, fmt.Sprintf("(storage %s has been taken out of the configuration)", storage), nil
	case e != nil && e.Status == http.StatusForbidden:
		return nil, fmt.Sprintf("(%s)", e.Text()), nil
	case err != nil:
		return nil, "", err
	}

	tr, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return nil, "", err
	}
	if tr.Unsure != "" {
		blind = fmt.Sprintf("(writ can't tell what the clock of node %s showed at the launch: %s)", p.Attempt.Node, tr.Unsure)
	}

	for _, row := range rows {
		isOfGuest := row.Content == "backup" && row.VMID != nil && int(*row.VMID) == p.Guest.VMID
		mayBeNew := row.CTime == nil || int64(*row.CTime) >= tr.From
		if isOfGuest && mayBeNew {
			made = append(made, row.VolID)
		}
	}

	sees, err := p.Host.SeesBackups(ctx, storage, p.Guest.VMID)
	if err == nil && !sees {
		blind = fmt.Sprintf("(%s would need Datastore.AllocateSpace on /storage/%s and VM.Backup on /vms/%d to see it)",
			p.Host.Lister(), storage, p.Guest.VMID)
	}

	slices.Sort(made)
	return made, blind, err
}

// backupCompleteLine returns the line of a task's log that shows that the backup is complete. Later errors leave it in place
// (pve-manager VZDump.pm#exec_backup_task).
func backupCompleteLine(log []string) string {
	for _, line := range log {
		if strings.HasPrefix(line, "INFO: archive file size: ") || strings.HasPrefix(line, "INFO: Finished Backup of VM ") {
			return line
		}
	}
	return ""
}

// namedInLog returns the backup that the task's log names. Only files get their names when they are complete, so this
// doesn't work for backup servers.
func namedInLog(p *Probe, made []string) string {
	for _, volid := range made {
		name := volid[strings.LastIndexByte(volid, '/')+1:]
		for _, line := range p.Log {
			if strings.Contains(line, "creating vzdump archive '") && strings.HasSuffix(line, "/"+name+"'") {
				return volid
			}
		}
	}
	return ""
}
