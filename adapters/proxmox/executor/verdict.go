package executor

import (
	"errors"
	"net/http"
	"regexp"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
)

// rule is a kind of failure that proves that the host has started nothing for the request and never will.
type rule struct {
	source string // where to look it up
	proves func(a Attempt, err error) bool
}

// rules returns the rules for a class with its own refusals. They are only for requests that Proxmox VE carries out in
// a task: one without a task can fail halfway with the same status.
//
// All other failures are ambiguous, among them 596, 597 and 599 (the next hop may have read the request and may still
// act), 502 to 504 and 404 (not from Proxmox VE), 400 without errors by parameter (the server's answer to an error
// text that it can't send), 500 with any other text (a task that can't be listed is running), broken connections and
// redirects.
func rules(refusals func(Attempt) []api.Pattern) []rule {
	return []rule{
		{
			source: "net/http/httptrace: without GotConn there was no connection to write to",
			proves: func(_ Attempt, err error) bool {
				re, ok := errors.AsType[*api.RequestError](err)
				return ok && !re.Written
			},
		},
		{
			source: "pve-http-server AnyEvent.pm: parameters are verified before the method is called",
			proves: onStatus(http.StatusBadRequest, func(_ Attempt, e *api.StatusError) bool { return len(e.Errors) > 0 }),
		},
		{
			source: "pve-http-server AnyEvent.pm#authenticate_and_handle_request: every hop authenticates before it does anything",
			proves: onStatus(http.StatusUnauthorized, always),
		},
		{
			source: "pve-manager HTTPServer.pm#rest_handler: rights are checked before the call is passed on or made",
			proves: onStatus(http.StatusForbidden, always),
		},
		{
			// Before pve-http-server 5.2, internal errors had status 501 too, so the status alone proves nothing.
			// These two texts come only from the lookup of a method.
			source: "pve-manager HTTPServer.pm#rest_handler, pve-http-server AnyEvent.pm",
			proves: onStatus(http.StatusNotImplemented, func(a Attempt, e *api.StatusError) bool {
				return e.Text() == "Method '"+a.Request.Method+" "+a.Request.Path+"' not implemented" || e.Text() == "no such uri"
			}),
		},
		{
			source: "AnyEvent::HTTP: 595 until the connection stands, 596 from the first byte written",
			proves: onStatus(595, always),
		},
		{
			source: "pve-common RESTEnvironment.pm#fork_worker and what comes before it",
			proves: onStatus(http.StatusInternalServerError, func(a Attempt, e *api.StatusError) bool {
				if api.MatchAny(beforeFork(), e.Text()) {
					return true
				}
				return refusals != nil && api.MatchAny(refusals(a), e.Text())
			}),
		},
	}
}

func always(Attempt, *api.StatusError) bool { return true }

// onStatus makes a condition on an answer. An HTML page isn't from Proxmox VE, and what sent it may have acted before.
func onStatus(status int, proves func(Attempt, *api.StatusError) bool) func(Attempt, error) bool {
	return func(a Attempt, err error) bool {
		e := api.AsStatus(err)
		isFromHost := e != nil && !e.HTML
		return isFromHost && e.Status == status && proves(a, e)
	}
}

// Verdict marks a launch's error as definite if a rule applies, and returns the rule's source.
func Verdict(d *Driver, a Attempt, err error) (source string, marked error) {
	for _, r := range rules(d.Refusals) {
		if r.proves(a, err) {
			return r.source, host.Definite(err)
		}
	}
	return "none", err
}

// beforeFork returns the errors with status 500 from before a task's fork or from the fork itself. The child begins
// only when the parent lets it, after all of these.
//
// The texts are from pve-common RESTEnvironment.pm#fork_worker and Network.pm#get_ip_from_hostname, pve-http-server
// AnyEvent.pm#handle_api2_request, and pve-access-control RPCEnvironment.pm#init_request.
func beforeFork() []api.Pattern { return anyForkTexts }

var anyForkTexts = api.WholeTexts(
	`hostname lookup '[^'\n]*' failed - [^\n]*`,
	`proxy loop detected`,
	`unable to fork worker - [^\n]*`,
	regexp.QuoteMeta(noWorker),
	`starting worker failed: [^\n]*`,
	`Unable to load access control list: [^\n]*`,
)
