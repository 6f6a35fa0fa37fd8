//go:build slow || long

package commands_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// inOffice runs a test in an office with some guests.
func inOffice(t *testing.T, vmids []int, test func(*testing.T, office)) {
	t.Helper()
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		o.addGuests(vmids...)
		clocktest.Pass(time.Minute) // the service lists them
		test(t, o)
	})
}

// configure changes a guest through the gateway.
func (o office) configure(vmid int, setting string) {
	o.Call(o.Gateway, "PUT", fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid), setting)
	clocktest.Pass(2 * time.Second)
}

func (o office) destroyByFile(vmid int) (id string) {
	file, nonce := o.signFile(vmid)
	o.submitAs("alice", vmid, file)
	return string(nonce[:8])
}

// destroyAtHost bypasses writ.
func (o office) destroyAtHost(vmid int) {
	o.Call(o.Host, "PUT", fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid), "protection=0")
	o.Call(o.Host, "DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid))
	o.Until("the destroy", func() bool { _, exists := o.Sim.Guest(vmid); return !exists })
}

func (o office) requestRemoval(vmid int) request.Request {
	spec := request.Spec{Intent: onGuest(op.GuestDestroy, vmid), Reason: "retired"}
	r, err := o.Service.Desk.Make(o.T.Context(), request.Caller{Name: "alice"}, spec)
	sitetest.NoError(o.T, err)
	clocktest.Pass(5 * time.Second)
	return r
}

func (o office) wantNowhere(text string, lines ...string) {
	o.T.Helper()
	for _, line := range lines {
		if said := outputOf(o.World, line); strings.Contains(said, text) {
			o.T.Errorf("writ %s says %q:\n%s", line, text, said)
		}
	}
}

func TestEveryReaderFindsAGuestByANameThatOnlyTheGatewayKnows(t *testing.T) {
	inOffice(t, []int{120, 121}, func(t *testing.T, o office) {
		o.configure(120, "name=to-delete")
		id := o.destroyByFile(120)
		o.configure(121, "name=short-lived")
		o.destroyAtHost(121)
		clocktest.Pass(time.Minute)

		for _, line := range []string{"ops --guest", "ops --search", "changes --guest", "changes --search"} {
			run(o.World, line+" app-120", console.ExitOK, "guest-destroy")
		}
		run(o.World, "audit why app-120", console.ExitOK, id)

		export := o.Path("export")
		run(o.World, "audit export --out "+export, console.ExitOK, "")
		for _, line := range []string{"ops --as-of 0s --guest", "ops --as-of 0s --search"} {
			run(o.World, line+" app-120", console.ExitOK, "guest-destroy")
		}
		if _, said := writtest.Run(t, commands, "ops", "--export", export, "--search", "app-120"); !strings.Contains(said, "guest-destroy") {
			t.Errorf("the export's search misses the destroy:\n%s", said)
		}

		for _, line := range []string{"changes --guest", "changes --search", "audit why"} {
			run(o.World, line+" short-lived", console.ExitOK, "destroyed outside writ")
		}
		for _, name := range []string{"app-120", "short-lived"} {
			if got := get[ops.Stories](o.World, "/v1/stories?guest="+name); got.Count != 1 || got.Partial {
				t.Errorf("%s: got %+v, want one whole story", name, got)
			}
		}
	})
}

func TestSearchAcceptsNumbersAndIDsAsPeopleReadThem(t *testing.T) {
	inOffice(t, []int{106, 1060}, func(t *testing.T, o office) {
		o.configure(1060, "memory=1064")
		id := o.destroyByFile(106)

		for _, search := range []string{"106", "VM 106", "qemu/106", "OPS-106", id, id + "…", id + "..."} {
			got := get[ops.Activity](o.World, "/v1/activity?search="+url.QueryEscape(search)).Items
			if len(got) != 1 || got[0].Op == nil {
				t.Errorf("%s: got %+v, want only the destroy of 106", search, got)
			}
		}
		for _, line := range []string{"ops --guest", "changes --guest", "audit why"} {
			run(o.World, line+" qemu/106", console.ExitOK, "app-106")
		}

		o.addGuests(106)
		o.destroyByFile(106)
		for _, line := range []string{"ops --search app-106", "changes --search qemu/106"} {
			run(o.World, line, console.ExitOK, "2 different guests")
		}
	})
}

func TestSearchSaysWhenTheGatewayKnowsTooManyGuests(t *testing.T) {
	vmids := []int{120, 121, 122, 123, 124, 125, 126, 127, 128, 129, 130}
	inOffice(t, vmids, func(t *testing.T, o office) {
		for i, vmid := range vmids {
			o.configure(vmid, "name=runner")

			got := get[ops.Activity](o.World, "/v1/activity?search=runner").Incomplete
			if isLast := i == len(vmids)-1; isLast != (len(got) > 0) {
				t.Errorf("with %d guests, the answer lacks %q", i+1, got)
			}
		}
	})
}

func TestActivityNamesAGuestThatTheServiceNeverListed(t *testing.T) {
	inOffice(t, nil, func(t *testing.T, o office) {
		_, err := o.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 120, Name: "brief"})
		sitetest.NoError(t, err)
		o.configure(120, "cores=2")
		o.destroyAtHost(120)
		clocktest.Pass(time.Minute)

		items := get[ops.Activity](o.World, "/v1/activity").Items
		i := slices.IndexFunc(items, func(item ops.ActivityItem) bool { return item.Outside != nil })
		if i < 0 || items[i].Outside.Name != "brief" || strings.Contains(items[i].Outside.Detail, "brief") {
			t.Errorf("got %+v, want a destroy that only has its name from the story", items)
		}
	})
}

func TestChangeAtTheGatewayOnlyWakesReadersThatAskForIt(t *testing.T) {
	inOffice(t, []int{120}, func(t *testing.T, o office) {
		for path, wakes := range map[string]bool{"/v1/changes?gateway=true": true, "/v1/changes?gateway=false": false} {
			before := get[record.Changed](o.World, path).Cursor
			time.AfterFunc(time.Second, func() { o.Call(o.Gateway, "PUT", "/nodes/pve1/qemu/120/config", "cores=2") })

			began := time.Now()
			after := get[record.Changed](o.World, path+"&after="+url.QueryEscape(before)).Cursor
			if took := time.Since(began); (took < 2*time.Second) != wakes || (after != before) != wakes {
				t.Errorf("%s: got cursor %s after %s, and had %s", path, after, took, before)
			}
		}
	})
}

func TestRepeatedKeepBelongsToTheStoryOfTheNextGuest(t *testing.T) {
	inOffice(t, []int{200}, func(t *testing.T, o office) {
		old := o.requestRemoval(200)
		o.Keep(200)
		o.destroyAtHost(200)
		clocktest.Pass(time.Minute)
		_, err := o.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 200, Name: "next", Disks: []string{"local-lvm:1"}})
		sitetest.NoError(t, err)

		body := fmt.Appendf(nil, `{"reason": "stale", "order": %q}`, string(old.Nonce))
		if status, answer := o.post("/v1/bin/qemu/200/keep", "application/json", body); status != 412 {
			t.Errorf("with the old order: got %d, %s", status, answer)
		}
		run(o.World, "keep --qemu 200 --reason again", console.ExitOK, "kept: qemu 200 (next)")
		clocktest.Pass(time.Second)

		for _, line := range []string{"audit why next", "audit why 200", "audit why 200 --verify"} {
			run(o.World, line, console.ExitOK, "next was kept")
			o.wantNowhere("stale", line)
		}
		run(o.World, "audit why "+string(old.Nonce[:8]), console.ExitOK, "kept next")
		if story := get[ops.Stories](o.World, "/v1/stories?guest=app-200").Guests[0]; story.Entries[len(story.Entries)-1].Kind != "outside" {
			t.Errorf("the destroyed guest's story goes on: %+v", story.Entries)
		}
	})
}

func TestReadersSayThatAKeepOfAVanishedGuestWasOnlyTried(t *testing.T) {
	inOffice(t, []int{200}, func(t *testing.T, o office) {
		id := string(o.requestRemoval(200).Nonce[:8])
		o.Sim.DestroyGuest(200)
		if status, answer := o.post("/v1/bin/qemu/200/keep", "application/json", []byte(`{"reason": "in use"}`)); status != 412 {
			t.Errorf("the keep: got %d, %s", status, answer)
		}
		clocktest.Pass(time.Minute)

		for _, line := range []string{"ops --guest 200", "changes --guest 200", "requests ls --state vanished"} {
			if said := outputOf(o.World, line); !strings.Contains(said, "vanished") || strings.Contains(said, "kept") {
				t.Errorf("writ %s doesn't list the outcome:\n%s", line, said)
			}
		}
		for _, line := range []string{
			"status " + id, "ops show " + id, "requests show " + id, "audit why 200", "audit why 200 --verify", "audit why " + id,
		} {
			if said := outputOf(o.World, line); !strings.Contains(said, "tried to keep") || strings.Contains(said, "was kept") {
				t.Errorf("writ %s doesn't say that the keep was only tried:\n%s", line, said)
			}
		}
		s := get[ops.OpList](o.World, "/v1/ops?id="+id).Ops[0].Status
		if s.Outcome != request.OutcomeVanished || s.EndedBy == "" || s.Why != "in use" || s.KeptBy != "" {
			t.Errorf("programs get %+v, want vanished, with the keep's caller and reason", s)
		}
	})
}
