package pvesim_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

const adminToken = "PVEAPIToken=" + admin + "=" + labSecret

// insecure sends a request without checking the certificate.
func insecure() *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
}

func sendAs(t *testing.T, method, address, kind string, body io.Reader, header ...string) (status, text string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, address, body)
	must(t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if kind != "" {
		r.Header.Set("Content-Type", kind)
	}
	resp, err := insecure().Do(r)
	must(t, err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.Status, string(got)
}

// A ticket may be in the cookie, escaped or not, or in place of a token. It takes precedence over a token.
func TestWhereATicketMayStand(t *testing.T) {
	sim, sv := serve(t, pvesim.Listen{})
	sim.AddUser("tf@pve", "terraform")
	_, text := sendAs(t, "POST", sv.URL+"/api2/json/access/ticket",
		"application/x-www-form-urlencoded", strings.NewReader("username=tf@pve&password=terraform"))
	var login struct {
		Data struct{ Ticket, CSRFPreventionToken string }
	}
	must(t, json.Unmarshal([]byte(text), &login))
	ticket := login.Data.Ticket
	for name, c := range map[string]struct {
		method string
		header []string
		want   string
	}{
		"as it is":       {"GET", []string{"Cookie", "PVEAuthCookie=" + ticket}, "200 OK"},
		"escaped":        {"GET", []string{"Cookie", "x=y; PVEAuthCookie=" + url.QueryEscape(ticket)}, "200 OK"},
		"as a token":     {"GET", []string{"Authorization", "PVEAuthCookie=" + ticket}, "200 OK"},
		"before a token": {"GET", []string{"Cookie", "PVEAuthCookie=bad", "Authorization", adminToken}, "401 Authentication failed!"},
		"a write alone":  {"POST", []string{"Cookie", "PVEAuthCookie=" + ticket}, "401 Permission denied - invalid csrf token"},
		"and with its mate": {
			"POST",
			[]string{"Cookie", "PVEAuthCookie=" + ticket, "CSRFPreventionToken", login.Data.CSRFPreventionToken},
			"501 Method 'POST /version' not implemented",
		},
	} {
		if status, _ := sendAs(t, c.method, sv.URL+"/api2/json/version", "", nil, c.header...); status != c.want {
			t.Errorf("%s: %s, want %s", name, status, c.want)
		}
	}
}

func TestUpload(t *testing.T) {
	sim, sv := serve(t, pvesim.Listen{})
	// More than the limit for other bodies.
	file := bytes.Repeat([]byte("x"), 3_000_000)
	form := func(fileFirst bool) (string, io.Reader) {
		var b bytes.Buffer
		w := multipart.NewWriter(&b)
		if !fileFirst {
			_ = w.WriteField("content", "iso")
		}
		part, err := w.CreateFormFile("filename", "test.iso")
		must(t, err)
		_, _ = part.Write(file)
		if fileFirst {
			_ = w.WriteField("content", "iso")
		}
		_ = w.Close()
		return w.FormDataContentType(), &b
	}
	address := sv.URL + "/api2/json/nodes/pve1/storage/local/upload"
	kind, body := form(false)
	if status, text := sendAs(t, "POST", address, kind, body, "Authorization", adminToken); status != "200 OK" ||
		!strings.Contains(text, ":imgcopy::"+admin+":") {
		t.Fatalf("%s %s", status, text)
	}
	found := false
	for _, v := range sim.Volumes() {
		found = found || (v.VolID == "local:iso/test.iso" && v.Size == int64(len(file)))
	}
	if !found {
		t.Errorf("the file is not there: %+v", sim.Volumes())
	}
	kind, body = form(true)
	if status, _ := sendAs(t, "POST", address, kind, body, "Authorization", adminToken); status == "200 OK" {
		t.Error("a field behind the file counts")
	}
}

func TestUploadIsStoredUnderHostsName(t *testing.T) {
	for _, c := range []struct{ query, sent, stored string }{
		{"", `filename="büro.iso"`, "b_ro.iso"},
		{"", "filename=\"b\xfcro.iso\"", "b_ro.iso"},
		{"", `filename="C:\isos\used.iso"`, "used.iso"},
		{"", `filename="used.iso"; filename*=UTF-8''free.iso`, "used.iso"},
		{"&filename=used.iso", `filename="free.iso"`, "used.iso"},
		{"&filename=used.iso", `filename*=UTF-8''free.iso`, ""},
	} {
		sim, sv := serve(t, pvesim.Listen{Plain: true})
		form := "--b\r\nContent-Disposition: form-data; name=\"filename\"; " + c.sent + "\r\n\r\nimage\r\n--b--\r\n"
		address := sv.URL + "/api2/json/nodes/pve1/storage/local/upload?content=iso" + c.query
		sendAs(t, "POST", address, "multipart/form-data; boundary=b", strings.NewReader(form), "Authorization", adminToken)

		stored := ""
		for _, v := range sim.Volumes() {
			if name, isImage := strings.CutPrefix(v.VolID, "local:iso/"); isImage {
				stored = name
			}
		}
		if stored != c.stored {
			t.Errorf("%+v: got %q", c, stored)
		}
	}
}

// pvedaemon's answers have both headers, and the connection stays open.
func TestConnectionOfWhatTheDaemonAnswers(t *testing.T) {
	_, sv := serve(t, pvesim.Listen{Plain: true})
	conn, err := net.Dial("tcp", strings.TrimPrefix(sv.URL, "http://"))
	must(t, err)
	defer conn.Close()
	r := bufio.NewReader(conn)
	for range 2 {
		_, _ = io.WriteString(conn, "GET /api2/json/nodes/pve1/qemu HTTP/1.1\r\nHost: x\r\nAuthorization: "+adminToken+"\r\n\r\n")
		resp, err := http.ReadResponse(r, nil)
		must(t, err)
		if !resp.Close || resp.StatusCode != http.StatusOK {
			t.Errorf("%s, and the client is not told to leave", resp.Status)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
	}
}

// The host never sends 100 Continue and limits the size of headers. It closes waiting connections after 5 s.
func TestClientsThatAreLeftWithoutAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
		must(t, err)
		defer sim.Close()
		if _, err := sim.AddToken(admin, pvesim.Token{Secret: labSecret}); err != nil {
			t.Fatal(err)
		}
		sv, err := sim.Start(pvesim.Listen{Addr: "pve1:8006", Plain: true, Within: true})
		must(t, err)
		defer sv.Close()
		conn, err := sv.Dial(t.Context(), "tcp", "pve1:8006")
		must(t, err)
		_, _ = io.WriteString(conn, "GET /api2/json/version HTTP/1.1\r\nHost: x\r\n"+strings.Repeat("X: a\r\n", 70)+"\r\n")
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Errorf("with 71 lines of header: got %q", got)
		}
		conn.Close()
		for pause, answered := range map[time.Duration]bool{4 * time.Second: true, 6 * time.Second: false} {
			conn, err := sv.Dial(t.Context(), "tcp", "pve1:8006")
			must(t, err)
			_, _ = io.WriteString(conn,
				"POST /api2/json/version HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: "+adminToken+
					"\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n")
			var sending sync.WaitGroup
			sending.Go(func() {
				time.Sleep(pause)
				_, _ = io.WriteString(conn, "a=b")
			})
			got, _ := io.ReadAll(conn)
			sending.Wait()
			if bytes.Contains(got, []byte("100 Continue")) || bytes.HasPrefix(got, []byte("HTTP/1.1 501 ")) != answered {
				t.Errorf("a pause of %s: got %q", pause, got)
			}
			conn.Close()
		}
	})
}
