package call

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// hostCall judges a call that people can approve as it is. restarted lists the containers that a bulk migration restarts. The
// gateway adds the caller, the other old values, and a node if the path has none.
func (m matched) hostCall(restarted ...int) Verdict {
	if m.named["node"] == "localhost" {
		return refuse(notLocalhost)
	}

	form := url.Values{}
	for _, name := range slices.Sorted(maps.Keys(m.Params)) {
		_, inPath := m.named[name]
		switch {
		case inPath, name == "skiplock": // Judge has checked them
		case name == "digest": // the op adds the one that is current when it runs
		case name == "id" && pageJobID.MatchString(m.Params.Get(name)): // the host chooses one instead
		case name == "exclude" && m.Params.Get(name) == "" && !m.on("all"): // signers wouldn't see what it means
			return refuse("exclude: if it is empty, the job backs up all guests: send all=1 with it, or leave it out")
		case slices.Contains(m.checkedValues, name):
			form[name] = m.Params[name]
		case !MayBeSigned(name) && (name != "command" || !isNodeCommand(m.Params.Get(name))):
			return refuse("%s: this call needs approval, and its value may be secret, "+
				"so writ can't show it to approvers: %s", clip(name), m.adviceForSecret())
		case (name == "content" || name == "nodes") && len(m.Params[name]) == 1: // the page repeats the host's random order
			form.Set(name, strings.Join(slices.Sorted(strings.SplitSeq(m.Params.Get(name), ",")), ","))
		default:
			form[name] = m.Params[name]
		}
	}

	path := m.Path
	if volume, named := m.named["volume"]; named {
		path = strings.TrimSuffix(path, volume) + volumeID(m.named["storage"], volume)
	}

	in := op.Intent{Class: op.HostCall, Params: op.Params{Call: m.Method + " " + path, Form: form.Encode()}}
	if len(restarted) > 0 {
		var vmids []string
		for _, vmid := range slices.Sorted(slices.Values(restarted)) {
			vmids = append(vmids, strconv.Itoa(vmid))
		}
		in.Params.Old = url.Values{op.OldContainers: {strings.Join(vmids, ",")}}.Encode()
	}

	c, err := in.Params.ParseCall()
	if err != nil {
		return refuse("%s", op.WithoutField(err))
	}
	in.Target = c.Target()
	return Verdict{Kind: Orders, Intent: in}
}

// noting adds a fact to the old values of a host-call, which people read and sign. It changes no other verdict.
func (v Verdict) noting(name, fact string) Verdict {
	if v.Kind == Orders {
		v.Intent.Params.Old = url.Values{name: {fact}}.Encode()
	}
	return v
}

// adviceForSecret says how to split a call that needs approval and has a secret. The host tests the password of a new storage, so
// that can't follow later.
func (m matched) adviceForSecret() string {
	switch {
	case m.Path != "/storage":
		return "set it in a call of its own"
	case m.Params.Has("content-dirs"):
		return "add the storage without content-dirs, and set that afterwards"
	case m.Params.Has("maxfiles"), m.Params.Has("prune-backups") && m.Params.Get("prune-backups") != "keep-all=1":
		return "add the storage without its retention (prune-backups), and set that afterwards"
	}

	return "a backup job or a node's defaults would prune there, so add the storage without backups as its content " +
		"(for a backup server, content=none), and change that afterwards"
}

// needsApproval is the rule for calls that always need approval.
func needsApproval(m matched) Verdict { return m.hostCall() }

// pageJobID matches the random id that the host's page generates for a new backup job. The repeated call would have another one.
var pageJobID = regexp.MustCompile(`^backup-[0-9a-f]{8}-[0-9a-f]{4}$`)

// MayBeSigned reports whether the value of a parameter may be in a host-call, which people read and the ledger keeps.
func MayBeSigned(name string) bool {
	return hasValueOnRecord(name) || slices.Contains(plainSettings, name) || slices.Contains(cephSettings, name)
}

// plainSettings are left out of the record of changes, because some call has a secret or free text of that name. The host's
// dialogs for jobs and storages always send them, and show them to everyone who may audit those.
var plainSettings = []string{
	"comment", "content", "content-dirs", "domain", "exclude-path", "fingerprint", "fs-name", "mailnotification",
	"mailto", "monhost", "notes-template", "notification-policy", "notification-target", "pbs-change-detection-mode",
	"server", "smbversion", "subdir", "target-digest", "username",
}

// cephSettings are like plainSettings, but belong to the dialog of a Ceph pool.
var cephSettings = []string{"application", "crush_rule", "pg_autoscale_mode", "target_size"}

func isNodeCommand(command string) bool { return command == "reboot" || command == "shutdown" }

// stopsNode needs approval, for a reboot and for a shutdown.
func stopsNode(m matched) Verdict {
	if !isNodeCommand(m.Params.Get("command")) {
		return refuse("command: it has to be reboot or shutdown")
	}
	return m.hostCall()
}

// editsVolume needs approval to remove a backup's protection, because the host could then prune the backup.
func editsVolume(m matched) Verdict {
	if m.Params.Has("protected") && m.Params.Get("protected") != "1" {
		return m.hostCall()
	}
	return Verdict{Kind: Passes}
}

// orApproved lets people approve a call whose conditions aren't met, if a host-call can carry it.
func (m matched) orApproved(v Verdict) Verdict {
	if len(v.PassesIf) == 0 {
		return v
	}
	if asked := m.hostCall(); asked.Kind == Orders {
		v.Kind = Orders
		v.Intent = asked.Intent
		v.Why = ""
	}
	return v
}

// prunesNow orders the deletion of the backups that the host would prune. Only the host knows which those are.
func prunesNow(m matched) Verdict {
	if !m.Params.Has("prune-backups") {
		return refuse("prune-backups: missing: say which backups to keep, such as keep-last=3")
	}
	return Verdict{Kind: Orders, Intent: op.Intent{Class: op.BackupDelete, Target: op.Target{Node: m.named["node"]}}, Prunes: true}
}
