package access_test

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
)

func TestNodeAddressesComeFromTheCluster(t *testing.T) {
	got, err := newBypassRig(t).Host.Access.NodeAddresses(t.Context())
	if err != nil || !got["pve1"].IsValid() || slices.ContainsFunc(slices.Collect(maps.Values(got)), func(a netip.Addr) bool {
		return !a.IsValid()
	}) {
		t.Errorf("got %v, %v; want an address for each node, and no other row", got, err)
	}
}
