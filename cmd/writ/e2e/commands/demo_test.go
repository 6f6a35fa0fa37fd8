//go:build slow || long

package commands

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// A demoRun is writ demo with its own folder for temporary files.
type demoRun struct {
	*exec.Cmd
	t      *testing.T
	dir    string
	stderr bytes.Buffer
}

func newDemo(t *testing.T, args ...string) *demoRun {
	t.Helper()
	d := &demoRun{Cmd: writCommand(t, append([]string{"demo"}, args...)...), t: t, dir: t.TempDir()}
	d.Env, d.Cmd.Stderr = append(os.Environ(), "TMPDIR="+d.dir), &d.stderr
	return d
}

// start starts the demo with --json, and returns a reader of its objects.
func (d *demoRun) start() *json.Decoder {
	d.t.Helper()
	out, err := d.StdoutPipe()
	if err == nil {
		err = d.Start()
	}
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = d.Process.Kill() })
	return json.NewDecoder(out)
}

// wantEnd checks how the demo has ended, and that it has left nothing behind.
func (d *demoRun) wantEnd(code int) {
	d.t.Helper()
	if got := d.ProcessState.ExitCode(); got != code || (d.stderr.Len() > 0 && code == console.ExitOK) {
		d.t.Errorf("exit code %d, want %d; on standard error: %s", got, code, &d.stderr)
	}
	leftNothing(d.t, d.dir)
}

func leftNothing(t *testing.T, dir string) {
	t.Helper()
	left, err := os.ReadDir(dir)
	must(t, err)
	if len(left) != 0 {
		t.Errorf("got %v, want nothing left behind", left)
	}
}

// variable is what differs from run to run, and what stands for it.
var variable = []struct {
	what *regexp.Regexp
	mark string
}{
	{regexp.MustCompile(`UPID:\S+`), "UPID"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "127.0.0.1:PORT"},
	{regexp.MustCompile(` +\d+\.\d\ds `), " TIME "},
	{regexp.MustCompile(`SHA256:[A-Za-z0-9+/]{43}`), "FINGERPRINT"},
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`), "UUID"},
	{regexp.MustCompile(`demo/0123456789abcdef`), "demo/OTHER"},
	{regexp.MustCompile(`\b[0-9a-f]{16}\b`), "LEDGER"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d\s+\d\d:\d\d:\d\d\s+UTC`), "DATE"},
	{regexp.MustCompile(`\b1\d{9}\b`), "UNIXTIME"},
	// Where the lines break depends on the date.
	{regexp.MustCompile(`there\s+on\s+\d+\s+\w+\s+\d\d:\d\d\s+UTC,\s+and\s+this\s+is\s+(\S+)[^0-9]*107`), "there on DAY, and this is $1 ADVICE"},
}

func TestDemoOutput(t *testing.T) {
	t.Parallel()
	d := newDemo(t)
	// These are meant for another installation, so the demo's processes must not use them.
	d.Env = append(d.Env, "WRIT_STORE_EMBEDDED_PATH="+t.TempDir(), "WRIT_AGENT=production")
	out, _ := d.Output() // the exit code is checked below
	d.wantEnd(console.ExitOK)
	got := string(out)
	for _, v := range variable {
		got = v.what.ReplaceAllString(got, v.mark)
	}
	golden.Compare(t, "testdata/demo.txt", got)
}

func TestDemoInterrupted(t *testing.T) {
	t.Parallel()
	d := newDemo(t, "--json")
	dec := d.start()
	for {
		var said struct {
			Event string `json:"event"`
		}
		if err := dec.Decode(&said); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if said.Event == op.TypeLaunching { // a request is on its way right now
			_ = d.Process.Signal(os.Interrupt)
		}
	}
	_ = d.Wait() // the exit code is checked below
	d.wantEnd(console.ExitFailed)
}

func TestDemoKeep(t *testing.T) {
	t.Parallel()
	d := newDemo(t, "--keep", "--json")
	var said struct {
		Type  string            `json:"type"`
		OK    bool              `json:"ok"`
		URL   string            `json:"url"`
		Page  string            `json:"page"`
		Links map[string]string `json:"links"`
		Token string            `json:"token_file"`
	}
	kinds := make(map[string]int)
	for dec := d.start(); said.Type != "keeping"; kinds[said.Type]++ {
		if err := dec.Decode(&said); err != nil {
			t.Fatalf("read what the demo says: %v", err)
		}
		if said.Type == "summary" && !said.OK {
			t.Error("the summary says that a claim failed")
		}
	}
	if kinds["scene"] != 11 || kinds["event"] != 8 || kinds["claim"] < 59 || kinds["summary"] != 1 {
		t.Errorf("%v objects, want all scenes, the four events of each op that is followed, all claims, and a summary", kinds)
	}
	resp, err := http.Get(said.URL + "/healthz") //nolint:noctx // the server ends with the test
	must(t, err)
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("the kept service answers %d, want 200", resp.StatusCode)
	}
	who := signInWith(t, said.URL, said.Page, said.Links["bob"])
	if who.Name != "bob" || who.Person != "bob" || !strings.HasPrefix(said.Page, "http://localhost:") {
		t.Errorf("bob's link at %s signs in %+v", said.Page, who)
	}
	wantOneRequestWithUndo(t, client.Client{URL: said.URL, Token: strings.TrimSpace(read(t, said.Token))}, said.Token)
	_ = d.Process.Signal(os.Interrupt)
	_ = d.Wait() // the exit code is checked below
	d.wantEnd(console.ExitOK)
}

// wantOneRequestWithUndo checks that the demo has left no warning, and one request whose guest can be kept.
func wantOneRequestWithUndo(t *testing.T, c client.Client, tokenFile string) {
	t.Helper()
	status, err := c.Status(t.Context())
	must(t, err)
	if all := status.Attention; len(all) != 1 || all[0].Kind != "advice" || !strings.Contains(all[0].Text, "another guest") {
		t.Errorf("got %+v, want only the advice about the call that meant another guest", all)
	}
	at := []string{"--url", c.URL, "--token-file", tokenFile}
	if bin := mustRun(t, append([]string{"bin", "--json"}, at...)...); strings.Count(bin, "\n") != 1 || !strings.Contains(bin, "old-shop") {
		t.Errorf("want only old-shop in the recycle bin:\n%s", bin)
	}
	mustRun(t, append([]string{"keep", "old-shop"}, at...)...)
	mustRun(t, append([]string{"audit", "verify"}, at...)...)
	mustRun(t, append([]string{"audit", "why", "old-shop"}, at...)...)
	mustRun(t, append([]string{"request", "scratch", "--reason", "a trial"}, at...)...)
}
