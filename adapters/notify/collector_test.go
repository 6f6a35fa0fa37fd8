package notify_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/domain/notice"
)

func happened(id string) notice.Event {
	return notice.Event{
		ID: id, Time: time.Date(2026, 12, 22, 9, 30, 0, 123456789, time.UTC),
		Kind: notice.Operation, Type: "OpFailed", Outcome: notice.Failure,
		Message: "the host refused", Agent: "lab", Reason: "täglich 𝄞", Approvers: []string{"alice", "bob"},
		GuestName: "web-1", GuestIdentity: notice.GuestIdentity{UID: "7f3a"},
	}
}

// guestMembers is the guest of happened in every format.
const guestMembers = `"guest_name":"web-1","guest_identity":{"uid":"7f3a"}`

func wantGuest(t *testing.T, sent string) {
	t.Helper()
	if !strings.Contains(sent, guestMembers) {
		t.Errorf("%s lacks %s", sent, guestMembers)
	}
}

// eventTime is the form of all times, so that collectors can sort them as text and parse them with one format.
const eventTime = `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z`

// A syslogServer reads messages according to RFC 5424 and 6587.
type syslogServer struct {
	address string
	got     chan notice.Event
	conns   chan net.Conn
}

var syslogForm = regexp.MustCompile(`^<(\d{1,3})>1 (\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{1,6}Z) [!-~]{1,255} writ - ([a-z]{1,32}) - (\{"id":"\d+","time":"` +
	eventTime +
	`",[ -~]*\})$`)

func newSyslogServer(t *testing.T, config *tls.Config) *syslogServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	s := &syslogServer{address: l.Addr().String(), got: make(chan notice.Event, 100), conns: make(chan net.Conn, 10)}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if config != nil {
				c = tls.Server(c, config)
			}
			s.conns <- c
			go s.read(t, c)
		}
	}()
	return s
}

func (s *syslogServer) read(t *testing.T, c net.Conn) {
	in := bufio.NewReader(c)
	for {
		length, err := in.ReadString(' ')
		if err != nil {
			return
		}
		n, err := strconv.Atoi(strings.TrimSuffix(length, " "))
		if err != nil || n > 8192 || strings.HasPrefix(length, "0") {
			t.Errorf("got length %q", length)
			return
		}
		message := make([]byte, n)
		if _, err := io.ReadFull(in, message); err != nil {
			return
		}
		m := syslogForm.FindSubmatch(message)
		if m == nil {
			t.Errorf("got %s", message)
			return
		}
		var e notice.Event
		if err := json.Unmarshal(m[4], &e, json.RejectUnknownMembers(true)); err != nil {
			t.Errorf("%s: %v", m[4], err)
		}
		want := map[notice.EventKind]string{notice.AlarmEvent: "106", notice.Operation: "108", notice.Approval: "109"}[e.Kind]
		if string(m[3]) != string(e.Kind) || string(m[1]) != want {
			t.Errorf("got %s, want priority %s", message, want)
		}
		s.got <- e
	}
}

func TestSyslog(t *testing.T) {
	cert := httptest.NewTLSServer(nil)
	defer cert.Close()
	cas := x509.NewCertPool()
	cas.AddCert(cert.Certificate())
	for scheme, config := range map[string]*tls.Config{"tcp": nil, "tls": cert.TLS} {
		server := newSyslogServer(t, config)
		target := must[notice.EventTarget](t)(notify.Syslog(scheme+"://"+server.address+"\n", "", notify.TLS{CAs: cas}))
		long := happened("2")
		long.Kind, long.Outcome, long.Message, long.Reason = notice.Approval, "", strings.Repeat("ü𝄞\x01", 3000)+
			"the end", strings.Repeat("ü", 1000)
		alarm := notice.Event{ID: "3", Time: time.Now(), Kind: notice.AlarmEvent, Message: "launching is stopped"}
		if err := target.Send(t.Context(), []notice.Event{happened("1"), long, alarm}); err != nil {
			t.Fatalf("%s: %v", scheme, err)
		}
		if e := <-server.got; e.ID != "1" || e.Reason != "täglich 𝄞" || len(e.Approvers) != 2 || !e.Time.Equal(happened("1").Time) {
			t.Errorf("%s: got %+v", scheme, e)
		}
		if e := <-server.got; e.ID != "2" || !strings.HasSuffix(e.Message, "the end") {
			t.Errorf("%s: got %+v", scheme, e)
		}
		if e := <-server.got; e.ID != "3" {
			t.Errorf("%s: got %+v", scheme, e)
		}
	}
	server := newSyslogServer(t, cert.TLS)
	if unsure := must[notice.EventTarget](t)(notify.Syslog("tcp://"+server.address, "", notify.TLS{})).Unsure(); unsure != 10*time.Minute {
		t.Errorf("after a lost connection, the events of %s are repeated; docs/operations.md says ten minutes", unsure)
	}
	if err := must[notice.EventTarget](t)(notify.Syslog("tls://"+server.address, "", notify.TLS{})).Send(t.Context(), nil); err == nil {
		t.Error("an unknown certificate was trusted")
	}
}

// The error makes the feed repeat what the connection may have lost.
func TestSyslogReportsALostConnectionOnce(t *testing.T) {
	server := newSyslogServer(t, nil)
	target := must[notice.EventTarget](t)(notify.Syslog("tcp://"+server.address, "", notify.TLS{}))
	if err := target.Send(t.Context(), []notice.Event{happened("1")}); err != nil {
		t.Fatal(err)
	}
	<-server.got
	_ = (<-server.conns).Close()
	for target.Send(t.Context(), nil) == nil { // until the kernel has heard of it
	}
	if err := target.Send(t.Context(), []notice.Event{happened("1"), happened("2")}); err != nil {
		t.Errorf("on a new connection: %v", err)
	}
	for _, id := range []string{"1", "2"} {
		if e := <-server.got; e.ID != id {
			t.Errorf("got %+v, want event %s", e, id)
		}
	}
}

// A feed is canceled when the service stops or another instance takes over.
func TestSyslogCanceled(t *testing.T) {
	server := newSyslogServer(t, nil)
	target := must[notice.EventTarget](t)(notify.Syslog("tcp://"+server.address, "", notify.TLS{}))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for range 50 {
		if err := target.Send(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		for target.Send(canceled, nil) == nil { // until the cancellation interrupts a write
		}
		_ = (<-server.conns).Close()
	}
}

func TestHTTPJSON(t *testing.T) {
	address, got := listen(t, http.StatusOK)
	target := must[notice.EventTarget](t)(notify.HTTPJSON(address+"/in", http.Header{"Dd-Api-Key": {"SECRET"}}, notify.TLS{}))
	if err := target.Send(t.Context(), nil); err != nil {
		t.Error(err)
	}
	whole := happened("2")
	whole.Time = whole.Time.Truncate(time.Second).In(time.FixedZone("CET", 3600))
	if err := target.Send(t.Context(), []notice.Event{happened("1"), whole}); err != nil {
		t.Fatal(err)
	}
	r := got() // the empty batch was not sent
	wantGuest(t, r.body)
	var events []map[string]any
	if err := json.Unmarshal([]byte(r.body), &events); err != nil || len(events) != 2 || events[1]["id"] != "2" ||
		events[0]["kind"] != "operation" {
		t.Errorf("got %s, %v", r.body, err)
	}
	if n := len(regexp.MustCompile(`"time":"`+eventTime+`"`).FindAllString(r.body, -1)); n != 2 {
		t.Errorf("%d of 2 events have a time in the usual form: %s", n, r.body)
	}
	if r.path != "/in" || r.header.Get("DD-API-KEY") != "SECRET" || r.header.Get("Content-Type") != "application/json" {
		t.Errorf("got %s with %v", r.path, r.header)
	}
}

// Wazuh and Fluent Bit end a message at each line feed.
func TestSyslogByLines(t *testing.T) {
	l := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	broken := happened("1")
	broken.Message = "first\r\n<13>1 second\u2028third"
	target := must[notice.EventTarget](t)(notify.Syslog("tcp://"+l.Addr().String(), notify.Lines, notify.TLS{}))
	if err := target.Send(t.Context(), []notice.Event{broken, happened("2")}); err != nil {
		t.Fatal(err)
	}
	c := must[net.Conn](t)(l.Accept())
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	lines := bufio.NewScanner(c)
	for _, want := range []notice.Event{broken, happened("2")} {
		lines.Scan()
		wantGuest(t, lines.Text())
		var e notice.Event
		if m := syslogForm.FindSubmatch(lines.Bytes()); m == nil || json.Unmarshal(m[4], &e) != nil || e.Message != want.Message {
			t.Errorf("got the line %q, want event %s", lines.Text(), want.ID)
		}
	}
}

// The format is that of "Format events for HTTP Event Collector" in Splunk's manual.
func TestSplunkGetsEnvelopes(t *testing.T) {
	address, got := listen(t, http.StatusOK)
	for given, path := range map[string]string{
		"": "/services/collector/event", "/": "/services/collector/event", "/hec/services/collector": "/hec/services/collector",
	} {
		target := must[notice.EventTarget](t)(notify.Splunk(address+given, "TOKEN", notify.TLS{}))
		early := happened("2")
		early.Time = early.Time.Truncate(time.Second).Add(5 * time.Millisecond)
		if err := errors.Join(target.Send(t.Context(), nil), target.Send(t.Context(), []notice.Event{happened("1"), early})); err != nil {
			t.Fatal(err)
		}
		r := got() // Splunk refuses an empty batch
		wantGuest(t, r.body)
		if r.path != path || r.header.Get("Authorization") != "Splunk TOKEN" {
			t.Errorf("got %s with %v", r.path, r.header)
		}
		batch := jsontext.NewDecoder(strings.NewReader(r.body))
		for i, at := range []string{"1797931800.123", "1797931800.005"} {
			var envelope struct {
				Time   jsontext.Value `json:"time"`
				Host   string         `json:"host"`
				Source string         `json:"source"`
				Event  notice.Event   `json:"event"`
			}
			err := json.UnmarshalDecode(batch, &envelope, json.RejectUnknownMembers(true))
			if err != nil || string(envelope.Time) != at || envelope.Host == "" || envelope.Source != "writ" ||
				envelope.Event.ID != strconv.Itoa(i+1) {
				t.Errorf("got %s, %v; want event %d at %s", r.body, err, i+1, at)
			}
		}
	}
}

func TestClientCertificateNeedsEncryption(t *testing.T) {
	secure := notify.TLS{Certificate: func() (tls.Certificate, error) { return tls.Certificate{}, nil }}
	_, bySyslog := notify.Syslog("tcp://127.0.0.1:514", "", secure)
	_, byHTTP := notify.HTTPJSON("http://127.0.0.1:9880", nil, secure)
	if bySyslog == nil || byHTTP == nil {
		t.Errorf("got %v and %v, want two errors", bySyslog, byHTTP)
	}
}
