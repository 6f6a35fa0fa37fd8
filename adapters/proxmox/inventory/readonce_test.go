package inventory_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

// A request is prepared from one answer per path. Errors are asked again.
func TestReadOnce(t *testing.T) {
	digest := func(d string) proxmoxtest.Answer {
		return proxmoxtest.Data(`{"digest":"` + strings.Repeat(d, 40) + `"}`)
	}
	h := proxmoxtest.NewRawHost(t).On("GET /nodes/pve1/qemu/106/config",
		proxmoxtest.Sequence(proxmoxtest.Refusal(500, "no"), digest("a"), digest("b"), digest("c"))).Host()
	guest := op.Guest{Type: op.QEMU, VMID: 106}
	once := h.ReadOnce(t.Context())
	if _, err := h.ReadDigest(once, "pve1", guest); err == nil {
		t.Error("the error is lost")
	}
	for _, want := range []string{"a", "a"} {
		if got, err := h.ReadDigest(once, "pve1", guest); err != nil || got != strings.Repeat(want, 40) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	if got, err := h.ReadDigest(api.ReadAgain(once), "pve1", guest); err != nil || got != strings.Repeat("b", 40) {
		t.Errorf("read again: got %q, %v", got, err)
	}
	if got, err := h.ReadDigest(t.Context(), "pve1", guest); err != nil || got != strings.Repeat("c", 40) {
		t.Errorf("an op's read: got %q, %v", got, err)
	}
}
