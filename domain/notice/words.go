package notice

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// nameOf returns what people call a target: "web-1", or "virtual machine 105" if it has no name.
func nameOf(d signedop.Document) string {
	switch t := d.Target; {
	case t.Guest != nil && t.Guest.Type == op.LXC:
		return cmp.Or(d.Expect.Name, fmt.Sprint("container ", t.Guest.VMID))
	case t.Guest != nil:
		return cmp.Or(d.Expect.Name, fmt.Sprint("virtual machine ", t.Guest.VMID))
	case d.Class == op.BackupDelete:
		return "backup " + t.Volume
	case t.Volume != "":
		return "volume " + t.Volume
	}
	return d.Target.String()
}

// objectOf returns what an op acts on, and how, such as "web-1" and " to “before”".
func objectOf(d signedop.Document) (object, means string) {
	switch {
	case d.Class.About().CarriesCall:
		return "“" + IntentText(d) + "”", ""
	case d.Class == op.SnapshotDelete && d.Params.Snapshot != "":
		return fmt.Sprintf("snapshot “%s” of %s", d.Params.Snapshot, nameOf(d)), ""
	case d.Class == op.SnapshotDelete:
		return "a snapshot of " + nameOf(d), ""
	case d.Class == op.SnapshotRollback && d.Params.Snapshot != "":
		means = " to “" + d.Params.Snapshot + "”"
	case d.Params.AllowIdentityMismatch != nil && *d.Params.AllowIdentityMismatch:
		means = " with a backup that may belong to another guest"
	case d.Class == op.RestoreOverwrite:
		means = " with a backup"
	}
	return nameOf(d), means
}

// IntentText returns what an op is meant to do: "Destroy web-1".
func IntentText(d signedop.Document) string {
	if d.Class.About().CarriesCall {
		return cmp.Or(d.Params.CallTitle(), "Change Proxmox VE")
	}
	object, means := objectOf(d)
	return cmp.Or(d.Intent().About().Order, string(d.Class)) + " " + object + means
}

// outcomeText returns what became of an op: "web-1 was destroyed" with the verb "was".
func outcomeText(d signedop.Document, verb string) string {
	object, means := objectOf(d)
	if object != d.Expect.Name {
		object = text.Capitalize(object)
	}
	return fmt.Sprintf("%s %s %s%s", object, verb, cmp.Or(d.Intent().About().Outcome, "changed"), means)
}

// titleWarning returns the worst that approvers must know, for a notice's title; empty if all is well.
func titleWarning(c op.Class, p op.Plan) string {
	if all := p.Warnings(); len(all) > 0 && !all[0].Advice {
		return all[0].Title + "."
	}
	if c == op.GuestDestroy {
		return backupWarning(p)
	}
	return ""
}

// backupWarning warns if a guest would be lost without a good backup.
func backupWarning(p op.Plan) string {
	newest, unsure := p.NewestBackup()
	switch {
	case newest == nil && unsure:
		return "There may be no backup."
	case newest == nil:
		return "No backup."
	case newest.Damaged():
		return "The backup is damaged."
	case newest.Incomplete():
		return "The backup is incomplete."
	}
	return ""
}

// asker names the author of a request's reason, which may be an AI agent.
func asker(r request.Request) string {
	switch {
	case request.IsClaim(r.AskedBy):
		return fmt.Sprintf("%s, in the name of %s,", r.AskedBy, r.RequestedBy)
	case !r.ByAgent:
		return gate.Subject(r.RequestedBy)
	case r.AskedBy == r.RequestedBy:
		return "AI agent " + r.AskedBy
	}
	return fmt.Sprintf("AI agent %s, for %s,", r.AskedBy, r.RequestedBy)
}

// plainQuotes keeps a text from closing the quotation marks around it.
var plainQuotes = strings.NewReplacer("“", `"`, "”", `"`)

// callerReason matches a tool's own reason as whoAsked writes it. Its text has no quotation marks.
var callerReason = regexp.MustCompile(`(` + regexp.QuoteMeta(plainQuotes.Replace(signedop.CallerSays)) + `)[^"\n]*"`)

// WithoutCallerReasons leaves the tools' own reasons out of a notice's text, to make room for writ's words.
func WithoutCallerReasons(text string) string { return callerReason.ReplaceAllString(text, `$1…"`) }

// whoAsked says who wants an op, and why. A requester's own words are quoted, so that they can't pass for writ's. Only users of
// the host, user@realm, can click there.
func whoAsked(r request.Request, reason string) string {
	user, _, ofHost := strings.Cut(r.AskedBy, "@")
	r.RequestedBy = r.Origin.ShownRequester(r.RequestedBy, r.AskedBy)
	reason = plainQuotes.Replace(reason)

	clickedByAsker := r.Origin.Kind == request.FromClick && ofHost && r.Origin.Person == user
	if r.ByAgent || !clickedByAsker {
		return fmt.Sprintf("%s says: “%s”", asker(r), reason)
	}

	click := r.Origin.ClickText()
	if _, more, _ := strings.Cut(strings.TrimPrefix(reason, user), ". "); more != "" { // the first sentence only adds the person's address
		return fmt.Sprintf("%s: “%s”", click, more)
	}
	return click + "."
}

// plural returns what several such ops act on.
func plural(d signedop.Document) string {
	switch {
	case d.Class.About().CarriesCall:
		return "changes"
	case d.Class == op.SnapshotDelete:
		return "snapshots"
	case d.Class == op.BackupDelete:
		return "backups"
	case d.Target.Guest != nil:
		return "guests"
	case d.Target.Volume != "":
		return "volumes"
	}
	return "targets"
}
