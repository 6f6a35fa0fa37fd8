package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/internal/text"
)

// Limits of a recorded refusal. With the limit per minute, they bound what a flood can write.
const (
	maxRefusedText   = 200 // bytes of a path or value
	maxRefusedParams = 20
	maxRefusedReason = 1000
)

// unparsed replaces the parser's error on record, which can quote a secret.
const unparsed = "writ can't parse the request"

// nonces match the numbers of requests in links. Collectors and logs only get their beginning.
var nonces = regexp.MustCompile(`([0-9a-f]{8})[0-9a-f]{24,}`)

// recordingRefusals returns a writer that records each refusal of a write. Errors from 500 on are faults, not refusals.
func (g *Gateway) recordingRefusals(w http.ResponseWriter, r *http.Request, c call.Call) http.ResponseWriter {
	if r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions {
		return w
	}
	return &refusalWriter{w, func(status int, why string) {
		if status < http.StatusInternalServerError {
			g.recordRefusal(r, c, status, why)
		}
	}}
}

func (g *Gateway) recordRefusal(r *http.Request, c call.Call, status int, why string) {
	if c.Path == "" {
		c.Method = text.Shorten(r.Method, maxRefusedText)
		c.Path = strings.TrimPrefix(r.URL.Path, "/api2/json")
		why = unparsed
	}
	if status == http.StatusUnauthorized {
		g.recordSignIn(r, c, claimedUser(r), why)
		return
	}
	who, err := g.cfg.Callers.Recognize(r.Context(), r)
	if err != nil {
		if no, ok := errors.AsType[*Refusal](err); ok {
			why = no.Text
		}
		g.recordSignIn(r, c, claimedUser(r), why)
		return
	}
	g.refusalRecorder(r, c, who, status)(why)
}

// refusalRecorder returns a function that records a refusal of a known caller. It may be called after the request has ended.
func (g *Gateway) refusalRecorder(r *http.Request, c call.Call, who Caller, status int) func(why string) {
	of := callRecord(r, c, who, nil)
	of.Path = text.Shorten(of.Path, maxRefusedText)
	of.Params = of.Params[:min(len(of.Params), maxRefusedParams)]
	if reason := callerReasonOf(r); reason != "" { // the call may get no order, which would have it
		of.Params = append(of.Params, change.Param{Name: reasonHeader, Value: new(strings.ToValidUTF8(reason, "\uFFFD"))})
	}
	for _, p := range of.Params {
		if p.Value != nil {
			*p.Value = text.Shorten(*p.Value, maxRefusedText)
		}
	}
	return func(why string) {
		reason := text.Shorten(nonces.ReplaceAllString(why, "$1…"), maxRefusedReason)
		g.cfg.Record.Refuse(change.Refusal{Call: of, Status: status, Reason: reason})
	}
}

// signIn forwards a call that needs no credential, and records it if it is a sign-in that fails.
func (g *Gateway) signIn(w http.ResponseWriter, r *http.Request, c call.Call, then func(HostAnswer)) {
	if c.Path != "/access/ticket" && c.Path != "/access/openid/login" {
		g.cfg.Relay.Pass(w, r, then)
		return
	}
	g.cfg.Relay.Pass(w, r, func(a HostAnswer) {
		if resultOf(a).Status == http.StatusUnauthorized {
			user := c.Params.Get("username")
			if realm := c.Params.Get("realm"); realm != "" && !strings.HasSuffix(user, "@"+realm) {
				user += "@" + realm
			}
			g.recordSignIn(r, c, user, "authentication failure") // the host's text can hold the name
		}
		if then != nil {
			then(a)
		}
	})
}

// recordSignIn records an attempt without a valid credential. It only names a user that exists, because people type their
// password into the field for the name.
func (g *Gateway) recordSignIn(r *http.Request, c call.Call, claimed, why string) {
	user := g.existingUser(r.Context(), claimed)
	if user == "" && strings.Contains(claimed, "@") {
		why = strings.ReplaceAll(why, claimed, "…") // Proxmox VE 8 quotes it
	}
	g.cfg.Record.Refuse(change.Refusal{
		Call: change.Call{
			User: user, Address: addressOf(r), ForwardedFor: forwardedFor(r), Method: c.Method, Path: text.Shorten(c.Path, maxRefusedText),
		},
		Status: http.StatusUnauthorized, Reason: "sign-in failed: " + text.Shorten(why, maxRefusedText),
	})
}

// userList caches the host's users, so that strangers can't make writ ask the host more than once a minute.
type userList struct {
	mu    sync.Mutex // guards what follows
	names []string
	read  time.Time
}

// existingUser returns the host's name of a user, or "" if the host isn't known to have that user.
func (g *Gateway) existingUser(ctx context.Context, claimed string) string {
	if claimed == "" {
		return ""
	}

	u := &g.users
	u.mu.Lock()
	defer u.mu.Unlock()
	if now := g.cfg.Now(); now.Sub(u.read).Abs() >= time.Minute {
		u.read = now
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.recordTime())
		defer cancel()
		if names, err := g.cfg.Users(ctx); err != nil {
			g.cfg.Log.Warn("can't read the host's users, so failed sign-ins may lack their names", "err", err)
		} else {
			u.names = names
		}
	}

	similar := "" // some realms ignore case
	for _, name := range u.names {
		if name == claimed {
			return name
		}
		if strings.EqualFold(name, claimed) {
			similar = cmp.Or(similar, name)
		}
	}
	return similar
}

// noteRefusal reports a refusal without responding, such as that of a part of a call.
func noteRefusal(w http.ResponseWriter, status int, text string) {
	if o, ok := w.(*refusalWriter); ok {
		o.refused(status, text)
	}
}

type refusalWriter struct {
	http.ResponseWriter

	refused func(status int, text string) // ReplyError and noteRefusal call it before the client gets the response
}

// Unwrap lets http.ResponseController flush and hijack the connection.
func (o *refusalWriter) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// withoutRefusalHook returns a writer for errors that refuse nothing.
func withoutRefusalHook(w http.ResponseWriter) http.ResponseWriter {
	if o, ok := w.(*refusalWriter); ok {
		return o.ResponseWriter
	}
	return w
}
