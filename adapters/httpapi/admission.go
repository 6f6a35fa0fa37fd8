package httpapi

import (
	"net"
	"net/http"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/internal/slots"
)

// maxPolls limits the calls of the routes that programs poll, all of which can wait.
const maxPolls = 192

// An admission limits the requests in progress.
//
// The listener never evicts the busy connection of an authenticated caller, so those must stay below MaxConnections. By default,
// and with their reserves, there are at most 640 calls, 256 polls and 2 audits. Subscribers have their own connections.
type admission struct {
	anonymous *slots.Pool // until the caller is known, or the response begins
	calls     *slots.Pool
	polls     *slots.Pool
}

func newAdmission(maxConcurrent int) admission {
	return admission{anonymous: slots.NewPool(maxConcurrent), calls: slots.NewPool(maxConcurrent), polls: slots.NewPool(maxPolls)}
}

// admit admits a request whose route is known. Once its caller is known too, the request needs one of that caller's slots.
func (a admission) admit(o *route.Recorder, r *http.Request) *route.Problem {
	address, _, _ := net.SplitHostPort(r.RemoteAddr) // empty on the socket
	holder := slots.Holder{Caller: address, Route: o.Operation}
	switch r.URL.Path {
	case healthPath, leaderPath: // a busy process is alive and may lead, and these routes never wait
		return nil
	case readyPath:
		return moveTo(a.polls, holder, o)
	}

	o.Admit = func(c route.Caller) *route.Problem { return a.admitCaller(o, r, c) }
	holder.Urgent = route.IsUrgent(r)
	return moveTo(a.anonymous, holder, o)
}

func (a admission) admitCaller(o *route.Recorder, r *http.Request, c route.Caller) *route.Problem {
	// Without tokens all callers have one name, and only the browser's header tells the page from a script.
	holder := slots.Holder{Caller: c.Name, Browser: r.Header.Get("Sec-Fetch-Site") == "same-origin"}
	if probe(r.URL.Path) {
		holder.Route = o.Operation
		return moveTo(a.polls, holder, o)
	}

	holder.Urgent = route.IsUrgent(r)
	return moveTo(a.calls, holder, o)
}

// moveTo exchanges a request's slot, if it has one, for a slot of a pool.
func moveTo(pool *slots.Pool, holder slots.Holder, o *route.Recorder) *route.Problem {
	o.Release()

	release, ok := pool.Take(holder)
	if !ok {
		return route.NewProblem(http.StatusServiceUnavailable, route.Busy, "too many concurrent requests; nothing was done, retry later")
	}
	o.Release = release
	return nil
}
