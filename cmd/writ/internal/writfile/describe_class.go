package writfile

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// inWords returns the writ in one line, and its irreversible losses.
func inWords(d signedop.Document) (headline string, losses []string) {
	if c, err := d.Params.ParseCall(); err == nil {
		target := guestWords(d.Target, d.Expect.Name)
		for _, loss := range c.Losses {
			losses = append(losses, c.Say(loss, target))
		}
		return c.Say(c.Headline, target), losses
	}

	about, says := d.Intent().About(), words(d)
	headline = says.Replace(about.Headline)
	if headline == "" {
		headline = string(d.Class) + ": " + guestWords(d.Target, d.Expect.Name)
	}
	if isTrue(d.Params.AllowIdentityMismatch) {
		headline += ", even if the backup belongs to another guest"
	}
	if sync := d.Params.SyncTimeOnResume; sync != nil {
		headline += map[bool]string{true: ", and set its clock", false: ", without setting its clock"}[*sync]
	}
	if isTrue(d.Params.Start) {
		headline += ", and start it afterwards"
	}

	for _, loss := range about.Losses {
		if loss == "{volumes}" {
			losses = append(losses, lostVolumes(d.Expect.Volumes)...)
			continue
		}
		losses = append(losses, says.Replace(loss))
	}
	for _, f := range d.Params.Fields() {
		set, ok := f.At.(**bool)
		param, accepted := about.Param(f.Name, d.Target.Kind())
		enabled := ok && isTrue(*set)
		if enabled && accepted && param.Loss != "" {
			losses = append(losses, param.Loss)
		}
	}

	if len(losses) == 0 {
		losses = []string{"nothing"}
	}
	return headline, losses
}

// words replaces the placeholders in the texts of a class.
func words(d signedop.Document) *strings.Replacer {
	pool, unmounted, grace := "", "", ""
	if d.Target.Pool != nil {
		pool = d.Target.Pool.String()
		if d.Target.Pool.Kind == op.Directory && !isTrue(d.Params.CleanupDisks) {
			unmounted = " (exception: without cleanup_disks, a directory is only unmounted, and its files stay)"
		}
	}
	if t := d.Params.Timeout; t != nil {
		grace = "; it is given " + plainDuration(time.Duration(*t)*time.Second) + " to shut down"
	}
	return strings.NewReplacer(
		"{target}", guestWords(d.Target, d.Expect.Name), "{node}", d.Target.Node, "{volume}", d.Target.Volume,
		"{pool}", pool, "{unmounted}", unmounted, "{disk}", d.Target.Disk,
		"{snapshot}", d.Params.Snapshot, "{archive}", d.Params.Archive, "{grace}", grace,
	)
}

func guestWords(t op.Target, name string) string {
	if t.Guest == nil {
		return t.String()
	}
	kind := "virtual machine"
	if t.Guest.Type == op.LXC {
		kind = "container"
	}
	if name == "" {
		return fmt.Sprintf("%s %d (node %s)", kind, t.Guest.VMID, t.Node)
	}
	return fmt.Sprintf("%s %d %q (node %s)", kind, t.Guest.VMID, name, t.Node)
}

func lostVolumes(volumes []string) []string {
	if len(volumes) == 0 {
		return []string{"no volume: the guest is expected to have none"}
	}
	lost := make([]string, len(volumes))
	for i, v := range volumes {
		lost[i] = "volume " + v
	}
	return lost
}

// describeRestored describes the guest after a restore.
func describeRestored(w io.Writer, d signedop.Document) {
	p := d.Params
	volumes := "its volumes on storage " + p.Storage
	if p.Storage == "" {
		volumes = "each volume on the storage that it was on"
	}
	fmt.Fprintf(w, "\n  In its place:\n    - the guest that is in %s, %s\n", p.Archive, volumes)
	if d.Target.Guest.Type == op.QEMU {
		fmt.Fprint(w, "    - old disks whose drives the backup lacks are not lost: they stay, as unused disks\n")
	}
	if isTrue(p.Unique) {
		fmt.Fprint(w, "    - with an identity and MAC addresses of its own (unique)\n")
	}
	for _, option := range p.RestoreOptions() {
		fmt.Fprintf(w, "    - %s\n", option)
	}
	if isTrue(p.AllowIdentityMismatch) {
		fmt.Fprint(w, "    - possibly another guest's data: the host's check for that is turned off (allow_identity_mismatch)\n")
	}
}

// describeCall describes the call of a host-call. It prints nothing for other classes.
func describeCall(w io.Writer, p op.Params) {
	c, err := p.ParseCall()
	if err != nil {
		return
	}
	fmt.Fprintf(w, "\n  The call, which %s sends once it is approved:\n    %s\n", p.Caller, p.Call)
	for _, change := range c.Changes() {
		fmt.Fprintf(w, "    - %s\n", change)
	}
}

// describeOldValues continues the expectations with those of a host-call.
func describeOldValues(w io.Writer, p op.Params) {
	if c, err := p.ParseCall(); err == nil {
		for _, old := range c.OldValues() {
			fmt.Fprintf(w, "    %-15s %s\n", old[0], old[1])
		}
	}
}
