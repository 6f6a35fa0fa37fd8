package gateway

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
)

func TestOnlyTrustedProxiesNameTheClient(t *testing.T) {
	t.Parallel()
	const xff = "X-Forwarded-For"
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP("198.51.100.1"), Port: 8006})
	for _, c := range []struct{ name, from, header, value, want string }{
		{"on loopback", "127.0.0.1:1", xff, "192.0.2.7", "192.0.2.7"},
		{"at this machine's address", "198.51.100.1:1", xff, "192.0.2.7", "192.0.2.7"},
		{"configured", "10.0.0.9:1", xff, "192.0.2.7", "192.0.2.7"},
		{"a stranger", "198.51.100.2:1", xff, "192.0.2.7", ""},
		{"the client's own header", "127.0.0.1:1", xff, "203.0.113.1, 192.0.2.7", "192.0.2.7"},
		{"two proxies", "[::1]:1", xff, "203.0.113.1,192.0.2.7, 10.0.0.9", "192.0.2.7"},
		{"with a port", "127.0.0.1:1", xff, "[2001:db8::7]:4711", "2001:db8::7"},
		{"text in a zone", "127.0.0.1:1", xff, "fe80::1%<b>", "fe80::1"},
		{"no address", "127.0.0.1:1", xff, "203.0.113.1, unknown", ""},
		{"only X-Real-IP", "127.0.0.1:1", "X-Real-IP", "::ffff:192.0.2.7", "192.0.2.7"},
	} {
		r := httptest.NewRequestWithContext(ctx, http.MethodPut, "/", nil)
		r.RemoteAddr = c.from
		r.Header.Set(c.header, c.value)
		if got := forwardedFor(withForwarded(r, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")})); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
