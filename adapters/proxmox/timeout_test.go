package proxmox_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Requests to a host that never answers time out.
func TestTimeouts(t *testing.T) {
	silence := func(conn net.Conn, _ *http.Request) bool {
		_, _ = io.Copy(io.Discard, conn)
		return false
	}
	l := proxmoxtest.Launching(proxmoxtest.VM105, "")
	r := proxmoxtest.NewRawHost(t).On("DELETE "+l.Request.Path, silence).On("GET /version", silence)
	h := r.Host()
	h.Hurry(50 * time.Millisecond)
	if _, err := h.Version(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("read: got %v, want a deadline exceeded", err)
	}
	if _, err := proxmoxtest.Launch(t.Context(), h.Executors()[op.GuestDestroy],
		l); !errors.Is(err, context.DeadlineExceeded) || host.IsDefinite(err) {
		t.Errorf("launch: got %v, want a deadline exceeded, ambiguous", err)
	}
}
