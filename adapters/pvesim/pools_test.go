package pvesim_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestPoolsAreCreatedFilledAndDeleted(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 0)
	r.sim.Grant("/pool/shop", "svc@pve", "PVEAuditor", true)

	for _, step := range []struct{ method, path, form, refusal string }{
		{"POST", "/pools", "poolid=shop&comment=customers", ""},
		{"POST", "/pools", "poolid=shop", "create pool failed: pool 'shop' already exists"},
		{"POST", "/pools", "poolid=1st", "must start with a letter"},
		{"POST", "/pools", "poolid=a+b", "invalid characters"},
		{"POST", "/pools", "poolid=a/b/c/d", "nested too deeply"},
		{"POST", "/pools", "poolid=mail/eu", "parent 'mail' of pool 'mail/eu' does not exist"},
		{"POST", "/pools", "poolid=shop/eu", ""},
		{"PUT", "/pools", "poolid=shop&vms=105&storage=local", ""},
		{"DELETE", "/pools/shop", "", "delete pool failed: pool 'shop' is not empty (contains pool 'shop/eu')"},
		{"DELETE", "/pools?poolid=shop/eu", "", ""},
		{"DELETE", "/pools/shop", "", "(contains VM 105)"},
		{"PUT", "/pools/shop", "vms=105&delete=1", ""},
		{"DELETE", "/pools/shop", "", "(contains storage 'local')"},
		{"PUT", "/pools/shop", "storage=local&delete=1", ""},
		{"DELETE", "/pools/shop", "", ""},
		{"DELETE", "/pools/shop", "", "pool 'shop' does not exist"},
	} {
		got := r.call(step.method, step.path, admin, step.form)
		if (got.Status == http.StatusOK) != (step.refusal == "") || !strings.Contains(got.Message+got.Errors["poolid"], step.refusal) {
			t.Errorf("%+v: got %d %s %v", step, got.Status, got.Message, got.Errors)
		}
	}

	if file := r.sim.UserConfig(); strings.Contains(file, "shop") {
		t.Errorf("the pool or its permissions remain:\n%s", file)
	}
}
