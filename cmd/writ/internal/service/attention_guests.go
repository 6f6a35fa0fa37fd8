package service

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

// This file finds the operations and guests that need attention.

func opsAttention(read ops.RecoveryReader) func(context.Context) ([]attention.Entry, error) {
	return func(ctx context.Context) ([]attention.Entry, error) {
		queue, err := read(ctx)
		return recoveryEntries(queue), err
	}
}

func recoveryEntries(queue ops.Recovery) (all []attention.Entry) {
	for _, o := range queue.Ops {
		e := attention.Entry{
			Kind: attention.Outcome, Subject: cmp.Or(o.OpID, o.Nonce),
			Text:   fmt.Sprintf("The outcome of %s of %s is unknown", o.Class, targetName(o.Target, o.Name)),
			Remedy: fmt.Sprintf("See writ recovery show %.8s", o.Nonce),
		}
		switch {
		case o.Corrupt != "":
			e.View = "record"
		case o.Indeterminate:
			e.View, e.Notify = "settle/"+o.Nonce, attention.Elsewhere
		default:
			continue
		}
		all = append(all, e)
	}
	for _, g := range queue.Fenced {
		if g.LeftToPeople {
			all = append(all, attention.Entry{
				Kind: attention.Protected, Subject: g.OpID, View: "op/" + g.Nonce,
				Text: targetName(g.Target, g.Name) + " stays protected after a lost request", Remedy: "See writ recovery ls",
			})
		}
	}
	if n := len(queue.Outside); n > 0 {
		all = append(all, attention.Entry{
			Kind: attention.Bypassed, View: "ops", Notify: attention.Elsewhere,
			Text:   console.Count(n, "thing was", "things were") + " destroyed without approval in the last week",
			Remedy: "See writ changes",
		})
	}
	return all
}

// targetName names a target as people do, such as web-1 (100).
func targetName(t ops.Target, name string) string {
	if t.Guest != nil {
		return guestName(name, t.Guest.VMID)
	}
	return cmp.Or(t.Volume, "a target on node "+t.Node)
}

func guestName(name string, vmid int) string {
	if name == "" {
		return fmt.Sprint("guest ", vmid)
	}
	return fmt.Sprintf("%s (%d)", name, vmid)
}

func (s *Service) freezeAttention(ctx context.Context) ([]attention.Entry, error) {
	r, err := s.standingOrders.Registry(ctx)
	if err != nil || !r.IsFrozen() {
		return nil, err
	}
	return []attention.Entry{{
		Kind: attention.Frozen, Subject: fmt.Sprint(r.Frozen.Freeze, " ", r.Frozen.At.Unix()),
		Text:   r.Frozen.By + " has frozen standing orders and the recycle bin",
		Remedy: "When the danger is over, end the freeze on the web page, or see writ freeze --help",
		View:   "freeze",
	}}, nil
}

func (s *Service) requestsAttention(ctx context.Context) ([]attention.Entry, error) {
	damaged, err := s.desk.CountDamaged(ctx)
	if damaged == 0 {
		return nil, err
	}
	return []attention.Entry{{
		Kind: attention.Unknown, Subject: fmt.Sprint("corrupt requests ", damaged), View: "record", Notify: attention.IfLasting,
		Text:   console.Count(damaged, "request has", "requests have") + " a damaged record, which no list shows",
		Remedy: compareWithBackup,
	}}, nil
}

const compareWithBackup = "Run writ audit verify, and compare the ledger with a backup"

func (s *Service) binAttention(ctx context.Context) ([]attention.Entry, error) {
	guests, unreadable, err := s.desk.UpdateAndListBin(ctx, request.Caller{Name: "status", ReadsAll: true})
	return allBinEntries(guests, unreadable), err
}

// recordedBinAttention is binAttention without the update, which may call the host.
func (s *Service) recordedBinAttention(ctx context.Context) ([]attention.Entry, error) {
	guests, unreadable, err := s.desk.ListBin(ctx, request.Caller{Name: "status", ReadsAll: true})
	return allBinEntries(guests, unreadable), err
}

// allBinEntries adds the guests with a damaged record to binEntries.
func allBinEntries(guests []request.Recycled, unreadable int) []attention.Entry {
	all := binEntries(guests, clock.System{}.Now())
	if unreadable > 0 {
		all = append(all, attention.Entry{
			Kind: attention.Unknown, Subject: fmt.Sprint("corrupt guests ", unreadable), View: "bin", Notify: attention.IfLasting,
			Text:   console.Count(unreadable, "guest has", "guests have") + " a damaged record, and may be in the recycle bin",
			Remedy: compareWithBackup,
		})
	}
	return all
}

func binEntries(guests []request.Recycled, now time.Time) (all []attention.Entry) {
	for i := range guests {
		g := &guests[i]
		name := guestName(g.Name, g.Guest.VMID)
		e := attention.Entry{
			Kind: attention.Overdue, Subject: g.Nonce.Short(), View: "bin", Notify: attention.Elsewhere,
			Requesters: []string{g.AskedBy, g.RequestedBy},
		}
		switch state := g.Wait.State; {
		case state == bin.StateStranded:
			e.Kind = attention.Stuck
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
	return all
}
