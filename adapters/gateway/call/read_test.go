package call_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// request builds a request as net/http passes it to a handler.
func request(method, address, contentType string, body []byte) *http.Request {
	r := httptest.NewRequest("POST", "/", strings.NewReader(string(body)))
	r.Method, r.RequestURI = method, address
	if contentType != "" {
		r.Header.Set("Content-Type", contentType)
	}
	return r
}

// recorded are what Proxmox VE's own code made of requests (pve-http-server 6.0.5).
func recorded[T any](t testing.TB, file string) []T {
	t.Helper()
	f, err := os.Open("../../pvesim/testdata/reading/" + file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all []T
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var one T
		if err := json.Unmarshal(lines.Bytes(), &one); err != nil {
			t.Fatal(err)
		}
		all = append(all, one)
	}
	return all
}

type recordedParams struct {
	Method, Query, Type, Body string
	Params                    map[string]any
	Refused                   int
}

// bytes are those that a recorded body stands for.
func (r recordedParams) bytes() []byte {
	var b []byte
	for _, c := range r.Body {
		b = append(b, byte(c))
	}
	return b
}

// doubtful reports whether other parsers could read a value differently than the host does.
func (r recordedParams) doubtful() bool {
	if strings.Contains("&"+r.Query+r.Body+"&", "&a&") {
		return true
	}
	if _, nameless := r.Params[""]; nameless || r.Query == "0" || r.Body == "0" || strings.Count(r.Body, `"a"`) > 1 {
		return true
	}
	for _, v := range r.Params {
		text, isText := v.(string)
		_, isObject := v.(map[string]any)
		if v == nil || isObject || (isText && (text == "Inf" || strings.ContainsAny(text, "\x00\x7f\uFFFD"))) {
			return true
		}
	}
	return false
}

func TestParametersAreReadAsTheHostReadsThem(t *testing.T) {
	for _, rec := range recorded[recordedParams](t, "parameters.jsonl") {
		t.Run(fmt.Sprintf("%s?%s %s %s", rec.Method, rec.Query, rec.Type, rec.Body), func(t *testing.T) {
			r := request(rec.Method, "/api2/json/x?"+rec.Query, rec.Type, rec.bytes())
			got, err := call.Read(r, rec.bytes())
			if refuse := rec.Refused != 0 || rec.doubtful(); refuse != (err != nil) {
				t.Fatalf("got %q and error %v, want an error: %v", got.Params, err, refuse)
			} else if refuse {
				return
			}
			want := call.Params{}
			for name, v := range rec.Params {
				want[name] = []string{}
				if list, ok := v.([]any); ok {
					for _, v := range list {
						want[name] = append(want[name], fmt.Sprint(v))
					}
				} else {
					want[name] = []string{fmt.Sprint(v)}
				}
			}
			if !reflect.DeepEqual(got.Params, want) {
				t.Errorf("got %q, want %q", got.Params, want)
			}
		})
	}
}

func TestAddressesAreReadAsTheHostReadsThem(t *testing.T) {
	refused := 0
	for _, rec := range recorded[struct {
		Address, Format string
		Parts           []string
	}](t, "paths.jsonl") {
		got, err := call.Read(request("DELETE", rec.Address, "", nil), nil)
		if err != nil {
			refused++
			continue
		}
		if want := "/" + strings.Join(rec.Parts, "/"); rec.Format == "" || got.Path != want {
			t.Errorf("%s: got %q, want %q, format %q", rec.Address, got.Path, want, rec.Format)
		}
	}
	if refused != 19 {
		t.Errorf("%d addresses were refused, want 19: those outside of the API, and those that others read otherwise", refused)
	}
}

func TestWhatTheHostRefusesDoesNotGetThere(t *testing.T) {
	for name, change := range map[string]func(*http.Request){
		"chunks":            func(r *http.Request) { r.TransferEncoding = []string{"chunked"} },
		"a body":            func(r *http.Request) { r.ContentLength = 7 },
		"another method":    func(r *http.Request) { r.Method = "PATCH" },
		"one in lower case": func(r *http.Request) { r.Method = "delete" },
		"HEAD":              func(r *http.Request) { r.Method = "HEAD" },
	} {
		r := request("DELETE", "/api2/json/nodes/pve1/qemu/911", "", nil)
		if _, err := call.Read(r, nil); err != nil {
			t.Fatal(err)
		}
		if change(r); name != "" {
			if _, err := call.Read(r, nil); err == nil {
				t.Errorf("%s: got no error", name)
			}
		}
	}
	if _, err := call.Read(request("POST", "/api2/json/x", "", nil), make([]byte, call.MaxBody+1)); err == nil {
		t.Error("a large body: got no error")
	}
}

// The host takes no parameter from a header, whatever others do.
func TestNoHeaderChangesTheMethod(t *testing.T) {
	r := request("POST", "/api2/json/nodes/pve1/qemu/911/status/start", "", nil)
	r.Header.Set("X-HTTP-Method-Override", "DELETE")
	if got, err := call.Read(r, nil); err != nil || got.Method != "POST" {
		t.Errorf("got %q, %v, want POST", got.Method, err)
	}
}

func TestOnlyBodiesOfUploadsAreNotNeeded(t *testing.T) {
	for _, tt := range []struct {
		method, address string
		want            bool
	}{
		{"POST", "/api2/json/nodes/pve1/storage/local/upload", false},
		{"POST", "/api2/json/nodes/pve1/storage/local/uplo%61d?x=1", false},
		{"POST", "/api2/json/nodes/pve1//storage/local/upload", true}, // a form to the host
		{"POST", "/api2/json/nodes/pve1/storage/local/upload/", true},
		{"PUT", "/api2/json/nodes/pve1/storage/local/upload", true},
		{"POST", "/api2/json/nodes/pve1/qemu", true},
		{"DELETE", "/api2/json/nodes/pve1/qemu/911", false},
		{"GET", "/api2/json/version", false},
	} {
		if got := call.NeedsBody(request(tt.method, tt.address, "", nil)); got != tt.want {
			t.Errorf("%s %s: got %v, want %v", tt.method, tt.address, got, tt.want)
		}
	}
}

func TestReadsAreNotHeldBackByTheirParameters(t *testing.T) {
	got, err := call.Read(request("GET", "/api2/json/nodes/pve1/tasks/x/log?start=5&a&limit=%ff", "", nil), nil)
	if err != nil || got.Params.Get("start") != "5" {
		t.Errorf("got %q, %v", got.Params, err)
	}
}
