//go:build slow || long

package installations

import (
	"os"
	"strings"
	"testing"
	"time"
)

// This file lists every case in which the judge doesn't apply a law. Each is a limit that the manual states. A failing seed is the
// product's fault until shown otherwise, so don't add an excuse unless users can read it there, too.

type excuse int

const (
	_ excuse = iota
	noTraceYet
	lostGrant
	oldMachine
	lostChanges
	lostRecords
	lostToken
	unacceptedCopy
	otherGateway
	voidedByRestore
	changedGuest
	failedDestroy
	demandedBackup
	diskInUse
	reusedVMID
	acceptedUnread
	troubledCluster
	unknownObstacle
)

var excuses = map[excuse]struct{ page, heading, limit string }{
	noTraceYet:      {"incidents", "An old copy of the ledger", "a rollback loses a decision whose trace isn't on the host"},
	lostGrant:       {"limitations", "Lost replies and old copies", "a restore may lose what people have allowed since the backup"},
	oldMachine:      {"incidents", "The machine is lost", "after a restore, the old machine must stay off"},
	lostChanges:     {"limitations", "Lost replies and old copies", "a rollback loses the gateway's changes that a database has sealed"},
	lostRecords:     {"limitations", "Lost replies and old copies", "an older ledger lacks the later requests, outcomes and leftovers"},
	lostToken:       {"limitations", "Lost replies and old copies", "only its token reveals an unknown id, or an order voided in an old copy"},
	unacceptedCopy:  {"robustness", "Laws", "an old copy only doubts its record once people have accepted it"},
	otherGateway:    {"audit", "A guest's story", "a story lacks the changes that passed another instance"},
	voidedByRestore: {"incidents", "The machine is lost", "a restore voids all orders, and strands the guests that wait"},
	changedGuest:    {"requests", "States", "a guest that changes while it waits is stranded or kept"},
	failedDestroy:   {"requests", "States", "a guest whose destroy fails is stranded"},
	demandedBackup:  {"robustness", "How late a destroy can be", "a demand for a backup can delay a destroy"},
	diskInUse:       {"requests", "States", "a guest stays while another one uses its disk"},
	reusedVMID:      {"gateway", "Which guest a tool means", "a tool's destroy needs people if the number may have had another guest"},
	acceptedUnread:  {"limitations", "Changes just before an operation", "people can approve a destroy although a node is off"},
	troubledCluster: {"robustness", "Laws", "the recycle bin only empties while writ and the cluster are running"},
	unknownObstacle: {"http", "The status of an order", "a prediction relies on the leader's last check"},
}

// The delays that the judge tolerates. All are under "Laws" in docs/robustness.md.
const (
	// inFlight is how long an op that was already announced may still take.
	inFlight = 3 * time.Second
	// noticing is the minute in which writ must notice a change of the cluster, and the time to act on it.
	noticing = 75 * time.Second
	// lateBy is how long writ may work after a guest's day and its notice period.
	lateBy = 5 * time.Minute
	// noticeWithin is how long a notice may wait for others of its kind.
	noticeWithin = 7 * time.Minute
	// checkupEvery is how often writ reads users and rights.
	checkupEvery = 10 * time.Minute
)

// excused returns applies. It notes the excuse, so that a run can report how many histories needed it.
func (w *world) excused(e excuse, applies bool) bool {
	if applies && !w.result.Excuses[e] {
		w.result.Excuses[e] = true
		w.detail("excuse: %s", excuses[e].limit)
	}
	return applies
}

// mayStay reports whether something has happened to a guest for which its order may fail.
func (w *world) mayStay(g *guest) bool {
	return w.excused(g.touched, g.touched != 0) || w.excused(failedDestroy, g.isBusy) || w.excused(diskInUse, g.isShared())
}

func TestEveryExcuseNamesASectionOfTheManual(t *testing.T) {
	for e := noTraceYet; e <= unknownObstacle; e++ {
		x := excuses[e]
		page, err := os.ReadFile("../../../../docs/" + x.page + ".md")
		if err != nil || !strings.Contains(string(page), "# "+x.heading+"\n") {
			t.Errorf("excuse %d: docs/%s.md has no heading %q: %v", e, x.page, x.heading, err)
		}
	}
}

func TestRollbackOnlyExcusesSealsOfItsLostTime(t *testing.T) {
	noon := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	for f, want := range map[finding]bool{
		{Kind: "seal-differs", Expected: "the gateway of instance one by 2026-01-05T12:30:00Z"}: true,
		{Kind: "seal-differs", Expected: "the gateway of instance one by 2026-01-05T11:59:59Z"}: false,
		{Kind: "seal-differs", Expected: "the gateway of instance one by 2026-01-05T13:00:01Z"}: false,
		{Kind: "seal-differs", Expected: "the gateway of instance two by 2026-01-05T12:30:00Z"}: false,
		{Kind: "another-kind", Expected: "the gateway of instance one by 2026-01-05T12:30:00Z"}: false,
	} {
		if got := f.isExplainedBy(rollback{"one", noon, noon.Add(time.Hour)}); got != want {
			t.Errorf("%v: got %t, want %t", f, got, want)
		}
	}
}
