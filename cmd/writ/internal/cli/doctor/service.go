package doctor

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/domain/attention"
)

// checkAttention adds what only the running service knows, such as work that keeps failing.
func (dr *doctor) checkAttention(ctx context.Context) {
	if !dr.options.askAttention {
		return
	}
	own := Diagnosis{Checks: slices.Clone(dr.diagnosis.Checks)}
	for _, e := range dr.askStatus(ctx).Attention {
		state, isNews := own.stateOf(attention.Kind(e.Kind))
		kind := attention.Kind(e.Kind)
		if e.Subject == attention.UnlistedNodes && (kind == attention.Advice || kind == attention.Node) { // cd86a7cd reports Node
			// Ops still run. If doctor's own check has passed, the service has yet to read the changed configuration.
			state, isNews = Warn, !slices.ContainsFunc(own.Checks, func(f Finding) bool { return f.Check == "nodes" })
		}
		if isNews {
			dr.diagnosis.add(state, "attention", e.Remedy, "%s", e.Text)
		}
	}
}

// askStatus returns nothing if no service is running, the caller may not read its status, or the service is older.
func (dr *doctor) askStatus(ctx context.Context) (status httpapi.ServiceStatus) {
	dr.progress("ask the service what needs attention")
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	if c, err := dr.service(); err == nil && dr.serviceAnswers {
		status, _ = c.API().Status(ctx)
	}
	return status
}

// stateOf returns doctor's state for an entry. Only problems with the installation are failures. A problem with a single guest or
// op is a warning. isNews is false if doctor has made that check itself.
func (d Diagnosis) stateOf(kind attention.Kind) (state State, isNews bool) {
	checkedHere := []attention.Kind{attention.Quorum, attention.Certificate, attention.KeyEnds, attention.Policy, attention.Standby}
	switch {
	case slices.Contains(checkedHere, kind):
		return OK, false
	case kind.Level() == attention.Stopped:
		return Warn, !d.fails("service")
	case kind == attention.Access || kind == attention.Node:
		return Fail, !slices.ContainsFunc(d.Checks, func(f Finding) bool { return f.State == Fail })
	case kind == attention.Background || kind == attention.Notices:
		return Fail, true
	case kind == attention.Approvers:
		return Fail, !d.fails("keys")
	}
	return Warn, true
}

func (d Diagnosis) fails(check string) bool {
	return slices.ContainsFunc(d.Checks, func(f Finding) bool { return f.State == Fail && f.Check == check })
}
