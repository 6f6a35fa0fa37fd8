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

// OfBin lists the guests in the recycle bin that are unprotected, stranded, overdue or can't move on, and counts damaged records.
func OfBin(guests []request.Recycled, unreadable int, now time.Time) (all []Entry) {
	for i := range guests {
		g := &guests[i]
		name := GuestName(g.Name, g.Guest.VMID)
		e := Entry{
			Kind: Overdue, Subject: g.Nonce.Short(), View: "bin", Notify: Elsewhere,
			Requesters: []string{g.AskedBy, g.RequestedBy},
		}
		switch state := g.Wait.State; {
		case g.Wait.Detaching, state == bin.StateDestroying && g.Wait.Remark != "":
			e.Kind, e.Notify = Background, IfLasting
			e.Text = name + " may be unprotected in the recycle bin: " + cmp.Or(g.Wait.Remark, "a volume is being detached")
			e.Remedy = "writ protects it again as soon as it can. If this lasts, remove the cause"
		case state == bin.StateStranded:
			e.Kind = Stuck
			e.Text = name + " is stranded in the recycle bin"
			e.Remedy = "Keep it, or request it again"
			if g.Status != nil && g.Status.Damage != nil {
				e.Text += ". Its destroy has failed, and it may have lost disks or snapshots"
				e.Remedy = "See writ bin for the details. Then keep it, or request it again"
			}
		case state == bin.StateDue && g.Why != "":
			e.Text, e.Remedy = name+" is overdue: "+g.Why, "Remove the cause, or keep the guest"
		case state == bin.StateWaiting && g.Missing != "" && now.After(g.Wait.Day):
			e.Text, e.Remedy = name+" is overdue: "+g.Missing, "Approve its request, or keep the guest"
			e.View = "request/" + string(g.Nonce)
		case state == bin.StateWaiting && g.Wait.Remark != "" && now.After(g.Wait.Day):
			e.Text, e.Remedy = name+" is overdue: "+g.Wait.Remark, "Remove the cause, or keep the guest"
		case state == bin.StateWaiting && g.Wait.Failures >= triesOfGuest:
			e.Kind, e.NeedsHost = Background, true // without a notice, because some nodes are off every night
			e.Text, e.Remedy = name+" can't be checked in the recycle bin: "+g.Wait.Remark, "Remove the cause. writ keeps trying"
		case (state == bin.StateEntering || state == bin.StateLeaving) && g.Wait.Failures >= triesOfGuest:
			e.Kind, e.Notify, e.NeedsHost = Background, IfLasting, true
			e.Text, e.Remedy = name+" can't enter the recycle bin: "+g.Wait.Remark, "Remove the cause. writ keeps trying"
			if state == bin.StateLeaving {
				e.Text = name + " was kept, but still has the marks of the recycle bin: " + g.Wait.Remark
			}
		default:
			continue
		}
		if e.Kind == Overdue && g.Wait.RetryAt.After(now) { // until then, the entry stays even if its cause is gone
			e.Remedy += ". writ checks again by " + g.Wait.RetryAt.UTC().Format(time.RFC3339)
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
