package pvesim_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/internal/slowtest"
)

// TestUserConfigIsTheFile compares with a real cluster's file.
func TestUserConfigIsTheFile(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.attemptToken(1795419600)
	r.sim.AddPool("p1", "first", "local")
	r.vm(105, 0, func(g *pvesim.Guest) { g.Pool = "p1" })
	r.sim.Grant("/vms", "@svcs", "PVEAuditor", true)
	r.sim.Grant("/vms/105", "svc@pve", "WritAttempt", false)
	r.sim.Grant("/", "root@pam", "Administrator", true)
	check(t, "file", r.sim.UserConfig(), `user:root@pam:1:0::::::
token:root@pam!t1:0:0::
user:svc@pve:1:0::::::
token:svc@pve!w-1:1795419600:1:op-1:

group:svcs:svc@pve::

pool:p1:first:105:local:

role:WritAttempt:VM.Allocate:

acl:1:/vms:@svcs:PVEAuditor:
acl:1:/vms:svc@pve:PVEVMAdmin:
acl:0:/vms/105:svc@pve,svc@pve!w-1:WritAttempt:
`)
}

// An attempt's token has the same size as on a real host, and the counted size always equals the file's.
func TestSizeOfUserConfig(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.sim.AddUser("writ-launch@pve", "secret12")
	size := func(what string, want int) {
		t.Helper()
		check(t, what+": counted", r.sim.UserConfigSize(), len(r.sim.UserConfig()))
		check(t, what, r.sim.UserConfigSize(), want)
	}
	empty := r.sim.UserConfigSize()
	token := "writ-launch@pve!w-0123456789abcdef0123456789abcdef01234567-1"
	path := strings.Replace("/access/users/"+token, "!", "/token/", 1)
	comment := "writ op=00000000000000000001 attempt=1 target=lxc/420 document_expires=2026-12-22T01:21:31Z " +
		"launch=0123456789abcdef node_clock=2026-12-22T00:21:31Z"
	check(t, "made", r.call("POST", path+"?privsep=1&expire=1795419600&comment="+url.QueryEscape(comment), admin, "").Status, 200)
	size("token, as measured", empty+237)
	made := r.sim.UserConfigSize()
	acl := func(more string) {
		t.Helper()
		check(t, "roles", r.call("PUT", "/access/acl", admin, "path=/vms/331&propagate=0&roles=WritAttempt&tokens="+token+more).Status, 200)
	}
	acl("")
	size("entry of its own", made+len("acl:0:/vms/331:"+token+":WritAttempt:\n"))
	r.sim.Grant("/vms/331", "svc@pve", "WritAttempt", false)
	size("entry shared", made+len("acl:0:/vms/331:svc@pve,"+token+":WritAttempt:\n"))
	acl("&delete=1")
	size("without the token", made+len("acl:0:/vms/331:svc@pve:WritAttempt:\n"))
	r.sim.Revoke("/vms/331", "svc@pve")
	acl("")
	check(t, "deleted", r.call("DELETE", path, admin, "").Status, 200)
	size("deleted with its entry", empty)
	r.sim.AddToken(token, pvesim.Token{Comment: "a"}) //nolint:errcheck // seen below
	r.sim.ExpireToken(token, 1)
	size("expired", empty+len("token:"+token+":1:0:a:\n"))
	r.sim.AddUser("writ-launch@pve", "secret12")
	size("user added again", empty)
}

func TestUserConfigIsLimited(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.sim.FillUserConfig(100)
	check(t, "size", r.sim.UserConfigSize(), 1_048_576-100)
	before := r.sim.UserConfig()
	makeToken := func(comment int) *reply {
		return r.call("POST", "/access/users/svc@pve/token/w-1?comment="+strings.Repeat("x", comment), admin, "")
	}
	refused := makeToken(200)
	check(t, "token", refused.Status, 500)
	check(t, "why", refused.Message, "generating token failed: unable to write '/etc/pve/user.cfg.tmp.901' - File too large\n")
	r.sim.FillUserConfig(30)
	refused = r.call("PUT", "/access/acl", admin, "path=/vms/100&roles=PVEVMUser&users=svc@pve&groups=svcs")
	check(t, "entry", refused.Message, "ACL update failed: unable to write '/etc/pve/user.cfg.tmp.901' - File too large\n")
	r.sim.FillUserConfig(100)
	check(t, "nothing of it is there", r.sim.UserConfig() == before, true)

	check(t, "token up to the last byte that works", makeToken(100-24-len("token:svc@pve!w-1:0:1::\n")).Status, 200)
	check(t, "size", r.sim.UserConfigSize(), 1_048_552)
	check(t, "all works", r.call("GET", "/version", admin, "").Status, 200)
	check(t, "one byte more", r.call("PUT", "/access/users/svc@pve/token/w-1?expire=10", admin, "").Status, 200)
	for _, auth := range []string{admin, "svc@pve!w-1", ""} {
		got := r.call("GET", "/version", auth, "")
		check(t, "any caller: "+auth, fmt.Sprint(got.Status, " ", got.Reason),
			"500 RPCEnvironment init request failed: Unable to load access control list: No buffer space available")
	}
	r.sim.FillUserConfig(24)
	check(t, "after a shell has helped", r.call("GET", "/version", admin, "").Status, 200)
}

func TestManyTokens(t *testing.T) {
	slowtest.OnlyInCI(t)
	r := newRig(t, pvesim.Pace{})
	comment := strings.Repeat("x", 170)
	made := 0
	for r.call("POST", fmt.Sprintf("/access/users/svc@pve/token/w-%d?comment=%s", made, comment), admin, "").Status == 200 {
		check(t, "roles", r.call("PUT", "/access/acl", admin,
			fmt.Sprintf("path=/vms/100&propagate=0&roles=WritAttempt&tokens=svc@pve!w-%d", made)).Status, 200)
		made++
	}
	check(t, "thousands", made > 4000, true)
	check(t, "counted", r.sim.UserConfigSize(), len(r.sim.UserConfig()))
}
