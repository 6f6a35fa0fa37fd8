package httpapi

import (
	"context"
	"errors"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/hostversion"
)

// Releases is the record of the host's releases. *hostversion.Book implements it.
type Releases interface {
	Rehearse(ctx context.Context, r hostversion.Release, by string) (hostversion.History, error)
}

// A HostRelease is the major and minor version of Proxmox VE.
type HostRelease struct {
	Release      string `json:"release,omitempty" example:"9.3" doc:"The release that the service has seen most recently for the first time. Omitted until the host has answered."`
	Previous     string `json:"previous,omitempty" example:"9.2" doc:"The release before it. Omitted if the service has only seen one."`
	RehearsalDue bool   `json:"rehearsal_due" doc:"The release has changed, and writ rehearse hasn't passed since."`
}

type releaseOutput struct{ Body HostRelease }

func releaseOf(h hostversion.History) *releaseOutput {
	return &releaseOutput{HostRelease{Release: h.Newest.Release, Previous: h.Newest.Previous, RehearsalDue: h.RehearsalDue()}}
}

type rehearsalInput struct {
	Body struct {
		Version string `json:"version" maxLength:"40" example:"9.3.1" doc:"The version of Proxmox VE on which the rehearsal has passed."`
	}
}

func (a *API) registerRelease() {
	if a.cfg.Releases == nil {
		return
	}
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "report-rehearsal", Path: "/v1/release/rehearsals", Summary: "Report that a rehearsal has passed",
		Description: "writ rehearse calls this. It only ends the suggestion to rehearse. It is safe to retry.",
	}, HostRelease{}, map[int]string{200: "The release."}, nil, route.ScopeRequest), a.reportRehearsal)
}

func (a *API) reportRehearsal(ctx context.Context, in *rehearsalInput) (*releaseOutput, error) {
	release, err := hostversion.Parse(in.Body.Version)
	if err != nil {
		return nil, route.InvalidField("body.version", err)
	}
	h, err := a.cfg.Releases.Rehearse(ctx, release, route.CallerFrom(ctx).Name)
	switch {
	case errors.Is(err, hostversion.ErrNotSeen):
		return nil, route.InvalidField("body.version", err)
	case err != nil:
		return nil, a.Fault(ctx, "record the rehearsal", err)
	}
	return releaseOf(h), nil
}
