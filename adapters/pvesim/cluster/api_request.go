package cluster

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// Request is one HTTP request as pveproxy reads it.
type Request struct {
	Node    string // that receives the request; empty means the first one
	Method  string
	Path    string // percent-decoded, starts with /api2/
	Query   string // raw
	Header  http.Header
	Body    []byte
	Upload  *Upload // takes the place of Body
	Chunked bool    // the body came in chunks, which the real server rejects
	// Tag is the caller's own label. It is copied to the tasks and effects of the request.
	Tag string
}

// Response is one HTTP reply.
type Response struct {
	Status      int
	Reason      string // on errors the first line of the text
	ContentType string
	Body        []byte
	NoLength    bool // neither a body nor a Content-Length
	ByDaemon    bool // pvedaemon has answered; pveproxy adds its header
	Cut         bool // the connection broke without a reply
}

// Do serves one request and waits for its reply. If ctx ends first, the caller gets a cut connection and the
// request continues.
func (s *Service) Do(ctx context.Context, req Request) Response {
	got := make(chan Response, 1)
	s.Serve(req, func(r Response) { got <- r })
	select {
	case r := <-got:
		return r
	case <-ctx.Done():
	case <-s.cluster.Clock.Done():
	}
	select {
	case r := <-got:
		return r
	default:
		return Response{Cut: true}
	}
}

// Serve processes one request and calls reply once, before it returns or later from a timer, but never after
// the cluster was closed. Reply may call back into the cluster.
func (s *Service) Serve(req Request, reply func(Response)) { s.serve(req, reply, false) }

func (s *Service) serve(req Request, reply func(Response), repeated bool) {
	s.cluster.Clock.Lock()
	defer s.cluster.Clock.Unlock()
	if s.cluster.Clock.Closed() {
		s.cluster.Clock.AfterUnlock(func() { reply(Response{Cut: true}) })
		return
	}
	front := s.cluster.Nodes[req.Node]
	if front == nil {
		front = s.cluster.Order[0]
	}
	if req.Header == nil {
		req.Header = http.Header{}
	}
	c := &Call{
		s: s, Request: req, front: front, Node: front, begun: s.cluster.Clock.Now(), deliver: reply, repeated: repeated, recordIndex: -1,
	}
	c.recordRequest()
	if s.OnRequest != nil {
		s.OnRequest(req)
	}
	c.arrive()
}

// Call is one request on its way. Only the first answer is delivered, for example that of a proxy that has
// timed out. The effects of the request stay.
type Call struct {
	s       *Service
	Request Request
	front   *Node // the node the client asked
	Node    *Node // the node that executes
	begun   time.Time
	deliver func(Response)

	format            string // json or extjs
	Path              string // below /api2/<format>
	raw               map[string]Value
	m                 *Method
	vars              map[string]string // from the path
	Params            map[string]string // validated, path variables included
	Auth              string            // authenticated id, "" for none
	injected          []*InjectedFault  // faults that change the reply
	recordIndex       int               // index in Sim.requests, -1 for none
	answered          bool
	repeated          bool // by a fault
	admissionReported bool
}

// arrive handles a request that the front node's pveproxy has read.
func (c *Call) arrive() {
	if c.front.Down {
		c.Answer(Response{Cut: true})
		return
	}
	if resp, bad := c.transport(); bad {
		c.Answer(resp)
		return
	}
	c.s.Intercept(c, PointArrival, c.authenticate)
}

// transport does the checks that come before authentication.
func (c *Call) transport() (Response, bool) {
	switch c.Request.Method {
	case http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete:
	default:
		return bare(501, "method '"+c.Request.Method+"' not available"), true
	}
	if c.Request.Chunked {
		return PlainResponse(501, "chunked transfer encoding not supported"), true
	}
	format, path, ok := SplitPath(c.Request.Path)
	if !ok {
		reason := "no such file '" + c.Request.Path + "'"
		return Response{Status: 500, Reason: reason, Body: []byte(reason + "\n")}, true
	}
	c.Path = NormalizePath(path)
	c.format = format
	if format != "json" && format != "extjs" {
		return PlainResponse(501, "no formatter for uri "+c.Path+", "+format), true
	}
	return Response{}, false
}

// authenticate checks credentials, body, path and permission at the front node and passes the call on.
func (c *Call) authenticate() {
	if c.front.Users().Unreadable() {
		c.refuseUnreadable()
		return
	}

	m, vars, found := c.s.route(c.Request.Method, c.Path)
	c.m, c.vars = m, vars
	if !found || !m.Open {
		auth, refusal := c.s.authenticate(c.front, &c.Request, true)
		if refusal != "" {
			c.refuse(refusal)
			return
		}
		c.Auth = auth
	}
	if c.recordIndex >= 0 {
		c.s.requests[c.recordIndex].Auth = c.Auth
	}

	raw, refusal, refused := ReadParameters(c.Request)
	if refused {
		c.Answer(refusal)
		return
	}
	c.raw = withUpload(raw, c.Request.Upload)

	namesBackupWithBlank := strings.Contains(c.Path, "/content/") && strings.Contains(c.Path, "backup/") && strings.Contains(c.Path, " ")
	if !found || namesBackupWithBlank {
		c.failPlainMessage(501, "Method '"+c.Request.Method+" "+c.Path+"' not implemented")
		return
	}
	if !c.permitted(c.front) {
		return
	}

	name, proxied := vars["node"]
	if !proxied || name == "localhost" || name == c.front.Name {
		c.toDaemon()
		return
	}

	if c.Request.Header.Get("PVEDisableProxy") != "" {
		c.Answer(Response{Status: 500, Reason: "proxy loop detected", Body: []byte("proxy loop detected")})
		return
	}
	target := c.s.cluster.Nodes[name]
	if target == nil || !c.front.resolves(target) {
		c.Fail("hostname lookup '" + name + "' failed - failed to get address info for: " + name + ": Temporary failure in name resolution")
		return
	}
	c.Node = target
	c.s.proxyTo(c, target)
}

// arriveByProxy handles a call that another node has forwarded. The executing node authenticates it again, with
// its own copy of user.cfg and its own clock.
func (c *Call) arriveByProxy() {
	if c.reauthenticate() {
		c.toDaemon()
	}
}

// toDaemon passes protected methods to the pvedaemon of the executing node.
func (c *Call) toDaemon() {
	if !c.m.Protected {
		c.admit()
		return
	}
	c.s.daemon(c, c.Node, func() {
		c.s.Intercept(c, PointQueue, func() {
			if c.reauthenticate() {
				c.admit()
			}
		})
	})
}

// admit runs after the last check of credentials before the method. Methods without Perm check permissions in
// their handler.
func (c *Call) admit() {
	if c.m.Perm != nil || c.m.Open {
		c.ReportAdmission()
	}
	c.s.Intercept(c, PointFork, c.execute)
}

// ReportAdmission reports once that all checks of credentials have passed.
func (c *Call) ReportAdmission() {
	tell := c.s.onAdmit
	if tell == nil || c.admissionReported {
		return
	}
	c.admissionReported = true
	req := c.Request
	c.s.cluster.Clock.AfterUnlock(func() { tell(req) })
}

// reauthenticate repeats the check of credentials and permission at the executing node.
func (c *Call) reauthenticate() bool {
	if c.Node.Users().Unreadable() {
		c.refuseUnreadable()
		return false
	}
	if c.m.Open {
		return true
	}
	auth, refusal := c.s.authenticate(c.Node, &c.Request, false)
	if refusal != "" {
		c.refuse(refusal)
		return false
	}
	c.Auth = auth
	return c.permitted(c.Node)
}

func (c *Call) permitted(n *Node) bool {
	if c.m.Perm == nil {
		return true
	}
	if text := c.m.Perm(&Grant{Rights: Rights{Config: n.Users(), ID: c.Auth}, Vars: c.vars, Raw: c.raw}); text != "" {
		c.Forbid(text)
		return false
	}
	return true
}

// execute validates the parameters and runs the method.
func (c *Call) execute() {
	if c.NodeWentDown() {
		return
	}
	if c.recordIndex >= 0 {
		c.s.requests[c.recordIndex].Executed = true
	}

	params, errs, fatal := Parameters{Known: c.m.Params, Also: c.m.Also, Version: c.s.cluster.Version}.Validate(c.vars, c.raw)
	if fatal != "" {
		c.Fail(fatal)
		return
	}
	if len(errs) > 0 {
		c.FailParams(errs)
		return
	}

	c.Params = params
	if n, ok := params["node"]; ok && n == "localhost" {
		params["node"] = c.Node.Name
	}

	c.s.work(c, func() {
		if !c.NodeWentDown() {
			c.m.Handle(c)
		}
	})
}

// NodeWentDown answers and returns true if the node went down while it was processing the request.
func (c *Call) NodeWentDown() bool {
	switch {
	case !c.Node.Down:
		return false
	case c.Node == c.front:
		c.Answer(Response{Cut: true})
	default:
		c.Answer(bare(596, "Broken pipe"))
	}
	return true
}
