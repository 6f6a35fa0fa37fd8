package cluster

import (
	"encoding/json"
	"strings"
)

// OK answers with data.
func (c *Call) OK(data any) { c.reply(map[string]any{"data": data}) }

// OKWithTotal answers with one page of a list and the length of the whole list, which is omitted if zero.
func (c *Call) OKWithTotal(data any, total int) {
	m := map[string]any{"data": data}
	if total > 0 {
		m["total"] = total
	}
	c.reply(m)
}

func (c *Call) reply(m map[string]any) {
	if c.format == "extjs" {
		m["success"] = 1
	}
	c.Answer(jsonResponse(200, "OK", m))
}

// Fail answers 500 with an error text.
func (c *Call) Fail(text string) { c.FailStatus(500, text) }

// FailStatus answers with a status and an error text.
func (c *Call) FailStatus(status int, text string) {
	c.failBody(status, text, map[string]any{"data": nil, "message": text + "\n"})
}

// failPlainMessage answers with an error whose message doesn't end in a newline.
func (c *Call) failPlainMessage(status int, text string) {
	c.failBody(status, text, map[string]any{"data": nil, "message": text})
}

// Forbid answers 403.
func (c *Call) Forbid(text string) { c.FailStatus(403, text) }

// FailParams answers 400 with an error for each parameter.
func (c *Call) FailParams(errs map[string]string) {
	const text = "Parameter verification failed."
	c.failBody(400, text, map[string]any{"data": nil, "message": text + "\n", "errors": errs})
}

// FailParam answers 400 with an error for one parameter.
func (c *Call) FailParam(name, text string) { c.FailParams(map[string]string{name: text}) }

func (c *Call) failBody(status int, text string, body map[string]any) {
	if c.format == "extjs" && status != 401 {
		body["success"] = 0
		body["status"] = status
		if status == 400 {
			body["status"] = "400"
		}
		c.Answer(jsonResponse(200, "OK", body))
		return
	}
	reason, _, _ := strings.Cut(text, "\n")
	c.Answer(jsonResponse(status, reason, body))
}

// refuse answers 401, after a delay and without a body.
func (c *Call) refuse(reason string) {
	c.s.cluster.Clock.After(c.s.AuthDelay, func() { c.Answer(bare(401, reason)) })
}

// refuseUnreadable answers every request while user.cfg is too large to be read.
func (c *Call) refuseUnreadable() {
	c.s.cluster.Clock.After(c.s.AuthDelay, func() { c.Answer(bare(500, refusedUnreadable)) })
}

// Answer sends the reply. Later calls do nothing.
func (c *Call) Answer(r Response) {
	if c.answered {
		return
	}
	r.Reason, _, _ = strings.Cut(r.Reason, "\n")
	if strings.Contains(r.Reason, "\r") {
		// The real server then drops the whole answer and sends a 400 without a body, which proves nothing
		// about parameters.
		r = bare(400, "Bad Request")
	}
	r.ByDaemon = c.m != nil && c.m.Protected
	c.s.applyReplyFaults(c, r, func(r Response) {
		if c.answered {
			return
		}
		c.answered = true
		if c.recordIndex >= 0 {
			c.s.requests[c.recordIndex].Status = r.Status
			c.s.requests[c.recordIndex].Ended = c.s.cluster.Clock.Now()
		}
		deliver := c.deliver
		c.s.cluster.Clock.AfterUnlock(func() { deliver(r) })
	})
}

func jsonResponse(status int, reason string, body any) Response {
	b, err := json.Marshal(body)
	if err != nil {
		panic("pvesim: internal error: " + err.Error())
	}
	return Response{Status: status, Reason: reason, ContentType: "application/json;charset=UTF-8", Body: b}
}

func bare(status int, reason string) Response {
	return Response{Status: status, Reason: reason, NoLength: true}
}

// PlainResponse returns a reply with the same text as reason phrase and body.
func PlainResponse(status int, text string) Response {
	return Response{Status: status, Reason: text, Body: []byte(text)}
}

const refusedUnreadable = "RPCEnvironment init request failed: Unable to load access control list: No buffer space available"

// FailTyped answers 403 if the text is about a missing permission, and 500 otherwise.
func (c *Call) FailTyped(text string) {
	if strings.HasPrefix(text, "Permission check failed") {
		c.Forbid(text)
		return
	}
	c.Fail(text)
}
