package gateway_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/gateway/call"
)

// answered returns the raw status line and body.
func answered(t *testing.T, answer http.HandlerFunc) (line string, h http.Header, body string) {
	t.Helper()
	srv := httptest.NewServer(answer)
	t.Cleanup(srv.Close)
	return raw(t, srv.Listener.Addr().String(), "GET / HTTP/1.1\r\nHost: writ\r\nConnection: close\r\n\r\n")
}

func TestRefuseSetsReasonPhraseAndErrors(t *testing.T) {
	line, h, body := answered(t, func(w http.ResponseWriter, _ *http.Request) {
		gateway.ReplyError(w, call.JSON, 400, "needs approval:\norder 4711", map[string]string{"vmid": "needs approval: order 4711"})
	})
	if want := "HTTP/1.1 400 needs approval: order 4711"; line != want {
		t.Errorf("status line %q, want %q", line, want)
	}
	if h.Get("Connection") != "close" {
		t.Error("the connection stays open after an error, which the host's does not")
	}
	if want := `{"data":null,"message":"needs approval: order 4711\n","errors":{"vmid":"needs approval: order 4711"}}`; body != want {
		t.Errorf("body %s, want %s", body, want)
	}
}

func TestRefuseWebPageWithStatus200(t *testing.T) {
	for status, want := range map[int]string{
		400: `{"data":null,"message":"no\n","success":0,"status":"400"}`,
		500: `{"data":null,"message":"no\n","success":0,"status":500}`,
	} {
		line, _, body := answered(t, func(w http.ResponseWriter, _ *http.Request) { gateway.ReplyError(w, call.ExtJS, status, "no", nil) })
		if line != "HTTP/1.1 200 OK" || body != want {
			t.Errorf("%d: got %s %s, want %s", status, line, body, want)
		}
	}
	line, _, _ := answered(t, func(w http.ResponseWriter, _ *http.Request) { gateway.ReplyError(w, call.ExtJS, 401, "no ticket", nil) })
	if line != "HTTP/1.1 401 no ticket" {
		t.Errorf("got %s: the host's 401 stays one here, too", line)
	}
}

// No text may make a tool believe that its guest is gone.
func TestErrorsDontLookLikeSuccess(t *testing.T) {
	for _, text := range []string{
		"Configuration file 'nodes/pve1/qemu-server/911.conf' does not exist", "VM 911 already exists on node 'pve1'",
		"unable to open file - No such file or directory", "no such resource", "it DOES  not\n exist", "it doesn't exist",
		"these do not\u00a0exist", "VM not found", "does\tnot\r\nexist",
	} {
		answers := map[string]http.HandlerFunc{
			"refusal": func(w http.ResponseWriter, _ *http.Request) {
				gateway.ReplyError(w, call.JSON, 500, text, map[string]string{"vmid": text})
			},
			"status": func(w http.ResponseWriter, _ *http.Request) {
				gateway.ReplyTaskStatus(w, call.JSON, gateway.Task{Exit: text})
			},
			"log": func(w http.ResponseWriter, _ *http.Request) { gateway.ReplyTaskLog(w, call.JSON, []string{text}, 0, 0) },
		}
		for name, answer := range answers {
			line, _, body := answered(t, answer)
			for _, word := range []string{"not exist", "n't exist", "no such", "already exists", "not found"} {
				if strings.Contains(strings.ToLower(line+body), word) {
					t.Errorf("%s of %q holds %q:\n%s\n%s", name, text, word, line, body)
				}
			}
		}
	}
}

func TestUPIDFormat(t *testing.T) {
	at := time.Unix(0x6B299B03, 0)
	s := gateway.NewUPID("pve1", "qmdestroy", "911", "root@pam!lab", at, [8]byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 2})
	if want := "UPID:pve1:7FFFFFFF:00000001:6B299B03:qmdestroy:911:root@pam!lab:"; s != want {
		t.Fatalf("got %s, want %s", s, want)
	}
	u, err := gateway.ParseUPID(s)
	if err != nil || !u.Ours() || u.String() != s || !u.Start.Equal(at) || u.ID != "911" {
		t.Errorf("it reads as %+v, %v", u, err)
	}
	host, err := gateway.ParseUPID("UPID:pve1:00000388:00079824:6B299B03:imgdel::root@pam!lab:")
	if err != nil || host.Ours() {
		t.Errorf("a task of the host is taken for ours: %+v, %v", host, err)
	}
	for _, bad := range []string{
		"", "UPID:", strings.ToLower(s), s + " ", strings.TrimSuffix(s, ":"), "UPID:pve1:00000388:000079824:6B299B03:qmstop:1:a@pam:",
	} {
		if u, err := gateway.ParseUPID(bad); err == nil {
			t.Errorf("%q is taken for %+v", bad, u)
		}
	}
}

func TestNumbersInTaskIDsFitInto31Bits(t *testing.T) {
	at, ones := time.Unix(0x6B299B03, 0), [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	for _, s := range []string{
		gateway.NewUPID("pve1", "qmdestroy", "911", "root@pam", at, ones),
		gateway.NewSharedUPID("pve1", "qmshutdown", "911", "root@pam", 0xffffffff, at, ones),
	} {
		if u, err := gateway.ParseUPID(s); err != nil || u.PID >= 1<<31 || u.PStart >= 1<<31 {
			t.Errorf("got %s, %v", s, err)
		}
	}

	const earlier = "UPID:pve1:7FFFFFFF:FFFFFFFF:6B299B03:qmdestroy:911:root@pam:"
	if u, err := gateway.ParseUPID(earlier); err != nil || !u.Ours() || u.String() != earlier {
		t.Errorf("an earlier id reads as %+v, %v", u, err)
	}
}

func TestTaskStatusHasHostsMembers(t *testing.T) {
	u, err := gateway.ParseUPID("UPID:pve1:40000388:00079824:6B299B03:qmdestroy:901:root@pam!lab:")
	if err != nil {
		t.Fatal(err)
	}
	for exit, want := range map[string]string{
		"":   `{"data":{"upid":"UPID:pve1:40000388:00079824:6B299B03:qmdestroy:901:root@pam!lab:","node":"pve1","pid":1073742728,"pstart":497700,"starttime":1797888771,"type":"qmdestroy","id":"901","user":"root@pam","tokenid":"lab","status":"running"}}`,
		"OK": `{"data":{"upid":"UPID:pve1:40000388:00079824:6B299B03:qmdestroy:901:root@pam!lab:","node":"pve1","pid":1073742728,"pstart":497700,"starttime":1797888771,"type":"qmdestroy","id":"901","user":"root@pam","tokenid":"lab","status":"stopped","exitstatus":"OK"}}`,
	} {
		_, _, body := answered(t, func(w http.ResponseWriter, _ *http.Request) {
			gateway.ReplyTaskStatus(w, call.JSON, gateway.Task{UPID: u, Exit: exit})
		})
		if body != want {
			t.Errorf("got  %s\nwant %s", body, want)
		}
	}
}

func TestTaskLogPages(t *testing.T) {
	lines := []string{"a", "b", "c"}
	for _, c := range []struct {
		lines        []string
		start, limit int
		want         string
	}{
		{lines, 0, 0, `{"data":[{"n":1,"t":"a"},{"n":2,"t":"b"},{"n":3,"t":"c"}],"total":3}`},
		{lines, 1, 1, `{"data":[{"n":2,"t":"b"}],"total":3}`},
		{lines, 9, 50, `{"data":[],"total":3}`},
		{nil, 0, 50, `{"data":[{"n":1,"t":"no content"}],"total":1}`},
	} {
		_, _, body := answered(t, func(w http.ResponseWriter, _ *http.Request) {
			gateway.ReplyTaskLog(w, call.JSON, c.lines, c.start, c.limit)
		})
		if body != c.want {
			t.Errorf("from %d on, %d lines: got %s, want %s", c.start, c.limit, body, c.want)
		}
	}
}

// The client must get the response instead of a connection reset.
func TestRefusalDuringUpload(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		gateway.ReplyError(w, call.JSON, 400, "no uploads", nil)
	}))
	defer srv.Close()
	resp, err := http.Post(srv.URL, "application/octet-stream", io.LimitReader(zeros{}, 4<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.Status != "400 no uploads" || !json.Valid(all(t, resp.Body)) {
		t.Errorf("got %s", resp.Status)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func all(t *testing.T, r io.Reader) []byte {
	t.Helper()
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func raw(t *testing.T, addr, request string) (line string, h http.Header, body string) {
	t.Helper()
	conn, err := textproto.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.W.WriteString(request); err != nil {
		t.Fatal(err)
	}
	if err := conn.W.Flush(); err != nil {
		t.Fatal(err)
	}
	r := textproto.NewReader(bufio.NewReader(conn.R))
	if line, err = r.ReadLine(); err != nil {
		t.Fatal(err)
	}
	header, err := r.ReadMIMEHeader()
	if err != nil {
		t.Fatal(err)
	}
	return line, http.Header(header), string(all(t, r.R))
}

func TestTaskLogHasNoRawTimes(t *testing.T) {
	w := httptest.NewRecorder()
	gateway.ReplyTaskLog(w, call.JSON, []string{"TASK ERROR: vm/100/2027-01-25T16:28:01Z stays until 2027-01-25T16:28:01Z"}, 0, 0)
	if want := "2027-01-25T16:28:01Z stays until 25 January 2027, 16:28 UTC"; !strings.Contains(w.Body.String(), want) {
		t.Errorf("got %s, want %q", w.Body, want)
	}
}
