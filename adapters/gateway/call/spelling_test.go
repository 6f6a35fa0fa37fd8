package call_test

import (
	"net/url"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestRespelledNotesAndTagsAreRepeats(t *testing.T) {
	const unreadable, keepsCase, keepsOrder = "unreadable", `{"case-sensitive":1}`, `{"ordering":"config"}`
	for _, c := range []struct {
		guests, name, old, sent, style string
		repeats                        bool
	}{
		{"qemu", "description", "a\n\nb", "a\n\nb \n\n", "", true},
		{"qemu", "description", "a", " a", "", false},
		{"qemu", "description", "a\nb", "a \nb", "", false},
		{"qemu", "description", "a", "", "", false},
		{"qemu", "description", "", "", "", true},
		{"qemu", "description", "", "0", "", true},
		{"lxc", "description", "a\n", "a", "", true},
		{"lxc", "description", "a\n", "a\n\n", "", true},
		{"lxc", "description", "a\n", "a ", "", false},
		{"lxc", "description", "0\n", "0", "", false},
		{"lxc", "tags", "prod;web", "web, Prod;web", "", true},
		{"qemu", "tags", "prod;web", "web\x00prod", "", true},
		{"qemu", "tags", "a;b;c", "a,b\x00c", "", false},
		{"qemu", "tags", "Web;prod", "prod,web", "", true},
		{"qemu", "tags", "prod;web", "web", "", false},
		{"qemu", "tags", "", "", "", true},
		{"qemu", "tags", "prod;web", "web,Prod", keepsCase, false},
		{"qemu", "tags", "Web;prod", "prod,Web", keepsCase, true},
		{"qemu", "tags", "prod;web", "web,prod", keepsOrder, false},
		{"qemu", "tags", "web;prod", "Web,prod,web", keepsOrder, true},
		{"qemu", "tags", "prod;web", "web,prod", unreadable, false},
		{"qemu", "tags", "prod;web", "prod;web", unreadable, true},
	} {
		config := "/nodes/pve1/" + c.guests + "/105/config"
		h := host{config: {"protection": "1"}}
		if c.old != "" {
			h[config][c.name] = c.old
		}
		if c.style != unreadable {
			h["/cluster/options"] = map[string]string{"tag-style": c.style}
		}

		rest := remainderOf(t, h, config, url.Values{"protection": {"0"}, c.name: {c.sent}}.Encode())
		if asks := rest.Verdict.Kind == call.Orders; asks != c.repeats {
			t.Errorf("%s of %s is %q, and the call has %q under the style %q: got %s", c.name, c.guests, c.old, c.sent, c.style, told(rest.Verdict))
		}
	}
}

func TestRefusalsWithoutReadSayToLeaveOptionOut(t *testing.T) {
	const guest = "/nodes/pve1/qemu/105"
	host{}.check(t, "DELETE", guest, "skiplock=1", "refused: skiplock: writ never overrides a lock: leave it out. If the guest is locked")
	host{}.check(t, "PUT", guest+"/config", "delete=vmstate", "refused: vmstate: a suspended guest would lose its memory: leave it out")
}
