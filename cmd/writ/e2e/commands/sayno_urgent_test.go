//go:build slow || long

package commands_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	opscli "github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestEveryCallOfANoIsUrgent(t *testing.T) {
	var calls atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		if !route.IsUrgent(r) {
			t.Errorf("a flood can crowd out %s %s", r.Method, r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	}))
	defer service.Close()
	commands := func(c *console.Console) []*cobra.Command {
		return slices.Concat(opscli.Commands(c), approvals.Commands(c), admin.Commands(c))
	}

	const nonce = "6f1c9a0e6f1c9a0e6f1c9a0e6f1c9a0e"
	for _, line := range []string{
		"keep 105", "keep --qemu 105", "keep web-1 web-2", "decline web-1", "decline " + nonce, "requests withdraw " + nonce,
		"void 6f1c9a0e", "void " + nonce, "standing void " + nonce, "freeze",
	} {
		_, said := writtest.Run(t, commands, append(writtest.Words(line), "--reason", "needed", "--url", service.URL)...)
		if calls.Swap(0) == 0 {
			t.Errorf("writ %s didn't call the service: %s", line, said)
		}
	}
}
