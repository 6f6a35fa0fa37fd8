//go:build slow || long

package commands_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	opscli "github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestSayingNoWarnsIfAProxyAnswers(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Bad Gateway", http.StatusBadGateway)
	}))
	defer proxy.Close()
	commands := func(c *console.Console) []*cobra.Command {
		return append(opscli.Commands(c), approvals.Commands(c)...)
	}
	for line, want := range map[string]string{
		"keep 105":                              "NOT SAFE",
		"keep --qemu 105":                       "NOT SAFE",
		"keep web-1 web-2":                      "NOT SAFE",
		"decline 6f1c9a0e":                      "NOT SAFE",
		"decline web-1":                         "NOT SAFE",
		"requests withdraw 6f1c9a0e":            "NOT SAFE",
		"void 6f1c9a0e":                         "may still run",
		"void 6f1c9a0e6f1c9a0e6f1c9a0e6f1c9a0e": "undecided",
	} {
		code, said := writtest.Run(t, commands, append(writtest.Words(line), "--reason", "needed", "--url", proxy.URL)...)
		if code == 0 || !strings.Contains(said, want) {
			t.Errorf("writ %s: got exit code %d and\n%s\nwant %q", line, code, said, want)
		}
	}
}
