//go:build slow || long

package service

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

var (
	largeOps = flag.Int("ops", 10_000,
		"the largest ledger of BenchmarkLargeLedger, in ops; each power of ten from 10000 on comes before it")
	largeDir = flag.String("ledger", "", "folder for its ledgers, which later runs reuse (default: a temporary one)")
)

// BenchmarkLargeLedger runs the built program on aged ledgers, and measures what must not grow with them, or not faster than they do.
// It reports processor time, and each figure's ratio to that of the smallest ledger. It needs Linux.
//
//	go test -tags slow ./cmd/writ/internal/service -run '^$' -bench LargeLedger -benchtime 1x -timeout 2h -ops 100000
func BenchmarkLargeLedger(b *testing.B) {
	dir, r := cmp.Or(*largeDir, b.TempDir()), &largeRun{whole: b, program: buildProgram(b), smallest: make(map[string]float64)}
	for _, ops := range largeSizes(*largeOps) {
		b.Run(fmt.Sprint("ops=", ops), func(b *testing.B) {
			r.dir, r.name = filepath.Join(dir, strconv.Itoa(ops)), b.Name()
			r.smallestDir = cmp.Or(r.smallestDir, r.dir)
			fillLedger(b, r.dir, agedPlan{periods: ops / agedOpsPerDay / agedPeriod, workdays: agedPeriod, until: time.Now()})
			b.Run("bare-scan", r.benchScan)
			b.Run("service", r.benchService)
			b.Run("export", r.benchExport)
		})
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

// A largeRun measures the program on one ledger after another.
type largeRun struct {
	program, dir, name string
	smallestDir        string             // has the first ledger
	smallest           map[string]float64 // the figures of the first ledger
	baseline           *servingProcess    // serves the first ledger
	whole              *testing.B
}

func (r *largeRun) report(b *testing.B, figure float64, unit string) {
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(figure, unit)
	if key := strings.TrimPrefix(b.Name(), r.name) + unit; r.smallest[key] == 0 {
		r.smallest[key] = figure
	} else {
		b.ReportMetric(figure/r.smallest[key], unit+"-ratio")
	}
}

// benchScan is the baseline: it reads every event with the service's cache, and decodes none. It runs in the benchmark's own process.
func (r *largeRun) benchScan(b *testing.B) {
	dir := r.dir + "-scan"
	linkFolder(b, filepath.Join(r.dir, config.LedgerFolder), dir)
	self := &servingProcess{cmd: &exec.Cmd{Process: &os.Process{Pid: os.Getpid()}}}
	before := self.processor(b)

	store, err := pebblestore.Open(dir, pebblestore.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer store.Close()

	events := 0.0
	for _, err := range store.ReadAll(b.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			b.Fatal(err)
		}
		events++
	}

	r.report(b, (self.processor(b) - before).Seconds(), "cpu-s")
	r.report(b, events, "events")
}

func (r *largeRun) benchService(b *testing.B) {
	work := r.dir + "-work"
	// A run without this part continues the ledger of an earlier run, whose kept guests make the recycle bin slower to list.
	b.Run("first-start", func(b *testing.B) { r.benchFirstStart(b, work) })
	site := newAgedSite(r.whole, work)
	p := site.serve(r.whole, r.program)
	b.Run("restart", func(b *testing.B) {
		r.report(b, p.startCost.Seconds(), "cpu-s")
		r.report(b, p.startPeak, "MiB")
	})
	for i := range agedInBin {
		p.remove(b, firstCIVMID+i)
	}
	p.awaitIdle(b)
	r.baseline = cmp.Or(r.baseline, p)
	for _, path := range everydayQuestions(100) {
		if p != r.baseline || len(largeSizes(*largeOps)) == 1 {
			b.Run(strings.TrimPrefix(path, "/v1/"), func(b *testing.B) { benchQuestion(b, p, r.baseline, path) })
		}
	}
	b.Run("why", func(b *testing.B) { r.benchCommand(b, "audit", "why", "ci-runner", "--url", p.url) })
	if r.name == fmt.Sprint(r.whole.Name(), "/ops=", *largeOps) { // last, because it changes what the lists show
		b.Run("subscribers", func(b *testing.B) { benchSubscribers(b, site, p) })
	}
}

// benchFirstStart builds the views of the smallest ledger again and again beside those of a larger one, because the speed of a virtual
// machine drifts.
func (r *largeRun) benchFirstStart(b *testing.B, work string) {
	launch := func(from, in string) *servingProcess {
		linkFolder(b, from, in)
		return newAgedSite(b, in).launch(b, r.program)
	}
	p := launch(r.dir, work)
	var builds, sum, readySum float64
	for r.dir != r.smallestDir && !route.Ended(p.built) {
		small := launch(r.smallestDir, r.smallestDir+"-beside")
		small.awaitBuilt(b)
		small.stop()
		builds, sum = builds+1, sum+small.startCost.Seconds()
		readySum += small.readyCost.Seconds()
	}
	p.awaitBuilt(b)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(p.readyCost.Seconds(), "cpu-s-ready")
	b.ReportMetric(p.startCost.Seconds(), "cpu-s")
	b.ReportMetric(p.startPeak, "MiB")
	if builds > 0 {
		b.ReportMetric(readySum/builds, "cpu-s-ready-smallest")
		b.ReportMetric(sum/builds, "cpu-s-smallest")
		b.ReportMetric(p.startCost.Seconds()/(sum/builds), "cpu-s-ratio")
	}
	settle(b, filepath.Join(work, "ledger-views", "db"))
}

// benchQuestion asks two services in turn, because the speed of a virtual machine drifts.
func benchQuestion(b *testing.B, p, baseline *servingProcess, path string) {
	services := slices.Compact([]*servingProcess{p, baseline})
	ask := func() {
		for _, s := range services {
			s.call(b, path, "")
		}
	}
	ask()
	calls, before, baseBefore := 0.0, p.processor(b), baseline.processor(b)
	for ; p.processor(b)-before < time.Second/2; calls++ {
		ask()
	}
	b.ReportMetric((p.processor(b)-before).Seconds()*1e3/calls, "cpu-ms")
	b.ReportMetric((baseline.processor(b)-baseBefore).Seconds()*1e3/calls, "cpu-ms-smallest")
	b.ReportMetric(0, "ns/op")
}

func (r *largeRun) benchExport(b *testing.B) {
	export := r.dir + ".ndjson"
	if _, err := os.Stat(export); err != nil {
		r.benchCommand(b, "audit", "export", "--store", filepath.Join(r.dir, config.LedgerFolder), "--out", export)
	}
	for _, words := range [][]string{
		{"audit", "verify"},
		{"audit", "report", "--from", "91d", "--out", filepath.Join(b.TempDir(), "report")},
		{"audit", "why", "web-7"},
		{"bin", "ls", "--as-of", "1s"},
	} {
		b.Run(words[0]+"-"+words[1], func(b *testing.B) { r.benchCommand(b, append(words, "--export", export)...) })
	}
}

func (r *largeRun) benchCommand(b *testing.B, words ...string) {
	p, log := &servingProcess{cmd: exec.CommandContext(b.Context(), r.program, words...)}, new(bytes.Buffer)
	p.cmd.Env, p.cmd.Stderr = []string{}, log
	out, err := p.cmd.StdoutPipe()
	if err := errors.Join(err, p.cmd.Start()); err != nil {
		b.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { _, _ = io.Copy(io.Discard, out); close(ended) }()
	peak := 0.0 // the process's rusage would include its parent's peak
	for !route.Ended(ended) {
		peak = max(peak, p.peakMemory(b))
		time.Sleep(20 * time.Millisecond)
	}
	if err := p.cmd.Wait(); err != nil {
		b.Fatalf("%s: %v\n%s", words, err, log)
	}
	r.report(b, (p.cmd.ProcessState.UserTime() + p.cmd.ProcessState.SystemTime()).Seconds(), "cpu-s")
	r.report(b, peak, "MiB")
}

// A follower subscribes to the ledger from now on. Each call of next waits for one more op to succeed.
type follower func(ctx context.Context, p *servingProcess) (next func() error, _ error)

// benchSubscribers removes and keeps guests in a row, which takes two ops each. Every subscriber has its own connection.
func benchSubscribers(b *testing.B, site *binSite, p *servingProcess) {
	const guests = 20
	vmid := 1000
	measure := func(subscribers int, follow follower) float64 {
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		var reading sync.WaitGroup
		for range subscribers {
			next, err := follow(ctx, p)
			site.must(err)
			reading.Go(func() {
				for range 2 * guests {
					if err := next(); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		before := p.processor(b)
		for range guests {
			vmid++
			_, err := site.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "app", Disks: []string{"local-lvm:1"}})
			site.must(err)
			p.remove(b, vmid)
			p.call(b, fmt.Sprintf("/v1/bin/qemu/%d/keep", vmid), `{"reason":"in use"}`)
		}
		reading.Wait()
		return (p.processor(b) - before).Seconds() * 1e3 / (2 * guests)
	}
	first := measure(0, nil)
	b.ReportMetric(measure(200, followSSE), "cpu-ms-200-sse")
	b.ReportMetric(measure(200, followGRPC), "cpu-ms-200-grpc")
	b.ReportMetric((first+measure(0, nil))/2, "cpu-ms-none")
	b.ReportMetric(0, "ns/op")
}

func followSSE(ctx context.Context, p *servingProcess) (func() error, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/v1/events?from=now", nil)
	if err != nil {
		return nil, err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = answer.Body.Close() })
	lines := bufio.NewScanner(answer.Body)
	return func() error {
		for lines.Scan() {
			if bytes.Contains(lines.Bytes(), []byte(`"type":"OpSucceeded"`)) {
				return nil
			}
		}
		return cmp.Or(lines.Err(), io.EOF)
	}, nil
}

func followGRPC(ctx context.Context, p *servingProcess) (func() error, error) {
	settings, err := esdb.ParseConnectionString("esdb://" + p.esdb + "?tls=false")
	if err != nil {
		return nil, err
	}
	settings.Logger = esdb.NoopLogging()
	client, err := esdb.NewClient(settings)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = client.Close() })
	events, err := client.SubscribeToAll(ctx, esdb.SubscribeToAllOptions{From: esdb.End{}})
	return func() error {
		for {
			if e := events.Recv(); e.SubscriptionDropped != nil {
				return e.SubscriptionDropped.Error
			} else if e.EventAppeared != nil && e.EventAppeared.Event.EventType == op.TypeSucceeded {
				return nil
			}
		}
	}, err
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
