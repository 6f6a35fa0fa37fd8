package attention

import (
	"cmp"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

const runAudit = "Run writ audit verify, which names the cause"

// triesOfGuest is how often a guest's step must fail to be listed. The pauses between those tries add up to over half a minute.
const triesOfGuest = 4

// OfBin lists the guests in the recycle bin that are unprotected or stranded, can't be checked, or can't leave. It also counts
// damaged records. [OfOverdue] lists the orders that wait for too long.
func OfBin(guests []request.Recycled, unreadable int, now time.Time) (all []Entry) {
	for i := range guests {
		g := &guests[i]
		name := GuestName(g.Name, g.Guest.VMID)
		e := Entry{
			Subject: g.Nonce.Short(), View: "bin", Notify: Elsewhere,
			Requesters: []string{g.AskedBy, g.RequestedBy},
		}

		switch s := g.OrderStatus(); {
		case g.Wait.Detaching, s.Guest == bin.StateDestroying && g.Wait.Remark != "":
			e.Kind, e.Notify = Background, IfLasting
			e.Text = name + " may be unprotected in the recycle bin: " + cmp.Or(g.Wait.Remark, "a volume is being detached")
			e.Remedy = "writ protects it again as soon as it can. If this lasts, remove the cause"
		case s.Guest == bin.StateStranded:
			e.Kind = Stuck
			e.Text = name + " is stranded in the recycle bin"
			e.Remedy = "Keep it, or request it again" + g.Wait.PoolAdvice
			if s.Damage != nil {
				e.damagedGuest = g.Guest.VMID
				e.Text += ". Its destroy has failed, and it may have lost disks or snapshots"
				e.Remedy = "See writ bin for the details. Then keep it, or request it again"
			}
		case s.Guest == bin.StateWaiting && g.Wait.Failures >= triesOfGuest && !s.IsOverdue(now):
			e.Kind, e.NeedsHost = Background, true // without a notice, because some nodes are off every night
			e.Text, e.Remedy = name+" can't be checked in the recycle bin: "+g.Wait.Remark, "Remove the cause. writ keeps trying"
		case g.Wait.LockedByBackup && now.Sub(g.Wait.At) < request.BackupPatience:
			continue
		case s.Guest == bin.StateLeaving && g.Wait.Failures >= triesOfGuest:
			e.Kind, e.Notify, e.NeedsHost = Background, IfLasting, true
			e.Text = name + " was kept, but still has the marks of the recycle bin: " + g.Wait.Remark
			e.Remedy = "Remove the cause. writ keeps trying"
		default:
			continue
		}
		all = append(all, e)
	}

	if unreadable > 0 {
		all = append(all, Entry{
			Kind: Unknown, Subject: "corrupt guests", Edition: fmt.Sprint(unreadable), View: "bin", Notify: IfLasting,
			Text:   count(unreadable, "guest has", "guests have") + " an unreadable record, and may be in the recycle bin",
			Remedy: runAudit,
		})
	}
	return all
}

// OfUnprotected reports a waiting guest whose protection was removed on the host, but whose keep couldn't be recorded.
func OfUnprotected(g *request.Recycled) Entry {
	return Entry{
		Kind: Stuck, Subject: g.Nonce.Short(), View: "bin", Notify: Elsewhere,
		Text: GuestName(g.Name, g.Guest.VMID) + " has lost its protection in the recycle bin", Remedy: "Keep it",
	}
}

// GuestName names a guest as people do, such as web-1 (100).
func GuestName(name string, vmid int) string {
	if name == "" {
		return fmt.Sprint("guest ", vmid)
	}
	return fmt.Sprintf("%s (%d)", name, vmid)
}

func count(n int, one, many string) string { return text.Count(n, one, many) }
