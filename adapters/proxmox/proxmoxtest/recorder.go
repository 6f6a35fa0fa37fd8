package proxmoxtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Call is a request as the API received it.
type Call struct {
	Method, Path string // the path below the API's root, as it was sent
	Params       url.Values
	Token, Body  bool // it came with an API token; it had a body
}

func (c Call) String() string {
	text := c.Method + " " + c.Path
	if len(c.Params) > 0 {
		text += "?" + c.Params.Encode()
	}
	return text
}

// recorder records all requests to a simulated cluster.
type recorder struct {
	mu    sync.Mutex
	calls []Call         // guarded by mu
	hooks map[int]func() // guarded by mu, by the number of earlier requests
}

// record puts a recorder before each node of a rig. At the end of the test, the versions of Proxmox VE in
// testdata/contract must accept each request.
func record(r *ClassRig) {
	rec := &recorder{hooks: make(map[int]func())}
	r.Calls = rec
	r.T.Cleanup(func() { rec.check(r.T) })
	r.Conf.Nodes = map[string]string{}
	for _, node := range []string{"pve1", "pve2"} {
		srv := httptest.NewServer(rec.before(r.Sim.NodeHandler(node)))
		r.T.Cleanup(func() {
			srv.CloseClientConnections() // or Close waits for requests that the simulator holds
			srv.Close()
		})
		r.Conf.Nodes[node] = srv.URL
	}
	r.Conf.BaseURL = r.Conf.Nodes["pve1"]
}

func (rec *recorder) before(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return // the client hung up
		}
		req.Body = io.NopCloser(strings.NewReader(string(body)))

		c := Call{
			Method: req.Method, Path: strings.TrimPrefix(req.URL.EscapedPath(), "/api2/json"), Params: req.URL.Query(),
			Token: strings.HasPrefix(req.Header.Get("Authorization"), "PVEAPIToken"), Body: len(body) > 0,
		}
		if form, err := url.ParseQuery(string(body)); err == nil {
			for name, values := range form {
				c.Params[name] = append(c.Params[name], values...)
			}
		}

		rec.mu.Lock()
		if hook := rec.hooks[len(rec.calls)]; hook != nil {
			hook()
		}
		rec.calls = append(rec.calls, c)
		rec.mu.Unlock()

		next.ServeHTTP(w, req)
	})
}

// After lets n more requests pass, and calls do before the next one.
func (rec *recorder) After(n int, do func()) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.hooks[len(rec.calls)+n] = do
}

// Number counts the requests whose path has this end.
func (rec *recorder) Number(suffix string) int {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	n := 0
	for _, c := range rec.calls {
		if strings.HasSuffix(c.Path, suffix) {
			n++
		}
	}
	return n
}

// ListedInFull reports whether a request listed a storage's whole content.
func (rec *recorder) ListedInFull() bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return slices.ContainsFunc(rec.calls, func(c Call) bool {
		return strings.HasSuffix(c.Path, "/content") && c.Method == http.MethodGet && len(c.Params) == 0
	})
}

// Since returns the paths after the first n requests, and the present number.
func (rec *recorder) Since(n int) (paths []string, now int) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	for _, c := range rec.calls[n:] {
		paths = append(paths, c.Path)
	}
	return paths, len(rec.calls)
}

func (rec *recorder) check(t *testing.T) {
	t.Helper()
	all, err := Contracts()
	if err != nil {
		t.Fatal(err)
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	var said []string
	for _, c := range rec.calls {
		for _, contract := range all {
			if why := contract.check(c); why.Exists() && !slices.Contains(said, why.Text) {
				said = append(said, why.Text)
				t.Error(why)
			}
		}
	}
}

// Add checks the error of an addition to the simulated cluster.
func (r *ClassRig) Add(err error) {
	r.T.Helper()
	if err != nil {
		r.T.Fatal(err)
	}
}
