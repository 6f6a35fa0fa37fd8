package service

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/internal/porttest"
)

// A servingProcess is a writ serve process.
type servingProcess struct {
	cmd *exec.Cmd
	url string
	log string // file
}

// serveLarge starts writ serve over a large ledger, with a simulated cluster as
// host, and returns it when it is ready, with how long that took. Cold is the start after
// that of the machine: everything has to be read from the disk.
func serveLarge(b *testing.B, l *largeLedger, cold bool) (*servingProcess, time.Duration) {
	b.Helper()
	dir := b.TempDir()
	sim := simcluster.Options{
		Listen: "127.0.0.1:0", Nodes: []string{"pve1", "pve2", "pve3"}, Guests: 1, Seed: 1,
		PlainHTTP: true, TaskTime: time.Millisecond, AuthDelay: time.Millisecond,
	}
	host, stop, err := sim.Start(dir)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := stop(); err != nil {
			b.Error(err)
		}
	})
	// The program as it is shipped: its memory is managed otherwise with cgo.
	program := filepath.Join(dir, "writ")
	build := exec.Command("go", "build", "-o", program, "../..")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		b.Fatalf("go build: %v\n%s", err, text)
	}
	addr := porttest.Free(b)
	p := &servingProcess{url: "http://" + addr, log: filepath.Join(dir, "log")}
	logFile, err := os.Create(p.log)
	if err != nil {
		b.Fatal(err)
	}
	defer logFile.Close()
	p.cmd = exec.Command(program, "serve", "--config", filepath.Join(l.dir, config.FileName))
	p.cmd.Stderr = logFile
	p.cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "WRIT_LISTEN=" + addr, "WRIT_INSTANCE=writ-2", "WRIT_LIMITS_REQUESTS_PER_SECOND=100000",
		"WRIT_HOST_PROXMOX_URL=" + host.URL, "WRIT_HOST_PROXMOX_TOKEN_ID=" + host.TokenID,
		"WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + host.SecretFile,
		"WRIT_HOST_PROXMOX_USER=" + host.User, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + host.PasswordFile,
	}
	if cold {
		for _, dir := range []string{program, l.dir} {
			if err := forgetFiles(dir); errors.Is(err, errors.ErrUnsupported) {
				b.Skip("this system can't drop files from its cache")
			} else if err != nil {
				b.Fatal(err)
			}
		}
	}
	began := time.Now()
	if err := p.cmd.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = p.cmd.Wait()
	}()
	b.Cleanup(func() {
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-ended:
		case <-time.After(time.Minute):
			b.Error("the service did not end")
			_ = p.cmd.Process.Kill()
		}
	})
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			p.fail(b, "the service ended")
		case <-tick.C:
		}
		if resp, err := http.Get(p.url + "/readyz"); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return p, time.Since(began)
			}
		}
		if time.Since(began) > 5*time.Minute {
			p.fail(b, "the service did not become ready")
		}
	}
}

func (p *servingProcess) fail(b *testing.B, why string) {
	b.Helper()
	text, _ := os.ReadFile(p.log)
	b.Fatalf("%s:\n%s", why, text)
}

// get returns how long a response takes.
func (p *servingProcess) get(b *testing.B, path string, into any) time.Duration {
	b.Helper()
	began := time.Now()
	resp, err := http.Get(p.url + path)
	if err != nil {
		b.Fatal(err)
	}
	data, err := io.ReadAll(resp.Body)
	took := time.Since(began)
	if err := resp.Body.Close(); err != nil {
		b.Fatal(err)
	}
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.300s", resp.Status, data)
	}
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		b.Fatalf("GET %s: %v", path, err)
	}
	return took
}

// processor returns the processor time that it has used.
func (p *servingProcess) processor(b *testing.B) time.Duration {
	b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	_, behind, _ := strings.Cut(string(text), ") ") // the name may hold anything
	fields := strings.Fields(behind)
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return time.Duration(user+system) * 10 * time.Millisecond // Linux: USER_HZ is 100
}

// memory returns resident memory in MiB: now, and the most that it ever was.
func (p *servingProcess) memory(b *testing.B) (now, peak float64) {
	b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(line, ":")
		kib, _ := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 64)
		switch name {
		case "VmRSS":
			now = kib / 1024
		case "VmHWM":
			peak = kib / 1024
		}
	}
	return now, peak
}

// pages returns how long each of a hundred pages of ops takes. It replaces %d in the query by a new VMID each
// time.
func (p *servingProcess) pages(b *testing.B, question string) (took []time.Duration, mean time.Duration) {
	b.Helper()
	for range 100 {
		path := "/v1/ops?limit=100&" + question
		if strings.Contains(question, "%d") {
			path = fmt.Sprintf(path, 100+randomBelow(b, 65536))
		}
		var list ops.OpList
		one := p.get(b, path, &list)
		if list.AsOf == "" {
			b.Fatalf("GET %s: a list as of nothing", path)
		}
		took, mean = append(took, one), mean+one/100
	}
	return took, mean
}

// benchLargeServe starts the service as people do, with the ops of before in
// flight, and asks it for pages of ops and for nonces. The first pages are asked for
// while those ops are looked into, and count apart.
func benchLargeServe(b *testing.B, l *largeLedger) {
	p, ready := serveLarge(b, l, false)
	b.ReportMetric(ready.Seconds()*1e3, "ready-ms")
	b.ReportMetric(p.processor(b).Seconds()*1e3, "ready-cpu-ms")
	first, _ := p.pages(b, "")
	reportTimes(b, "first-page", first)
	var pages []time.Duration
	worst := time.Duration(0)
	for _, q := range []string{
		"", "state=in-flight", "state=succeeded", "state=failed", "vmid=%d", "signer=alice&state=succeeded&node=pve1", "signer=mallory",
		"signer=bob&vmid=%d", "state=voided&from=2020-01-01T00:00:00Z",
	} {
		some, mean := p.pages(b, q)
		pages, worst = append(pages, some...), max(worst, mean)
		b.Logf("%q: a page takes %s", q, mean)
	}
	reportTimes(b, "page", pages)
	b.ReportMetric(float64(worst.Microseconds()), "worst-page-mean-µs")
	var asked []time.Duration
	for range 5000 {
		var a ops.Applied
		asked = append(asked, p.get(b, "/v1/applied/"+string(largeNonce(randomBelow(b, l.ops)/100*100+50)), &a))
		if !a.Applied {
			b.Fatal("an applied nonce is reported as not applied")
		}
	}
	reportTimes(b, "applied", asked)
	now, peak := p.memory(b)
	b.ReportMetric(now, "RSS-MiB")
	b.ReportMetric(peak, "peak-MiB")
}

// benchLargeCold starts the service when nothing of its files is in memory.
func benchLargeCold(b *testing.B, l *largeLedger) {
	p, ready := serveLarge(b, l, true)
	b.ReportMetric(ready.Seconds()*1e3, "ready-ms")
	b.ReportMetric(p.processor(b).Seconds()*1e3, "ready-cpu-ms")
}
