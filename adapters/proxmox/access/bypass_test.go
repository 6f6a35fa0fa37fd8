package access_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// bypassAt is the present time for expiries.
var bypassAt = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// newBypassRig makes a cluster with all cases of bypassing writ.
func newBypassRig(t *testing.T) *proxmoxtest.ClassRig {
	t.Helper()
	r := proxmoxtest.NewClassRig(t, true)
	r.SetUp(map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}})
	r.Sim.Revoke("/", "svc@pve")
	r.Sim.Revoke("/vms", "svc@pve")
	for _, line := range []string{
		"pveum acl modify / --users svc@pve --roles WritLook", "pveum acl modify /vms --users svc@pve --roles WritLookGuests",
	} {
		if _, err := pveumtest.Run(r.Sim, line, ""); err != nil {
			t.Fatal(err)
		}
	}
	r.Guest(pvesim.QEMU)
	r.Sim.SetPool(107, "team")
	past, future := bypassAt.Add(-time.Hour).Unix(), bypassAt.Add(time.Hour).Unix()
	add := func(id string, tok pvesim.Token) {
		t.Helper()
		_, err := r.Sim.AddToken(id, tok)
		r.Add(err)
	}
	r.Sim.AddUser("alice@pam", "", "admins")
	r.Sim.Grant("/", "@admins", "Administrator", true)
	add("alice@pam!ci", pvesim.Token{})
	add("alice@pam!backup", pvesim.Token{Privsep: true, Expire: future})
	r.Sim.Grant("/storage", "alice@pam!backup", "PVEDatastoreUser", true)
	r.Sim.Grant("/vms", "alice@pam!backup", "PVEVMUser", true)
	add("alice@pam!none", pvesim.Token{Privsep: true})
	r.Sim.AddUser("bob@pve", "")
	r.Sim.Grant("/vms", "bob@pve", "PVEVMAdmin", true)
	r.Sim.Grant("/vms/107", "bob@pve", "NoAccess", false)
	r.Sim.AddUser("carol@pve", "")
	r.Sim.Grant("/pool/team", "carol@pve", "PVEVMAdmin", false)
	r.Sim.AddUser("dave@pve", "")
	r.Sim.DisableUser("dave@pve", true)
	r.Sim.Grant("/access", "dave@pve", "PVEUserAdmin", true)
	r.Sim.AddUser("erin@pve", "")
	r.Sim.ExpireUser("erin@pve", past)
	r.Sim.AddRole("Rights", "Permissions.Modify")
	r.Sim.Grant("/storage/local", "erin@pve", "Rights", true)
	r.Sim.AddUser("frank@pve", "")
	r.Sim.Grant("/nodes/pve1", "frank@pve", "PVESysAdmin", true)
	r.Sim.AddUser("grace@pve", "")
	r.Sim.Grant("/", "grace@pve", "PVEAuditor", true)
	add("root@pam!old", pvesim.Token{Expire: past})
	const prefix = "writ@pve!w-0123456789abcdef0123456789abcdef01234567-"
	add(prefix+"1", pvesim.Token{Privsep: true, Expire: past})
	add(prefix+"2", pvesim.Token{Privsep: true, Expire: future})
	r.Sim.Grant("/vms/107", prefix+"2", "WritAttempt", false)
	return r
}

func TestBypass(t *testing.T) {
	r := newBypassRig(t)
	b, err := r.Host.Access.Bypass(t.Context(), bypassAt, nil)
	if err != nil {
		t.Fatal(err)
	}
	if !b.Complete || len(b.Unread) > 0 {
		t.Errorf("complete: got %t, %q, want all read, and the host computing the same", b.Complete, b.Unread)
	}
	got, err := json.Marshal(b, jsontext.WithIndent("  "), json.Deterministic(true))
	if err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "testdata/doctor/bypass.json", string(got)+"\n")
}

// The result names what the token can't see and is then incomplete.
func TestBypassThatIsNotComplete(t *testing.T) {
	for name, c := range map[string]struct {
		hide func(r *proxmoxtest.ClassRig)
		want string
	}{
		"no right to look": {func(r *proxmoxtest.ClassRig) {
			r.Sim.Grant("/access", proxmoxtest.Token, "NoAccess", true)
		}, "the access control list: token svc@pve!writ sees only its own entries, give it Sys.Audit on /access"},
		"users of a group": {func(r *proxmoxtest.ClassRig) {
			r.Sim.Grant("/access/groups", proxmoxtest.Token, "NoAccess", true)
		}, "users and their tokens: token svc@pve!writ sees only its own entries, give it Sys.Audit on /access/groups"},
		"one pool": {func(r *proxmoxtest.ClassRig) {
			r.Sim.Grant("/pool/team", proxmoxtest.Token, "NoAccess", false)
		}, "the members of pools: token svc@pve!writ sees only its own entries, give it Pool.Audit on /pool/team"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBypassRig(t)
			c.hide(r)
			b, err := r.Host.Access.Bypass(t.Context(), bypassAt, nil)
			if err != nil {
				t.Fatal(err)
			}
			if b.Complete || !slices.Contains(b.Unread, c.want) {
				t.Errorf("got complete %t, %q, want it to say %q", b.Complete, b.Unread, c.want)
			}
		})
	}
}

// The result names rights that were changed during the read.
func TestBypassSeesChangesMeanwhile(t *testing.T) {
	r := newBypassRig(t)
	changed := false
	b, err := r.Host.Access.Bypass(t.Context(), bypassAt, func(what string) {
		if !changed && strings.Contains(what, "what bob@pve may do") {
			changed = true
			r.Sim.Grant("/vms/107", "bob@pve", "PVEVMAdmin", false)
			r.Sim.Revoke("/vms/107", "bob@pve")
		}
	})
	if err != nil || b.Complete || len(b.Unread) != 1 || !strings.Contains(b.Unread[0], "bob@pve has") {
		t.Errorf("got complete %t, %q, %v, want bob@pve's rights to be in doubt", b.Complete, b.Unread, err)
	}
}

// Apart from the service user's login, all requests are reads.
func TestLookingChangesNothing(t *testing.T) {
	r := newBypassRig(t)
	before := len(r.Sim.Requests())
	writes := len(r.Sim.Effects())
	if _, err := r.Host.Access.Bypass(t.Context(), bypassAt, nil); err != nil {
		t.Error(err)
	}
	r.Host = r.Another(func(*proxmox.Config) {}) // that has not logged in
	needs := access.Needs(r.Host.Mode(), allClasses())
	_, lacking := r.Host.Access.MissingPrivileges(t.Context(), needs)
	_, more := r.Host.Access.ExcessPrivileges(t.Context(), needs)
	_, _, _, tokens := r.Host.Access.OwnTokens(t.Context(), bypassAt)
	_, history := r.Host.TaskHistory(t.Context(), "pve1", bypassAt)
	_, _, clock := r.Host.ClockAhead(t.Context(), "pve1", time.Now)
	for _, err := range []error{r.Host.Access.CheckLogin(t.Context()), lacking, more, tokens, history, clock} {
		if err != nil {
			t.Error(err)
		}
	}
	r.Host.CheckEndpoints(t.Context())
	logins := 0
	for _, q := range r.Sim.Requests()[before:] {
		switch {
		case q.Method == http.MethodPost && strings.HasSuffix(q.Path, "/access/ticket"):
			logins++
		case q.Method != http.MethodGet:
			t.Errorf("got %s %s sent, want questions alone", q.Method, q.Path)
		}
	}
	if logins != 1 || len(r.Sim.Effects()) != writes {
		t.Errorf("got %d logins and %d effects, want one login and no effect", logins, len(r.Sim.Effects())-writes)
	}
}
