//go:build slow || long

package service_test

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/porttest"
)

func TestCollectorsGetOperationsApprovalsAndAlarms(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		upTo := w.Collect()
		w.NameClient("ci")
		w.Start()
		w.Destroy("105")
		all := upTo("OpSucceeded")
		var types []string
		for _, e := range all {
			types = append(types, e.Type)
			if e.ID == "" || e.Time.IsZero() || e.Message == "" || e.Agent != w.Conf.Agent || e.Instance == "" ||
				!strings.Contains(e.Target, "105") || e.Class != "guest-destroy" || e.Nonce != all[0].Nonce {
				t.Errorf("got incomplete event %+v", e)
			}
			if id := e.GuestIdentity; e.GuestName != "web-3" || id.SMBIOSUUID == "" || id.VMGenID == "" {
				t.Errorf("%s: got the guest %q with %+v, want web-3 with its UUID and generation ID", e.Type, e.GuestName, id)
			}
		}
		if want := []string{
			"RequestMade", "RequestApproved", "OpStarted", "OpLaunching", "OpTaskRunning", "OpSucceeded",
		}; !slices.Equal(slices.DeleteFunc(types, func(s string) bool { return s == "RequestSubmitted" }), want) {
			t.Errorf("got %v, want %v", types, want)
		}
		started := all[slices.IndexFunc(all, func(e notice.Event) bool { return e.Type == "OpStarted" })]
		if !slices.Equal(started.Approvers, []string{"bob"}) || !strings.Contains(started.Reason, "from 127.0.0.1") ||
			started.Kind != notice.Operation || all[0].Kind != notice.Approval {
			t.Errorf("got %+v", started)
		}

		journal.Alarm(w.Service.Log().With("op_id", "4f1c"), "the host started a task", "stream", "op-00112233445566778899aabbccddeeff")
		all = upTo(notice.TypeAlarm)
		if e := all[len(all)-1]; e.Kind != notice.AlarmEvent ||
			!strings.HasPrefix(e.Message, "the host started a task; op_id=4f1c") || strings.Contains(e.Message, "8899aabb") {
			t.Errorf("got %+v", e)
		}

		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048", "cipassword=hunter2")
		all = upTo("ChangeAnswered")
		asked, answered := all[len(all)-2], all[len(all)-1]
		want := notice.Event{
			ID: asked.ID, Time: asked.Time, Kind: notice.ChangeEvent, Type: "ChangeCalled", Agent: w.Conf.Agent, Instance: w.Conf.Instance,
			Message: "PUT /nodes/pve1/qemu/911/config cipassword memory=2048 (was 512)", User: "terraform@pve!tf", Client: "ci", Node: "pve1",
			Change: asked.Change, Address: "127.0.0.1", Method: "PUT",
			Path: "/nodes/pve1/qemu/911/config", Params: []string{"cipassword", "memory"},
		}
		if !reflect.DeepEqual(asked, want) || asked.Change == "" {
			t.Errorf("got %+v, want %+v", asked, want)
		}
		if answered.Change != asked.Change || answered.Outcome != notice.Success || answered.ID == asked.ID {
			t.Errorf("got %+v", answered)
		}
		w.WantSound()
	})
}

func TestCollectorGetsEverythingInOrderAfterAnOutage(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Start()
		put := func() { w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048") }
		put()
		sitetest.Stop(t, w.Service)
		// This position was recorded before there was one feed for everything.
		err := os.WriteFile(filepath.Join(w.Conf.Serve.ProxmoxChanges, "sent-to-lake"),
			fmt.Appendln(nil, change.DayOf(time.Now().Add(-time.Hour))), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		upTo := w.Collect()
		w.Start()
		first := upTo("ChangeAnswered")
		if len(first) != 2 || first[0].Type != "ChangeCalled" {
			t.Errorf("got %+v, want the change since the position on record", first)
		}

		w.Away.Store(true)
		for range 5 {
			put()
			journal.Alarm(w.Service.Log(), "a test")
		}
		w.Destroy("105")
		sitetest.Stop(t, w.Service)
		w.Away.Store(false)
		w.Start()
		var got, want []string
		for range 5 {
			want = append(want, "ChangeCalled", notice.TypeAlarm)
		}
		for _, e := range upTo("OpSucceeded") {
			if (e.Type == "ChangeCalled" && e.ID != first[0].ID) || e.Type == notice.TypeAlarm || e.Type == "OpSucceeded" {
				got = append(got, e.Type)
			}
		}
		if want = append(want, "OpSucceeded"); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// rsyslog runs Debian's with the manual's example.
type rsyslog struct {
	t         *testing.T
	conf, out string
	port      string
	cmd       *exec.Cmd
}

func newRsyslog(t *testing.T) *rsyslog {
	t.Helper()
	dir := t.TempDir()
	example, err := os.ReadFile("../../../../docs/examples/rsyslog.conf")
	if err != nil {
		t.Fatal(err)
	}
	cert := httptest.NewTLSServer(nil)
	defer cert.Close()
	public := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate().Raw}))
	_, port, _ := net.SplitHostPort(porttest.Free(t))
	r := &rsyslog{t: t, conf: filepath.Join(dir, "conf"), out: filepath.Join(dir, "writ.json"), port: port}
	key, err := x509.MarshalPKCS8PrivateKey(cert.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	local := strings.NewReplacer("/etc/rsyslog.d", dir, "/var/log", dir, `port="6514"`, `address="127.0.0.1" port="`+r.port+`"`)
	for name, data := range map[string]string{
		"ca.pem": public, "cert.pem": public,
		"key.pem": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})), "conf": local.Replace(string(example)),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(r.kill)
	return r
}

// freePort returns a port on which nothing listens.
func (r *rsyslog) start() {
	r.t.Helper()
	r.cmd = exec.Command("/usr/sbin/rsyslogd", "-n", "-f", r.conf, "-i", r.conf+".pid")
	r.cmd.Stderr = r.t.Output()
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rsyslog) kill() {
	if r.cmd != nil {
		_ = r.cmd.Process.Kill()
		_ = r.cmd.Wait()
		r.cmd = nil
	}
}

// upTo waits for the nth event of a type, and returns all up to there without repetitions.
func (r *rsyslog) upTo(typ string, n int) (all []notice.Event) {
	r.t.Helper()
	for {
		all = nil
		text, _ := os.ReadFile(r.out)
		seen, found := make(map[string]bool), 0
		for line := range strings.Lines(string(text)) {
			var e notice.Event
			if !strings.HasSuffix(line, "\n") {
				break
			}
			if err := json.Unmarshal([]byte(line), &e); err != nil {
				r.t.Fatalf("%s: %v", line, err)
			}
			if seen[e.ID] {
				continue
			}
			seen[e.ID], all = true, append(all, e)
			if e.Type == typ {
				found++
			}
			if found == n {
				return all
			}
		}
		if err := (clock.System{}).Wait(r.t.Context(), 50*time.Millisecond); err != nil {
			r.t.Fatal(err)
		}
	}
}

// rsyslog is killed after an event, and away during the next.
func TestWithRsyslog(t *testing.T) {
	t.Parallel()
	w, r := servicetest.NewSite(t), newRsyslog(t)
	upTo := w.Collect()
	w.Conf.Notify = append(w.Conf.Notify, config.Notify{
		Name: "siem", Type: "syslog", URLFile: writtest.File(t, "siem",
			"tls://127.0.0.1:"+r.port), CAFile: filepath.Join(filepath.Dir(r.conf), "ca.pem"),
	})
	r.start()
	w.Start()
	w.Destroy("105")
	want := upTo("OpSucceeded")
	r.upTo("OpSucceeded", 1)
	r.kill()
	w.Destroy("911")
	want = append(want, upTo("OpSucceeded")...)
	r.start()
	got := r.upTo("OpSucceeded", 2)
	same := func(a, b notice.Event) bool { return a.ID == b.ID && a.Message == b.Message && a.Reason == b.Reason }
	if !slices.EqualFunc(got, want, same) {
		t.Errorf("rsyslog got\n%+v\nhttp-json got\n%+v", got, want)
	}
	w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048") // fails, as the guest is gone
	r.upTo("ChangeAnswered", 1)
}

// Here rsyslog demands a client certificate like syslog-ng, and reads only lines like Wazuh.
func TestWithRsyslogByLinesAndCertificate(t *testing.T) {
	t.Parallel()
	r := newRsyslog(t)
	cert, key := writtest.Certificate(t)
	text, err := os.ReadFile(r.conf)
	if err != nil {
		t.Fatal(err)
	}
	ca := filepath.Join(filepath.Dir(r.conf), "ca.pem")
	strict := strings.NewReplacer(`"anon"`, `"x509/certvalid"`, `ruleset="writ"`,
		`ruleset="writ" supportOctetCountedFraming="off"`, ca, cert).Replace(string(text))
	if err := os.WriteFile(r.conf, []byte(strict), 0o600); err != nil {
		t.Fatal(err)
	}
	r.start()
	test := func(cert, key string) error {
		all, err := (&config.Config{Notify: []config.Notify{{
			Name: "siem", Type: "syslog", Framing: "lines", URLFile: writtest.File(t,
				"siem", "tls://127.0.0.1:"+r.port), CAFile: ca, CertFile: cert, KeyFile: key,
		}}}).Collectors()
		if err != nil {
			t.Fatal(err)
		}
		return all[0].Test(t.Context(), clock.System{}, "lab", "a")
	}
	for err = test(cert, key); errors.Is(err, syscall.ECONNREFUSED); err = test(cert, key) { // until rsyslog listens
		_ = clock.System{}.Wait(t.Context(), 50*time.Millisecond)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.upTo("Test", 1)
	if err := test("", ""); err == nil || !strings.Contains(err.Error(), "cert_file") {
		t.Errorf("without a certificate: got %v", err)
	}
}
