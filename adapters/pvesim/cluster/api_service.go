package cluster

import (
	"cmp"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// This file passes requests through the daemons of a simulated cluster, from the pveproxy that receives them
// to the pvedaemon that executes them. The packages guest and storage implement the methods.

// Service simulates the daemons of all nodes.
type Service struct {
	cluster   *Cluster
	AuthDelay time.Duration // how long a 401 takes
	onAdmit   func(Request)
	// OnRequest is called for each request when it arrives. It must not call the cluster. Optional.
	OnRequest func(Request)

	methods  map[string][]*Method
	ticket   []byte // signing key
	requests []RequestRecord
	workers  map[daemonOf]*workers
}

// NewService returns the daemons of a cluster, without methods. An authDelay of zero means Proxmox VE's delay, and a
// negative one means none. OnAdmit may be nil.
func NewService(cl *Cluster, ticketKey []byte, authDelay time.Duration, onAdmit func(Request)) *Service {
	return &Service{
		cluster: cl, AuthDelay: cmp.Or(authDelay, refusalDelay), onAdmit: onAdmit, ticket: ticketKey, workers: map[daemonOf]*workers{},
	}
}

// Add sets the methods.
func (s *Service) Add(methods ...[]Method) { s.methods = byShape(methods...) }

// Method is one entry of the API table.
type Method struct {
	Verb, Path string
	segments   []string
	// Protected methods run in pvedaemon; the others in pveproxy itself.
	Protected bool
	// Open methods need no credentials.
	Open bool
	// Perm returns the refusal if the caller lacks a privilege. It runs before the parameters are checked,
	// and again at every node and daemon on the way. Without it, the handler does all checks and calls
	// [Call.ReportAdmission] before it changes anything. Starting a task calls that.
	Perm func(g *Grant) string
	// Params are the parameters besides those in the path.
	Params map[string]Param
	// Also accepts further names, such as the numbered keys of a configuration.
	Also   func(name string) (Param, bool)
	Handle func(c *Call)
	// Takes returns extra processing time; nil means none.
	Takes func(c *Call) time.Duration
}

// Has reports whether a parameter was given.
func (c *Call) Has(name string) bool { _, ok := c.Params[name]; return ok }

// On reports whether a boolean parameter is true.
func (c *Call) On(name string) bool { return c.Params[name] == "1" }

// Int returns an integer parameter, or absent if it was not given.
func (c *Call) Int(name string, absent int) int {
	if n, err := strconv.Atoi(c.Params[name]); err == nil {
		return n
	}
	return absent
}

// VMID returns the parameter vmid, or 0.
func (c *Call) VMID() int { return c.Int("vmid", 0) }

// Get adds the verb GET and a path to a method. Variables in the path are in braces.
func Get(path string, m Method) Method { m.Verb, m.Path = "GET", path; return m }

// Post does the same for POST.
func Post(path string, m Method) Method { m.Verb, m.Path = "POST", path; return m }

// Put does the same for PUT.
func Put(path string, m Method) Method { m.Verb, m.Path = "PUT", path; return m }

// Del does the same for DELETE.
func Del(path string, m Method) Method { m.Verb, m.Path = "DELETE", path; return m }

// byShape indexes methods by verb and number of path segments.
func byShape(parts ...[]Method) map[string][]*Method {
	index := map[string][]*Method{}
	for _, part := range parts {
		for _, m := range part {
			m.segments = strings.Split(m.Path, "/")[1:]
			key := m.Verb + strconv.Itoa(len(m.segments))
			if strings.HasSuffix(m.Path, "...}") {
				key = m.Verb + "..."
			}
			index[key] = append(index[key], &m)
		}
	}
	return index
}

// route finds the method of a path. "{name...}" matches the rest of the path, with its slashes.
func (s *Service) route(verb, path string) (*Method, map[string]string, bool) {
	segs := strings.Split(path, "/")[1:]
	for _, list := range [][]*Method{s.methods[verb+strconv.Itoa(len(segs))], s.methods[verb+"..."]} {
		for _, m := range list {
			if vars, ok := m.match(segs); ok {
				return m, vars, true
			}
		}
	}
	return nil, nil, false
}

func (m *Method) match(segs []string) (map[string]string, bool) {
	vars := map[string]string{}
	for i, want := range m.segments {
		if i >= len(segs) {
			return nil, false
		}
		if name, isRest := strings.CutSuffix(want, "...}"); isRest {
			vars[strings.TrimPrefix(name, "{")] = strings.Join(segs[i:], "/")
			return vars, true
		}
		if name, isVar := strings.CutPrefix(want, "{"); isVar {
			vars[strings.TrimSuffix(name, "}")] = segs[i]
			continue
		}
		if want != segs[i] {
			return nil, false
		}
	}
	return vars, true
}

// host matches the part of an address before the path.
var host = regexp.MustCompile(`^(?:[^:/?#]+:)?(?://[^/?#]*)?`)

// ReadAddress parses the address in a request line and decodes the path.
func ReadAddress(address string) (path, query string) {
	address, _, _ = strings.Cut(address, "#")
	address = address[len(host.FindString(address)):]
	path, query, _ = strings.Cut(address, "?")
	return unescape(path), query
}

var apiPath = regexp.MustCompile(`^/api2/+([a-z][a-z0-9]+)(/[^\n]*)?\n?$`)

// SplitPath splits a decoded path after the format that it names.
func SplitPath(path string) (format, rest string, ok bool) {
	m := apiPath.FindStringSubmatch(path)
	if m == nil {
		return "", "", false
	}
	if m[2] == "" {
		return m[1], "/", true
	}
	return m[1], m[2], true
}

// RequestRecord is one mutating request that reached a node.
type RequestRecord struct {
	Seq    int       `json:"seq"`
	At     time.Time `json:"at"`
	Node   string    `json:"node"` // the node that was asked
	Method string    `json:"method"`
	Path   string    `json:"path"`
	Query  string    `json:"query,omitempty"`
	// Auth is the authenticated id, or the claimed one if authentication failed.
	Auth string `json:"auth,omitempty"`
	// Executed is true once a daemon has started to execute the request.
	Executed bool `json:"executed"`
	// Status is the status of the reply, or zero if there is none.
	Status int `json:"status"`
	// Ended is when the request was answered or cut, or zero.
	Ended time.Time `json:"ended,omitzero"`
}

func (c *Call) recordRequest() {
	if c.Request.Method == http.MethodGet || c.Request.Method == http.MethodHead || c.Request.Method == http.MethodOptions {
		return
	}
	c.recordIndex = len(c.s.requests)
	c.s.requests = append(c.s.requests, RequestRecord{
		Seq: c.recordIndex + 1, At: c.begun, Node: c.front.Name, Method: c.Request.Method, Path: c.Request.Path,
		Query: c.Request.Query, Auth: claimed(c.Request.Header),
	})
}

// Requests returns the mutating requests received so far, in order.
func (s *Service) Requests() []RequestRecord {
	s.cluster.Clock.Lock()
	defer s.cluster.Clock.Unlock()
	return append([]RequestRecord(nil), s.requests...)
}
