//go:build slow || long

package browser

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/internal/porttest"
)

var (
	openPages    = flag.Int("pages", 0, "measure what so many open pages cost the service")
	openRequests = flag.Int("requests", 0, "measure the page while so many requests are open")
)

// startMeasured runs the service in a process of its own, built as for a release.
func startMeasured(t *testing.T) *site {
	t.Helper()
	dir := t.TempDir()
	s := newSite(t)
	program, conf := filepath.Join(dir, "writ"), sitetest.New(t, s.Dir())
	s.writePolicy(`version: 1
people: {dave: {keys: [{key: ` + offWebKey + `, format: ssh}]}}
roles: {operator: {holders: [dave], quorum: 1, requester_counts: true, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]}}
`)
	host := s.AddServiceToken()
	s.addVM(105, "web-3")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", program, "../..")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the service: %v\n%s", err, text)
	}
	addr := porttest.Free(t)
	s.url = "http://localhost" + addr[strings.LastIndex(addr, ":"):]
	serve := exec.CommandContext(t.Context(), program, "serve", "--config", conf)
	serve.Cancel = func() error { return serve.Process.Signal(syscall.SIGTERM) }
	serve.Env = append(host, "PATH="+os.Getenv("PATH"), "WRIT_LISTEN="+addr, "WRIT_INSTANCE=measured", "WRIT_LOG_LEVEL=warn",
		fmt.Sprintf("WRIT_LIMITS_OPEN_REQUESTS_PER_CALLER=%d", max(100, *openRequests)))
	serve.Stderr = os.Stderr
	s.must(serve.Start())
	t.Cleanup(func() { _ = serve.Wait() })
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if answer, err := http.Get(s.url + "/readyz"); err == nil {
			_ = answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return s
			}
		}
		if time.Since(began) > time.Minute {
			t.Fatal("the service does not become ready")
		}
	}
}

// ask sends a request, and returns how long the whole response took.
func (s *site) ask(method, path, body string) (answer string, took time.Duration) {
	s.T.Helper()
	began := time.Now()
	r, err := http.NewRequestWithContext(s.T.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		s.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := writtest.Client.Do(r)
	if err != nil {
		s.T.Fatal(err)
	}
	defer resp.Body.Close()
	var text bytes.Buffer
	if _, err := io.Copy(&text, resp.Body); err != nil || resp.StatusCode >= 300 {
		s.T.Fatalf("%s %s: %d %v %s", method, path, resp.StatusCode, err, text.String())
	}
	return text.String(), time.Since(began)
}

func (s *site) request() {
	s.T.Helper()
	s.ask(http.MethodPost, "/v1/requests",
		`{"intent": {"class": "guest-destroy", "target": {"guest": {"type": "qemu", "vmid": 105}}}, "reason": "OPS-123: not needed any more"}`)
}

// An account is what the service says of itself.
type account struct {
	at                      time.Time
	requests, cpu, resident float64
}

var figure = regexp.MustCompile(`(?m)^(writ_http_request_seconds_count|process_cpu_seconds_total|process_resident_memory_bytes)(?:\{.*\})? (\S+)$`)

func (s *site) read() account {
	s.T.Helper()
	text, _ := s.ask(http.MethodGet, "/metrics", "")
	r := account{at: time.Now()}
	for _, f := range figure.FindAllStringSubmatch(text, -1) {
		value, err := strconv.ParseFloat(f[2], 64)
		if err != nil {
			s.T.Fatal(err)
		}
		switch f[1] {
		case "writ_http_request_seconds_count":
			r.requests += value
		case "process_cpu_seconds_total":
			r.cpu = value
		default:
			r.resident = value
		}
	}
	return r
}

func (s *site) say(what string, from, to account) {
	seconds := to.at.Sub(from.at).Seconds()
	s.T.Logf("%s: %.1f requests/s, %.1f %% of a processor, %.0f MiB resident", what, (to.requests-from.requests)/seconds,
		100*(to.cpu-from.cpu)/seconds, to.resident/(1<<20))
}

// TestOpenPages measures what many open pages cost the service, while nothing happens and while
// something is asked for every five seconds.
func TestOpenPages(t *testing.T) {
	if *openPages == 0 {
		t.Skip("figures: -pages 100 -v")
	}
	m := startMeasured(t)
	idle := m.read()
	time.Sleep(30 * time.Second)
	m.say("no page", idle, m.read())
	for range *openPages {
		newPerson(t, m.url).open("/")
	}
	const span = time.Minute
	time.Sleep(10 * time.Second)
	calm := m.read()
	time.Sleep(span)
	m.say(fmt.Sprintf("%d pages, nothing happens", *openPages), calm, m.read())
	busy := m.read()
	for range int(span / (5 * time.Second)) {
		m.request()
		time.Sleep(5 * time.Second)
	}
	m.say(fmt.Sprintf("%d pages, a request every 5 s", *openPages), busy, m.read())
}

// TestManyOpenRequests measures how long the page and its list take while many requests are open.
func TestManyOpenRequests(t *testing.T) {
	if *openRequests == 0 {
		t.Skip("figures: -requests 10000 -v")
	}
	m := startMeasured(t)
	began := time.Now()
	for range *openRequests {
		m.request()
	}
	t.Logf("%d requests made, each in %s on average",
		*openRequests, (time.Since(began) / time.Duration(*openRequests)).Round(10*time.Microsecond))
	var lists, pages []time.Duration
	before := m.read()
	for range 200 {
		_, took := m.ask(http.MethodGet, "/v1/requests?state=open&limit=100", "") // as the page does
		lists = append(lists, took)
	}
	t.Logf("the list takes %.1f ms of a processor", 1000*(m.read().cpu-before.cpu)/float64(len(lists)))
	p := newPerson(t, m.url)
	p.open("/")
	for range 20 {
		began := time.Now()
		p.do("reload the page", chromedp.Reload())
		p.sees("Needs approval")
		pages = append(pages, time.Since(began))
	}
	for what, all := range map[string][]time.Duration{"the list": lists, "the page": pages} {
		slices.Sort(all)
		t.Logf("%s: median %s, 95th percentile %s",
			what, all[len(all)/2].Round(100*time.Microsecond), all[len(all)*95/100].Round(100*time.Microsecond))
	}
}
