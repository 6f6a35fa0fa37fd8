// Package restore makes people's decisions survive an older copy of the ledger.
//
//   - [Traces] leaves a trace on the host for each keep, freeze, policy and revocation, and for each order that is added or voided.
//   - [Unwitnessed] finds the traces that a copy lacks. The service then halts.
//   - [Compare] works out what the copy has lost, and [Comparison.Record] records that again.
//   - The request desk then adopts the guests that the copy doesn't know, and checks those that couldn't be read.
package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/internal/trace"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// A Guest is a guest as the host has it now.
type Guest struct {
	op.Guest

	Node   string
	Seen   op.Observed
	Unread error // why it can't be checked
}

// A Comparison is what has happened since a copy of the ledger was made, as far as the host shows it.
type Comparison struct {
	Attempts []string // the credentials that the host remembers, and the copy lacks

	Stranded     []Guest // they were waiting, and stay until people decide
	KeptSince    []Guest
	UnknownMarks []Guest // they have entered the recycle bin since
	Unread       []Guest
	unchecked    []Guest                      // those of Unread that the host may show later
	keeps        map[string][]bin.KeepCarried // to repeat, by stream
	lostKeeps    int                          // how many traces of keeps the copy lacks

	Frozen        bool
	Policy        *LostPolicy // the newest; nil if none was lost
	PolicyUnknown bool        // a lost policy isn't attached to its trace
	Retired       []gate.RetiredKey
}

// Compare compares a copy with the host's guests, and with the credentials that the copy lacks.
func Compare(ctx context.Context, ledger journal.Ledger, entries host.Entries, guests []Guest, lost []string) (Comparison, error) {
	c := Comparison{Attempts: lost, Retired: RetiredKeys(lost), keeps: make(map[string][]bin.KeepCarried)}
	for _, credential := range lost {
		switch t, _ := trace.Parse(credential); {
		case !t.Lasting: // an attempt, or an order
		case t.IsPolicy():
			if err := c.addPolicy(ctx, ledger, entries, t); err != nil {
				return c, fmt.Errorf("read the policy that this copy lacks: %w", err)
			}
		case t.IsFreeze():
			c.Frozen = true
		case t.IsKeep():
			if err := c.addKeep(ctx, ledger, entries, t, guests); err != nil {
				return c, fmt.Errorf("read a keep that this copy lacks: %w", err)
			}
		}
	}

	for _, g := range guests {
		if recorded, err := bin.Load(ctx, ledger, bin.GuestStream(g.VMID)); err != nil {
			g.Unread = err // no op runs on a guest whose record can't be read
			c.Unread = append(c.Unread, g)
		} else {
			c.add(g, recorded)
			if g.Unread != nil {
				c.unchecked = append(c.unchecked, g)
			}
		}
	}
	return c, ctx.Err()
}

// ownerOf returns the identity of the guest after which a volume's stream is named. It is empty if there is no such guest.
func ownerOf(stream string, guests []Guest) bin.Identity {
	for _, g := range guests {
		if strings.HasPrefix(stream, bin.GuestStream(g.VMID)+"-") {
			return bin.IdentityOf(g.Seen)
		}
	}
	return bin.Identity{}
}

// addKeep notes the trace of a lost keep. If the trace doesn't say which guest was kept, the keep covers the one that has the VMID now.
func (c *Comparison) addKeep(ctx context.Context, ledger journal.Ledger, entries host.Entries, t trace.Trace, guests []Guest) error {
	c.lostKeeps++
	if bin.IsVolumeStream(t.Stream) {
		c.keeps[t.Stream] = []bin.KeepCarried{{Identity: ownerOf(t.Stream, guests)}}
		return nil
	}
	if _, err := bin.Load(ctx, ledger, t.Stream); err != nil {
		return ctx.Err() // no op runs on a guest whose record can't be read
	}
	vmid, _ := strconv.Atoi(strings.TrimPrefix(t.Stream, bin.StreamPrefix))
	kept, known, err := t.AttachedKeep(ctx, ledger, entries)
	if known {
		for _, id := range kept {
			c.keep(op.Guest{Type: id.Type, VMID: vmid}, id)
		}
	} else if i := slices.IndexFunc(guests, func(g Guest) bool { return g.VMID == vmid }); i >= 0 {
		c.keep(guests[i].Guest, bin.IdentityOf(guests[i].Seen))
	}
	return err
}

func (c *Comparison) keep(g op.Guest, id bin.Identity) {
	stream := bin.GuestStream(g.VMID)
	c.keeps[stream] = append(c.keeps[stream], bin.KeepCarried{Guest: g, Identity: id})
}

func (c *Comparison) add(g Guest, recorded bin.Guest) {
	id := bin.IdentityOf(g.Seen)
	unprotected := g.Unread == nil && recorded.ShowsKeep(g.Seen)
	if unprotected {
		c.keep(g.Guest, id)
	}
	if slices.ContainsFunc(c.keeps[recorded.Stream], func(k bin.KeepCarried) bool { return bin.Keep{Identity: k.Identity}.Covers(id) }) {
		c.KeptSince = append(c.KeptSince, g)
	}
	switch {
	case g.Unread != nil:
		c.Unread = append(c.Unread, g)
	case unprotected:
	case g.Seen.InBin != "" && !(recorded.InBin() && strings.HasPrefix(string(recorded.Order.SetAside), g.Seen.InBin)):
		c.UnknownMarks = append(c.UnknownMarks, g)
	case recorded.Holds(g.Seen):
		c.Stranded = append(c.Stranded, g)
	}
}

// Warnings tells people about the lost vetoes that concern no guest.
func (c Comparison) Warnings() (all []string) {
	if c.Frozen {
		all = append(all, "people froze the standing orders after this copy was made, so they stay frozen until writ unfreeze")
	}
	if c.lostKeeps >= trace.MaxKeeps {
		all = append(all, fmt.Sprintf("the host only remembers the last %d keeps, and this copy lacks them all. Earlier keeps since this "+
			"copy was made may be lost, so protect those guests before you sign a standing order", trace.MaxKeeps))
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(c.keeps)), bin.IsVolumeStream) {
		all = append(all, "people kept volumes after this copy was made, and they stay kept")
	}

	if len(RevokedCallers(c.Attempts)) >= trace.MaxRevocations {
		all = append(all, fmt.Sprintf("the host only remembers the last %d revocations, and this copy lacks them all. "+
			"Check writ token ls and writ gateway client ls, and repeat the earlier ones", trace.MaxRevocations))
	}
	if len(c.Retired) > 0 {
		all = append(all, "people retired keys after this copy was made, so the policy file revokes them again")
	}
	if c.Policy != nil {
		all = append(all, "people changed the policy after this copy was made, and their restrictions stay in force")
		if _, later := c.Policy.Merged(); len(later) > 0 {
			all = append(all, "people have also changed this copy's policy, and the two conflict. Retired keys stay retired, but if "+
				"the file is replaced, repeat these changes before you start the service:\n  "+strings.Join(later, "\n  "))
		}
	}
	if c.PolicyUnknown {
		all = append(all, "the policy changed after this copy was made, and may have been stricter. "+
			"The host has no usable copy of it, so repeat your changes to roles and rules before you sign anything")
	}
	return all
}

// Record repeats the keeps and the freeze in the copy, and notes the guests that the recycle bin must check. Call it before the
// copy is accepted: after a crash, the host's traces then still count as lost, and the next try records everything again.
func (c Comparison) Record(ctx context.Context, store eventstore.Store, clock journal.Clock, who journal.Identity) error {
	for _, stream := range slices.Sorted(maps.Keys(c.keeps)) {
		for _, keep := range c.keeps[stream] {
			if err := bin.CarryKeep(ctx, store, clock, who, stream, func(bin.Guest) *bin.KeepCarried { return &keep }); err != nil {
				return fmt.Errorf("record the keep in stream %s: %w", stream, err)
			}
		}
	}

	if c.Frozen {
		const reason = "people froze them after the backup from which writ was restored"
		if err := standing.FreezeLedger(ctx, store, clock, who, bin.ByRestore, reason); err != nil {
			return err
		}
	}

	toCheck := slices.Concat(c.UnknownMarks, c.unchecked)
	if len(toCheck) == 0 {
		return nil
	}

	found := bin.MarksFound{At: clock.Now().UTC()}
	for _, g := range toCheck {
		found.Guests = append(found.Guests, op.Target{Node: g.Node, Guest: &g.Guest})
	}
	_, err := journal.NewAppender(store, bin.RestoreStream).Append(ctx, bin.RestoreStream, bin.TypeMarksFound,
		func(uint64) ([]byte, error) { return op.Marshal(found) })
	return err
}
