package ops

import (
	"fmt"
	"io"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/projections/audit"
)

// A refusalSearch keeps the newest refusals of every VMID, because only the end of the ledger shows which numbers a name has had.
type refusalSearch struct {
	byVMID    map[int]audit.RefusedWrits
	hasCounts bool
}

func (s *refusalSearch) observe(e audit.Observed) {
	row, _ := audit.RefusedWritIn(e.Event)
	s.hasCounts = s.hasCounts || row.Count > 0

	if vmid := row.Claimed.VMID; vmid != 0 {
		list := s.byVMID[vmid]
		list.Add(row)
		s.byVMID[vmid] = list
	}
}

func (s *refusalSearch) newestOf(vmids []int) (all audit.RefusedWrits) {
	for _, vmid := range vmids {
		all.Add(s.byVMID[vmid].Newest...)
		all.More = all.More || s.byVMID[vmid].More
	}

	if s.hasCounts && len(vmids) > 0 {
		all.Incomplete = audit.CountsMayHide
	}
	return all
}

// refusedWritsText prints the refusals that follow a guest's stories.
func refusedWritsText(w io.Writer, list audit.RefusedWrits) {
	if len(list.Newest) > 0 {
		fmt.Fprintln(w, "Refused writs that named the VMID, the newest first:")
		refusalsTable(w, list.Newest)
		if list.More {
			fmt.Fprintf(w, "For older ones, run writ refusals --vmid %d\n", list.Newest[len(list.Newest)-1].Claimed.VMID)
		}
		fmt.Fprintln(w)
	}

	if list.Incomplete != "" {
		console.Paragraph(w, list.Incomplete)
		fmt.Fprintln(w)
	}
}
