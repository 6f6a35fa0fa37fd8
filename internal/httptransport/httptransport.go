// Package httptransport makes HTTP transports with Go's usual settings.
package httptransport

import (
	"net"
	"net/http"
	"time"
)

// New returns a copy of http.DefaultTransport. Programs that embed writ may have wrapped that, for tracing or in tests. A wrapper
// can't be given TLS settings, so New then returns a plain transport.
func New() *http.Transport {
	if plain, ok := http.DefaultTransport.(*http.Transport); ok {
		return plain.Clone()
	}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		ForceAttemptHTTP2:   true,
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     90 * time.Second,
	}
}
