// Package restore compares an older copy of the ledger with the host, and records again the keeps, freezes and stricter policies
// that the copy lacks.
package restore

import (
	"context"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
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
	keptVolumes  map[string]bin.Identity // of their owners, by the volumes' streams

	Frozen        bool
	Policy        *LostPolicy // the newest; nil if none was lost
	PolicyUnknown bool        // a lost policy isn't attached to its trace
	Retired       []gate.RetiredKey
}

// Compare compares a copy with the host's guests, and with the credentials that the copy lacks.
func Compare(ctx context.Context, ledger journal.Ledger, entries host.Entries, guests []Guest, lost []string) (Comparison, error) {
	c := Comparison{Attempts: lost, keptVolumes: make(map[string]bin.Identity)}
	kept := make(map[string]bool) // by stream
	for _, credential := range lost {
		switch trace, _ := leader.ParseTrace(credential); {
		case !trace.Lasting: // an attempt, or a void
		case trace.Key != "":
			c.Retired = append(c.Retired, gate.RetiredKey{Tag: trace.Key, PersonLeft: trace.PersonLeft})
		case trace.IsPolicy():
			if err := c.addPolicy(ctx, ledger, entries, trace); err != nil {
				return c, fmt.Errorf("read the policy that this copy lacks: %w", err)
			}
		case trace.Stream == standing.Register:
			c.Frozen = true
		case bin.IsVolumeStream(trace.Stream):
			c.keptVolumes[trace.Stream] = ownerOf(trace.Stream, guests)
		default:
			kept[trace.Stream] = true
		}
	}
	for _, g := range guests {
		if recorded, err := bin.Load(ctx, ledger, bin.GuestStream(g.VMID)); err != nil {
			g.Unread = err // no op runs on a guest whose record can't be read
			c.Unread = append(c.Unread, g)
		} else {
			c.add(g, recorded, kept[recorded.Stream])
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

func (c *Comparison) add(g Guest, recorded bin.Guest, hasTrace bool) {
	hasLine := g.Seen.InBin != ""
	unprotected := g.Unread == nil && !g.Seen.Protection && (hasLine || recorded.Removed()) // removing the protection counts as a keep
	kept := hasTrace || unprotected
	if kept {
		c.KeptSince = append(c.KeptSince, g)
	}
	switch {
	case g.Unread != nil:
		c.Unread = append(c.Unread, g)
	case unprotected:
	case hasLine && !(recorded.InBin() && strings.HasPrefix(string(recorded.Order.SetAside), g.Seen.InBin)):
		c.UnknownMarks = append(c.UnknownMarks, g)
	case recorded.State.Active() && recorded.State != bin.StateLeaving:
		c.Stranded = append(c.Stranded, g)
	}
}

// Warnings tells people about the lost vetoes that concern no guest.
func (c Comparison) Warnings() (all []string) {
	if c.Frozen {
		all = append(all, "people froze the standing orders after this copy was made, so they stay frozen until writ unfreeze")
	}
	if len(c.keptVolumes) > 0 {
		all = append(all, "people kept volumes after this copy was made, and they stay kept")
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

// Record repeats the keeps and the freeze in the copy, and notes the guests that the recycle bin must adopt. Call it before the
// copy is accepted: after a crash, the host's traces then still count as lost, and the next try records everything again.
func (c Comparison) Record(ctx context.Context, store eventstore.Store, clock journal.Clock, who journal.Identity) error {
	for _, g := range c.KeptSince {
		if err := bin.CarryKeep(ctx, store, clock, who, bin.GuestStream(g.VMID), func(bin.Guest) *bin.KeepCarried {
			return &bin.KeepCarried{Guest: g.Guest, Identity: bin.IdentityOf(g.Seen)}
		}); err != nil {
			return fmt.Errorf("record the keep of guest %d: %w", g.VMID, err)
		}
	}
	for stream, owner := range c.keptVolumes {
		keep := func(bin.Guest) *bin.KeepCarried { return &bin.KeepCarried{Identity: owner} }
		if err := bin.CarryKeep(ctx, store, clock, who, stream, keep); err != nil {
			return fmt.Errorf("record the keep of a volume in stream %s: %w", stream, err)
		}
	}
	if c.Frozen {
		const reason = "people froze them after the backup from which writ was restored"
		if err := standing.FreezeLedger(ctx, store, clock, who, bin.ByRestore, reason); err != nil {
			return err
		}
	}
	if len(c.UnknownMarks) == 0 {
		return nil
	}
	found := bin.MarksFound{At: clock.Now().UTC()}
	for _, g := range c.UnknownMarks {
		found.Guests = append(found.Guests, op.Target{Node: g.Node, Guest: &g.Guest})
	}
	_, err := journal.NewAppender(store, bin.RestoreStream).Append(ctx, bin.RestoreStream, bin.TypeMarksFound,
		func(uint64) ([]byte, error) { return op.Marshal(found) })
	return err
}
