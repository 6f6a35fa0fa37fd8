//go:build slow || long

package browser

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// A page moves when an answer arrives. So the helpers that measure or tap first wait until it has no open call.

var hostDelay = flag.Duration("host-delay", 0, "delay the host's first answers to each service, and to each page that is loaded")

// countCalls counts a page's open calls in self.openCalls, except for its long polls. A call ends in the task after its answer, when the
// page has already made the calls that follow from it. While person.meets holds a call, it doesn't count.
const countCalls = `{
	const real = fetch
	self.openCalls = 0
	const count = step => document.documentElement.toggleAttribute('data-calling', (self.openCalls += step) > 0) // wakes person.until
	self.fetch = async (path, options) => {
		if (String(path).startsWith('/v1/changes')) return real(path, options)

		count(1)
		try {
			const answer = await real(path, options)
			const text = await answer.clone().text()
			return Object.assign(answer, {text: async () => text})
		} finally {
			setTimeout(() => count(-1))
		}
	}
}`

// countsCalls adds countCalls to every page that the person opens.
func (p *person) countsCalls() {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: countCalls})
	p.must(err)
}

// settles waits until the page has no open call.
func (p *person) settles() {
	p.t.Helper()
	if !p.isHeld {
		p.until("has the answers to all calls", `() => !self.openCalls`)
	}
}

// holdCalls makes the host hold the calls that a fault selects. Until they are released, people don't wait for their pages' calls.
func (s *site) holdCalls(selected cluster.Fault) (release func()) {
	s.T.Helper()
	selected.Kind, selected.Times = cluster.FaultHold, -1
	hold, err := s.Sim.Inject(selected)
	s.must(err)
	s.T.Cleanup(hold.Release)

	for _, p := range s.people {
		p.isHeld = true
	}
	return func() {
		hold.Release()
		for _, p := range s.people {
			p.isHeld = false
		}
	}
}

// delayHost delays the host's next answers by -host-delay, so that a test fails every time if it races with them.
func (s *site) delayHost() {
	s.T.Helper()
	if *hostDelay == 0 {
		return
	}

	hold, err := s.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Times: -1, Delay: *hostDelay})
	s.must(err)
	time.AfterFunc(*hostDelay, hold.Remove)
}

func TestClickWaitsForOpenCallsButNotForLongPolls(t *testing.T) {
	chromium(t)
	t.Parallel()
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/changes":
			<-r.Context().Done()
		case "/":
			fmt.Fprint(w, `<!doctype html><p id="log"></p><button onclick="log.append('after ' + answers)">count</button>
				<script type="module">
					self.answers = 0
					fetch('/v1/changes').catch(() => {})
					for (; answers < 100; answers++) await (await fetch('/v1/next')).text()
				</script>`)
		}
	}))
	t.Cleanup(site.Close)

	p := newPerson(t, site.URL)
	p.open("/")
	p.clicks("count")
	if got := get[string](p, `log.innerText`); got != "after 100" {
		t.Errorf("the click came %s answers, want it after all 100", got)
	}
}
