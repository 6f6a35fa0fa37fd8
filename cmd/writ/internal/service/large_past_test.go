//go:build linux

package service

import (
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// BenchmarkAsOf runs the built program on the export of a large ledger. Each answer is for the end of the ledger, so it replays
// everything. The baseline is writ audit verify, which runs first and last.
//
//	go test ./cmd/writ/internal/service -run '^$' -bench AsOf -benchtime 1x -timeout 1h -ops 100000
func BenchmarkAsOf(b *testing.B) {
	dir := *largeDir
	if dir == "" {
		dir = b.TempDir()
	}
	l := fillLedger(b, filepath.Join(dir, strconv.Itoa(*largeOps)), *largeOps)
	program, export := filepath.Join(b.TempDir(), "writ"), filepath.Join(b.TempDir(), "ledger.ndjson")
	run := func(b *testing.B, words ...string) {
		b.Helper()
		cmd := exec.CommandContext(b.Context(), words[0], words[1:]...)
		if said, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%s: %v\n%s", words, err, said)
		}
	}
	run(b, "go", "build", "-o", program, "../..")
	run(b, program, "audit", "export", "--store", l.ledger(), "--out", export)
	const verify = "audit verify"
	for _, command := range []string{verify, "bin", "requests", "standing ls", "people", "applied", "recovery ls", "ops --all", verify} {
		b.Run(command, func(b *testing.B) {
			words := append(append([]string{program}, strings.Fields(command)...), "--export", export)
			if command != verify {
				words = append(words, "--as-of", "1s")
			}
			p, began := &servingProcess{cmd: exec.CommandContext(b.Context(), words[0], words[1:]...)}, time.Now()
			out, err := p.cmd.StdoutPipe()
			if err := errors.Join(err, p.cmd.Start()); err != nil {
				b.Fatal(err)
			}
			ended := make(chan struct{})
			go func() { _, _ = io.Copy(io.Discard, out); close(ended) }()
			peak := 0.0 // the process's rusage would include its parent's peak
			for running := true; running; {
				select {
				case <-ended:
					running = false
				case <-time.After(20 * time.Millisecond):
					_, mib := p.memory(b)
					peak = max(peak, mib*(1<<20)/1e6)
				}
			}
			if err := p.cmd.Wait(); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(time.Since(began).Seconds(), "s")
			b.ReportMetric((p.cmd.ProcessState.UserTime() + p.cmd.ProcessState.SystemTime()).Seconds(), "cpu-s")
			b.ReportMetric(peak, "peak-MB")
			b.ReportMetric(0, "ns/op")
		})
	}
}
