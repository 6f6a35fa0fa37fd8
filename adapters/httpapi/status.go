package httpapi

import (
	"context"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/attention"
)

const statusPath = "/v1/status"

// A ServiceStatus lists what needs attention.
type ServiceStatus struct {
	OK        bool             `json:"ok" doc:"The list is empty, or only has suggestions."`
	Partial   bool             `json:"partial,omitzero" doc:"The caller lacks the scope read. The list only has what stops all operations, and the caller's own guests."`
	Simulated bool             `json:"simulated,omitzero" doc:"The cluster is simulated, so no operation affects a real guest."`
	Attention []AttentionEntry `json:"attention" nullable:"false" doc:"The most urgent entry comes first."`
}

// An AttentionEntry is one thing that needs attention.
type AttentionEntry struct {
	Kind    string `json:"kind" example:"frozen" doc:"What the entry is about. Later versions may add kinds. unknown: something can't be checked."`
	Subject string `json:"subject,omitempty" doc:"Tells entries of one kind apart."`
	Level   string `json:"level" enum:"stopped,problem,suggestion" doc:"stopped: no operation can run. suggestion: all is still well."`
	Text    string `json:"text" doc:"What is wrong, for people."`
	Remedy  string `json:"remedy" doc:"What to do, for people."`
	View    string `json:"view,omitempty" example:"bin" doc:"The view of the web page that helps. Its address is /#/ followed by this."`
}

type statusOutput struct{ Body ServiceStatus }

func (a *API) registerStatus() {
	if a.cfg.Attention == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "status", Path: statusPath, Summary: "List what needs attention",
		Description: "Also answers while the ledger or the host is down, within ten seconds. What can't be read is an entry itself.",
	}, ServiceStatus{}, "The list.", nil, route.Scopes()...), a.status)
}

func (a *API) status(ctx context.Context, _ *struct{}) (*statusOutput, error) {
	caller := route.CallerFrom(ctx)
	s := ServiceStatus{OK: true, Partial: !caller.May(route.ScopeRead), Simulated: a.cfg.Simulated, Attention: []AttentionEntry{}}
	for _, e := range a.cfg.Attention(ctx) {
		level := e.Kind.Level()
		isOwn := !caller.IsAgent() && slices.Contains(e.Requesters, caller.Name)
		isPublic := level == attention.Stopped || e.Kind == attention.Standby // as in /readyz and in refusals
		if s.Partial && !isPublic && !isOwn {
			continue
		}
		s.OK = s.OK && level == attention.Suggestion
		s.Attention = append(s.Attention, AttentionEntry{
			Kind: string(e.Kind), Subject: e.Subject, Level: string(level), Text: e.Text, Remedy: e.Remedy, View: e.View,
		})
	}
	return &statusOutput{Body: s}, nil
}

// Recovery returns what GET /v1/recovery does.
func (a *API) Recovery(ctx context.Context) (ops.Recovery, error) { return a.recovery(ctx) }
