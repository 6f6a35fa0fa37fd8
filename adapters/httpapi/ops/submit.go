package ops

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

type submitInput struct {
	Wait string `query:"wait" maxLength:"16" example:"30s" doc:"How long to wait for the end of the op: a duration such as 30s, at most 5m. Without it the answer comes as soon as the op is on record. Waiting that ends early harms nothing; the op goes on."`
	// No bound, and no form: by W3C's specification one that is wrong is passed over.
	Traceparent string `header:"traceparent" example:"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01" doc:"The caller's trace, as in W3C Trace Context. The trace of the op continues it, if ops are traced and the caller has shown a token or certificate."`
	Body        submitBody
}

type submitBody struct {
	Intent IntentBody `json:"intent" doc:"What is asked for. It must say exactly what the signed document says."`
	// The exact bytes are what was signed, is hashed, and goes on record. An
	// envelope embedded as JSON would be re-encoded by every proxy, log and
	// library on its way; base64 arrives as it was sent, or not at all.
	Envelope string `json:"envelope,omitempty" maxLength:"87384" doc:"The writ: the bytes of the DSSE envelope exactly as they are in its file, in standard base64 with padding. It is base64 and not JSON within JSON, because the exact bytes matter and must survive whatever lies between. Left out for a class that needs no signature."`
}

// IntentBody is what is asked for.
type IntentBody struct {
	Class  string      `json:"class" maxLength:"64" example:"guest-destroy" doc:"The class of the op."`
	Target TargetBody  `json:"target"`
	Params *ParamsBody `json:"params,omitempty"`
}

// TargetBody is the target of an intent.
type TargetBody struct {
	Node   string     `json:"node" maxLength:"63" example:"pve1" doc:"For guests a hint: they migrate, and the op follows them. For all else it binds."`
	Guest  *GuestBody `json:"guest,omitempty" doc:"Of classes that act on a guest."`
	Volume string     `json:"volume,omitempty" maxLength:"255" example:"local-lvm:vm-105-disk-1" doc:"volume-delete, backup-delete: the id of the volume or backup."`
	Pool   *PoolBody  `json:"pool,omitempty" doc:"storage-wipe: the pool that is taken down."`
	Disk   string     `json:"disk,omitempty" maxLength:"64" example:"/dev/sdb" doc:"storage-wipe: the disk that is wiped."`
}

// GuestBody names a guest.
type GuestBody struct {
	Type string `json:"type" enum:"qemu,lxc"`
	VMID int    `json:"vmid" minimum:"100" maximum:"999999999"`
}

// PoolBody names a pool.
type PoolBody struct {
	Kind        string `json:"kind" enum:"zfs,lvm,lvmthin,directory"`
	Name        string `json:"name" maxLength:"100"`
	VolumeGroup string `json:"volume_group,omitempty" maxLength:"100" doc:"The volume group of a thin pool."`
}

// ParamsBody has the fields of op.Params, with their bounds and what is said of them.
type ParamsBody op.Params

// Op returns the intent that the engine takes.
func (b IntentBody) Op() op.Intent {
	i := op.Intent{Class: op.Class(b.Class), Target: op.Target{Node: b.Target.Node, Volume: b.Target.Volume, Disk: b.Target.Disk}}
	if g := b.Target.Guest; g != nil {
		i.Target.Guest = &op.Guest{Type: op.GuestType(g.Type), VMID: g.VMID}
	}
	if p := b.Target.Pool; p != nil {
		i.Target.Pool = &op.Pool{Kind: op.PoolKind(p.Kind), Name: p.Name, VolumeGroup: p.VolumeGroup}
	}
	if p := b.Params; p != nil {
		i.Params = op.Params(*p)
	}
	return i
}

type submitOutput struct {
	Status int
	Body   Answer
}

func (a *api) registerSubmit() {
	o := a.Post(huma.Operation{
		OperationID: "submit", Path: "/v1/ops", Summary: "Submit a writ",
		Description: "A writ takes effect at most once, however often it is submitted. " +
			"2xx means that it took effect or still may, and is on record. After 503 it may be on record: submit the same writ again. " +
			"Benign classes need no writ, and each submission is a new operation. If the response is lost, check the list before you repeat it.",
	}, Answer{}, map[int]string{
		200: "It has taken effect: succeeded, or already applied before.",
		202: "It is on record and may still take effect: in flight, or indeterminate.",
	}, map[int]string{
		403: "The gate refused it, with the reason; or the caller lacks the scope.",
		409: "The nonce is reused for another document, or spent.",
		412: "The target is not as the writ expects it.",
		415: "The body is neither JSON nor a writ.",
		422: "The writ is malformed, or the request is.",
		424: "The host refused the request, or its task failed; effect says what that did to the target, which need not be nothing.",
		429: "The queue is full, or the caller asks too often; nothing was done.",
		503: "Ledger or host can't be reached, or the service is stopping. The claim is possibly written: send the same writ again.",
	}, route.ScopeSubmit)
	o.Middlewares = huma.Middlewares{a.Requires(route.ScopeSubmit), a.bufferWrit}
	huma.Register(a.API, o, a.submit)
	a.describeWrit()
}

func (a *api) submit(ctx context.Context, in *submitInput) (*submitOutput, error) {
	wait, err := parseWait(in.Wait)
	if err != nil {
		return nil, route.InvalidField("query.wait", err)
	}
	envelope, err := route.ParseEnvelope(in.Body.Envelope)
	if err != nil {
		return nil, route.InvalidField("body.envelope", err)
	}
	if a.Stopping.Err() != nil {
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Stopping, "the service is stopping; nothing was done, send the same writ again")
	}
	admit, cancel := context.WithTimeout(ctx, ClaimTimeout)
	defer cancel()
	if a.ContinueTrace != nil && in.Traceparent != "" && route.CallerFrom(ctx).By != route.ByNothing {
		admit = a.ContinueTrace(admit, in.Traceparent)
	}
	ans := a.Engine.RunSignedJob(admit, job.Submission{
		Intent: in.Body.Intent.Op(), Envelope: envelope, SubmittedBy: route.CallerFrom(ctx).Name,
	})
	if ans.Outcome == job.InFlight && wait > 0 {
		ans = a.await(ctx, ans.Nonce, wait)
	}
	status, body, p := Result(ans)
	if len(envelope) == 0 && ans.OpID != "" {
		// The caller doesn't know this nonce, and it isn't secret.
		body.Nonce = string(ans.Nonce)
		if p != nil {
			p.Nonce = string(ans.Nonce)
		}
	}
	if p != nil {
		return nil, p
	}
	if a.Doubts != nil && len(envelope) > 0 {
		body.Warnings = a.Doubts(ctx, envelope)
	}
	return &submitOutput{Status: status, Body: body}, nil
}

// await waits for the end of an op, the timeout or the end of the service.
func (a *api) await(ctx context.Context, n op.Nonce, wait time.Duration) job.Answer {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer context.AfterFunc(a.Stopping, cancel)() //nolint:contextcheck // the wait ends with either context
	return a.Engine.Wait(ctx, n)
}

func parseWait(s string) (time.Duration, error) {
	if s == "" {
		return 0, nil
	}
	d, err := text.ParseDuration(s)
	if err != nil {
		return 0, fmt.Errorf("not a duration such as 30s")
	}
	if d < 0 || d > MaxWait {
		return 0, fmt.Errorf("not from 0s to %s", MaxWait)
	}
	return d, nil
}

// writType is the media type of a writ as it lies in its file.
const writType = "application/vnd.writ+json"

// bufferWrit is bufferBody for submissions, which may be the file of a writ as it is. What is
// asked for is then what the writ says.
func (a *api) bufferWrit(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != writType {
		a.BufferBody(ctx, next)
		return
	}
	envelope, p := route.ReadBody(w, r, writType)
	if p != nil {
		w.Header().Set("Connection", "close")
		route.SendProblem(w, p, a.Log)
		return
	}
	writ, err := signedop.Parse(envelope)
	if err != nil {
		route.SendProblem(w, route.InvalidField("body", err), a.Log)
		return
	}
	body, err := json.Marshal(map[string]any{"intent": writ.UnverifiedDocument().Intent(), "envelope": base64.StdEncoding.EncodeToString(envelope)})
	if err != nil {
		route.SendProblem(w, route.InvalidField("body", err), a.Log)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	next(ctx)
}

// describeWrit says so in the OpenAPI document.
func (a *api) describeWrit() {
	content := a.API.OpenAPI().Paths["/v1/ops"].Post.RequestBody.Content
	content[writType] = &huma.MediaType{Schema: &huma.Schema{
		Type: huma.TypeObject, Description: "The file of a writ, byte for byte (curl --data-binary @web-1.writ).",
	}}
}
