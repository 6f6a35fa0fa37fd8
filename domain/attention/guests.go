package attention

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

const compareWithBackup = "Run writ audit verify, and compare the ledger with a backup"

// OfBin lists the guests in the recycle bin that are stranded or overdue, and counts those with a damaged record.
func OfBin(guests []request.Recycled, unreadable int, now time.Time) (all []Entry) {
	for i := range guests {
		g := &guests[i]
		name := GuestName(g.Name, g.Guest.VMID)
		e := Entry{
			Kind: Overdue, Subject: g.Nonce.Short(), View: "bin", Notify: Elsewhere,
			Requesters: []string{g.AskedBy, g.RequestedBy},
		}
		switch state := g.Wait.State; {
		case state == bin.StateStranded:
			e.Kind = Stuck
			e.Text = name + " is stuck in the recycle bin"
			e.Remedy = "Keep it, or request it again"
		case state == bin.StateDue && g.Why != "":
			e.Text, e.Remedy = name+" is overdue: "+g.Why, "Remove the cause, or keep the guest"
		case state == bin.StateWaiting && g.Missing != "" && now.After(g.Wait.Day):
			e.Text, e.Remedy = name+" is overdue: "+g.Missing, "Approve its request, or keep the guest"
			e.View = "request/" + string(g.Nonce)
		default:
			continue
		}
		all = append(all, e)
	}
	if unreadable > 0 {
		all = append(all, Entry{
			Kind: Unknown, Subject: "corrupt guests", Edition: fmt.Sprint(unreadable), View: "bin", Notify: IfLasting,
			Text:   count(unreadable, "guest has", "guests have") + " a damaged record, and may be in the recycle bin",
			Remedy: compareWithBackup,
		})
	}
	return all
}

// OfDamagedRequests counts the open requests whose record can't be read.
func OfDamagedRequests(damaged int) []Entry {
	if damaged == 0 {
		return nil
	}
	return []Entry{{
		Kind: Unknown, Subject: "corrupt requests", Edition: fmt.Sprint(damaged), View: "record", Notify: IfLasting,
		Text:   count(damaged, "request has", "requests have") + " a damaged record, which no list shows",
		Remedy: compareWithBackup,
	}}
}

// GuestName names a guest as people do, such as web-1 (100).
func GuestName(name string, vmid int) string {
	if name == "" {
		return fmt.Sprint("guest ", vmid)
	}
	return fmt.Sprintf("%s (%d)", name, vmid)
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
