//go:build slow || long

package gateway

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

func TestFirewallDoesNotLockPeopleOut(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		defer func(link string) { localenv.NodeFolder = link }(localenv.NodeFolder)
		localenv.NodeFolder = filepath.Join(t.TempDir(), "local")
		w := servicetest.NewWorld(t, "pve1", "pve2")
		w.Conf.Listen = "0.0.0.0:7420" // only the check reads it now
		alice := pageOf(w, "alice")
		const (
			options, ofNode = "/cluster/firewall/options", "/nodes/pve1/firewall/options"
			rule            = "IN ACCEPT -source +dc/management -p tcp -dport 7420"
			accepts         = "type=in&action=ACCEPT&source=%2Bdc/management&proto=tcp&dport=7420"
		)
		passes := func(method, path, form string) {
			t.Helper()
			if a := alice.call(method, path, form); a.Success != 1 {
				t.Fatalf("%s %s: got %s", path, form, a.Body)
			}
		}
		passes("PUT", options, "enable=1") // writ is on no node
		passes("PUT", options, "enable=0")
		if err := os.Symlink("nodes/pve1", localenv.NodeFolder); err != nil {
			t.Fatal(err)
		}
		w.Calls.Take()
		alice.wantRefused("PUT", options, "enable=1", rule)
		alice.wantRefused("PUT", options, "enable=1", "create the IP set management")
		if a := alice.call("POST", "/cluster/firewall/rules", accepts); !strings.Contains(a.Body, "no such ipset") {
			t.Errorf("a rule before its set: got %s", a.Body)
		}
		passes("POST", "/cluster/firewall/ipset", "name=management")
		passes("POST", "/cluster/firewall/rules", accepts) // disabled
		passes("POST", "/nodes/pve2/firewall/rules", accepts+"&enable=1")
		alice.wantRefused("PUT", options, "enable=2&policy_in=REJECT", rule)
		if n := countSent(w, "PUT", options); n != 0 {
			t.Fatalf("the host got %d changes", n)
		}

		passes("PUT", options, "enable=1&policy_in=ACCEPT")
		alice.wantRefused("PUT", options, "policy_in=DROP", rule)
		alice.wantRefused("PUT", options, "delete=policy_in", rule)
		passes("PUT", ofNode, "enable=0")
		passes("PUT", options, "policy_in=DROP")
		alice.wantRefused("PUT", ofNode, "enable=1", rule)
		alice.wantRefused("PUT", ofNode, "delete=enable", rule)
		passes("PUT", "/nodes/pve2/firewall/options", "enable=1")

		passes("POST", "/cluster/firewall/groups/writ", accepts+"&enable=1")
		passes("POST", "/cluster/firewall/rules", "type=group&action=writ&enable=1")
		passes("PUT", ofNode, "enable=1")
		passes("PUT", options, "enable=0")
		passes("PUT", options, "enable=1")
	})
}
