package mcpserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const (
	maxRequests = 20
	maxName     = 64  // characters of a name or tag
	maxID       = 255 // characters of a volume's id, which the agent may pass on
	maxNotes    = 200 // characters of notes
	maxText     = 500 // characters of an explanation, which can quote names
	// answerTime limits each call. The service may have to read the whole cluster.
	answerTime = 3 * time.Minute
)

type planInput struct {
	Operation operation `json:"operation"`
}

type planItem struct {
	Kind      op.PlanKind `json:"kind"`
	Size      *int64      `json:"size_bytes,omitempty"`
	Made      time.Time   `json:"made,omitzero"`
	UsedBy    []string    `json:"used_by,omitempty"`
	Untrusted untrusted   `json:"untrusted"`
}

type planOutput struct {
	Destroys  []planItem `json:"destroys" jsonschema:"what is lost for good"`
	Stops     []planItem `json:"stops"`
	Remains   []planItem `json:"remains"`
	Obstacles []string   `json:"obstacles,omitempty" jsonschema:"what would keep it from running now"`
	Unknown   []string   `json:"unknown,omitempty" jsonschema:"what could not be read"`
}

func (s *server) showPlan(ctx context.Context, _ *mcp.CallToolRequest, in planInput) (*mcp.CallToolResult, planOutput, error) {
	query := apiclient.PlanQuery(in.Operation.intent())
	var p ops.Plan
	if err := s.service.Get(ctx, "/v1/plan?"+query.Encode(), &p); err != nil {
		return nil, planOutput{}, err
	}
	out := planOutput{
		Destroys:  planItems(p.TakesAway),
		Stops:     planItems(p.Stops),
		Remains:   planItems(p.Remains),
		Obstacles: texts(p.Obstacles),
	}
	for _, gap := range p.Unknown {
		out.Unknown = append(out.Unknown, short(gap.What+": "+gap.Why, maxText))
	}
	return nil, out, nil
}

func planItems(items []ops.PlanItem) []planItem {
	out := []planItem{}
	for _, i := range items {
		if i.Size != nil && *i.Size == 0 {
			i.Size = nil // unknown, and an agent would read it as empty
		}
		out = append(out, planItem{
			Kind:      op.PlanKind(i.Kind),
			Size:      i.Size,
			Made:      i.Made,
			UsedBy:    texts(i.Users),
			Untrusted: untrusted{Name: short(i.Name, maxID), Notes: short(i.Note, maxNotes)},
		})
	}
	return out
}

func texts(all []string) []string {
	var out []string
	for _, text := range all {
		out = append(out, short(text, maxText))
	}
	return out
}

type requestInput struct {
	Operation operation `json:"operation"`
	Reason    string    `json:"reason" jsonschema:"why, in one line. The people who approve read it, and see that an agent wrote it"`
	Key       string    `json:"key" jsonschema:"a new UUID for each request. If an answer is lost, repeat the call with the same key: that returns the first request and makes no other"`
	ShutDown  bool      `json:"shut_down,omitempty" jsonschema:"if the guest is running, also request its shutdown, which must succeed first"`
}

// A requestView is one of the agent's requests.
type requestView struct {
	Request   string       `json:"request" jsonschema:"its id, for the other tools"`
	State     requestState `json:"state" jsonschema:"open: it has not run yet, see status; submitted: its operation has begun, see outcome; withdrawn and expired: it can never run, and status says how it ended"`
	Status    string       `json:"status" jsonschema:"how it stands, in words"`
	Wait      *waitView    `json:"wait,omitempty" jsonschema:"the recorded state of a guest that waits for a day"`
	Outcome   string       `json:"outcome,omitempty" jsonschema:"of an approved operation"`
	Class     op.Class     `json:"class"`
	Target    string       `json:"target"`
	Reason    string       `json:"reason"`
	Approvals string       `json:"approvals"`
	MaySign   []string     `json:"may_approve,omitempty" jsonschema:"who can approve it"`
	ExpiresAt time.Time    `json:"expires_at" jsonschema:"when it ends unless it has run"`
	After     string       `json:"after,omitempty" jsonschema:"the request for the guest's shutdown"`
	Obstacles []string     `json:"obstacles,omitempty" jsonschema:"what would keep it from running now"`
	Link      string       `json:"approve_link,omitempty" jsonschema:"where people approve it"`
	Untrusted untrusted    `json:"untrusted"`
}

func (s *server) request(
	ctx context.Context, call *mcp.CallToolRequest, in requestInput,
) (*mcp.CallToolResult, requestView, error) {
	if in.Key == "" {
		return nil, requestView{}, errors.New("the key is empty: choose one, so that a repeated call makes no second request")
	}
	r, err := changeRequest(ctx, func(ctx context.Context) (*requests.OpRequest, error) {
		return s.service.API().Request(ctx, client.Request{Intent: in.Operation.intent(), Reason: in.Reason, ShutDown: in.ShutDown, Key: in.Key})
	})
	if err != nil {
		return nil, requestView{}, err
	}
	v := s.viewWithLink(ctx, r)
	if v.Link != "" && opensLinks(call) && s.markShown(v.Request) {
		if ask := offerLink(ctx, call.Session, v); ask != nil {
			return ask, requestView{}, nil
		}
	}
	return withText(v, howToApprove(r, v)), v, nil
}

// howToApprove says what people do with a request.
func howToApprove(r requests.OpRequest, v requestView) string {
	switch {
	case !r.OrderStatus().LacksApprovals():
		return v.Status
	case v.Link == "":
		return v.Status + " They approve it with: writ approve " + v.Request
	}
	return v.Status + " They approve it at " + v.Link
}

// withText adds a sentence to a result, whose JSON older clients only read as text.
func withText(v any, text string) *mcp.CallToolResult {
	data, err := json.Marshal(v)
	if err != nil {
		return nil // the SDK reports it
	}
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}, &mcp.TextContent{Text: string(data)}}}
}

type followInput struct {
	Request string `json:"request,omitempty" jsonschema:"its id; without it, your newest requests are listed"`
}

type followOutput struct {
	Requests []requestView `json:"requests"`
}

func (s *server) follow(ctx context.Context, _ *mcp.CallToolRequest, in followInput) (*mcp.CallToolResult, followOutput, error) {
	out := followOutput{Requests: []requestView{}}
	if in.Request != "" {
		r, err := s.find(ctx, in.Request)
		if err == nil {
			out.Requests = append(out.Requests, s.viewWithLink(ctx, r))
		}
		return nil, out, err
	}
	list, err := s.service.Requests(ctx, url.Values{"limit": {strconv.Itoa(maxRequests)}})
	for _, r := range list.Requests {
		out.Requests = append(out.Requests, viewOf(r))
	}
	return nil, out, err
}

type withdrawInput struct {
	Request string `json:"request" jsonschema:"its id"`
	Reason  string `json:"reason" jsonschema:"why, in one line"`
}

func (s *server) withdraw(ctx context.Context, _ *mcp.CallToolRequest, in withdrawInput) (*mcp.CallToolResult, requestView, error) {
	n, err := parseID(in.Request)
	if err != nil {
		return nil, requestView{}, err
	}
	r, err := changeRequest(ctx, func(ctx context.Context) (*requests.OpRequest, error) {
		return s.service.Withdraw(ctx, n, in.Reason)
	})
	if err != nil {
		return nil, requestView{}, err
	}
	return nil, viewOf(r), nil
}

type explainInput struct {
	Request string `json:"request" jsonschema:"its id"`
}

type explanation struct {
	State requestState `json:"state"`
	Wait  *waitView    `json:"wait,omitempty" jsonschema:"the recorded state of a guest that waits for a day"`
	Why   []string     `json:"why"`
	Next  string       `json:"next" jsonschema:"what to do about it"`
}

func (s *server) explain(ctx context.Context, _ *mcp.CallToolRequest, in explainInput) (*mcp.CallToolResult, explanation, error) {
	r, err := s.find(ctx, in.Request)
	if err != nil {
		return nil, explanation{}, err
	}

	out := explanation{State: requestState(r.State), Wait: waitOf(r), Why: []string{}} //nolint:forbidigo // released output
	add := func(all ...string) {
		for _, text := range all {
			if text != "" {
				out.Why = append(out.Why, short(text, maxText))
			}
		}
	}

	switch {
	case r.Op != nil && r.Op.Problem != nil:
		add(r.Op.Problem.Error())
		out.Next = s.whatWasDone(ctx, r)
		if r.Op.Problem.Effect != string(op.EffectNone) {
			out.Next = "It may have taken effect, at least in part. Ask people to check the target before you do anything else."
		}
	case r.Op != nil && r.Op.Answer != nil:
		add(r.Op.Answer.Outcome + ": " + r.Op.Answer.Detail)
		out.Next = "It was not refused."
	case r.IsWaiting():
		add(r.Obstacles...)
		add(r.Why, r.OrderStatus().MissingApprovals)
		out.Next = statusOf(r)
		if len(r.KnownObstacles()) > 0 {
			out.Next += " The obstacles that are listed must be removed."
		}
	default:
		add(r.Why)
		if s := r.OrderStatus(); s.KeepCameTooLate() {
			add(request.TriedToKeep(s.EndedBy, ""))
		} else if s.EndedBy != "" {
			add("it was " + s.Word() + " by " + s.EndedBy)
		}
		out.Next = s.whatWasDone(ctx, r)
	}
	return nil, out, nil
}

// find returns one of the agent's requests.
func (s *server) find(ctx context.Context, id string) (requests.OpRequest, error) {
	n, err := parseID(id)
	if err != nil {
		return requests.OpRequest{}, err
	}
	return s.service.Request(ctx, n)
}

// changeRequest changes a request. All these calls can be repeated.
func changeRequest(ctx context.Context, call func(context.Context) (*requests.OpRequest, error)) (none requests.OpRequest, _ error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	r, err := call(ctx)
	problem, answered := errors.AsType[*route.Problem](err)
	switch {
	case err == nil:
		return *r, nil
	case !answered:
		return none, fmt.Errorf("it is unclear whether it was done: %w. Repeat the call with the same arguments", err)
	case problem.Status == http.StatusServiceUnavailable:
		return none, fmt.Errorf("%w. Repeat the call later with the same arguments", problem)
	}
	return none, problem
}

func (s *server) viewWithLink(ctx context.Context, r requests.OpRequest) requestView {
	v := viewOf(r)
	if r.OrderStatus().LacksApprovals() {
		v.Link = s.service.RequestLink(ctx, op.Nonce(r.Nonce))
	}
	return v
}

func viewOf(r requests.OpRequest) requestView {
	v := requestView{
		Request:   r.Nonce,
		State:     requestState(r.State), //nolint:forbidigo // released output
		Class:     op.Class(r.Class),
		Target:    apiclient.TargetText(r.Target, ""),
		Reason:    r.Reason,
		Approvals: apiclient.ApprovalsText(&r),
		Status:    statusOf(r),
		Wait:      waitOf(r),
		MaySign:   r.MaySign,
		ExpiresAt: r.ExpiresAt,
		After:     r.After,
		Obstacles: texts(r.KnownObstacles()),
		Untrusted: untrusted{Name: short(r.Name, maxName)},
	}

	if r.Unchecked != nil {
		v.Status += " " + r.Unchecked.Title + "."
	}
	if warnings := apiclient.PruneWarnings(&r); r.IsWaiting() && len(warnings) > 0 {
		v.Status += " Tell people: " + strings.Join(texts(warnings), ". ") + "."
	}

	if r.Op != nil && r.Op.Answer != nil {
		v.Outcome = short(r.Op.Answer.Outcome+": "+r.Op.Answer.Detail, maxText)
	} else if r.Op != nil && r.Op.Problem != nil {
		v.Outcome = short(r.Op.Problem.Error(), maxText)
	}
	return v
}
