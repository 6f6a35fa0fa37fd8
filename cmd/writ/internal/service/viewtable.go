package service

import (
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/views/keyview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/orderview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/refusalview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/storyview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/traceview"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/attempts"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/seal"
	"github.com/writ-pve/writ/projections/status"
)

// viewTable lists all views. A row is enough to start a view, to monitor it, and to let people rebuild it.
func viewTable(ledger journal.Ledger) []viewRow {
	return []viewRow{
		{projection: &attempts.Announced{}, purpose: "the op behind each attempt's token", replay: firstReplay, neededToStart: true},
		{projection: &recoveryqueue.Queue{}, purpose: "the ops in flight, for recovery", replay: firstReplay, neededToStart: true},
		{projection: requests.View{}, purpose: "the requests for approval", replay: firstReplay},
		{projection: status.View{}, purpose: "all ops and decisions, for lists", replay: mainReplay},
		{projection: appliedkeys.View{}, purpose: "the nonces that can't run again", replay: mainReplay},
		{projection: guests.View{}, purpose: "the guests that are waiting for an op", replay: mainReplay},
		{projection: seal.View{}, purpose: "the running hash for the next seal", replay: mainReplay, rebuildsItself: true},
		{projection: traceview.View{}, purpose: "what writ has left on the host", replay: mainReplay, rebuildsItself: true},
		{projection: storyview.View{}, purpose: "what became of each guest", replay: mainReplay, rebuildsItself: true},
		{projection: keyview.View{}, purpose: "when each key was last used", replay: mainReplay, rebuildsItself: true},
		{projection: refusalview.View{}, purpose: "the writs that were refused", replay: lastReplay, rebuildsItself: true},
		{projection: orderview.New(ledger), purpose: "the status of each ended order", replay: lastReplay, rebuildsItself: true},
	}
}

// A viewRow says how the service runs one view.
type viewRow struct {
	projection projections.Projection
	purpose    string // for writ projections
	replay     int
	// neededToStart means that nothing is launched until the view is complete. If it missed an op in flight, another op could get
	// that target.
	neededToStart bool
	// rebuildsItself means that the view is cleared if it holds events that the ledger lacks. Any other view stops the service in
	// that case. This suits views that also hold the alarms or sign-ins of an old copy that ran by mistake. Those must not keep
	// the newest copy from starting.
	rebuildsItself bool
}

// Empty views are built in three replays of the ledger, because the slowest view sets the pace of its replay.
const (
	firstReplay = iota // the views that ops and keeps need
	mainReplay
	lastReplay // views that nothing waits for
	replayCount
)

var (
	// ViewNames are the views of a service, sorted.
	ViewNames = viewNames(func(viewRow) bool { return true })
	// ViewsNeededToStart are the views that must be complete before anything is launched.
	ViewsNeededToStart = viewNames(func(row viewRow) bool { return row.neededToStart })
)

func viewNames(wanted func(viewRow) bool) (names []string) {
	for _, row := range viewTable(nil) {
		if wanted(row) {
			names = append(names, row.projection.Name())
		}
	}
	slices.Sort(names)
	return names
}
