package service

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/secure-systems-lab/go-securesystemslib/dsse"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

var (
	largeOps = flag.Int("ops", 10_000,
		"the largest ledger of BenchmarkLargeLedger, in ops; each power of ten from 10000 on comes before it")
	largeDir = flag.String("ledger", "", "folder for its ledgers, which are kept, and finished by the next run (default: a temporary one)")
)

// BenchmarkLargeLedger measures what must not grow with the ledger, or not faster than it. It uses copies of
// ledgers that it fills first.
//
//	go test ./cmd/writ/internal/service -run '^$' -bench LargeLedger -benchtime 1x -timeout 1h -ops 1000000 -ledger DIR
func BenchmarkLargeLedger(b *testing.B) {
	dir := *largeDir
	if dir == "" {
		dir = b.TempDir()
	}
	var smallest rebuildCost
	for _, ops := range largeSizes(*largeOps) {
		l := &largeLedger{}
		b.Run(fmt.Sprintf("ops=%d/fill", ops), func(b *testing.B) {
			l = fillLedger(b, filepath.Join(dir, strconv.Itoa(ops)), ops)
			b.ReportMetric(float64(folderSize(b, l.ledger()))/float64(ops), "bytes/op")
			b.ReportMetric(0, "ns/op")
		})
		if l.ops == 0 {
			continue // it failed, or the size was not selected
		}
		work := l.copy(b)
		for _, part := range []struct {
			name string
			run  func(*testing.B, *largeLedger)
		}{
			{"audit", benchLargeAudit},
			{"report", benchLargeReport},
			{"rebuild", func(b *testing.B, work *largeLedger) {
				cost := benchLargeRebuild(b, work)
				if smallest.ops == 0 {
					smallest = cost
				} else {
					cost.reportAgainst(b, smallest)
				}
				linkFolder(b, work.config(b).Store.Views, l.config(b).Store.Views) // for a run without this part
			}},
			{"dedupe", benchLargeDedupe},
			{"serve", benchLargeServe},
			{"cold", benchLargeCold},
			{"signed", benchLargeSigned},
		} {
			b.Run(fmt.Sprintf("ops=%d/%s", ops, part.name), func(b *testing.B) {
				part.run(b, work)
				b.ReportMetric(0, "ns/op")
			})
		}
		if err := os.RemoveAll(work.dir); err != nil {
			b.Fatal(err)
		}
	}
}

// largeSizes returns the sizes up to the largest.
func largeSizes(largest int) []int {
	var sizes []int
	for n := 10_000; n < largest; n *= 10 {
		sizes = append(sizes, n)
	}
	return append(sizes, largest)
}

// copy creates a ledger that can be worked on and thrown away. Tables, which never
// change, are shared with the original.
func (l *largeLedger) copy(b *testing.B) *largeLedger {
	b.Helper()
	work := *l
	work.dir = l.dir + "-work"
	linkFolder(b, l.dir, work.dir)
	return &work
}

// linkFolder copies a folder, but shares its tables.
func linkFolder(b *testing.B, from, to string) {
	b.Helper()
	if err := os.RemoveAll(to); err != nil {
		b.Fatal(err)
	}
	err := filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(from, path)
		at := filepath.Join(to, name)
		switch {
		case err != nil:
			return err
		case e.IsDir():
			return os.MkdirAll(at, 0o700)
		case filepath.Ext(path) == ".sst":
			return os.Link(path, at)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(at, data, 0o600)
	})
	if err != nil {
		b.Fatal(err)
	}
}

func folderSize(b *testing.B, dir string) (size int64) {
	b.Helper()
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return size
}

// open opens the ledger as the service does.
func (l *largeLedger) open(b *testing.B) *pebblestore.Store {
	b.Helper()
	store, err := pebblestore.Open(l.ledger(), pebblestore.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := store.Close(); err != nil {
			b.Error(err)
		}
	})
	return store
}

// benchLargeAudit audits the whole ledger. It also reports the time for an op in bare Ed25519 verifications.
func benchLargeAudit(b *testing.B, l *largeLedger) {
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // as in the command
	store, err := ledger.OpenWhole(l.ledger())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := store.Close(); err != nil {
			b.Error(err)
		}
	})
	before := bareVerification(b, l)
	began, used := time.Now(), processorTime(b)
	r, err := audit.Verify(b.Context(), audit.NewStoreReader(store), audit.Options{})
	took, used := time.Since(began), processorTime(b)-used
	if err != nil || !r.Sound || r.Counts.Ops.Succeeded != uint64(l.ops)*9/10 {
		b.Fatalf("got %v and %+v, want a sound record of %d ops", err, r, l.ops)
	}
	ops := float64(l.ops + largeInFlight)
	bare := (before + bareVerification(b, l)) / 2
	b.ReportMetric(ops/took.Seconds(), "ops/s")
	b.ReportMetric(float64(used.Microseconds())/ops, "cpu-µs/op")
	b.ReportMetric(bare.Seconds()*1e6, "µs/verification")
	b.ReportMetric(took.Seconds()/ops/bare.Seconds(), "verifications/op")
	b.ReportMetric(used.Seconds()/ops/bare.Seconds(), "cpu-verifications/op")
}

// bareVerification returns the median time of one Ed25519 verification of a writ, on one core. The writs differ, as
// in an audit: the time depends on the signature.
func bareVerification(b *testing.B, l *largeLedger) time.Duration {
	b.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public, _ := key.Public().(ed25519.PublicKey)
	messages, signatures := make([][]byte, 2000), make([][]byte, 2000)
	for i := range messages {
		payload, err := l.story(i).document().Encode()
		if err != nil {
			b.Fatal(err)
		}
		messages[i] = dsse.PAE(signedop.PayloadType, payload)
		signatures[i] = ed25519.Sign(key, messages[i])
	}
	runtime.GC()
	took := make([]time.Duration, len(messages))
	for i := range took {
		began := time.Now()
		valid := ed25519.Verify(public, messages[i], signatures[i])
		took[i] = time.Since(began)
		if !valid {
			b.Fatal("the signature is not valid")
		}
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// benchLargeReport writes the report about all ops, between two audits of the same ledger.
func benchLargeReport(b *testing.B, l *largeLedger) {
	store, err := ledger.OpenWhole(l.ledger())
	if err != nil {
		b.Fatal(err)
	}
	defer store.Close()
	measure := func(do func() error) (seconds, cpu float64) {
		runtime.GC()
		began, used := time.Now(), processorTime(b)
		if err := do(); err != nil {
			b.Fatal(err)
		}
		return time.Since(began).Seconds(), (processorTime(b) - used).Seconds()
	}
	verify := func() error {
		_, err := audit.Verify(b.Context(), audit.NewStoreReader(store), audit.Options{})
		return err
	}
	before, beforeCPU := measure(verify)
	page, csv := new(bytes.Buffer), new(bytes.Buffer)
	took, cpu := measure(func() error {
		r, err := period.Build(b.Context(), audit.NewStoreReader(store), func(context.Context, io.Writer) error {
			return nil
		}, period.Scope{}, audit.Options{})
		if err != nil || len(r.Operations) < l.ops*9/10 {
			return errors.Join(err, errors.New("the report lacks ops"))
		}
		files, dir := map[string]*bytes.Buffer{period.PageFile: page, period.CSVFile: csv}, b.TempDir()
		err = r.Write(period.Origin{}, func(name string) (io.Writer, error) { return files[name], nil })
		for name, data := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), data.Bytes(), 0o600))
		}
		return err
	})
	b.ReportMetric(float64(page.Len())/1e6, "MB-page")
	b.ReportMetric(float64(csv.Len())/1e6, "MB-csv")
	page, csv = nil, nil
	after, afterCPU := measure(verify)
	b.ReportMetric(took, "s-report")
	b.ReportMetric((before+after)/2, "s-verify")
	b.ReportMetric(cpu, "cpu-s-report")
	b.ReportMetric((beforeCPU+afterCPU)/2, "cpu-s-verify")
}

// A rebuildCost is the time that a rebuild of the views took for an event, in seconds.
type rebuildCost struct {
	ops                int
	elapsed, processor float64
}

func (c rebuildCost) reportAgainst(b *testing.B, smaller rebuildCost) {
	b.Helper()
	b.ReportMetric(c.elapsed/smaller.elapsed, fmt.Sprintf("times-that-of-%d", smaller.ops))
	b.ReportMetric(c.processor/smaller.processor, fmt.Sprintf("cpu-times-that-of-%d", smaller.ops))
}

// benchLargeRebuild builds all views of the service from nothing, all at once,
// as a start without them does.
func benchLargeRebuild(b *testing.B, l *largeLedger) rebuildCost {
	asServed(b)
	c := l.config(b)
	if err := os.RemoveAll(c.Store.Views); err != nil {
		b.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	store, err := ledger.OpenEmbedded(c.Store.Embedded.Path, c.Limits.DiskReserve, log)
	if err != nil {
		b.Fatal(err)
	}
	s := newService(Options{Config: c, Log: log})
	s.Store = store
	var end eventstore.Position
	if mark, _, err := l.mark().Seen(b.Context()); err == nil {
		end = mark.Position
	}
	began, used := time.Now(), processorTime(b)
	if err := s.started.start(b.Context(), closedOnly{ledgerPart{s}}, &s.views); err != nil {
		b.Fatal(err)
	}
	for _, view := range s.views.byName() {
		if err := view.WaitCaughtUp(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	took, used := time.Since(began), processorTime(b)-used
	if err := s.Stop(b.Context()); err != nil {
		b.Fatal(err)
	}
	settleViews(b, c.Store.Views)
	b.ReportMetric(float64(end)/took.Seconds(), "events/s")
	b.ReportMetric(float64(used.Microseconds())/float64(end), "cpu-µs/event")
	b.ReportMetric(float64(folderSize(b, c.Store.Views))/float64(l.ops), "bytes/op")
	return rebuildCost{ops: l.ops, elapsed: took.Seconds() / float64(end), processor: used.Seconds() / float64(end)}
}

// settleViews has merged what was written last, and what opening sorts into tables: or
// each start on a copy of the views would do it again, beside what is measured.
func settleViews(b *testing.B, dir string) {
	b.Helper()
	views, err := pebbleviews.Open(dir, pebbleviews.Options{})
	if err != nil {
		b.Fatal(err)
	}
	settle(b, filepath.Join(dir, "db"))
	if err := views.Close(); err != nil {
		b.Fatal(err)
	}
}

// benchLargeDedupe looks up nonces at random: what a submission does first. One
// that is there is folded from its whole stream, and its chain checked; of one
// that is not there it is only found out that it is not. The view's word, which
// is final when it says applied, is measured as well.
func benchLargeDedupe(b *testing.B, l *largeLedger) {
	asServed(b)
	store := l.open(b)
	for _, bb := range []struct {
		name string
		from int
		ask  func(op.Nonce) (there bool, err error)
	}{
		{"absent", 2 * l.ops, func(n op.Nonce) (bool, error) {
			o, err := journal.LoadOp(b.Context(), store, l.id, n)
			return o.State != op.Absent, err
		}},
		{"there", 0, func(n op.Nonce) (bool, error) {
			o, err := journal.LoadOp(b.Context(), store, l.id, n)
			return o.State != op.Absent, err
		}},
	} {
		ask := func(times int) []time.Duration {
			took := make([]time.Duration, times)
			for i := range took {
				// Not one that was taken back or failed without an effect.
				n := largeNonce(bb.from + randomBelow(b, l.ops/100)*100 + 8 + randomBelow(b, 92))
				from := time.Now()
				there, err := bb.ask(n)
				took[i] = time.Since(from)
				if err != nil || there != (bb.name != "absent") {
					b.Fatalf("%s: %s: got there %v, error %v", bb.name, n.Short(), there, err)
				}
			}
			return took
		}
		// A service that runs has its filters in memory, and a heap that does not
		// grow any more: a new page of it costs several look-ups.
		for before, asked := collections(), 0; asked < 20_000 || collections() < before+2; asked += 1000 {
			ask(1000)
		}
		reportTimes(b, bb.name, ask(40_000))
	}
}

// collections is how often garbage was collected.
func collections() uint64 {
	s := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

func randomBelow(b *testing.B, n int) int {
	b.Helper()
	r, err := rand.Int(rand.Reader, big.NewInt(int64(n)))
	if err != nil {
		b.Fatal(err)
	}
	return int(r.Int64())
}

// reportTimes tells the median and the 99th percentile.
func reportTimes(b *testing.B, name string, took []time.Duration) {
	b.Helper()
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Nanoseconds())/1e3, name+"-p50-µs")
	b.ReportMetric(float64(took[len(took)*99/100].Nanoseconds())/1e3, name+"-p99-µs")
}

// benchLargeSigned runs signed ops through the engine, on top of what there is.
func benchLargeSigned(b *testing.B, l *largeLedger) {
	store := l.open(b)
	who, book := l.identity(), l.enforce(b, store)
	e, err := engine.New(b.Context(), engine.Config{
		Identity: who, Store: store, Policies: book, Host: instantHost{},
		Executors: map[op.Class]host.Executor{op.GuestDestroy: instantHost{}},
		Clock:     clock.System{}, Random: newClaim, Log: slog.New(slog.DiscardHandler), Queue: 4096, Parallel: 1024,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := e.Stop(context.Background()); err != nil {
			b.Error(err)
		}
	})
	next := 10 * l.ops
	for _, bb := range []struct{ submitters, ops int }{{1, 500}, {64, 8000}} {
		subs := make([]job.Submission, bb.ops)
		for i := range subs {
			s := l.story(next)
			next++
			d := s.document()
			d.Expect = signedop.Expect{
				Name: "web-3", SMBIOSUUID: instantHost{}.seen(d.Target).SMBIOSUUID, Volumes: instantHost{}.seen(d.Target).Volumes,
			}
			d.NotBefore = time.Now().UTC().Truncate(time.Second).Add(-time.Minute)
			d.ExpiresAt = d.NotBefore.Add(time.Hour)
			payload, err := d.Encode()
			if err != nil {
				b.Fatal(err)
			}
			subs[i] = job.Submission{Intent: d.Intent(), Envelope: largeSeal(payload, l.signers[s.signer()])}
		}
		took := each(bb.submitters, bb.ops, func(i int) {
			a := e.RunSignedJob(context.Background(), subs[i])
			if a.Outcome == job.InFlight {
				a = e.Wait(context.Background(), a.Nonce)
			}
			if a.Outcome != job.Succeeded && !b.Failed() {
				b.Errorf("op %d: %s: %s", i, a.Outcome, a.Detail)
			}
		})
		b.ReportMetric(float64(took.Microseconds())/float64(bb.ops), fmt.Sprintf("µs/op-by-%d", bb.submitters))
	}
}

// config is that of the ledger's folder.
func (l *largeLedger) config(b *testing.B) *config.Config {
	b.Helper()
	c, err := config.Load(filepath.Join(l.dir, config.FileName), nil)
	if err != nil {
		b.Fatal(err)
	}
	return c
}
