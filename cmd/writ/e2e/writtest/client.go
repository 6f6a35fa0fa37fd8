package writtest

import "net/http"

// Client sends each write on a new connection, as writ does. The simulator closes a connection after 5 idle seconds, and
// writ's servers close one that was never used. A request that is sent at that moment is lost, and net/http only repeats reads.
var Client = &http.Client{Transport: transport{writes: &http.Transport{DisableKeepAlives: true}}}

type transport struct{ writes http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return http.DefaultTransport.RoundTrip(r)
	}
	return t.writes.RoundTrip(r)
}
