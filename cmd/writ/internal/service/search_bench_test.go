//go:build slow || long

package service

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/domain/change"
)

var searchProgram = flag.String("program", "", "the program that BenchmarkSearch measures (default: this version)")

// BenchmarkSearch measures the first page of searches in one aged ledger. Its gateway has recorded one change for every five ops.
// With -ledger, later runs reuse the ledger and its views. It needs Linux.
//
//	go test -tags slow ./cmd/writ/internal/service -run '^$' -bench Search -benchtime 10x -timeout 1h -ops 50000
func BenchmarkSearch(b *testing.B) {
	program := *searchProgram
	if program == "" {
		program = buildProgram(b)
	}

	dir := filepath.Join(cmp.Or(*largeDir, b.TempDir()), fmt.Sprint("search-", *largeOps))
	fillLedger(b, dir, agedPlan{periods: *largeOps / agedOpsPerDay / agedPeriod, workdays: agedPeriod, until: time.Now()})
	site := newAgedSite(b, dir)
	fillChanges(b, site.conf.Serve.ProxmoxChanges, *largeOps/5)

	p := site.serve(b, program)
	p.awaitIdle(b)

	for _, question := range []string{
		"activity?decisions=true&keeps_once=true",
		"activity?decisions=true&keeps_once=true&search=web-7",
		"activity?decisions=true&keeps_once=true&search=ci-runner",
		"activity?decisions=true&keeps_once=true&search=70007",
		"activity?decisions=true&keeps_once=true&search=unknown",
		"activity?decisions=true&orders=true",
		"activity?decisions=true&orders=true&search=web-7",
		"activity?decisions=true&orders=true&search=ci-runner",
		"activity?decisions=true&orders=true&search=70007",
		"activity?decisions=true&orders=true&search=unknown",
		"ops?guest=web-7",
		"ops?guest=ci-runner",
		"stories?limit=10&guest=web-7",
		"stories?limit=10&guest=ci-runner",
		"audit/guest?guest=web-7",
	} {
		b.Run(question, func(b *testing.B) {
			p.call(b, "/v1/"+question, "") // fills the caches

			before := p.processor(b)
			for b.Loop() {
				p.call(b, "/v1/"+question, "")
			}
			b.ReportMetric((p.processor(b)-before).Seconds()*1e3/float64(b.N), "cpu-ms")
		})
	}
}

// fillChanges records changes of an aged site's first 1,000 web servers, unless an earlier run has.
func fillChanges(b *testing.B, dir string, count int) {
	b.Helper()
	if _, err := os.Stat(dir); err == nil {
		return
	}

	recorder := changefiles.Open(dir, changefiles.Options{Instance: "writ-1", Keep: oneDay, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	record := func(n int) {
		ended, err := recorder.Begin(b.Context(), change.Call{
			User: "terraform@pve", Address: "192.0.2.7", Method: http.MethodPut, Path: fmt.Sprintf("/nodes/pve1/qemu/%d/config", firstWebVMID+n),
			Name: fmt.Sprint("web-", n), Params: []change.Param{{Name: "memory", Value: new(strconv.Itoa(1024 + n))}},
		})
		if err != nil {
			b.Error(err)
			return
		}
		ended(change.Result{Status: http.StatusOK})
	}

	const guests = 1000
	for range count / guests {
		var calls sync.WaitGroup // they share a write to the disk
		for n := range guests {
			calls.Go(func() { record(n) })
		}
		calls.Wait()
	}

	if err := recorder.Close(); err != nil {
		b.Fatal(err)
	}
}
