//go:build slow || long

package installations

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/clocktest"
)

// This file has the steps that happen to writ's machines.

// An instance is a machine that runs writ serve.
type instance struct {
	*servicetest.World

	name       string
	snapshot   disk
	snapshotAt time.Time
}

func (w *world) addInstance(name string) *instance {
	in := &instance{World: w.AddMachine(name), name: name}
	in.Log = service.NewLogger("warn", "text", w).With("instance", name)
	w.instances = append(w.instances, in)
	return in
}

func (w *world) install(instances int, notify string) {
	a := w.addInstance("one")
	w.at = a
	w.write(a.Path("ntfy-address"), "http://"+recipientAddress+"/team")
	w.write(a.Path("hook-address"), "http://"+recipientAddress+"/hook")
	w.write(a.Path("hook-secret"), "whsec_"+strings.Repeat("abcd", 8))
	w.keys = map[string]string{}
	w.T.Setenv("WRIT_LIMITS_DISK_RESERVE", "1MiB")
	w.mustRun("setup --no-guest --yes --person alice --empty-bin no --approve-stop no "+
		"--notices none --certificate none --page-port 7421 --gateway-port 8011",
		"--admin-password-file", servicetest.RootPasswordFile, "--url", w.Host, "--key", w.newKey(alice)+".pub", "--recycle-bin", "10m")
	w.newKey(ben)
	w.write(a.Path("writ.yaml"), w.read(a.Path("writ.yaml"))+"\ninstance: one\n"+notify)
	// alice allows standing orders of both kinds.
	doc := w.policyFile()
	role := doc.Roles[operator]
	role.MaxStandingLifetime, role.Allow[0].Standing, role.Allow[0].StandingUndo = "366d", true, true
	role.Allow[1].Standing = true // for snapshots
	doc.Roles[operator] = role
	w.writePolicy(a, doc)
	if instances == 2 {
		w.addStandby(a)
	}
	w.T.Cleanup(w.stopAll)
	for _, in := range w.instances {
		w.start(in)
	}
}

// addStandby replaces the empty embedded ledger with a database, and sets up a second machine.
func (w *world) addStandby(a *instance) {
	embedded, err := ledger.OpenWhole(a.Path("ledger"))
	w.must(err)
	connection := bubbletest.ShareDatabase(w.T, embedded.LedgerID())
	w.must(embedded.Close())
	w.must(os.RemoveAll(a.Path("ledger")))
	text := regexp.MustCompile(`(?m)^store:.*\n( .*\n)+`).ReplaceAllString(w.read(a.Path("writ.yaml")),
		"store: {eventstoredb: {connection: '"+connection+"'}}\n")
	w.write(a.Path("writ.yaml"), text)
	b := w.addInstance("two")
	w.putDisk(b, w.diskOf(a))
	w.write(b.Path("writ.yaml"), strings.NewReplacer(
		a.Dir(), b.Dir(), "instance: one", "instance: two", "127.0.0.1:7421", "127.0.0.1:7422", "127.0.0.1:8011", "127.0.0.1:8012",
	).Replace(text))
}

// other returns the instance where people aren't, or nil.
func (w *world) other() *instance {
	for _, in := range w.instances {
		if in != w.at {
			return in
		}
	}
	return nil
}

func (w *world) copyToStandby(name string) {
	if standby := w.other(); standby != nil {
		w.write(standby.Path(name), w.read(w.at.Path(name)))
	}
}

// start does what writ serve does. If a broken policy file prevents that, people correct the file.
func (w *world) start(in *instance) {
	in.Load(in.Path("writ.yaml"), os.Environ()...)
	err := in.TryStart()
	if text := w.read(in.Path(policyName)); err != nil && strings.Contains(text, typo) {
		w.say("Instance %s doesn't start until alice has corrected its policy file.", in.name)
		w.write(in.Path(policyName), strings.ReplaceAll(text, typo, ""))
		err = in.TryStart()
	}
	w.must(err)
	w.interrupted()
}

func (w *world) stop(in *instance, grace time.Duration) {
	if in.Service == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	_ = in.Service.Stop(ctx) // stopping is safe at any time
	in.Service = nil
	w.interrupted()
}

const grace = 20 * time.Second

func (w *world) stopAll() {
	if standby := w.other(); standby != nil {
		w.stop(standby, grace)
	}
	w.stop(w.at, grace)
}

// kill ends an instance, and discards what it writes while it stops.
func (w *world) kill(in *instance) {
	before := w.diskOf(in)
	if db, shared := in.Service.Store.Store.(bubbletest.Database); shared {
		db.Cut()
	}
	w.stop(in, 0)
	w.putDisk(in, before)
}

// stayOff lets time pass while no instance is running.
func (w *world) stayOff(d time.Duration) {
	from := time.Now()
	clocktest.Pass(d)
	w.downtimes = append(w.downtimes, downtime{from, time.Now()})
}

// startAll starts the instances that are off. People look as soon as writ answers.
func (w *world) startAll() {
	for _, in := range w.instances {
		if in.Service == nil {
			w.start(in)
		}
	}
	w.started()
	w.pass(time.Second)
}

// A disk holds a machine's files.
type disk []diskFile

type diskFile struct {
	name, text string
	info       fs.FileInfo
}

func (w *world) diskOf(in *instance) (d disk) {
	synctest.Wait()
	w.must(filepath.Walk(in.Dir(), func(path string, info fs.FileInfo, err error) error {
		if err != nil || filepath.Ext(path) == ".sock" {
			return err
		}
		f := diskFile{name: strings.TrimPrefix(path, in.Dir()), info: info}
		if !info.IsDir() {
			f.text = w.read(path)
		}
		d = append(d, f)
		return nil
	}))
	return d
}

func (w *world) putDisk(in *instance, d disk) {
	w.must(os.RemoveAll(in.Dir()))
	for _, f := range d {
		if f.info.IsDir() {
			w.must(os.Mkdir(in.Path(f.name), f.info.Mode().Perm()))
			continue
		}
		w.write(in.Path(f.name), f.text)
		w.must(os.Chtimes(in.Path(f.name), f.info.ModTime(), f.info.ModTime()))
	}
}

func (w *world) restart(d *dice) bool {
	wasWell := w.status.OK && w.healthy()
	if d.roll(2) == 0 {
		w.say("Instance %s is stopped.", w.at.name)
		w.stop(w.at, grace)
	} else {
		w.say("Instance %s dies.", w.at.name)
		w.kill(w.at)
	}
	if w.other() != nil {
		w.pass(time.Minute)
		w.judgeTakeover(wasWell)
	} else {
		w.stayOff(oneOf(d, 5*time.Second, 3*time.Minute, 2*time.Hour, 2*time.Hour))
	}
	w.say("It starts again.")
	w.startAll()
	return true
}

// nights switches writ off again and again. As in real life, it never runs for a whole notice period.
func (w *world) nights(d *dice) bool {
	night := oneOf(d, shortUndo/3, 8*time.Hour)
	for range oneOf(d, 1, 6) {
		w.say("writ is switched off for %s.", night)
		w.stopAll()
		w.stayOff(night)
		w.startAll()
		w.pass(settling)
		if !w.anyGuestMayGo() {
			break
		}
		w.pass(shortUndo * 2 / 3)
	}
	return true
}

func (w *world) snapshot(*dice) bool {
	w.say("A snapshot is taken of each of writ's machines.")
	for _, in := range w.instances {
		in.snapshot, in.snapshotAt = w.diskOf(in), time.Now()
	}
	return true
}

func (w *world) rollBack(d *dice) bool {
	in := oneOf(d, w.instances...)
	if in.snapshot == nil {
		return w.snapshot(d)
	}
	if w.excused(noTraceYet, w.untraced) {
		return false
	}
	w.say("Machine %s is rolled back to its snapshot.", in.name)
	w.kill(in)
	w.putDisk(in, in.snapshot)
	if w.other() == nil {
		w.stayOff(3 * time.Minute)
		w.ledgerReplaced()
		w.mayHalt = true
	} else {
		w.rollbacks = append(w.rollbacks, rollback{in.name, in.snapshotAt, time.Now()})
		w.pass(time.Minute)
	}
	w.startAll()
	w.pass(settling) // writ takes ten seconds to be sure that its ledger is old
	return true
}

func (w *world) acceptRollback(*dice) bool {
	if !w.mayHalt || !w.lists("halted") || !w.cutAt.IsZero() {
		return false
	}
	w.stopAll()
	if w.run(alice, "store accept-rollback --reason incident --yes").ok() {
		w.oldCopyAccepted()
	}
	w.startAll()
	return true
}

func (w *world) backUp(*dice) bool {
	if w.other() != nil {
		return false // a database has its own backups
	}
	if file := w.newFile("tar.gz"); w.run(alice, "backup", file).ok() {
		w.backup = file
	}
	return true
}

func (w *world) restore(d *dice) bool {
	if w.backup == "" {
		return w.backUp(d)
	}
	if w.excused(noTraceYet, w.untraced) || !w.cutAt.IsZero() {
		return false
	}
	w.say("writ's machine is lost.")
	w.kill(w.at)
	w.putDisk(w.at, nil)
	if w.excused(oldMachine, w.at.snapshot != nil) {
		w.at.snapshot = nil
	}
	w.must(os.Mkdir(w.at.Dir(), 0o700))
	w.stayOff(20 * time.Minute)
	a := w.run(alice, "restore --yes --within none", w.backup)
	if !a.ok() {
		w.T.Fatalf("the restore failed: %s", a.text)
	}
	w.ledgerReplaced()
	w.oldCopyAccepted()
	w.startAll()
	w.judgeHiddenHeirs()
	return true
}
