package cluster

import (
	"cmp"
	"strconv"
	"strings"
	"time"
)

// Intercept applies the faults at one point of a request's path and then calls then, unless a fault prevents
// that.
func (s *Service) Intercept(c *Call, point string, then func()) {
	n := c.Node
	if point == PointArrival {
		n = c.front
	}
	s.interceptBy(s.cluster.Faults.All(), c, n, point, then)
}

// interceptBy tries the faults in order. The release of a held request continues with the ones after it.
func (s *Service) interceptBy(faults []*InjectedFault, c *Call, n *Node, point string, then func()) {
	target := FaultRequest{Method: c.Request.Method, Path: c.Path, Node: n.Name, Auth: c.Auth}
	if c.Auth == "" {
		target.Auth = claimed(c.Request.Header)
	}

	for i, in := range faults {
		f := &in.Fault
		if !in.Matches(target) {
			continue
		}

		switch {
		case point == PointFork && f.strikesAtFork():
			in.Strike()
			c.injected = append(c.injected, in)
		case f.Kind == FaultHold && f.Point == PointReply && point == PointFork:
			in.Strike()
			c.injected = append(c.injected, in)
		case f.Kind == FaultHold && f.Point == point:
			in.Strike()
			c.answerEarly(f)
			in.Hold(func() { s.interceptBy(faults[i+1:], c, n, point, then) })
			return
		case point == PointArrival && f.Kind == FaultRepeat:
			if !c.repeated {
				in.Strike()
				c.repeatAfter(f.Delay)
			}
		case point == PointArrival && !f.After && f.Kind == FaultCut:
			in.Strike()
			c.answered = true
			if c.recordIndex >= 0 {
				s.requests[c.recordIndex].Ended = s.cluster.Clock.Now()
			}
			deliver := c.deliver
			s.cluster.Clock.AfterUnlock(func() { deliver(Response{Cut: true}) })
			return
		case point == PointArrival && !f.After && f.Kind == FaultAnswer:
			in.Strike()
			delay := time.Duration(0)
			if f.Status == 401 {
				delay = s.AuthDelay
			}
			s.cluster.Clock.After(delay, func() { c.Answer(madeUp(f)) })
			return
		}
	}
	then()
}

// repeatAfter delivers the call a second time after it was answered.
func (c *Call) repeatAfter(delay time.Duration) {
	s, req := c.s, c.Request
	answer := c.deliver
	c.deliver = func(r Response) {
		answer(r)
		s.cluster.Clock.Do(func() {
			s.cluster.Clock.After(delay, func() {
				s.cluster.Clock.AfterUnlock(func() { s.serve(req, func(Response) {}, true) })
			})
		})
	}
}

// answerEarly answers a held request if the fault says so.
func (c *Call) answerEarly(f *Fault) {
	switch {
	case f.ClientGone:
		c.Answer(Response{Cut: true})
	case f.Status != 0:
		c.Answer(madeUp(f))
	}
}

// applyReplyFaults applies the faults that were armed when the request was executed.
func (s *Service) applyReplyFaults(c *Call, r Response, send func(Response)) {
	armed := c.injected
	c.injected = nil

	for _, in := range armed {
		f := &in.Fault
		switch {
		case f.Kind == FaultCut:
			r = Response{Cut: true}
		case f.Kind == FaultAnswer:
			r = madeUp(f)
		case f.Kind == FaultBadUPID && r.Status == 200:
			r = jsonResponse(200, "OK", map[string]any{"data": f.Text})
		case f.Kind == FaultHold:
			if f.ClientGone || f.Status != 0 {
				c.answerEarly(f)
				return
			}
			if !in.Released() {
				in.Hold(func() { send(r) })
				return
			}
		}
	}

	send(r)
}

// madeUp returns the reply of a fault. It defaults to what Proxmox VE or a load balancer sends with that
// status.
func madeUp(f *Fault) Response {
	r := Response{Status: f.Status, Reason: f.Reason, Body: []byte(f.Body)}
	reasons := map[int]string{
		200: "OK", 401: refusedAuth, 502: "Bad Gateway", 503: "Service Unavailable", 504: "Gateway Timeout",
		595: "No route to host", 596: "Connection timed out", 597: "Connection reset by peer", 599: "Too many redirections",
	}
	r.Reason = cmp.Or(r.Reason, reasons[f.Status])

	switch {
	case f.Body != "":
		r.ContentType = "application/json;charset=UTF-8"
		if strings.HasPrefix(f.Body, "<") {
			r.ContentType = "text/html"
		}
	case f.Status == 502 || f.Status == 504:
		r.ContentType = "text/html"
		head := "<head><title>" + strconv.Itoa(f.Status) + " " + r.Reason + "</title></head>"
		r.Body = []byte("<html>" + head + "<body><h1>" + r.Reason + "</h1></body></html>\n")
	case f.Status == 503:
		r.ContentType, r.Body = "application/json;charset=UTF-8", []byte(`{"data":null}`)
	case f.Status == 200:
	default:
		r.NoLength = true
	}
	return r
}

// Armed returns the fault of this kind that was armed for the call, or nil.
func (c *Call) Armed(kind FaultKind) *InjectedFault {
	for _, in := range c.injected {
		if in.Fault.Kind == kind {
			return in
		}
	}
	return nil
}

// strikesAtFork reports whether the fault breaks the fork of a worker, or the reply after it.
func (f *Fault) strikesAtFork() bool {
	breaksFork := f.Kind == FaultActiveLock || f.Kind == FaultNoWorker || f.Kind == FaultBadUPID
	breaksReply := f.Kind == FaultCut || f.Kind == FaultAnswer
	return breaksFork || (f.After && breaksReply)
}
