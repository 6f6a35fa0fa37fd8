package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path"
	"regexp"
	"runtime/debug"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// Handler returns the API as a handler. Panics become a 500, and requests that find no slot get a 503.
func (a *API) Handler() http.Handler {
	return route.CountRequests(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o := route.NewRecorder(w, r)
		defer o.End()
		a.handle(o, r)
		o.Throttle(r)
	}))
}

func (a *API) handle(o *route.Recorder, r *http.Request) {
	began := a.Now()
	defer func() {
		a.logRequest(r, o, began)
		a.cfg.Observer.Request(o.Operation, o.Status, a.Now().Sub(began))
	}()
	defer a.recover(o, r)
	h := o.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'none'")
	if !a.Callers.AddressedHere(r) {
		route.SendProblem(o, route.NewProblem(http.StatusMisdirectedRequest, route.WrongHost,
			"this service has no tokens, so it only accepts requests addressed to localhost or a loopback address"), a.Log)
		return
	}
	if a.allowOrigins(o, r) {
		return
	}
	a.dispatch(o, r)
	if o.Status == 0 {
		o.WriteHeader(http.StatusOK) // as net/http does for an empty response
	}
}

// dispatch passes a request to its operation, and rejects unknown paths in the API's own format.
func (a *API) dispatch(w *route.Recorder, r *http.Request) {
	_, pattern := a.mux.Handler(r)
	if pattern != "" && path.Clean(r.URL.Path) == r.URL.Path {
		w.Operation = pattern
		if p := a.admission.admit(w, r); p != nil {
			route.SendProblem(w, p, a.Log)
			return
		}
		defer func() { w.Release() }() // authentication replaces the slot
		a.mux.ServeHTTP(w, r)
		return
	}

	// ServeMux would redirect paths that aren't clean, which no client needs. It knows whether the path or the
	// method is unknown, so its response is only used for that.
	said := &discardedResponse{header: http.Header{}}
	a.mux.ServeHTTP(said, r)
	if said.status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", said.header.Get("Allow"))
		p := route.NewProblem(
			http.StatusMethodNotAllowed, route.WrongMethod, "this path only allows "+said.header.Get("Allow"),
		)
		route.SendProblem(w, p, a.Log)
		return
	}
	route.SendProblem(w, route.NewProblem(http.StatusNotFound, route.NotFound, route.NoSuchPath), a.Log)
}

func (a *API) recover(w *route.Recorder, r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(v)
	}
	a.Log.Error("panic while serving a request", "method", r.Method, "path", logPath(r.URL.Path),
		"panic", route.Clip(fmt.Sprint(v)), "stack", string(debug.Stack()))
	if w.Status != 0 {
		panic(http.ErrAbortHandler) // the response has begun: abort it, so that clients notice that it is incomplete
	}
	route.SendProblem(w, route.NewProblem(http.StatusInternalServerError, route.Internal,
		"internal error; if this was a submission, submit the same writ again to learn the op's state"), a.Log)
}

func (a *API) logRequest(r *http.Request, w *route.Recorder, began time.Time) {
	if folded := a.anonymousLog.Rotate(a.Now()); folded > 0 {
		a.Log.Warn("skipped logging unauthenticated requests in the last minute", "count", folded)
	}
	level := slog.LevelInfo
	switch {
	case probe(r.URL.Path):
		level = slog.LevelDebug
	case w.Status >= http.StatusInternalServerError:
		level = slog.LevelWarn
	}
	if !a.Log.Enabled(r.Context(), level) {
		return
	}
	countsTowardsLimit := level > slog.LevelDebug && w.Caller == ""
	if countsTowardsLimit && !a.anonymousLog.Allow(r.RemoteAddr) {
		return
	}
	a.Log.Log(r.Context(), level, "request", "method", route.Clip(r.Method), "path", logPath(r.URL.Path), "status", w.Status,
		"caller", w.Caller, "from", r.RemoteAddr, "took", a.Now().Sub(began).Round(time.Microsecond))
}

var longHex = regexp.MustCompile(`[0-9a-fA-F]{9,}`)

// logPath removes nonces from a path.
func logPath(p string) string {
	return route.Clip(longHex.ReplaceAllStringFunc(p, func(s string) string { return s[:8] + "…" }))
}

// probe reports whether programs poll a path.
func probe(p string) bool {
	return slices.Contains([]string{healthPath, readyPath, leaderPath, metricsPath, record.ChangesPath}, p)
}

// discardedResponse records a response without sending it.
type discardedResponse struct {
	header http.Header
	status int
}

func (u *discardedResponse) Header() http.Header         { return u.header }
func (u *discardedResponse) WriteHeader(status int)      { u.status = status }
func (u *discardedResponse) Write(b []byte) (int, error) { return len(b), nil }

// allowOrigins lets pages of allowed origins read responses, and reports whether it has answered a preflight
// request. Cookies are never allowed there.
func (a *API) allowOrigins(w http.ResponseWriter, r *http.Request) bool {
	if len(a.cfg.AllowOrigins) == 0 {
		return false
	}
	h := w.Header()
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	if !slices.Contains(a.cfg.AllowOrigins, origin) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", "Retry-After, "+route.LedgerHeader)
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST, DELETE")
	h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type, Idempotency-Key, Last-Event-ID, Prefer, traceparent")
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}

// registerWebPage serves the page's files. They are public: the page gets all data from the API.
func (a *API) registerWebPage() {
	for path, file := range a.cfg.WebPage {
		pattern := http.MethodGet + " " + path
		if path == "/" {
			pattern += "{$}" // match only this path, not every unknown one
		}
		a.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if o, ok := w.(*route.Recorder); ok {
				o.Operation = "GET /" // one label in the metrics for all files
			}
			file.ServeHTTP(w, r)
		})
	}
}

const metricsPath = "/metrics"

// registerMetrics serves the metrics. They reveal activity, so they need a scope.
func (a *API) registerMetrics() {
	if a.cfg.Metrics == nil {
		return
	}
	o := a.Get(huma.Operation{OperationID: "metrics", Path: metricsPath, Summary: "Metrics for Prometheus"}, "", "", nil, route.ScopeRead)
	text := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}}
	o.Responses["200"] = &huma.Response{
		Description: "The metrics, in the format that the Accept header requests.",
		Content:     map[string]*huma.MediaType{"text/plain": text, "application/openmetrics-text": text},
	}
	huma.Register(a.API, o, func(context.Context, *struct{}) (*huma.StreamResponse, error) {
		return &huma.StreamResponse{Body: func(c huma.Context) {
			r, w := humago.Unwrap(c)
			a.cfg.Metrics.ServeHTTP(w, r)
		}}, nil
	})
}
