package call_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestOrderIsRefusedIfTheHostWouldRefuseADroppedParameter(t *testing.T) {
	for request, param := range map[string]string{
		"POST /nodes/pve1/stopall?vms=100&force_stop=0":                                "force_stop",
		"POST /nodes/pve1/stopall?vms=100&force-stop=no":                               "force-stop",
		"POST /cluster/bulk-action/guest/shutdown?vms=100&max-workers=0":               "max-workers",
		"POST /nodes/pve1/vzdump?vmid=100&storage=local&mode=stop&notification-mode=x": "notification-mode",
		"POST /nodes/pve1/qemu/100/config?delete=unused0&background_delay=31":          "background_delay",
		"POST /nodes/pve1/vncshell?width=wide":                                         "width",
		"POST /nodes/pve1/vncshell?height=2161":                                        "height",
		"DELETE /nodes/pve1/storage/local/content/local:iso/a.iso?delay=0":             "delay",
	} {
		method, target, _ := strings.Cut(request, " ")
		u, err := url.Parse(target)
		if err != nil {
			t.Fatal(err)
		}
		v := call.Judge(call.Call{Method: method, Path: u.Path, Format: call.JSON, Params: call.Params(u.Query())})
		if v.Depends != nil {
			v, _ = v.Depends(host{})
		}
		if v.Kind != call.Refused || len(v.PassesIf) > 0 || !strings.HasPrefix(v.Why, param+": ") {
			t.Errorf("%s: got %s, %q", request, v.Kind, v.Why)
		}
	}
}
