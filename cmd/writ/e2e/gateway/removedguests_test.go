//go:build slow || long

package gateway

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/request"
)

// asTool sends a request with the user's ticket, but not from a browser unless the headers say so.
func (p page) asTool(method, path string, header ...string) sitetest.Answer {
	p.w.T.Helper()
	r, err := http.NewRequestWithContext(p.w.T.Context(), method, p.at+"/api2/json"+path, nil)
	if err != nil {
		p.w.T.Fatal(err)
	}
	for pair := range slices.Chunk(append(header, "Cookie", "PVEAuthCookie="+p.ticket, "CSRFPreventionToken", p.csrf), 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return p.w.Send(r)
}

func (p page) toolSees(name string, header ...string) bool {
	p.w.T.Helper()
	return strings.Contains(string(p.asTool("GET", "/cluster/resources?type=vm", header...).Data), `"`+name+`"`)
}

func TestToolWithPasswordStopsSeeingRemovedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		ansible := pageOf(w, "ansible")
		if got := w.Ended(ansible.asTool("DELETE", "/nodes/pve1/qemu/105").Text()); got != "OK" {
			t.Fatalf("the task is %s", got)
		}
		for _, restart := range []bool{false, true} {
			if restart {
				restartService(w)
			}
			ansible = pageOf(w, "ansible") // each task signs in again
			status := ansible.asTool("GET", "/nodes/pve1/qemu/105/status/current").Status
			if ansible.toolSees("web-3") || !ansible.toolSees("target") || !strings.Contains(status, "does not exist") {
				t.Errorf("restarted: %t; the tool sees the wrong guests, and gets %s", restart, status)
			}
		}
		if !ansible.toolSees("web-3", "X-Requested-With", "XMLHttpRequest") || !ansible.toolSees("web-3", "Sec-Fetch-Site", "same-origin") {
			t.Error("the same user doesn't see the guest in a browser")
		}
		if !pageOf(w, "other").toolSees("web-3") {
			t.Error("another tool doesn't see the guest")
		}
		w.Keep(105)
		if !ansible.toolSees("web-3") {
			t.Error("the tool doesn't see the kept guest")
		}
	})
}

func TestToolSeesGuestThatItsUserRemovedInBrowser(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		root := pageOf(w, "shared")
		if got := w.Ended(root.call("DELETE", "/nodes/pve1/qemu/105", "").Text()); got != "OK" || !root.toolSees("web-3") {
			t.Errorf("the task is %s; want the tool to see a guest that it has not removed", got)
		}
	})
}

func TestGuestStaysHiddenWhenPeopleRequestItAgain(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice", Voids: true}, sitetest.Destroy105())
		if err != nil || r.Replaces == "" {
			t.Fatalf("got %+v, %v; want it to replace the tool's request", r, err)
		}
		if got := w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config"); !strings.Contains(got.Status, "does not exist") {
			t.Errorf("got %s, want no guest", got.Status)
		}
	})
}

const emergencyRole = "emergency: {holders: [bob], quorum: 1, max_lifetime: 1h, allow: [{classes: [guest-destroy], on: {vmids: [100-999]}}]}, "

func createNext(w *servicetest.World) sitetest.Answer {
	w.T.Helper()
	return w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next")
}

// wantsNumber lets the tool remove guest 105 and create it again. It returns the one request that results from its retries.
func wantsNumber(w *servicetest.World) request.Request {
	w.T.Helper()
	w.Remove(105)
	first := createNext(w)
	restartService(w)
	second := createNext(w)
	asked := slices.DeleteFunc(w.Requests(), func(r request.Request) bool { return !r.AtOnce })
	if len(asked) != 1 || !strings.HasPrefix(first.Status, "400 number 105 isn't free") || second.Status != first.Status ||
		!strings.Contains(first.Errors["vmid"], "writ approve "+asked[0].Nonce.Short()) {
		w.T.Fatalf("got %+v, %+v and %d requests; want one request, and its link", first, second, len(asked))
	}
	return asked[0]
}

func TestToolReplacesGuestUnderSameNumber(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t, emergencyRole)
		r := wantsNumber(w)
		if doc := string(r.Document); !strings.Contains(doc, "needs its number") || !strings.Contains(doc, `"purge":true`) {
			t.Errorf("got %s, want the reason, and the options of the tool's destroy", doc)
		}
		w.Sign(r)
		w.Service.Engine.Wait(t.Context(), r.Nonce)
		if made := createNext(w); made.Text() == "" {
			t.Fatalf("after the approval: got %+v", made)
		}
		if got := w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config"); !strings.Contains(string(got.Data), `"next"`) {
			t.Errorf("got %+v, want the new guest", got)
		}
		w.WantSound()
	})
}

func TestErrorOfReplaceOffersKeepFirst(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t, emergencyRole)
		w.Remove(105)
		got := createNext(w).Status
		if keep := strings.Index(got, "writ keep 105"); keep < 0 || keep > strings.Index(got, "destroy it at once") {
			t.Errorf("got %s, want the keep before the destroy", got)
		}
	})
}

func TestDeclinedReplacementLeavesGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t, emergencyRole)
		_, err := w.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "bob", Voids: true}, wantsNumber(w).Nonce, "not yet")
		if err != nil {
			t.Fatal(err)
		}
		got := createNext(w).Status
		if !strings.Contains(got, "refused by bob: not yet") || !strings.Contains(got, "The guest is waiting until") || len(w.Requests()) != 1 {
			t.Errorf("got %s and %d requests; want bob's reason, and no new request", got, len(w.Requests()))
		}
	})
}

func TestKeepEndsRequestToFreeNumber(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t, emergencyRole)
		wantsNumber(w)
		w.Keep(105)
		if got := createNext(w).Status; !strings.Contains(got, "already exists") || len(w.Requests()) != 0 || configValue(w, 105, "name") != "web-3" {
			t.Errorf("got %s and %d requests; want the host's refusal, and none", got, len(w.Requests()))
		}
	})
}

func TestToolLearnsWhoKeptGuestAfterItAskedForTheNumber(t *testing.T) {
	for name, declined := range map[string]bool{"open request": false, "declined request": true} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t, emergencyRole)
				if r := wantsNumber(w); declined {
					_, err := w.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "alice", Voids: true}, r.Nonce, "not yet")
					if err != nil {
						t.Fatal(err)
					}
				}
				w.Keep(105)
				allowAll(w)
				for range 2 {
					got := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Status
					if !strings.HasPrefix(got, "400 refused by bob: production") {
						t.Errorf("got %s, want bob's reason", got)
					}
				}
				if g, there := w.Sim.Guest(105); !there || g.Protection || len(w.Requests()) != 0 {
					t.Errorf("got %+v and %d requests, want the guest as it was, and none", g, len(w.Requests()))
				}
			})
		})
	}
}

func TestOtherToolCannotAskForNumberInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t, emergencyRole)
		w.Remove(105)
		got := pageOf(w, "other").asTool("POST", "/nodes/pve1/qemu?vmid=105").Status
		if !strings.Contains(got, "already exists") || len(w.Requests()) != 1 {
			t.Errorf("got %s and %d requests; want the host's refusal, and no new request", got, len(w.Requests()))
		}
	})
}

func TestGatewayRefusesToCloneGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const clone, why = "/nodes/pve1/qemu/105/clone", "keep it first (writ keep 105)"
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		tool, person := w.Call(w.Gateway, "POST", clone, "newid=300").Status, pageOf(w, "alice").call("POST", clone, "newid=300").Message
		if _, cloned := w.Sim.Guest(300); cloned || !strings.Contains(tool, why) || !strings.Contains(person, why) {
			t.Errorf("cloned: %t; the tool got %q, the person %q", cloned, tool, person)
		}
		w.Keep(105)
		if a := w.Call(w.Gateway, "POST", clone, "newid=300"); a.Text() == "" {
			t.Errorf("clone of the kept guest: got %+v", a)
		}
	})
}

func TestToolDeletesCloudInitFilesOfRemovedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		goes := map[string]bool{
			"iso/user-data-105.iso": true, "iso/tf-ci-web.iso": true, "snippets/user.yaml": true,
			"iso/debian.iso": false, "snippets/shared.yaml": false, "snippets/hook.sh": false,
			"snippets/unused.yaml": false, "snippets/others.yaml": false,
		}
		for name := range goes {
			addFile(w, "local:"+name)
		}
		w.Sim.EditGuest(105, map[string]string{
			"ide0": "local:iso/user-data-105.iso,media=cdrom",
			"ide1": "local:iso/tf-ci-web.iso,media=cdrom", "ide3": "local:iso/debian.iso,media=cdrom",
			"cicustom":   "user=local:snippets/user.yaml,vendor=local:snippets/shared.yaml,meta=local:snippets/others.yaml",
			"hookscript": "local:snippets/hook.sh",
		})
		w.Sim.EditGuest(911, map[string]string{"cicustom": "vendor=local:snippets/shared.yaml"})
		upid := w.Remove(105)
		other := pageOf(w, "other")
		for name, want := range goes {
			path := "/nodes/pve1/storage/local/content/local:" + name
			var a sitetest.Answer
			if name == "snippets/others.yaml" {
				a = other.asTool("DELETE", path)
			} else {
				a = w.Call(w.Gateway, "DELETE", path)
			}
			awaitTask(w, w.Gateway, a.Text())
			if hasVolume(w, "local:"+name) == want {
				t.Errorf("%s: got %+v; want it deleted: %t", name, a, want)
			}
		}
		w.Keep(105)
		if log := taskLog(w, upid); !strings.Contains(log, "local:iso/user-data-105.iso") {
			t.Errorf("the log doesn't say what the kept guest has lost: %s", log)
		}
	})
}
