//go:build slow || long

package doctor

import (
	"net/netip"
	"strings"
	"testing"
)

func TestFirewallAcceptsListedAddressesBeforeItDrops(t *testing.T) {
	t.Parallel()
	ip := netip.MustParseAddr
	nodes := map[string]netip.Addr{"pve1": ip("192.0.2.1"), "pve2": ip("2001:db8::2"), "pve3": {}}
	f := newFirewall(nodes, []netip.Addr{ip("::ffff:192.0.2.50"), ip("192.0.2.50"), ip("192.0.2.1"), ip("127.0.0.1")}, ip("198.51.100.7"))
	const want = `[IPSET writ-direct]
192.0.2.1 # node pve1
2001:db8::2 # node pve2
192.0.2.50 # writ
198.51.100.7 # emergency

[RULES]
IN ACCEPT -source +dc/writ-direct -p tcp -dport 8006
IN DROP -p tcp -dport 8006`
	if got := strings.Join(f.Rules, "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if len(f.Missing) != 1 || !strings.Contains(f.Missing[0], "node pve3") {
		t.Errorf("got %q, want only the node without an address", f.Missing)
	}
	if got := strings.Join(newFirewall(nil, nil, netip.Addr{}).Missing,
		"\n"); !strings.Contains(got, "from which writ reaches") || !strings.Contains(got, "--emergency") {
		t.Errorf("without addresses: got %q", got)
	}
}

func TestEmergencyIsOneAddress(t *testing.T) {
	t.Parallel()
	for typed, valid := range map[string]bool{
		"": true, " 192.0.2.10 ": true, "2001:db8::1": true, "192.0.2.0/24": false,
		"laptop": false, "0.0.0.0": false, "127.0.0.1": false, "192.0.2.10:8006": false,
	} {
		if _, err := parseEmergency(typed); (err == nil) != valid {
			t.Errorf("%q: got %v, want valid: %t", typed, err, valid)
		}
	}
}
