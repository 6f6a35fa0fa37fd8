//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/change"
)

var anyVirtIO = regexp.MustCompile(`virtio=[^,]*`)

// passed are the outcomes of calls that the host got.
var passed = []change.Outcome{change.Running, change.Started, change.Done, change.Failed, change.Unknown}

// passedChanges returns the calls that passed, oldest first, as "user!token client: METHOD path name=new (was old) ...: status".
func passedChanges(w *servicetest.World) (all []string) {
	w.T.Helper()
	page, err := w.Service.Changes.List(w.T.Context(), change.Query{Outcomes: passed, Limit: 1000})
	if err != nil || page.Next != 0 {
		w.T.Fatal(err)
	}
	for _, c := range slices.Backward(page.Changes) {
		all = append(all, fmt.Sprintf("%s!%s %s: %s: %d",
			c.User, c.Token, c.Client, anyVirtIO.ReplaceAllString(c.Call.String(), "virtio=*"), c.Status))
	}
	return all
}

func TestGatewayRecordsChanges(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.NameClient("ci")
		w.Calls.Arrives = func() {
			page, err := changefiles.At(w.Conf.Serve.ProxmoxChanges).List(t.Context(), change.Query{Limit: 1})
			if err != nil || len(page.Changes) == 0 || page.Changes[0].Outcome != change.Unknown {
				t.Errorf("the host gets a call, and the record has %+v, %v", page, err)
			}
		}
		w.Start()
		const at = "/nodes/pve1/qemu/911/config"
		w.Call(w.Gateway, "PUT", at, "memory=2048", "cipassword=hunter2", "description=root:hunter2")
		alice := pageOf(w, "alice")
		alice.call("PUT", at, "memory=4096&delete=net0,cipassword")
		alice.call("POST", "/nodes/pve1/qemu/911/snapshot", "snapname=-")
		w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105") // becomes an op
		w.Call(w.Gateway, "GET", at)
		var token struct{ Value string }
		if err := json.Unmarshal(w.Call(w.Gateway, "POST", "/access/users/terraform@pve/token/next").Data,
			&token); err != nil || token.Value == "" {
			t.Fatalf("a new token: got %+v, %v", token, err)
		}
		r, err := http.NewRequestWithContext(t.Context(), "PUT", w.Gateway+"/api2/json"+at+"?memory=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=guessed")
		if resp, err := writtest.Client.Do(r); err != nil || resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("a wrong secret: got %+v, %v", resp, err)
		}
		const file = "--b\r\nContent-Disposition: form-data; name=\"filename\"; filename=\"boot.iso\"\r\n\r\nx\r\n--b--\r\n"
		r, err = http.NewRequestWithContext(t.Context(), "POST",
			w.Gateway+"/api2/json/nodes/pve1/storage/local/upload?content=iso", strings.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = http.Header{"Authorization": {"PVEAPIToken=terraform@pve!tf=secret"}, "Content-Type": {"multipart/form-data; boundary=b"}}
		if resp, err := writtest.Client.Do(r); err != nil {
			t.Errorf("an upload: got %+v, %v", resp, err)
		}
		want := []string{
			"terraform@pve!tf ci: PUT " + at + " cipassword description memory=2048 (was 512): 200",
			"alice@pve! : PUT " + at + " delete=net0,cipassword memory=4096 (was 2048) net0 (was virtio=*,bridge=vmbr0): 200",
			"alice@pve! : POST /nodes/pve1/qemu/911/snapshot snapname=-: 400",
			"terraform@pve!tf ci: POST /access/users/terraform@pve/token/next: 200",
			"terraform@pve!tf ci: POST /nodes/pve1/storage/local/upload content filename=boot.iso: 200",
		}
		if got := passedChanges(w); !slices.Equal(got, want) {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		files, err := filepath.Glob(filepath.Join(w.Conf.Serve.ProxmoxChanges, "*"))
		if err != nil || len(files) == 0 {
			t.Fatal(files, err)
		}
		secrets := regexp.MustCompile("hunter2|horse|" + token.Value)
		for _, file := range files {
			if text, err := os.ReadFile(file); err != nil || secrets.Match(text) {
				t.Errorf("%s holds a secret, or can't be read: %v\n%s", file, err, text)
			}
		}
	})
}

// A read stays fast because it costs one request to the host, and no write to a disk. BenchmarkGatewayRead measures the time.
func TestReadsCostOneRequestAndNoRecord(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		const reads, background = 100, 50 // the service also reads for itself
		w.Calls.Take()
		for range reads {
			if a := w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config"); a.Status != "200 OK" {
				t.Fatalf("got %+v", a)
			}
		}
		if all := w.Calls.Take(); len(all) < reads || len(all) > reads+background {
			t.Errorf("%d reads caused %d requests to the host:\n%s", reads, len(all), strings.Join(all, "\n"))
		}
		if got := passedChanges(w); len(got) > 0 {
			t.Errorf("reads are recorded: %q", got)
		}
	})
}

// The folder for the record is a file.
func TestChangesThatCannotBeRecorded(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Serve.ProxmoxChanges = writtest.File(t, "changes", "")
		w.Start()
		const path = "/nodes/pve1/qemu/911/config"
		if a := w.Call(w.Gateway, "PUT", path, "memory=2048"); a.Status != "200 OK" {
			t.Errorf("by default: got %+v", a)
		}
		w.Conf.Serve.ProxmoxChangesRequired = true
		restartService(w)
		if a := w.Call(w.Gateway, "PUT", path, "memory=4096"); !strings.HasPrefix(a.Status, "500 writ can't record this change") ||
			configValue(w, 911, "memory") != "2048" {
			t.Errorf("if the record is required: got %+v", a)
		}
		if a := w.Call(w.Gateway, "GET", path); a.Status != "200 OK" {
			t.Errorf("a read: got %+v", a)
		}
	})
}

func TestChangesAreKeptAsLongAsConfigured(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Serve.ProxmoxChangesKeep = config.Duration(48 * time.Hour)
		if err := os.Mkdir(w.Conf.Serve.ProxmoxChanges, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, day := range []string{"2020-01-01", "2020-01-02", "2020-01-03"} {
			if err := os.WriteFile(filepath.Join(w.Conf.Serve.ProxmoxChanges, day+".jsonl"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		w.Start()
		passedChanges(w) // once it has begun to record
		files, err := filepath.Glob(filepath.Join(w.Conf.Serve.ProxmoxChanges, "*.jsonl"))
		if err != nil || len(files) != 3 || filepath.Base(files[0]) != "2020-01-02.jsonl" {
			t.Errorf("got %q, %v, want today's and two older ones", files, err)
		}
	})
}

// The host gets each write that passes, and most fail there: it is the record that matters.
func TestEveryWriteThatPassesIsRecorded(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		text, err := os.ReadFile("../../../../adapters/gateway/call/testdata/writes.txt")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			if f[0] == "#" || signsIn.MatchString(f[2]) || strings.HasSuffix(f[2], "/upload") { // which needs a body
				continue
			}
			path := inPath.ReplaceAllString(strings.NewReplacer("{node}", "pve1", "{vmid}", "911", "{storage}", "local").Replace(f[2]), "x")
			sitetest.AskGateway(t, f[1], w.Gateway+"/api2/json"+path, "terraform@pve!tf=secret")
		}
		wantEveryChange(w)
	})
}

var (
	inPath  = regexp.MustCompile(`\{[^}]+\}`)
	signsIn = regexp.MustCompile(`^/access/(?:ticket|vncticket|openid/.*)$`)
)

// wantEveryChange compares the record with what the host got from terraform.
func wantEveryChange(w *servicetest.World) {
	w.T.Helper()
	page, err := w.Service.Changes.List(w.T.Context(), change.Query{Person: "terraform", Outcomes: passed, Limit: 1000})
	if err != nil {
		w.T.Fatal(err)
	}
	var got []string
	for _, c := range slices.Backward(page.Changes) {
		got = append(got, c.Method+" "+c.Path)
	}
	w.Calls.Mu.Lock()
	defer w.Calls.Mu.Unlock()
	if !slices.Equal(got, w.Calls.Changes) || len(got) == 0 {
		w.T.Errorf("recorded\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(w.Calls.Changes, "\n"))
	}
}

func TestChangeWithErrorIsNotRecordedAsFailedIfItHappened(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		const at = "/nodes/pve1/qemu/911/config"
		for i, c := range []struct {
			status  int
			written bool
			want    change.Outcome
		}{
			{400, true, change.Unknown},
			{500, true, change.Unknown},
			{597, false, change.Unknown},
			{400, false, change.Failed},
			{500, false, change.Failed},
		} {
			injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "PUT", Path: at, Status: c.status, After: c.written})
			w.Call(w.Gateway, "PUT", at, fmt.Sprint("cores=", i+2))
			page, err := w.Service.Changes.List(t.Context(), change.Query{Limit: 1})
			if err != nil || len(page.Changes) != 1 || page.Changes[0].Outcome != c.want {
				t.Errorf("%+v: got %+v, %v", c, page.Changes, err)
			}
		}
	})
}
