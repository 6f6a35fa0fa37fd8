package record

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

const (
	linesType = "application/x-ndjson"
	// maxAudits limits concurrent audits and exports, because each one reads the whole ledger.
	maxAudits = 2
)

type exportInput struct {
	route.Query

	After string `query:"after" maxLength:"160" doc:"Export only the events after this cursor. Default: the whole ledger."`
}

// A LastAudit is the result of the newest audit that this service has finished.
type LastAudit struct {
	Checked bool      `json:"checked" doc:"An audit has finished since the service started. If false, ignore sound."`
	At      time.Time `json:"at,omitzero" doc:"When the audit finished. Omitted if none has finished since the service started."`
	Sound   bool      `json:"sound" doc:"The audit read the whole ledger and found nothing wrong. Always false if checked is false."`
}

type lastAuditOutput struct{ Body LastAudit }

func (a *api) registerAudit() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "last-audit", Path: "/v1/audit", Summary: "Show when the ledger was last verified",
		Description: "The service verifies its ledger only when GET /v1/audit/report asks for it.",
	}, LastAudit{}, "The result. It has no time if no audit has finished.", nil, route.ScopeRead),
		func(context.Context, *struct{}) (*lastAuditOutput, error) {
			if last := a.lastAudit.Load(); last != nil {
				return &lastAuditOutput{Body: *last}, nil
			}
			return &lastAuditOutput{}, nil
		})

	stream := func(o huma.Operation, kind, what string, scope route.Scope, schema *huma.Schema) huma.Operation {
		o = a.Get(o, "", "", map[int]string{
			412: "The cursor belongs to another ledger or store, or points past the end of this ledger.",
			503: "The service is stopping, or too many audits are running.",
		}, scope)
		o.Responses["200"] = &huma.Response{
			Description: what, Content: map[string]*huma.MediaType{kind: {Schema: schema}},
			Headers: map[string]*huma.Param{route.LedgerHeader: {
				Description: "Ledger and store, as <ledger id>:<store>. Append a colon and an event's position to make a cursor.",
				Schema:      &huma.Schema{Type: huma.TypeString},
			}},
		}
		return o
	}

	huma.Register(a.API, stream(huma.Operation{
		OperationID: "audit-report", Path: "/v1/audit/report", Summary: "Verify the whole ledger",
		Description: "Checks every event, hash chain, transition, signature and decision, " +
			"and the record of changes that passed the gateway. This can take long; " +
			"meanwhile the service sends an empty line every 15 s. An incomplete report says why. Auditors who don't trust the service " +
			"verify an export instead.",
	}, "application/json", "The report, as writ audit verify --json prints it.", route.ScopeRead,
		&huma.Schema{Type: huma.TypeObject, AdditionalProperties: true}), a.auditReport)

	huma.Register(a.API, stream(huma.Operation{
		OperationID: "audit-period", Path: periodPath, Summary: "Download the report for a period or a guest",
		Description: "Verifies the whole ledger, which can take long, " +
			"and returns the same report as writ audit report. The service has no independent copies of its seals, " +
			"so the report says that completeness was not checked.",
	}, zipType, "An archive with report.html and operations.csv.",
		route.ScopeRead, &huma.Schema{Type: huma.TypeString, Format: "binary"}), a.auditPeriod)

	huma.Register(a.API, stream(huma.Operation{
		OperationID: "audit-export", Path: "/v1/audit/export", Summary: "Export the ledger as lines of JSON",
		Description: "One event per line with its data in base64, then a manifest with counts and a digest. " +
			"An export without a manifest is incomplete. " +
			"It includes writs that can still be submitted, so it needs the scope backup.",
	}, linesType, "The lines.", route.ScopeBackup, &huma.Schema{Type: huma.TypeString}), a.auditExport)

	huma.Register(a.API, stream(huma.Operation{
		OperationID: "audit-changes", Path: "/v1/audit/changes", Summary: "Export the changes that passed the gateway, as lines of JSON",
		Description: "Returns this instance's record exactly as stored. Each line has the SHA-256 of the previous line.",
	}, linesType, "The lines.", route.ScopeBackup, &huma.Schema{Type: huma.TypeString}),
		func(context.Context, *struct{}) (*huma.StreamResponse, error) {
			return a.streamed(linesType, route.ScopeBackup, a.Config.Changes), nil //nolint:contextcheck // the context is the request's
		})
}

// streamed returns a response of any length. It ends with the service, or when the caller loses the scope.
func (a *api) streamed(kind string, scope route.Scope, write func(ctx context.Context, w io.Writer) error) *huma.StreamResponse {
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		select {
		case a.audits <- struct{}{}:
			defer func() { <-a.audits }()
		default:
			p := route.NewProblem(http.StatusServiceUnavailable, route.Busy, "too many audits are running; retry later")
			route.SendProblem(w, p, a.Log)
			return
		}
		if a.Stopping.Err() != nil {
			p := route.NewProblem(
				http.StatusServiceUnavailable, route.Stopping,
				"the service is stopping; retry after it has restarted",
			)
			route.SendProblem(w, p, a.Log)
			return
		}

		route.RecordStreaming(w)
		w.Header().Set("Content-Type", kind)
		w.Header().Set(route.LedgerHeader, a.HistoryText(math.MaxUint64))
		if r.Method == http.MethodHead {
			return
		}

		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(a.Stopping, cancel)()
		go a.cancelOnLostScope(ctx, r, scope, cancel)

		rc := http.NewResponseController(w)
		err := rc.SetReadDeadline(time.Time{}) // see feed.run
		if err == nil || errors.Is(err, http.ErrNotSupported) {
			err = write(ctx, &slowClientWriter{w: w, rc: rc})
		}
		if err != nil {
			a.Log.Warn("aborted an audit", "caller", route.CallerFrom(c.Context()).Name, "err", err)
			panic(http.ErrAbortHandler) // so that clients notice that it is incomplete
		}
	}}
}

// cancelOnLostScope calls end when the caller loses the scope, for example because the token was revoked. It
// returns when ctx ends.
func (a *api) cancelOnLostScope(ctx context.Context, r *http.Request, scope route.Scope, end func()) {
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	for {
		select {
		case <-beat.C:
			if _, p := a.Callers.Authorize(r, scope); p != nil {
				end()
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// A slowClientWriter limits the time for each write instead of the whole response.
type slowClientWriter struct {
	w  http.ResponseWriter
	rc *http.ResponseController
}

// Write implements io.Writer, and flushes immediately.
func (p *slowClientWriter) Write(b []byte) (int, error) {
	if err := p.rc.SetWriteDeadline(time.Now().Add(route.WriteTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	n, err := p.w.Write(b)
	if err == nil {
		err = p.rc.Flush()
	}
	if err == nil {
		_ = p.rc.SetWriteDeadline(time.Time{}) // see feed.flush
	}
	return n, err
}

func (a *api) auditReport(context.Context, *struct{}) (*huma.StreamResponse, error) {
	return a.streamed("application/json", route.ScopeRead, func(ctx context.Context, w io.Writer) error { //nolint:contextcheck // the context is the request's
		type result struct {
			report *audit.Report
			err    error
		}
		done := make(chan result, 1)
		go func() {
			// One worker leaves the other cores to the ops.
			r, err := audit.Verify(ctx, audit.NewStoreReader(a.Ledger), audit.Options{Workers: 1})
			if err == nil {
				err = r.AddChanges(ctx, a.Config.Changes)
			}
			done <- result{r, err}
		}()

		beat := time.NewTicker(heartbeat)
		defer beat.Stop()
		for {
			select {
			case <-beat.C:
				// JSON allows white space before a value.
				if _, err := io.WriteString(w, "\n"); err != nil {
					beat.Stop() // ctx ends with the connection, which ends the audit
				}
			case r := <-done:
				if ctx.Err() != nil {
					return cmp.Or(r.err, ctx.Err()) // the report may be complete, but is not sent
				}
				if r.err == nil {
					a.lastAudit.Store(&LastAudit{Checked: true, At: a.Now().UTC(), Sound: r.report.Sound})
				}

				text, err := op.Marshal(r.report) // after an error, the report says that it is incomplete
				if err != nil {
					return err
				}
				_, err = w.Write(append(text, '\n'))
				return err
			}
		}
	}), nil
}

func (a *api) auditExport(ctx context.Context, in *exportInput) (*huma.StreamResponse, error) {
	var after eventstore.Cursor
	if in.After != "" {
		var p *route.Problem
		if after, p = a.ReadCursor(ctx, "query.after", in.After); p != nil {
			return nil, p
		}
	}
	return a.streamed(linesType, route.ScopeBackup, func(ctx context.Context, w io.Writer) error { //nolint:contextcheck // as above
		out := bufio.NewWriterSize(w, 64<<10)
		if _, err := audit.NewExporter(out, a.Ledger.LedgerID(), after).Export(ctx, a.Ledger, nil); err != nil {
			return err
		}
		return out.Flush()
	}), nil
}
