package ops

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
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
	Wait string `query:"wait" maxLength:"16" example:"30s" doc:"How long to wait for the operation to end, such as 30s; at most 5m. By default the service responds as soon as the operation is recorded. The operation continues if the wait ends first."`
	// Not validated: W3C Trace Context says to ignore an invalid header.
	Traceparent string `header:"traceparent" example:"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01" doc:"The caller's trace, as in W3C Trace Context. The operation's trace continues it if tracing is on and the caller sent a token or certificate."`
	Body        submitBody
}

type submitBody struct {
	Intent IntentBody `json:"intent" doc:"The operation to run. It must match the signed document exactly."`
	// In base64, so that even a damaged file reaches the gate, which records its refusal.
	Envelope string `json:"envelope,omitempty" maxLength:"87384" doc:"The writ: the DSSE envelope file, in standard base64 with padding. Omit it for a class that needs no signature."`
}

// IntentBody describes the operation to run.
type IntentBody struct {
	Class  string      `json:"class" maxLength:"64" example:"guest-destroy" doc:"The class of the operation."`
	Target TargetBody  `json:"target"`
	Params *ParamsBody `json:"params,omitempty"`
}

// TargetBody is the target of an intent.
type TargetBody struct {
	Node   string     `json:"node" maxLength:"63" example:"pve1" doc:"For guests this is only a hint, because the operation follows a guest that migrates. For all other targets it is binding."`
	Guest  *GuestBody `json:"guest,omitempty" doc:"For classes that act on a guest."`
	Volume string     `json:"volume,omitempty" maxLength:"255" example:"local-lvm:vm-105-disk-1" doc:"volume-delete, backup-delete: the id of the volume or backup."`
	Pool   *PoolBody  `json:"pool,omitempty" doc:"storage-wipe: the pool to remove."`
	Disk   string     `json:"disk,omitempty" maxLength:"64" example:"/dev/sdb" doc:"storage-wipe: the disk to wipe."`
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

// ParamsBody has the fields of op.Params, with their limits and descriptions.
type ParamsBody op.Params

// Op converts the body to the engine's intent.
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
	Status   int
	Location string `header:"Location" doc:"The path of the order's status, which needs the scope read."`
	Body     Answer
}

func (a *api) registerSubmit() {
	o := a.Post(huma.Operation{
		OperationID: "submit", Path: "/v1/ops", Summary: "Submit a writ",
		Description: "A writ takes effect at most once, however often it is submitted. " +
			"2xx means that the operation is recorded, and took effect or still may. " +
			"After 503 it may be recorded: submit the same writ again. " +
			"Benign classes need no writ, and each submission is a new operation. " +
			"If the response is lost, check the list before you repeat it.",
	}, Answer{}, map[int]string{
		200: "The operation has taken effect: it succeeded, or was already applied.",
		202: "The operation is recorded and may still take effect: it is in flight, or indeterminate. Location names its status.",
	}, map[int]string{
		403: "The gate refused it (see reason), or the caller lacks the scope.",
		409: "The nonce was used for another document, or is spent.",
		412: "The target differs from what the writ expects.",
		415: "The body is neither JSON nor a writ.",
		422: "The writ or the request is malformed.",
		424: "The host refused the request, or its task failed. The target may have changed: see effect.",
		429: "The queue is full, or the caller exceeded its rate limit. Nothing was done.",
		503: "The ledger or the host is unreachable, or the service is stopping. " +
			"The claim may have been recorded: submit the same writ again.",
	}, route.ScopeSubmit)

	o.Middlewares = huma.Middlewares{a.Requires(route.ScopeSubmit), a.bufferWrit}
	huma.Register(a.API, o, a.submit)
	a.describeWrit()
}

func (a *api) submit(ctx context.Context, in *submitInput) (*submitOutput, error) {
	wait, err := ParseWait(in.Wait)
	if err != nil {
		return nil, route.InvalidField("query.wait", err)
	}
	envelope, err := route.ParseEnvelope(in.Body.Envelope)
	if err != nil {
		return nil, route.InvalidField("body.envelope", err)
	}

	if a.Stopping.Err() != nil {
		return nil, route.NewProblem(
			http.StatusServiceUnavailable, route.Stopping,
			"the service is stopping; nothing was done, send the same writ again",
		)
	}

	admit, cancel := context.WithTimeout(ctx, ClaimTimeout)
	defer cancel()
	if a.ContinueTrace != nil && in.Traceparent != "" && route.CallerFrom(ctx).By != route.ByNoCredential {
		admit = a.ContinueTrace(admit, in.Traceparent)
	}
	ans := a.Engine.RunSignedJob(admit, job.Submission{
		Intent: in.Body.Intent.Op(), Envelope: envelope, SubmittedBy: route.CallerFrom(ctx).Name, Person: route.CallerFrom(ctx).Person(),
	})
	if ans.Outcome == job.InFlight && wait > 0 {
		ans = a.await(ctx, ans.Nonce, wait)
	}

	status, body, p := Result(a.correctSubmission(ctx, ans, envelope))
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

	if a.Warnings != nil && len(envelope) > 0 {
		body.Warnings = a.Warnings(ctx, envelope)
	}
	return &submitOutput{Status: status, Location: "/v1/orders/" + string(ans.Nonce), Body: body}, nil
}

// await waits for the end of an op, the timeout or the end of the service.
func (a *api) await(ctx context.Context, n op.Nonce, wait time.Duration) job.Answer {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer context.AfterFunc(a.Stopping, cancel)() //nolint:contextcheck // the wait ends with either context
	return a.Engine.Wait(ctx, n)
}

// ParseWait reads how long a call may wait.
func ParseWait(s string) (time.Duration, error) {
	if s == "" {
		return 0, nil
	}
	d, err := text.ParseDuration(s)
	if err != nil {
		return 0, fmt.Errorf("not a duration such as 30s")
	}
	if d < 0 || d > MaxWait {
		return 0, fmt.Errorf("must be between 0s and %s", MaxWait)
	}
	return d, nil
}

// writType is the media type of a writ file.
const writType = "application/vnd.writ+json"

// bufferWrit buffers the body of a submission, which may be a writ file. The intent then comes from the writ.
func (a *api) bufferWrit(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	sent, p := route.ReadBody(w, r, writType, "application/json") // a 415 names both
	if p != nil {
		w.Header().Set("Connection", "close")
		route.SendProblem(w, p, a.Log)
		return
	}

	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != writType { // ReadBody has checked the header
		if isEnvelope(sent) {
			wrongType := errors.New("this is a writ file: send it with the header Content-Type: " + writType)
			route.SendProblem(w, route.InvalidField("body", wrongType), a.Log)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(sent))
		next(ctx)
		return
	}

	sent = route.CanonicalEnvelope(sent)
	writ, err := signedop.Parse(sent)
	if err != nil {
		a.recordUnreadable(ctx.Context(), sent)
		route.SendProblem(w, route.InvalidField("body", err), a.Log)
		return
	}
	body, err := json.Marshal(map[string]any{
		"intent": writ.UnverifiedDocument().Intent(), "envelope": base64.StdEncoding.EncodeToString(sent),
	})
	if err != nil {
		route.SendProblem(w, route.InvalidField("body", err), a.Log)
		return
	}

	r.Body = io.NopCloser(bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	next(ctx)
}

// recordUnreadable lets the gate refuse a file as malformed, which records it like any other refusal. Nothing can run, because the
// submission has no intent. The caller's error doesn't depend on the record.
func (a *api) recordUnreadable(ctx context.Context, file []byte) {
	if len(file) == 0 { // no writ was sent
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ClaimTimeout)
	defer cancel()
	a.Engine.RunSignedJob(ctx, job.Submission{Envelope: file, SubmittedBy: route.CallerFrom(ctx).Name})
}

// isEnvelope reports whether a JSON body is a signed file instead of a submission.
func isEnvelope(body []byte) bool {
	var file struct {
		PayloadType string `json:"payloadType"`
	}
	return json.Unmarshal(body, &file) == nil && file.PayloadType != ""
}

// describeWrit adds the writ file as a request body to the OpenAPI document.
func (a *api) describeWrit() {
	content := a.API.OpenAPI().Paths["/v1/ops"].Post.RequestBody.Content
	content[writType] = &huma.MediaType{Schema: &huma.Schema{
		Type: huma.TypeObject, Description: "A writ file (curl --data-binary @web-1.writ). Its envelope may have any layout.",
	}}
}
