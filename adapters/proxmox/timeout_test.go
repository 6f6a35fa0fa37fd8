package proxmox_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// dialSilentHost connects to a host that reads everything, and never answers.
func dialSilentHost(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go io.Copy(io.Discard, server) //nolint:errcheck // it ends when the client closes
	return client, nil
}

func TestTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := proxmoxtest.NewHost(t, proxmox.Config{BaseURL: "http://127.0.0.1:8006", Dial: dialSilentHost})

		began := time.Now()
		_, err := h.Version(t.Context())
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != proxmox.DefaultPollTimeout {
			t.Errorf("read: got %v after %s, want a deadline exceeded", err, took)
		}

		began = time.Now()
		_, err = proxmoxtest.Launch(t.Context(), h.Executors()[op.GuestDestroy], proxmoxtest.Launching(proxmoxtest.VM105, ""))
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || host.IsDefinite(err) || took != proxmox.DefaultLaunchTimeout {
			t.Errorf("launch: got %v after %s, want a deadline exceeded, ambiguous", err, took)
		}
	})
}
