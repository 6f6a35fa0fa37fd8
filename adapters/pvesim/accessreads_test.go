package pvesim_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestAccessReads(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.sim.AddUser("alice@pve", "", "ops", "dev")
	r.sim.AddUser("bob@pam", "", "dev")
	r.sim.DisableUser("bob@pam", true)
	r.sim.ExpireUser("alice@pve", 2000000000)
	r.token("alice@pve!ci", pvesim.Token{Comment: "builds", Expire: 1999999999, Privsep: true})
	r.sim.AddRole("Look", "VM.Audit", "Sys.Audit")
	alice := `{"enable":1,"expire":2000000000,"groups":"dev,ops","realm-type":"pve","tokens":[{"comment":"builds","expire":1999999999,"privsep":1,"tokenid":"ci"}],"userid":"alice@pve"}`
	bob := `{"enable":0,"expire":0,"groups":"dev","realm-type":"pam","tokens":null,"userid":"bob@pam"}`
	got := r.call("GET", "/access/users?full=1&enabled=0", admin, "")
	check(t, "disabled users", string(got.Body), `{"data":[`+bob+`]}`)
	check(t, "groups", string(r.call("GET", "/access/groups", admin, "").Body),
		`{"data":[{"groupid":"dev","users":"alice@pve,bob@pam"},{"groupid":"ops","users":"alice@pve"},{"groupid":"svcs","users":"svc@pve"}]}`)
	roles, _ := r.call("GET", "/access/roles", "alice@pve!ci", "").Data.([]any)
	look := map[string]any{}
	for _, row := range roles {
		if m, ok := row.(map[string]any); ok && m["roleid"] == "Look" {
			look = m
		}
	}
	check(t, "a role, to any user", look["privs"], any("Sys.Audit,VM.Audit"))
	check(t, "not one of the host's own", look["special"], any(float64(0)))

	// A token without rights sees no users, not even its own.
	check(t, "users, to a stranger", string(r.call("GET", "/access/users?full=1", "alice@pve!ci", "").Body), `{"data":[]}`)
	check(t, "groups, to a stranger", string(r.call("GET", "/access/groups", "alice@pve!ci", "").Body), `{"data":[]}`)
	// A privilege on a group shows its members.
	r.sim.Grant("/access/groups/ops", "alice@pve", "Look", false)
	r.sim.Grant("/access/groups/ops", "alice@pve!ci", "Look", false)
	check(t, "users of a group", string(r.call("GET", "/access/users?full=1", "alice@pve!ci", "").Body), `{"data":[`+alice+`]}`)
}
