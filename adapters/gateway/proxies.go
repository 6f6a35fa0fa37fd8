package gateway

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/change"
)

type forwardedKey struct{}

// withForwarded adds the client's address to a request that has come through a trusted proxy.
func withForwarded(r *http.Request, proxies []netip.Prefix) *http.Request {
	hops := r.Header.Values("X-Forwarded-For")
	if len(hops) == 0 {
		hops = r.Header.Values("X-Real-Ip")
	}
	if len(hops) == 0 {
		return r
	}

	var own netip.Addr // a proxy on this machine connects from the address that it connects to
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		own = parseAddress(local.String())
	}
	trusted := func(a netip.Addr) bool {
		if !a.IsValid() {
			return false
		}
		isLocal := a.IsLoopback() || a == own
		return isLocal || slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(a) })
	}

	// Each proxy appends the address that it sees. Everything before the last untrusted one is the client's own text.
	var client netip.Addr
	from := parseAddress(r.RemoteAddr)
	for _, hop := range slices.Backward(strings.Split(strings.Join(hops, ","), ",")) {
		if !trusted(from) {
			break
		}
		if from = parseAddress(hop); from.IsValid() {
			client = from
		}
	}

	if !client.IsValid() {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), forwardedKey{}, client.String()))
}

// parseAddress parses an IP address with or without a port. The result is invalid if the text is neither.
func parseAddress(text string) netip.Addr {
	text = strings.TrimSpace(text)
	if host, _, err := net.SplitHostPort(text); err == nil {
		text = host
	}
	a, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return a.Unmap().WithZone("")
}

// forwardedFor returns the client's address as a trusted proxy has named it, or "".
func forwardedFor(r *http.Request) string {
	address, _ := r.Context().Value(forwardedKey{}).(string)
	return address
}

// originOf describes where a request came from, for people.
func originOf(r *http.Request) string { return change.Origin(addressOf(r), forwardedFor(r)) }
