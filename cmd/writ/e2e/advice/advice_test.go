//go:build slow || long

// Package advice tests the law that advice works when it is followed literally.
//
//	go test -tags long ./cmd/writ/e2e/advice
//	go test -tags long ./cmd/writ/e2e/advice -v -run Followed/WritDown    also prints what the person read and typed
//
// Each row of the table causes one trouble in an installation that writ setup has made, in simulated time. A person then follows the
// alert's runbook, or the remedy in writ status. The person can only type commands and take steps that this advice contains.
// Afterwards the trouble must be over, and the host must have the same guests and volumes.
//
// A monitor scrapes the service every minute, and promtool evaluates the manual's rules on those samples.
//
// # Known limits
//
//   - A row tries one cause of its alert or kind. Most have several.
//   - The harness simulates systemd, and flags such as --yes answer a terminal's questions.
package advice

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	os.Exit(m.Run())
}

// A row is one trouble, with an alert, a kind of entry, or a guide.
type row struct {
	guide string // the page that people open by themselves, because nothing raises an alarm
	alert string
	kind  attention.Kind
	when  string // the cause, in a few words

	database bool // the ledger is in a database
	// cause returns once the trouble has lasted long enough to show.
	cause func(s *site)
	// follow returns once the advice says that the trouble is over.
	follow func(p *person)

	// notAutomated says why the row has neither function.
	notAutomated string
}

var table = slices.Concat(alertRows, kindRows, guideRows)

func (r row) name() string { return r.guide + r.alert + string(r.kind) + " " + r.when }

func TestEveryAlertAndKindHasARow(t *testing.T) {
	var want []string
	for _, alert := range readRules(t) {
		want = append(want, alert.Alert)
	}
	for _, kind := range attention.Kinds() {
		want = append(want, string(kind))
	}

	var got []string
	for _, r := range table {
		got = append(got, r.alert+string(r.kind))
		if r.guide == "" && !slices.Contains(want, r.alert+string(r.kind)) {
			t.Errorf("the row %q is about no alert or kind that exists", r.name())
		}
		if isAutomated := r.cause != nil && r.follow != nil; isAutomated == (r.notAutomated != "") {
			t.Errorf("the row %q needs either cause and follow, or notAutomated", r.name())
		}
	}

	for _, name := range want {
		if !slices.Contains(got, name) {
			t.Errorf("%s has no row: add one that causes it, and follows its advice", name)
		}
	}
}

func TestAdviceWorksWhenFollowed(t *testing.T) {
	slowtest.OnlyInLongRun(t)
	for _, r := range table {
		t.Run(r.name(), func(t *testing.T) {
			if r.notAutomated != "" {
				t.Skip(r.notAutomated)
			}
			play(t, r)
		})
	}
}

func play(t *testing.T, r row) {
	if r.guide != "" {
		disktest.Run(t, func(t *testing.T, disk *disktest.Disk) { followGuide(newSite(t, disk, r.database), r) })
		return
	}
	if r.alert == "" {
		disktest.Run(t, func(t *testing.T, disk *disktest.Disk) { followRemedy(newSite(t, disk, r.database), r) })
		return
	}

	promtool := slowtest.Program(t, "promtool")
	m := newMonitor(t)
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) { followRunbook(newSite(t, disk, r.database), m, r) })
	if !t.Failed() {
		m.check(t, promtool)
	}
}

func followRunbook(s *site, m *monitor, r row) {
	s.monitor = m
	m.start(s)
	s.pass(2 * scrapeEvery)
	m.want("before the trouble", ".+", false)

	r.cause(s)
	s.pass(scrapeEvery)
	m.want("during the trouble", r.alert, true)

	p := newPerson(s)
	p.opens("runbooks/" + r.alert + ".md")
	r.follow(p)
	s.pass(scrapeEvery)
	m.want("after the runbook", r.alert, false)

	p.wantNoHarm()
	m.want("in the end", r.alert, false)
}

func followGuide(s *site, r row) {
	r.cause(s)

	p := newPerson(s)
	p.opens("guides/" + r.guide + ".md")
	r.follow(p)
	p.wantNoHarm()
}

func followRemedy(s *site, r row) {
	r.cause(s)
	entries := s.listed(r.kind)
	if entries == "" {
		s.T.Fatalf("writ status lists no %s: %s", r.kind, s.writ("status").text)
	}

	p := newPerson(s)
	p.reads(entries)
	r.follow(p)
	wantEnded := func() {
		if entries := s.listed(r.kind); entries != "" {
			s.T.Fatalf("writ status still says: %s", entries)
		}
	}
	wantEnded()

	p.wantNoHarm()
	wantEnded()
}

const (
	day  = 24 * time.Hour
	week = 7 * day
)
