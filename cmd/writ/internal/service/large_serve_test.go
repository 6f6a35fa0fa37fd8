//go:build slow || long

package service

import (
	"bytes"
	"context"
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

	"github.com/writ-pve/writ/internal/porttest"
)

// A servingProcess is a writ serve process.
type servingProcess struct {
	cmd  *exec.Cmd
	url  string
	esdb string // the address for clients of EventStoreDB
	stop func()

	built chan struct{} // closed when it is ready and has built all views, or has ended
	// These are set before that.
	readyCost time.Duration // processor time until ops and keeps work
	startCost time.Duration // processor time until all views are built
	startPeak float64       // MiB
	startErr  error
}

// buildProgram builds writ as it is shipped: with cgo, its memory is managed differently.
func buildProgram(b *testing.B) string {
	b.Helper()
	program := filepath.Join(b.TempDir(), "writ")
	build := exec.CommandContext(b.Context(), "go", "build", "-o", program, "../..")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		b.Fatalf("go build: %v\n%s", err, text)
	}
	return program
}

// serve starts the program for a site, and returns when it is ready and has built all views.
func (s *binSite) serve(b *testing.B, program string) *servingProcess {
	b.Helper()
	p := s.launch(b, program)
	p.awaitBuilt(b)
	return p
}

func (p *servingProcess) awaitBuilt(b *testing.B) {
	b.Helper()
	if <-p.built; p.startErr != nil {
		b.Fatal(p.startErr)
	}
}

// launch is serve without the wait.
func (s *binSite) launch(b *testing.B, program string) *servingProcess {
	b.Helper()
	addr, host := porttest.Free(b), s.conf.Host.Proxmox
	p := &servingProcess{url: "http://" + addr, esdb: porttest.Free(b), cmd: exec.Command(program, "serve", "--config", s.conf.Source)}
	log := new(bytes.Buffer)
	p.cmd.Stderr = log
	p.cmd.Env = []string{
		"WRIT_LISTEN=" + addr, "WRIT_SERVE_EVENTS_LISTEN=" + p.esdb, "WRIT_INSTANCE=" + s.conf.Instance,
		"WRIT_LIMITS_REQUESTS_PER_SECOND=100000", "WRIT_LIMITS_SUBSCRIBERS=1000", "WRIT_LIMITS_OPEN_REQUESTS_PER_CALLER=500",
		"WRIT_HOST_PROXMOX_URL=" + host.URL, "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + host.TokenSecretFile,
		"WRIT_HOST_PROXMOX_USER=" + host.User, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + host.PasswordFile,
	}
	if err := p.cmd.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = p.cmd.Wait()
	}()
	p.stop = func() {
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		<-ended
	}
	b.Cleanup(p.stop)
	p.built = make(chan struct{})
	go func() {
		defer close(p.built)
		for began := time.Now(); !p.isBuilt(b); {
			select {
			case <-ended:
				p.startErr = fmt.Errorf("the service ended:\n%s", log)
				return
			case <-time.After(20*time.Millisecond + time.Since(began)/50):
			}
		}
		p.startCost, p.startPeak = p.processor(b), p.peakMemory(b)
	}()
	return p
}

func (p *servingProcess) isBuilt(b *testing.B) bool {
	if _, err := p.try(b.Context(), "/readyz", ""); err != nil {
		return false
	}
	if p.readyCost == 0 {
		p.readyCost = p.processor(b)
	}
	status, err := p.try(b.Context(), "/v1/status", "")
	return err == nil && !strings.Contains(status, `"kind":"building"`)
}

// awaitIdle waits until the service has done the work that follows a start, such as checking the ledger's files.
func (p *servingProcess) awaitIdle(b *testing.B) {
	b.Helper()
	for range 30 {
		before := p.processor(b)
		if time.Sleep(10 * time.Second); p.processor(b)-before < 200*time.Millisecond {
			return
		}
	}
	b.Error("the service doesn't become idle")
}

// try sends a GET, or a POST if there is a body.
func (p *servingProcess) try(ctx context.Context, path, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if body != "" {
		r.Method, r.Header = http.MethodPost, http.Header{"Content-Type": {"application/json"}}
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusMultipleChoices || bytes.Contains(data, []byte(`"incomplete"`)) {
		err = fmt.Errorf("%s: %s: %.500s", path, answer.Status, data)
	}
	return string(data), err
}

func (p *servingProcess) call(b *testing.B, path, body string) string {
	b.Helper()
	text, err := p.try(b.Context(), path, body)
	if err != nil {
		b.Fatal(err)
	}
	return text
}

// remove puts a guest into the recycle bin.
func (p *servingProcess) remove(b *testing.B, vmid int) {
	b.Helper()
	const intent = `{"class":"guest-destroy","target":{"node":"pve1","guest":{"type":"qemu","vmid":%d}},"params":{}}`
	p.call(b, "/v1/requests", fmt.Sprintf(`{"reason":"retired","intent":`+intent+`}`, vmid))
}

// processor returns the processor time that it has used.
func (p *servingProcess) processor(b *testing.B) time.Duration {
	b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	if err != nil {
		b.Error(err)
		return 0
	}
	_, behind, _ := strings.Cut(string(text), ") ") // the name may hold anything
	fields := strings.Fields(behind)
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return time.Duration(user+system) * 10 * time.Millisecond // Linux: USER_HZ is 100
}

// peakMemory returns the most resident memory that it ever had, in MiB; 0 once it has exited.
func (p *servingProcess) peakMemory(b *testing.B) float64 {
	b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		b.Error(err)
	}
	_, value, _ := strings.Cut(string(text), "VmHWM:")
	value, _, _ = strings.Cut(value, "kB")
	kib, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
	return kib / 1024
}
