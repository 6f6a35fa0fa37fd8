package inventory_test

import (
	"context"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

// Searches never share a read that is too old for them, or that failed.
func TestSearchesShareReads(t *testing.T) {
	const path = "GET /nodes/pve1/qemu/106/pending"
	config := func(disk string) proxmoxtest.Answer {
		return proxmoxtest.Data(`[{"key":"scsi0","value":"` + disk + `,size=1G"}]`)
	}
	guest := inventory.Placement{Guest: op.Guest{Type: op.QEMU, VMID: 106}, Node: "pve1"}
	start := time.Now()
	for _, c := range []struct {
		name  string
		first proxmoxtest.Answer
		since func() time.Time // of the second search
		want  string
	}{
		{"a read that is new enough", config("nas:old"), func() time.Time { return start }, "nas:old"},
		{"a disk that was attached since", config("nas:old"), time.Now, "nas:new"},
		{"a read that failed", proxmoxtest.Refusal(500, "no"), func() time.Time { return start }, "nas:new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := proxmoxtest.NewRawHost(t).On(path, proxmoxtest.Sequence(c.first, config("nas:new"))).Host()
			_, _ = h.Mentions(t.Context(), guest, start)
			got, err := h.Mentions(t.Context(), guest, c.since())
			if want := []inventory.Mention{{Key: "scsi0", Value: c.want}}; err != nil || !slices.Equal(got, want) {
				t.Errorf("got %v, %v, want %v", got, err, want)
			}
		})
	}
	t.Run("a read below ReadOnce", func(t *testing.T) {
		h := proxmoxtest.NewRawHost(t).On(path, proxmoxtest.Sequence(config("nas:old"), config("nas:new"))).Host()
		once := h.ReadOnce(t.Context())
		_, _ = h.Mentions(once, guest, start)
		got, err := h.Mentions(once, guest, time.Now())
		if want := []inventory.Mention{{Key: "scsi0", Value: "nas:new"}}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v, want %v: other searches get this answer, too", got, err, want)
		}
	})
	t.Run("a read whose caller gave up", func(t *testing.T) {
		asked := make(chan struct{})
		hang := func(net.Conn, *http.Request) bool {
			close(asked)
			return true
		}
		h := proxmoxtest.NewRawHost(t).On(path, proxmoxtest.Sequence(hang, config("nas:new"))).Host()
		impatient, giveUp := context.WithCancel(t.Context())
		go func() { _, _ = h.Mentions(impatient, guest, start) }()
		<-asked
		answered := make(chan error)
		go func() {
			_, err := h.Mentions(t.Context(), guest, start)
			answered <- err
		}()
		giveUp()
		if err := <-answered; err != nil {
			t.Errorf("got %v, want the answer to a read of its own", err)
		}
	})
}
