package policychange

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A signature can't be extended. So a stricter policy can keep requests from running that people have already approved.

// findAffectedRequests asks the service what a policy would do to the open requests. Only the service has their signatures.
func (c *Change) findAffectedRequests(ctx context.Context, e *Effect, open []requests.OpRequest, after gate.PolicyDocument) error {
	if len(open) == 0 {
		return nil
	}
	preview, failed := apiclient.Post[requests.PolicyPreview](ctx, c.service, "/v1/policy/preview", map[string]any{"policy": after}, "")
	if failed.Problem != nil {
		return failed.Problem
	} else if preview == nil {
		return errors.New(failed.Error)
	}

	effects := make(map[op.Nonce]request.StatusChange)
	for _, change := range preview.Orders {
		effects[change.After.Nonce] = change
	}

	for _, r := range open {
		change := effects[op.Nonce(r.Nonce)]
		if strands(change) {
			e.Stranded = append(e.Stranded, r)
		}
		if lines := describeChange(change); len(lines) > 0 {
			e.Requests = append(e.Requests, fmt.Sprintf("%.8s  %s of %s: %s",
				r.Nonce, r.Class, apiclient.TargetText(r.Target, r.Name), strings.Join(lines, "; ")))
		}
	}
	return nil
}

// strands reports whether a change leaves a guest in the recycle bin without an order that can run.
func strands(c request.StatusChange) bool {
	return c.After.Blocked && !c.Before.Blocked && c.After.Guest != "" && !c.After.RecycledAt.IsZero()
}

// describeChange says how the status of an order differs under the changed policy.
func describeChange(c request.StatusChange) (effects []string) {
	was, is := c.Before, c.After
	switch {
	case strands(c):
		return []string{is.Why + ". The guest will be stranded until you request it again"}
	case is.Blocked && was.Blocked:
		return nil
	case is.Blocked:
		return []string{is.Why}
	case c.Unchecked:
		effects = append(effects, "its target can't be read, so its role may no longer cover it")
	}

	for _, person := range was.ApprovedBy {
		if !slices.Contains(is.ApprovedBy, person) {
			effects = append(effects, fmt.Sprintf("the approval of %s no longer counts", person))
		}
	}
	if is.Needed > was.Needed && !was.Blocked {
		effects = append(effects, fmt.Sprintf("it needs %s instead of %d", console.Count(is.Needed, "approval", "approvals"), was.Needed))
	}

	if is.RunsAt.After(was.RunsAt) {
		effects = append(effects, "its day moves to "+console.Time(is.RunsAt))
	}
	switch {
	case is.Backup == was.Backup:
	case is.Backup == gate.BackupNone:
		effects = append(effects, "it no longer waits for a backup")
	default:
		effects = append(effects, fmt.Sprintf("it then needs a backup (backup: %s)", is.Backup))
	}
	if was.ProtectBackup && !is.ProtectBackup {
		effects = append(effects, "its backup will no longer be protected")
	}

	switch lacked, lacks := was.WaitsFor == request.NeedApproval, is.WaitsFor == request.NeedApproval; {
	case lacks && !lacked:
		effects = append(effects, is.Why)
	case is.WillRun && (lacked || was.Blocked):
		effects = append(effects, "it then has enough approvals, and will run")
	case !lacks && (lacked || was.Blocked):
		effects = append(effects, "it then has enough approvals, and is "+apiclient.StatusText(&is))
	}
	return effects
}
