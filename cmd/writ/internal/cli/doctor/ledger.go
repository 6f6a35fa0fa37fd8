package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// fsyncs is how many are timed. An operation waits for about ten, so it suffers from more than
	// fsyncSlow.
	fsyncs    = 15
	fsyncSlow = 100 * time.Millisecond
	readyTime = 10 * time.Second // for the service's answer

	accessSearchTime = 2 * time.Minute // the database searches all of its events
)

// checkLedger checks the ledger, or asks the service that uses it.
func (dr *doctor) checkLedger(ctx context.Context) {
	dr.progress("open the ledger")
	store, err := ledger.Open(ctx, dr.conf, slog.New(slog.DiscardHandler))
	if ledger.IsUnfinished(err) { // a service that answers is using another store
		dr.diagnosis.add(Fail, "ledger", "", "%v", err)
		return
	}
	if ledger.IsNewer(err) {
		dr.diagnosis.add(Fail, formatCheck, "", "%v", err)
		return
	}
	if err != nil {
		dr.askService(ctx, err)
		return
	}
	if dr.conf.Store.Remote() {
		dr.askAboutMark(ctx)
	}
	dr.checkStore(ctx, store)
	if err := store.Close(); err != nil {
		dr.diagnosis.add(Fail, "ledger", "", "close it: %v", err)
	}
	dr.checkFsync()
}

// askService asks the service about a ledger that can't be opened, usually because the service is
// running.
func (dr *doctor) askService(ctx context.Context, cause error) {
	url, ready, err := dr.askReady(ctx)
	if err != nil {
		dr.diagnosis.add(Fail, "ledger", "if a service runs, use sudo, or name it by --url",
			"%v; and no service answers for it: %v", cause, err)
		return
	}
	dr.diagnosis.ok("ledger", "held by the service at %s", url)
	if !dr.conf.Store.Remote() {
		dr.checkMarker()
	}

	var failing []string
	for _, name := range slices.Sorted(maps.Keys(ready.Checks)) {
		if text := ready.Checks[name]; text != "ok" {
			failing = append(failing, name+": "+text)
		}
	}
	if !ready.Ready || len(failing) > 0 {
		dr.diagnosis.add(Fail, "service", "its log says why; see docs/runbooks/WritNotReady.md",
			"it is not ready:\n%s", strings.Join(failing, "\n"))
	} else {
		dr.diagnosis.ok("service", "it says that it is healthy")
	}
	dr.askPolicyInForce(ctx)
}

// askPolicyInForce compares the policy file with the policy that the service uses.
func (dr *doctor) askPolicyInForce(ctx context.Context) {
	c, err := dr.service()
	if err != nil {
		return
	}
	p, err := c.Policy(ctx)
	if err != nil {
		return // the caller may not read it
	}
	dr.comparePolicy(ctx, p.SHA256, fmt.Sprintf("serial %d", p.Serial), nil)
}

// askAboutMark asks the service whether it can write the high-water mark: this process runs outside the service's sandbox,
// and most often as another user.
func (dr *doctor) askAboutMark(ctx context.Context) {
	url, ready, err := dr.askReady(ctx)
	switch said := ready.Checks["mark"]; {
	case err != nil:
		dr.diagnosis.ok(markCheck, "kept in %s; %s", dr.conf.Store.HighWater, askLater)
	case said != "ok":
		dr.diagnosis.add(Fail, markCheck, "see docs/installing.md, Another disk",
			"the service at %s can't write %s: %s", url, dr.conf.Store.HighWater, said)
	default:
		dr.diagnosis.ok(markCheck, "the service at %s writes it", url)
	}
}

const (
	policyCheck = "policy in force"
	formatCheck = "ledger format"
	markCheck   = "high-water mark"
	makeRoom    = "make room; with less than half of the reserve, delete backups and volumes at the host"
	askLater    = "run writ doctor again once the service is running: only the service knows whether it can write there"
)

// askReady asks the service for its readiness, and returns its address, too.
func (dr *doctor) askReady(ctx context.Context) (string, httpapi.Readiness, error) {
	dr.progress("ask the service")
	c, err := dr.service()
	if err != nil {
		return apiclient.ListensAt(dr.conf), httpapi.Readiness{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	ready, err := c.Readiness(ctx)
	dr.serviceAnswers = err == nil
	return c.Base, ready, err
}

// service returns a client of the service at --url, or else of the configuration's.
func (dr *doctor) service() (*apiclient.Client, error) { return dr.options.Client.At(dr.conf).Open() }

func (dr *doctor) checkStore(ctx context.Context, store *ledger.Ledger) {
	if err := store.Health(ctx); err != nil {
		dr.diagnosis.add(Fail, "ledger", "see docs/incidents.md, Alarms", "%v", err)
	} else if dr.conf.Store.Remote() { // a database can be opened while a service uses it
		dr.diagnosis.ok("ledger", "%s can be used", store.LedgerID())
	} else {
		dr.diagnosis.ok("ledger", "%s can be used; no service holds it", store.LedgerID())
	}

	dr.checkPolicyInForce(ctx, store)
	dr.checkFormat(ctx, store)
	if database, ok := store.Store.(*esdb.Store); ok {
		dr.checkOtherAccounts(ctx, database)
		dr.checkProjections(ctx, database)
	}
	if cert := store.Certificate(); cert != nil {
		for _, e := range attention.OfDatabaseCertificate(cert.Subject.String(), cert.NotBefore, cert.NotAfter, dr.now()) {
			dr.diagnosis.add(Warn, "certificate", e.Remedy, "%s", e.Text)
		}
	}

	if store.Embedded == nil {
		return
	}
	dr.checkHighWaterMark(ctx, store)
	r, err := ledger.SpaceOf(store.Embedded, dr.conf.Limits.DiskReserve)
	switch {
	case err != nil:
		dr.diagnosis.add(Fail, "disk", "", "%v", err)
	case !r.Enough():
		dr.diagnosis.add(Fail, "disk", makeRoom, "%s: it is too full for new operations", r)
	case r.Free < r.Merging+2*r.Ends:
		dr.diagnosis.add(Warn, "disk", "make room", "%s; below that it is too full for new operations", r)
	default:
		dr.diagnosis.ok("disk", "%s", r)
	}
}

// checkOtherAccounts warns if other accounts of the database can change the ledger.
func (dr *doctor) checkOtherAccounts(ctx context.Context, database *esdb.Store) {
	const check = "other accounts"
	dr.progress("search for the database's access lists")
	ctx, cancel := context.WithTimeout(ctx, accessSearchTime)
	defer cancel()

	switch isOpen, err := database.IsOpenToOthers(ctx); {
	case err != nil:
		dr.diagnosis.add(Warn, check, "", "it isn't known whether they can change the ledger: %v", err)
	case isOpen:
		dr.diagnosis.add(Warn, check, ledger.OpenRemedy, "%s", ledger.OpenRisk)
	case dr.conf.Store.EventStoreDB.Username != "":
		dr.diagnosis.ok(check, "only administrators can change the ledger")
	}
}

// checkProjections warns if the database's projections let other accounts read the ledger.
func (dr *doctor) checkProjections(ctx context.Context, database *esdb.Store) {
	const check = "projections"
	switch found, err := database.HasProjections(ctx); {
	case err != nil:
		dr.diagnosis.add(Warn, check, "", "%v", err)
	case found:
		dr.diagnosis.add(Warn, check, ledger.ProjectionsRemedy, "%s", ledger.ProjectionsRisk)
	default:
		dr.diagnosis.ok(check, "none of the database's system projections links to the ledger")
	}
}

// checkPolicyInForce compares the policy file with the newest policy on record.
func (dr *doctor) checkPolicyInForce(ctx context.Context, store *ledger.Ledger) {
	const check = policyCheck
	rec, err := store.Head(ctx, gate.PolicyStream)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		dr.diagnosis.ok(check, "none yet: the first start puts the file in force")
		return
	}

	var l gate.Loaded
	if err == nil {
		err = op.Unmarshal(rec.Data, &l)
	}
	if err != nil {
		dr.diagnosis.add(Fail, check, "writ audit verify", "stream %s: %v", gate.PolicyStream, err)
		return
	}

	digest, err := l.Policy.Digest()
	if err != nil {
		dr.diagnosis.add(Fail, check, "", "%v", err)
		return
	}

	var atStart []attention.Entry
	history, unread := engine.NewPolicyHistory(store).Read(ctx)
	from, unknown := leader.ReadProvenance(ctx, store.Store)
	if policy, err := gate.Compile(l.Policy, l.Serial); errors.Join(unread, unknown, err) == nil {
		atStart = attention.OfPolicyFile(policychange.Inspect(dr.conf, history, from, dr.now()), policy, true)
	}
	dr.comparePolicy(ctx, digest, fmt.Sprintf("serial %d, since %s,", l.Serial, console.Time(l.At)), atStart)
}

// comparePolicy compares the policy file with the policy in force. It repeats the service's advice, or uses atStart if there is none.
func (dr *doctor) comparePolicy(ctx context.Context, inForce op.Digest, which string, atStart []attention.Entry) {
	file, err := config.ReadPolicy(dr.conf.Policy.Path)
	if err != nil {
		return // already reported
	}
	if digest, err := file.Document.Digest(); err == nil && digest == inForce {
		dr.diagnosis.ok(policyCheck, "%s as in the file", which)
		return
	}
	said, remedy := "", "follow writ status: reloading an old file would undo later changes"
	for _, e := range atStart {
		said, remedy = "\n"+e.Text, e.Remedy
	}
	for _, e := range dr.askStatus(ctx).Attention {
		if attention.Kind(e.Kind) == attention.Policy {
			said, remedy = "\n"+e.Text, e.Remedy
		}
	}
	dr.diagnosis.add(Warn, policyCheck, remedy, "%s differs from the file%s", which, said)
}

// checkFormat names the ledger's format.
func (dr *doctor) checkFormat(ctx context.Context, store *ledger.Ledger) {
	state, err := journal.ReadStoreState(ctx, store)
	if err != nil {
		dr.diagnosis.add(Fail, formatCheck, "writ audit verify", "%v", err)
		return
	}

	if store.Embedded != nil {
		dr.checkMarker() // older versions go by the marker, which is raised first
		return
	}
	dr.nameFormat(state.Format)
}

// checkMarker names the format of an embedded ledger, which needn't be open.
func (dr *doctor) checkMarker() {
	if format, err := pebblestore.FormatOf(dr.conf.Store.Embedded.Path); err == nil { // this user may lack the right to read it
		dr.nameFormat(format)
	}
}

func (dr *doctor) nameFormat(format int) {
	if format < eventstore.Format {
		dr.diagnosis.ok(formatCheck, "%d; this version raises it to %d when it first leads, and older versions then refuse the ledger "+
			"(docs/upgrade.md, Going back)", format, eventstore.Format)
		return
	}
	dr.diagnosis.ok(formatCheck, "%d, which this version writes", format)
}

// checkHighWaterMark checks the mark that detects old copies of the ledger.
func (dr *doctor) checkHighWaterMark(ctx context.Context, store *ledger.Ledger) {
	const check, remedy = markCheck, "see docs/incidents.md, An old copy of the ledger"
	mark, found, err := highwater.At(dr.conf.Store.HighWater).Seen(ctx)
	switch {
	case err != nil:
		dr.diagnosis.add(Fail, check, remedy, "%v", err)
	case !found:
		dr.diagnosis.add(Fail, check, remedy, "%s is missing: nothing is launched", dr.conf.Store.HighWater)
	case mark.Ledger != store.LedgerID():
		dr.diagnosis.add(Fail, check, remedy, "%s is of ledger %s: nothing is launched", dr.conf.Store.HighWater, mark.Ledger)
	default:
		dr.diagnosis.ok(check, "of this ledger, kept in %s; %s", dr.conf.Store.HighWater, askLater)
	}
}

// checkFsync times fsync on the ledger's disk.
func (dr *doctor) checkFsync() {
	if dr.conf.Store.Remote() {
		return
	}
	dr.progress("time the disk")
	took, err := timeFsync(filepath.Dir(dr.conf.Store.Embedded.Path), dr.now)
	switch {
	case err != nil:
		dr.diagnosis.add(Warn, "fsync", "", "could not be timed: %v", err)
	case took > fsyncSlow:
		dr.diagnosis.add(Warn, "fsync", "put the ledger on a faster disk: an operation waits for about ten of them",
			"%s", took.Round(time.Millisecond))
	default:
		dr.diagnosis.ok("fsync", "under %s", max(time.Millisecond, took.Round(time.Millisecond)+time.Millisecond))
	}
}

// timeFsync returns the median time of fsync on a temporary file.
func timeFsync(dir string, now func() time.Time) (_ time.Duration, err error) {
	f, err := os.CreateTemp(dir, ".writ-doctor-*")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	var took []time.Duration
	for range fsyncs {
		if _, err := f.Write(make([]byte, 4096)); err != nil {
			return 0, err
		}
		began := now()
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took = append(took, now().Sub(began))
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}
