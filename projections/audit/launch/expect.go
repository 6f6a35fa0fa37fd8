package launch

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Difference is an unmet condition.
type Difference struct{ Expected, Found string }

// Unmet compares the target, as it was right before the launch, with what the signers expected and the class needs.
func Unmet(x signedop.Expect, in op.Intent, seen op.Observed) []Difference {
	all, t := append(unmetState(seen), unmetNeeds(in, seen)...), in.Target
	switch {
	case Benign(in) && t.Volume == "":
		// There are no signers, and no expectations.
		if t.Guest == nil || seen.Type != t.Guest.Type || seen.VMID != t.Guest.VMID {
			all = append(all, Difference{t.String(), fmt.Sprintf("%s %d", seen.Type, seen.VMID)})
		}
		return all
	case t.Guest != nil:
		all = append(all, unmetGuest(x, *t.Guest, seen)...)
	case seen.Node != t.Node:
		all = append(all, Difference{"node " + t.Node, "node " + seen.Node})
	}
	if x.Plan != "" && x.Plan != seen.Plan {
		found := "no plan read"
		if seen.Plan != "" {
			found = "plan " + seen.Plan
		}
		all = append(all, Difference{"plan " + x.Plan, found})
	}
	return append(all, unmetSubject(x, t, seen)...)
}

// unmetState checks what every launch needs.
func unmetState(seen op.Observed) []Difference {
	var all []Difference
	for _, f := range []struct {
		holds           bool
		expected, found string
	}{
		{seen.Found, "the target found", "not found"},
		{seen.NodeOnline, "the node online", "not online"},
		{seen.Quorate, "the cluster quorate", "not quorate"},
	} {
		if !f.holds {
			all = append(all, Difference{f.expected, f.found})
		}
	}
	return all
}

func unmetGuest(x signedop.Expect, g op.Guest, seen op.Observed) []Difference {
	var all []Difference
	add := func(field, expected, found string) {
		all = append(all, Difference{field + " " + expected, field + " " + found})
	}
	same := func(field, expected, found string) {
		if expected != found {
			add(field, strconv.Quote(expected), strconv.Quote(found))
		}
	}
	list := func(field string, expected, found []string) {
		if !slices.Equal(expected, found) {
			same(field, inOrder(expected), inOrder(found))
		}
	}

	same("type", string(g.Type), string(seen.Type))
	if g.VMID != seen.VMID {
		add("vmid", strconv.Itoa(g.VMID), strconv.Itoa(seen.VMID))
	}

	digest := seen.Digest
	if gainedUID := x.UID == "" && seen.UID != ""; gainedUID && seen.DigestBeforeUID != "" {
		digest = seen.DigestBeforeUID
	}
	for _, f := range []struct{ field, expected, found string }{
		{"name", x.Name, seen.Name},
		{"uid", x.UID, seen.UID},
		{"digest", x.Digest, digest},
		{"writ_id", x.WritID, seen.WritID},
		{"status", x.Status, seen.Status},
	} {
		if f.expected != "" {
			same(f.field, f.expected, f.found)
		}
	}

	if g.Type == op.QEMU {
		same("smbios_uuid", x.SMBIOSUUID, seen.SMBIOSUUID) // one that was gained or lost counts too
		same("vmgenid", x.VMGenID, seen.VMGenID)
	}
	if x.RTime != 0 && x.RTime != seen.RTime {
		add("rtime", strconv.FormatInt(x.RTime, 10), strconv.FormatInt(seen.RTime, 10))
	}
	if x.CTime != nil && *x.CTime != seen.CTime {
		add("ctime", strconv.FormatInt(*x.CTime, 10), strconv.FormatInt(seen.CTime, 10))
	}

	if r := x.Run; r != nil {
		started := seen.NodeTime - seen.Uptime
		if apart := started - r.Started; apart < -datedApart || apart > datedApart {
			add("running since", stamp(r.Started), stamp(started))
		}
		if r.PID != seen.PID && r.PID != 0 && seen.PID != 0 {
			add("process", strconv.FormatInt(r.PID, 10), strconv.FormatInt(seen.PID, 10))
		}
	}

	if x.MACs != nil {
		list("macs", x.MACs, seen.MACs)
	}
	list("volumes", x.Volumes, seen.Volumes)
	return all
}

// datedApart is how many seconds the start of the same run may differ between order and launch. Each is computed from a
// clock and an uptime that were read seconds apart, and the record may use the announcement's time, which is up to half a
// minute later.
const datedApart = 90

func stamp(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }

func inOrder(s []string) string {
	s = slices.Clone(s)
	slices.Sort(s)
	return strings.Join(s, ", ")
}

// rootUser is the only user who may wipe a disk.
const rootUser = "root@pam"

// CompareRequest describes an announced request that isn't the one for the order; empty if it is. It also reveals a benign
// op that was sent with destructive parameters.
func CompareRequest(s *op.Started, l *op.Launching) op.Obstacle {
	if l.Node != l.Observed.Node {
		return op.Becausef("a request to node %s, the target was seen on %s", l.Node, l.Observed.Node)
	}
	// Only root's login can wipe a disk, and it must do nothing else.
	if (s.Intent.Target.Disk != "") != (l.Credential == rootUser) {
		return op.Becausef("a request sent as %s", l.Credential)
	}
	if s.Intent.Class == op.HostCall {
		return callMismatch(s.Intent, l)
	}
	want := requestOf(s.Intent, l.Node)
	sameCall := l.Request.Method == want.Method && l.Request.Path == want.Path
	if sameCall && sameForm(withoutOptional(l.Request.Query, s.Intent, l.Node), want.Query) {
		return op.Obstacle{}
	}
	return op.Becausef("%s %s, where %s %s was ordered", l.Request.Method, l.Request.URI(), want.Method, want.URI())
}

// sameForm compares parameters in any order.
func sameForm(sent, form string) bool {
	if sent == form {
		return true
	}
	values, err := url.ParseQuery(sent)
	return err == nil && values.Encode() == form
}

// Removed returns the volumes that go with a guest: those that were seen of it, except for those
// that the host can't remove.
func Removed(in op.Intent, seen op.Observed) []string {
	if !TakesGuest(in) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(seen.Volumes), func(volid string) bool { return seen.Stays.Of(volid) != "" })
}

// UnmetVolumes compares what the nodes listed right before the launch with what was ordered. A
// volume's name doesn't tell its node: on another one it can be another guest's volume. Planned are
// the sizes of volumes in the signed plan, if that is on record.
func UnmetVolumes(x signedop.Expect, in op.Intent, l *op.Launching, seen *op.VolumesSeen, planned map[string]int64) []Difference {
	var all []Difference
	on := " on node " + seen.Node
	if seen.Node != l.Node {
		all = append(all, Difference{"the volumes on node " + l.Node + ", where the request goes", "those" + on})
	}
	for _, wrong := range seen.Wrong.Strings() {
		all = append(all, Difference{"only the guest's own volumes" + on, wrong})
	}

	for _, volid := range Removed(in, l.Observed) {
		listed := slices.ContainsFunc(seen.Volumes, func(v op.ListedVolume) bool { return v.ID == volid })
		if !listed && !slices.Contains(seen.Missing, volid) && seen.Wrong.Of(volid) == "" {
			all = append(all, Difference{"volume " + volid + on, "not listed there"})
		}
	}

	for _, v := range seen.Volumes {
		want := v.Expected
		if signed := planned[v.ID]; signed > 0 && want > 0 {
			want = signed
		}
		sizesKnown := want > 0 && v.Size > 0
		if sizesKnown && !sameSize(want, v.Size) && seen.Wrong.Of(v.ID) == "" {
			all = append(all, Difference{fmt.Sprintf("volume %s%s with %d bytes", v.ID, on, want), fmt.Sprintf("%d bytes", v.Size)})
		}
	}

	for _, volid := range seen.Missing {
		if size, there := planned[volid]; there {
			expected := fmt.Sprintf("volume %s with %d bytes, as in the signed plan", volid, size)
			all = append(all, Difference{expected, "missing on every node that was asked"})
		}
	}

	// A plan that was signed shows which volumes are missing.
	if len(seen.NotAsked) > 0 && x.Plan == "" {
		for _, volid := range seen.Missing {
			found := fmt.Sprintf("not listed there, and %s was not asked", strings.Join(seen.NotAsked, ", "))
			all = append(all, Difference{"volume " + volid + on, found})
		}
	}
	if in.Target.Node != seen.Node && slices.Contains(seen.NotAsked, in.Target.Node) {
		all = append(all, Difference{
			"a guest whose volumes have moved with it from node " + in.Target.Node + " to node " + seen.Node,
			"node " + in.Target.Node + " was not asked",
		})
	}
	return all
}

// sameSize allows for storages that round sizes up, or keep tables of their own within a volume.
func sameSize(a, b int64) bool { return max(a, b)-min(a, b) < 4<<20+a/4096 }
