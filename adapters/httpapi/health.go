package httpapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

const (
	healthPath = "/healthz"
	readyPath  = "/readyz"
	leaderPath = "/leaderz"
	// readyTime limits all checks together. The route is unauthenticated, so results are cached for readyAge to protect the
	// ledger and the host, and failures for failingAge, so that clients notice a started service sooner.
	readyTime  = 5 * time.Second
	readyAge   = time.Second
	failingAge = readyAge / 10

	// surveyedCheck passes once all ops that were in flight at the start are being handled, launchingCheck
	// while launching is allowed.
	surveyedCheck  = "surveyed"
	launchingCheck = "launching"
)

// Health reports that the process is alive.
type Health struct {
	Status string `json:"status" enum:"ok"`
}

// Readiness reports whether this instance should get requests.
type Readiness struct {
	Ready bool `json:"ready"`
	// Checks is keyed by name. The route is unauthenticated, so only public checks give a reason; see [Check].
	Checks map[string]string `json:"checks" doc:"The result of each check: ok or failing. The checks ledger, disk, mark and launching add the reason. For the others, see the service's log."`
}

type healthOutput struct{ Body Health }

type readyOutput struct {
	Status int
	Body   Readiness
}

func (a *API) registerHealth() {
	huma.Register(a.API, huma.Operation{
		OperationID: "health", Method: http.MethodGet, Path: healthPath, Summary: "Check that the process is alive",
		Description: "/readyz checks the ledger and the host, too.",
		Responses:   a.Responses(Health{}, map[int]string{200: "The process is alive."}, nil),
	}, func(context.Context, *struct{}) (*healthOutput, error) {
		return &healthOutput{Body: Health{Status: "ok"}}, nil
	})
	responses := a.Responses(Readiness{}, map[int]string{200: "The service is ready."}, nil)
	responses["503"].Description = "The service is not ready, or too many calls are waiting for the checks."
	maps.Copy(responses["503"].Content, responses["200"].Content)
	huma.Register(a.API, huma.Operation{
		OperationID: "ready", Method: http.MethodGet, Path: readyPath, Summary: "Check whether the service is ready",
		Description: "Returns the result of each check. If instances share a ledger, only the leader is ready.",
		Responses:   responses,
	}, a.ready)
	a.registerLeader()
}

func (a *API) registerLeader() {
	if a.cfg.Leads == nil {
		return
	}
	huma.Register(a.API, huma.Operation{
		OperationID: "leader", Method: http.MethodGet, Path: leaderPath, Summary: "Check whether this instance is the leader",
		Description: "For load balancers. Unlike /readyz, it succeeds while the host is down, because the leader then still accepts " +
			"keeps and freezes.",
		Responses: a.Responses(Health{}, map[int]string{200: "This instance is the leader."}, map[int]string{
			503: "This instance is a standby, is stopping, or hasn't reached its ledger for a lease.",
		}),
	}, func(context.Context, *struct{}) (*healthOutput, error) {
		if a.Stopping.Err() != nil || !a.cfg.Leads() {
			return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "this instance is not the leader")
		}
		return &healthOutput{Body: Health{Status: "ok"}}, nil
	})
}

// A readiness caches the results of the checks.
type readiness struct {
	mu     sync.Mutex // held while the checks run, so that they never overlap
	at     time.Time
	failed map[string]string // the message of each check; empty if it passed
}

const failing = "failing"

func (a *API) ready(ctx context.Context, _ *struct{}) (*readyOutput, error) {
	out := &readyOutput{Status: http.StatusOK, Body: Readiness{Ready: true, Checks: make(map[string]string)}}
	checks := a.check(ctx)
	checks[launchingCheck] = ""
	if err := a.cfg.Engine.Suspended(); err != nil {
		checks[launchingCheck] = failing + ": " + route.Clip(err.Error())
	}
	for name, failed := range checks {
		out.Body.Checks[name] = cmp.Or(failed, "ok")
		if failed != "" {
			out.Status, out.Body.Ready = http.StatusServiceUnavailable, false
		}
	}
	return out, nil
}

// lifetime returns how long the cached results stay valid.
func (r *readiness) lifetime() time.Duration {
	for _, failed := range r.failed {
		if failed != "" {
			return failingAge
		}
	}
	return readyAge
}

// Checks reports for each check whether it failed, for metrics. It prefers a check's Recall to its Test.
func (a *API) Checks(ctx context.Context) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	checks := slices.Clone(a.cfg.Ready)
	for i, c := range checks {
		if c.Recall != nil {
			checks[i].Test = c.Recall
		}
	}
	failed := make(map[string]bool)
	for i, err := range runChecks(ctx, checks) {
		failed[checks[i].Name] = err != nil
	}
	for name, result := range a.freeChecks() {
		failed[name] = result == failing
	}
	return failed
}

// runChecks runs all checks at the same time. Otherwise a ledger that hangs would use up the time, and the host would get
// the blame.
func runChecks(ctx context.Context, checks []Check) []error {
	errs := make([]error, len(checks))
	var all sync.WaitGroup
	for i, c := range checks {
		all.Go(func() { errs[i] = c.Test(ctx) })
	}
	all.Wait()
	return errs
}

func (a *API) check(ctx context.Context) map[string]string {
	// The result is shared, so it must not depend on this caller's connection.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readyTime)
	defer cancel()

	r := &a.readiness
	r.mu.Lock()
	defer r.mu.Unlock()
	if age := a.Now().Sub(r.at); r.failed == nil || age >= r.lifetime() || age < 0 {
		was := r.failed
		r.failed = make(map[string]string)
		errs := runChecks(ctx, a.cfg.Ready)
		for i, c := range a.cfg.Ready {
			err := errs[i]
			if err != nil && was[c.Name] == "" {
				a.Log.Warn("not ready", "check", c.Name, "err", err)
			}
			switch {
			case err == nil:
				r.failed[c.Name] = ""
			case c.Public:
				r.failed[c.Name] = failing + ": " + route.Clip(err.Error())
			default:
				r.failed[c.Name] = failing
			}
		}
		r.at = a.Now() // at the end, so that requests that waited for slow checks use this result
	}

	failed := maps.Clone(r.failed)
	maps.Copy(failed, a.freeChecks())
	return failed
}

// freeChecks returns the results of the checks that cost nothing, and so are never cached.
func (a *API) freeChecks() map[string]string {
	failed := map[string]string{"running": "", surveyedCheck: ""}
	if a.Stopping.Err() != nil {
		failed["running"] = failing
	}
	if !route.Ended(a.cfg.Engine.Ready()) {
		failed[surveyedCheck] = failing
	}
	return failed
}
