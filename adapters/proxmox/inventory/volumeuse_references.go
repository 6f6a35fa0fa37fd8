package inventory

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// readersPerNode is how many guests of a node a search reads at a time. The inventory limits all searches
// together.
const readersPerNode = 8

// A Reference is a place in a guest's configuration that names a volume, device or folder.
type Reference struct {
	Guest Placement
	where string // such as "scsi1", or "snapshot before scsi0"
	key   string // the option, such as "scsi1"
	Value string // empty if the guest as a whole may use it
}

func (r Reference) String() string { return UseText(r.Guest.Guest, r.where) }

// UseText names a place in a guest's configuration, such as "qemu/106 scsi1".
func UseText(g op.Guest, where string) string { return fmt.Sprintf("%s/%d %s", g.Type, g.VMID, where) }

// User returns the guest as a user of the volume.
func (r Reference) User() op.VolumeUser {
	return op.VolumeUser{Guest: r.Guest.Guest, CloudInit: r.key == "cicustom"}
}

// IsDetached reports whether the guest only lists the disk as unused.
func (r Reference) IsDetached() bool { return detachedKey.MatchString(r.where) }

var detachedKey = regexp.MustCompile(`^unused\d+$`)

// A referenceSearch looks for guests that refer to something.
type referenceSearch struct {
	ignored *op.Guest           // its references don't count, so it isn't read
	unread  func(op.Guest) bool // selects more such guests; may be nil

	Refers         func(r Reference) bool
	Nodes          []string // whose guests must be read; nil for all
	others         bool     // also read guests of other nodes that are online
	owners         []int    // also search the snapshots of these guests
	raw            bool     // also search raw LXC options, which takes another read
	interfaces     bool     // search network interfaces, and nothing else
	skipUnreadable bool     // skip unreadable guests, and return them
}

func (s referenceSearch) needs(node string) bool {
	return s.Nodes == nil || slices.Contains(s.Nodes, node)
}

// isBusyOwner reports whether a task has locked one of the owners. Tasks create volumes before a configuration refers to
// them. At the target of a migration, they are the guest's only disks a moment later.
func (s referenceSearch) isBusyOwner(g Placement) bool {
	idle := g.Lock == "" || g.Lock == "suspended" || g.Lock == "mounted" // no task holds these locks
	return !idle && slices.Contains(s.owners, g.Guest.VMID)
}

// SkippedGuests are the guests that a search couldn't read.
type SkippedGuests struct {
	Offline []Placement // their nodes are off
	Refused []Placement // the host doesn't show their configurations
}

// ByNode groups the guests by their nodes.
func (s SkippedGuests) ByNode() op.SkippedGuests {
	return op.SkippedGuests{Offline: groupByNode(s.Offline), Refused: groupByNode(s.Refused)}
}

// isRefused reports whether the host has denied a read. Other errors may pass, so they fail a search, which is then repeated.
func isRefused(err error) bool {
	e := api.AsStatus(err)
	return e != nil && e.Status == http.StatusForbidden
}

// UnreadableGuests reads all guests as a search does, and returns those that it skips.
func UnreadableGuests(ctx context.Context, h *Cluster) (SkippedGuests, error) {
	_, skipped, err := findReferences(ctx, h, referenceSearch{Refers: func(Reference) bool { return false }, skipUnreadable: true})
	return skipped, err
}

// GuestsReferring returns where guests refer to something, such as "qemu/105 scsi1".
func GuestsReferring(ctx context.Context, h *Cluster, refers func(value string) bool) ([]string, error) {
	found, _, err := findReferences(ctx, h, referenceSearch{Refers: func(r Reference) bool { return refers(r.Value) }, raw: true})
	return referenceTexts(found), err
}

// referenceTexts returns sorted, unique texts.
func referenceTexts(found []Reference) []string {
	var all []string
	for _, r := range found {
		all = append(all, r.String())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// findReferences reads each guest of the cluster once. It fails unless the token sees all guests, because the host
// doesn't check who uses a volume.
func findReferences(ctx context.Context, h *Cluster, s referenceSearch) (found []Reference, _ SkippedGuests, err error) {
	if err := h.seesAllGuests(ctx); err != nil {
		return nil, SkippedGuests{}, err
	}
	guests, err := h.AllGuests(ctx)
	if err != nil {
		return nil, SkippedGuests{}, err
	}

	refers := s.Refers
	s.Refers = func(r Reference) bool {
		return strings.HasPrefix(r.Value, interfacePrefix) == s.interfaces && refers(r)
	}
	l := &runningSearch{referenceSearch: s, host: h, began: api.ReadSince(ctx), off: make(map[string]bool)}
	l.shared = host.SharedSince(ctx, l.began)

	if err := l.ownersListed(ctx, guests, s.owners); err != nil {
		return nil, SkippedGuests{}, err
	}
	for _, g := range guests {
		if s.isBusyOwner(g) {
			where := "locked (" + api.Clip(g.Lock) + ") by a task that may be making it: " +
				"wait for its end, or unlock the guest if none is running"
			found = append(found, Reference{Guest: g, where: where})
		}
	}

	state, err := h.State(ctx, h.ActiveFront(ctx))
	if err != nil {
		return nil, SkippedGuests{}, err
	}
	var away []Placement
	guests = slices.DeleteFunc(guests, func(g Placement) bool {
		if state.Online[g.Node] {
			isIgnored := s.ignored != nil && g.Guest == *s.ignored
			isUnread := s.unread != nil && s.unread(g.Guest)
			return isIgnored || isUnread || (!s.others && !s.needs(g.Node))
		}
		// The guest that a volume is named for most likely uses it.
		isLikelyUser := s.others && slices.Contains(s.owners, g.Guest.VMID)
		if s.needs(g.Node) || isLikelyUser {
			away = append(away, g)
		}
		return true
	})

	if len(away) > 0 && !s.skipUnreadable {
		return nil, SkippedGuests{},
			fmt.Errorf("can't check whether a guest uses it: %s can't be read, as their nodes are off: turn them on",
				strings.Join(groupByNode(away).Short().Texts(), "; "))
	}

	l.away, l.found = away, found
	h.sortByLastRead(guests)
	byNode := make(map[string][]Placement)
	for _, g := range guests {
		byNode[g.Node] = append(byNode[g.Node], g)
	}

	var readers sync.WaitGroup
	for _, guests := range byNode {
		next := make(chan Placement, len(guests))
		for _, g := range guests {
			next <- g
		}
		close(next)
		for range min(readersPerNode, len(guests)) {
			readers.Go(func() {
				for g := range next {
					l.read(ctx, g)
				}
			})
		}
	}
	readers.Wait()
	return l.found, SkippedGuests{l.away, l.refused}, l.failed
}

// A runningSearch is a search under way.
type runningSearch struct {
	referenceSearch

	host   *Cluster
	began  time.Time // reads that other searches have made since then can be reused
	shared time.Time // like began, but only for reads that show no matching reference

	mu      sync.Mutex
	found   []Reference     // guarded by mu
	off     map[string]bool // guarded by mu: nodes that went offline meanwhile
	away    []Placement     // guarded by mu
	refused []Placement     // guarded by mu
	failed  error           // guarded by mu: the first error, which ends the search
}

func (l *runningSearch) read(ctx context.Context, g Placement) {
	l.mu.Lock()
	skip := l.failed != nil
	if l.off[g.Node] {
		l.away = append(l.away, g)
		skip = true
	}
	l.mu.Unlock()
	if skip {
		return
	}

	since := l.shared
	if slices.Contains(l.owners, g.Guest.VMID) {
		since = l.began // the likeliest user
	}
	named, err := l.namedBy(ctx, g, since)
	if slices.ContainsFunc(named, l.Refers) && since.Before(l.began) {
		named, err = l.namedBy(ctx, g, l.began) // people may have just detached the disk, as they were told to
	}
	if IsNoGuest(err, g.Node, g.Guest) {
		named, err = l.follow(ctx, g.Guest.VMID)
	}

	unanswered := err != nil && api.Unanswered(err)
	off := false
	if unanswered && l.skipUnreadable {
		off = !l.needs(g.Node) || l.isOff(ctx, g.Node)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case off:
		l.off[g.Node] = true
		l.away = append(l.away, g)
	case l.skipUnreadable && isRefused(err):
		l.refused = append(l.refused, g)
	case isRefused(err) && l.host.Signer.tolerates(err, "whether "+g.String()+" uses it"):
	case err != nil && l.failed == nil:
		l.failed = fmt.Errorf("whether %s guest %d uses it: %w", g.Guest.Type, g.Guest.VMID, err)
	}
	l.found = append(l.found, slices.DeleteFunc(named, func(r Reference) bool { return !l.Refers(r) })...)
}

// follow reads the guest that has a VMID now, because the listed one is gone. In a large cluster, some guest
// is nearly always being moved, removed or replaced.
func (l *runningSearch) follow(ctx context.Context, vmid int) ([]Reference, error) {
	ctx = api.ReadAgain(ctx) // the earlier list is outdated
	guests, err := l.host.AllGuests(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(guests, func(g Placement) bool { return g.Guest.VMID == vmid })
	if i < 0 {
		return nil, l.ownersListed(ctx, nil, []int{vmid})
	}
	now := guests[i]
	if l.isBusyOwner(now) {
		return nil, fmt.Errorf("it was moved or replaced, and is locked (%s); try again", api.Clip(now.Lock))
	}
	named, err := l.namedBy(ctx, now, l.began)
	if IsNoGuest(err, now.Node, now.Guest) {
		return nil, fmt.Errorf("it is moving or being removed; try again: %w", err)
	}
	return named, err
}

// isOff reports whether the cluster considers a node offline; false if it can't be asked.
func (l *runningSearch) isOff(ctx context.Context, node string) bool {
	state, err := l.host.State(api.ReadAgain(ctx), l.host.ActiveFront(ctx))
	return err == nil && !state.Online[node]
}

// maxNamedUnread is how many unread guests fit into the plan of a request.
// If there are more, no approval covers them after a wait.
const maxNamedUnread = 2000

// groupByNode names the guests of each node. An approval only covers those that it names.
func groupByNode(away []Placement) op.UnreadList {
	byNode := make(map[string][]string)
	var nodes []string
	for _, g := range away {
		if byNode[g.Node] == nil {
			nodes = append(nodes, g.Node)
		}
		byNode[g.Node] = append(byNode[g.Node], g.String())
	}
	slices.Sort(nodes)

	var list op.UnreadList
	for _, node := range nodes {
		slices.Sort(byNode[node])
		list = append(list, op.UnreadGuests{Node: node, Guests: byNode[node]})
	}
	if len(away) > maxNamedUnread {
		return list.Short()
	}
	return list
}

// ownersListed returns an error if one of the owners exists but isn't listed. The token may lack rights on
// that guest alone.
func (l *runningSearch) ownersListed(ctx context.Context, guests []Placement, owners []int) error {
	for _, vmid := range owners {
		if vmid == 0 || slices.ContainsFunc(guests, func(g Placement) bool { return g.Guest.VMID == vmid }) {
			continue
		}
		free, err := l.host.VMIDFree(ctx, l.host.ActiveFront(ctx), vmid)
		switch {
		case err != nil:
			return err
		case !free:
			return lacksPrivilege("can't check whether guest %d uses it: "+
				"VMID %d is in use and token %s does not see by whom, give it VM.Audit on /vms/%d",
				vmid, vmid, l.host.TokenID, vmid)
		}
	}
	return nil
}

// namedBy returns everything that a guest refers to, including pending changes and, for owners, snapshots.
func (l *runningSearch) namedBy(ctx context.Context, g Placement, since time.Time) ([]Reference, error) {
	named, err := l.host.Mentions(ctx, g, since)
	if err != nil {
		return nil, err
	}
	found := references(g, "", named)
	if l.raw && g.Guest.Type == op.LXC {
		more, err := l.host.readConfigMentions(ctx, g, "", since)
		if err != nil {
			return nil, err
		}
		isKnown := func(r Reference) bool { return r.key != "lxc" } // only the raw lines are missing so far
		found = append(found, slices.DeleteFunc(references(g, "", more), isKnown)...)
	}

	if !slices.Contains(l.owners, g.Guest.VMID) {
		return found, nil
	}
	rows, _, err := l.host.Snapshots(ctx, g.Node, g.Guest)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		more, err := l.host.readConfigMentions(ctx, g, "?snapshot="+url.QueryEscape(row.Name), since)
		if err != nil {
			return nil, err
		}
		found = append(found, references(g, "snapshot "+api.Clip(row.Name)+" ", more)...)
	}
	return found, nil
}

func references(g Placement, in string, named []Mention) []Reference {
	found := make([]Reference, len(named))
	for i, m := range named {
		found[i] = Reference{Guest: g, where: in + m.Key, key: m.Key, Value: m.Value}
	}
	return found
}
