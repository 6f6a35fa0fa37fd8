package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/change"
)

// A Record keeps the changes that clients make on the host.
type Record interface {
	// Begin records a call before it is passed on. Pass its result to ended; only the first one counts. After an error, the
	// call must be refused.
	Begin(ctx context.Context, c change.Call) (ended func(change.Result), err error)
	// Refuse records an attempt that was refused.
	Refuse(change.Refusal)
}

// pass records a write, forwards it, and records the result. then is called with the host's answer, if there is one; it may
// be nil.
func (g *Gateway) pass(w http.ResponseWriter, r *http.Request, c call.Call, then func(HostAnswer)) {
	if !c.Changes() {
		g.signIn(w, r, c, then)
		return
	}

	// The host refuses unauthenticated callers anyway. Only a few of them are recorded, as refusals.
	who, err := g.cfg.Callers.Recognize(r.Context(), r)
	if errors.As(err, new(*Refusal)) {
		refuseCaller(w, c, err)
		return
	} else if err != nil {
		replyBare(w, Unreachable, err.Error())
		return
	}

	if call.Uploads(r) {
		c = readForm(r, c)
	}
	var old map[string]string
	if c.ChangesSettings() {
		old = g.settings(r, c)
	}

	ended, err := g.cfg.Record.Begin(r.Context(), callRecord(r, c, who, old))
	if err != nil {
		replyNotDone(w, c, "writ can't record this change", err)
		return
	}

	var result change.Result // without a status: if the client disconnects, the host may still carry out the call
	var answered change.Result
	defer func() {
		ended(result)
		g.noteChangedGuests(c, answered)
	}()
	result.Status = g.passExplained(w, r, c, func(a HostAnswer) {
		answered = resultOf(a)
		if failed(a) && old != nil && !maps.Equal(old, g.settings(r, c)) {
			// The host can answer 400 or 500 after it has written a configuration, so this must not be recorded as failed.
			ended(change.Result{})
		}
		ended(answered)
		if then != nil {
			then(a)
		}
	})
}

// noteChangedGuests reports the guests that a write may have changed. A write that has failed counts too, unless its caller lacked a right.
func (g *Gateway) noteChangedGuests(c call.Call, answered change.Result) {
	if isDenial(answered.Status) {
		return
	}

	if at, one := guestIn(c); one {
		g.cfg.NoteCall(at.Guest.VMID, answered.Task != "")
	}
	if isPoolPath(c.Path) {
		for _, member := range listIn(c, "vms") {
			if vmid, err := strconv.Atoi(member); err == nil {
				g.cfg.NoteCall(vmid, false)
			}
		}
	}
}

func isDenial(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

func isPoolPath(path string) bool { return path == "/pools" || strings.HasPrefix(path, "/pools/") }

func callRecord(r *http.Request, c call.Call, who Caller, old map[string]string) change.Call {
	user, token, _ := strings.Cut(who.AuthID, "!")
	of := change.Call{
		User: user, Token: token, Address: addressOf(r), ForwardedFor: forwardedFor(r), Method: c.Method, Path: c.Path,
		Params: c.Recorded(old),
	}
	if strings.HasSuffix(c.Path, "/config") {
		of.Name = cmp.Or(old["name"], old["hostname"])
	}
	if who.Client != who.AuthID {
		of.Client = who.Client
	}
	return of
}

// addressOf returns the client's address, without the port.
func addressOf(r *http.Request) string {
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		return host
	}
	return r.RemoteAddr
}

// resultOf returns what is recorded of an answer. Its text can hold secrets.
func resultOf(a HostAnswer) change.Result {
	var extjs struct {
		Success *int        `json:"success"`
		Status  json.Number `json:"status"`
	}
	parsed := a.Status == http.StatusOK && json.Unmarshal(a.Body, &extjs) == nil
	if parsed && extjs.Success != nil && *extjs.Success == 0 {
		a.Status = http.StatusInternalServerError
		if status, err := extjs.Status.Int64(); err == nil {
			a.Status = int(status)
		}
	}
	return change.Result{Status: a.Status, Task: taskOf(a)}
}

// settings returns the settings that a call changes, by name; nil if the client can't read them.
func (g *Gateway) settings(r *http.Request, c call.Call) map[string]string {
	ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
	defer cancel()
	old, _ := g.readSettings(r.WithContext(ctx), c.Path) // the change is recorded even without old values
	return old
}

// readSettings returns what a GET of a path shows the sender of a request. The path may have a query. If the host refuses, the
// error is a *Refusal.
func (g *Gateway) readSettings(r *http.Request, path string) (map[string]string, error) {
	read := asRead(r)
	read.URL.RawPath = ""
	read.URL.Path, read.URL.RawQuery, _ = strings.Cut("/api2/json"+path, "?")

	var answer struct {
		Data map[string]any `json:"data"`
	}
	a := g.readHost(read)
	switch {
	case a.Status >= Unreachable:
		return nil, errors.New(a.Reason)
	case a.Status != http.StatusOK:
		return nil, &Refusal{Status: a.Status, Text: a.Reason}
	case json.Unmarshal(a.Body, &answer) != nil || answer.Data == nil:
		return nil, errors.New("the host's answer has no settings")
	}
	return settingsIn(answer.Data), nil
}

// settingsIn returns the members of an object as texts. Values that aren't strings are in JSON.
func settingsIn(values map[string]any) map[string]string {
	old := make(map[string]string, len(values))
	for name, value := range values {
		switch value := value.(type) {
		case string:
			old[name] = value
		default:
			if text, err := json.Marshal(value); err == nil {
				old[name] = string(text)
			}
		}
	}
	return old
}
