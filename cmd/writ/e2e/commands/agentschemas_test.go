//go:build slow || long

package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// Gemini takes one type for each member, and items for each array.
func TestToolSchemasHaveOneTypeAndEnums(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := connectAgent(newAgentSite(t), "of an agent", "", nil)
		list, err := c.ListTools(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		var check func(path string, schema any)
		check = func(path string, schema any) {
			s, _ := schema.(object)
			if kind, one := s["type"].(string); !one || kind == "null" {
				t.Errorf("%s has the type %v", path, s["type"])
			} else if kind == "array" {
				check(path+"[]", s["items"])
			}
			name := path[strings.LastIndex(path, ".")+1:]
			if values, _ := s["enum"].([]any); len(values) < 2 && slices.Contains([]string{"class", "type", "kind", "state"}, name) {
				t.Errorf("%s has the enum %v", path, values)
			}
			members, _ := s["properties"].(object)
			for name, member := range members {
				check(path+"."+name, member)
			}
		}
		for _, tool := range list.Tools {
			check(tool.Name+" input", tool.InputSchema)
			check(tool.Name+" output", tool.OutputSchema)
		}
		filled := object{"class": "guest-destroy", "type": "qemu", "vmid": 105, "node": "", "pool": nil, "params": object{"purge": nil}}
		if _, said := callTool[object](t, c, "show_plan", object{"operation": filled}); strings.HasPrefix(said, "error") {
			t.Errorf("null for optional members: got %s", said)
		}
	})
}

func TestToolErrorsNameTheToolsFields(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := connectAgent(newAgentSite(t), "of an agent", "", nil)
		expect := func(tool string, args object, field string) {
			t.Helper()
			_, said := callTool[object](t, c, tool, args)
			if !strings.HasPrefix(said, "error") || !strings.Contains(said, ": "+field+": ") || strings.Contains(said, "--") {
				t.Errorf("%s of %v: got %swant an error about %s", tool, args, said, field)
			}
		}
		for field, operation := range map[string]object{
			"operation.vmid":                    {"class": "guest-destroy", "type": "qemu", "vmid": 5},
			"operation.type and operation.vmid": {"class": "guest-destroy", "node": "pve1"},
			"operation.params.snapshot":         {"class": "snapshot-rollback", "type": "qemu", "vmid": 105},
			"operation.params.cleanup_disks": {
				"class": "guest-destroy", "type": "qemu", "vmid": 105, "params": object{"cleanup_disks": true},
			},
			"operation.volume":            {"class": "volume-delete", "node": "pve1", "volume": "no id"},
			"operation.pool.volume_group": {"class": "storage-wipe", "node": "pve1", "pool": object{"kind": "lvmthin", "name": "data"}},
		} {
			expect("show_plan", object{"operation": operation}, field)
			expect("request_operation", object{"operation": operation, "reason": "OPS-1", "key": "key"}, field)
		}
		expect("request_operation", asking("two words", "OPS-1"), "key")
		expect("request_operation", asking("key", "a bell\a"), "reason")
		expect("follow_request", object{"request": "105"}, "request")
		expect("withdraw_request", object{"request": "105", "reason": "not needed"}, "request")
	})
}

func TestFailedElicitationStillReturnsIDAndLink(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newAgentSite(t)
		options := &mcp.ClientOptions{
			Capabilities: &mcp.ClientCapabilities{Elicitation: &mcp.ElicitationCapabilities{URL: &mcp.URLElicitationCapabilities{}}},
			ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
				return nil, errors.New("no browser")
			},
		}
		type request struct {
			Request string
			Link    string `json:"approve_link"`
		}
		made, said := callTool[request](t, connectAgent(s, "of an agent", "2025-11-25", options), "request_operation", asking("old", "OPS-1"))
		if made.Request == "" || !strings.HasSuffix(made.Link, made.Request) {
			t.Errorf("got %s", said)
		}
		// In newer versions, the client itself ends the call.
		c := connectAgent(s, "of an agent", "", options)
		_, err := c.CallTool(t.Context(), &mcp.CallToolParams{Name: "request_operation", Arguments: asking("new", "OPS-1")})
		made, said = callTool[request](t, c, "request_operation", asking("new", "OPS-1"))
		if made.Link == "" || err == nil || !strings.Contains(err.Error(), "request "+made.Request) ||
			!strings.Contains(err.Error(), made.Link) {
			t.Errorf("got %v, and then %s", err, said)
		}
	})
}

func TestFindGuestPagesWithAgeAndLastStart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var guests []pvesim.Guest
		for vmid := 200; vmid < 225; vmid++ {
			guests = append(guests, pvesim.Guest{
				Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("ci-", vmid), Running: true, Created: time.Now().Add(-241 * time.Hour).Unix(),
			})
		}
		c := connectAgent(newAgentSite(t, guests...), "of an agent", "", nil)
		var got []int
		for after, wantMore := 0, 6; ; wantMore = 0 {
			page, said := callTool[struct {
				Guests []struct {
					VMID    int
					AgeDays int `json:"age_days"`
				}
				More      int
				NextAfter int `json:"next_after"`
			}](t, c, "find_guest", object{"after": after})
			for _, g := range page.Guests {
				if got = append(got, g.VMID); g.VMID != 105 && g.AgeDays != 10 {
					t.Errorf("got %+v, want an age of 10 days", g)
				}
			}
			if page.More != wantMore {
				t.Fatalf("got %s, want %d more", said, wantMore)
			}
			if after = page.NextAfter; after == 0 {
				break
			}
		}
		if len(slices.Compact(got)) != 26 || !slices.IsSorted(got) {
			t.Errorf("got %v, want 105 and 200 to 224", got)
		}
		if _, said := callTool[object](t, c, "find_guest", object{"search": "200"}); !strings.Contains(said,
			`"last_start":"`+time.Now().UTC().Format("2006")) {
			t.Errorf("got %s, want the last start", said)
		}
	})
}
