package writtest

import "net/http"

// Client sends each write on a new connection. A request is lost if it is sent just as the server closes an idle connection,
// and net/http only retries reads. Reads reuse connections, so that tests that poll don't use up local ports.
var Client = &http.Client{Transport: splitTransport{writes: &http.Transport{DisableKeepAlives: true}}}

type splitTransport struct{ writes http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t splitTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return http.DefaultTransport.RoundTrip(r)
	}
	return t.writes.RoundTrip(r)
}
