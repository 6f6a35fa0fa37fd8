package attention

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// An Order is an order that hasn't ended.
type Order struct {
	request.Status
	AskedBy string // the caller of its request, if it has one
}

// maxNamed is how many further targets an entry names.
const maxNamed = 10

// OfOverdue lists the orders that have waited for longer than they should, with one entry for each cause.
func OfOverdue(orders []Order, now time.Time) (all []Entry) {
	byCause := make(map[string][]*Order)
	for i := range orders {
		o := &orders[i]
		hasOwnEntry := o.WaitsFor == request.NeedSettlement || o.WaitsFor == request.NeedResume
		if o.IsOverdue(now) && !hasOwnEntry {
			cause := o.cause()
			byCause[cause] = append(byCause[cause], o)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		all = append(all, overdueEntry(cause, byCause[cause], now))
	}
	return all
}

func overdueEntry(cause string, orders []*Order, now time.Time) Entry {
	slices.SortFunc(orders, func(a, b *Order) int {
		return cmp.Or(a.WaitingSince.Compare(b.WaitingSince), cmp.Compare(a.Nonce, b.Nonce))
	})

	first := orders[0]
	e := Entry{
		Kind: Overdue, Subject: op.DigestOf([]byte(cause)).String()[:8], Notify: OnceIfLasting, NeedsHost: true, View: first.view(),
		Text:   fmt.Sprintf("%s is overdue: its %s (%s) has been %s", first.targetName(), first.Class, first.Nonce.Short(), first.WaitText()),
		Remedy: first.Remedy, Requesters: []string{first.AskedBy, first.RequestedBy},
	}
	if first.RetryAt.After(now) { // until then, the entry stays even if its cause is gone
		e.Remedy += ". writ checks again by " + first.RetryAt.Format(time.RFC3339)
	}

	var names []string
	for _, o := range orders {
		// A caller that only sees its own orders must not learn of the others.
		e.Requesters = slices.DeleteFunc(e.Requesters, func(name string) bool { return name == "" || (name != o.AskedBy && name != o.RequestedBy) })
		names, e.orders = append(names, o.targetName()), append(e.orders, string(o.Nonce))
	}

	if others := names[1:]; len(others) > 0 {
		e.Text += fmt.Sprintf(". %s the same cause: %s", count(len(others), "other order has", "other orders have"),
			strings.Join(others[:min(len(others), maxNamed)], ", "))
		if len(others) > maxNamed {
			e.Text += " and more"
		}
	}
	return e
}

// particulars matches the words that differ between orders with one cause: VMIDs, volumes, paths, ids and times.
var particulars = regexp.MustCompile(`\S*\d\S*`)

// cause returns a key that orders with one cause share. The host's errors are only texts, so it compares those. A wrong key only
// splits or merges entries.
func (o *Order) cause() string {
	if storage := host.StorageIn(o.Why); storage != "" {
		return "storage " + storage
	}
	switch o.WaitsFor { //nolint:exhaustive // the others go by their reason
	case request.NeedTask:
		return "task on " + o.Target.Node
	case request.NeedBackup:
		return string(o.WaitsFor)
	}
	words := strings.Fields(particulars.ReplaceAllString(o.Why, ""))
	return fmt.Sprint(o.WaitsFor, slices.DeleteFunc(words, func(word string) bool { return strings.TrimRight(word, ":,") == o.Name }))
}

func (o *Order) targetName() string {
	if g := o.Target.Guest; g != nil {
		return GuestName(o.Name, g.VMID)
	}
	return o.Target.String()
}

func (o *Order) view() string {
	switch {
	case o.Phase == request.PhasePreparing:
		return ""
	case o.Phase == request.PhaseRunning:
		return "op/" + string(o.Nonce)
	case !o.RecycledAt.IsZero():
		return "bin"
	}
	return "request/" + string(o.Nonce)
}
