//go:build linux

package service

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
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
	run := func(b *testing.B, words ...string) *exec.Cmd {
		b.Helper()
		cmd := exec.CommandContext(b.Context(), words[0], words[1:]...)
		if said, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%s: %v\n%s", words, err, said)
		}
		return cmd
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
			began := time.Now()
			process := run(b, words...).ProcessState
			b.ReportMetric(time.Since(began).Seconds(), "s")
			b.ReportMetric((process.UserTime() + process.SystemTime()).Seconds(), "cpu-s")
			b.ReportMetric(float64(process.SysUsage().(*syscall.Rusage).Maxrss)*1024/1e6, "peak-MB")
			b.ReportMetric(0, "ns/op")
		})
	}
}
