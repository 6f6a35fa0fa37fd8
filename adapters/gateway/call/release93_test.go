package call_test

import (
	"net/url"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestRestoreOfAnotherGuestsBackupIsSigned(t *testing.T) {
	for path, form := range map[string]string{
		"/nodes/pve1/qemu": "vmid=911&force=1&archive=local:backup/a.vma",
		"/nodes/pve1/lxc":  "vmid=911&force=1&restore=1&storage=local&ostemplate=local:backup/a.tar",
	} {
		for _, value := range []string{"0", "1"} {
			params, err := url.ParseQuery(form + "&allow-identity-mismatch=" + value)
			if err != nil {
				t.Fatal(err)
			}
			v := call.Judge(call.Call{Method: "POST", Path: path, Params: call.Params(params)})
			signed := v.Intent.Params.AllowIdentityMismatch
			if v.Kind != call.Orders || (signed != nil) != (value == "1") {
				t.Errorf("%s with %s: got %s, want an order that has the parameter only if it is on", path, value, told(v))
			}
		}
	}
}
