//go:build slow || long

package service_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A slowView commits nothing until it is released, like a view with a long ledger to read.
type slowView struct {
	projections.ViewStore

	released chan struct{}
}

func (v slowView) Commit(ctx context.Context, b projections.Batch) error {
	select {
	case <-v.released:
		return v.ViewStore.Commit(ctx, b)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// restartWithout restarts the service with one view that is only built after release.
func restartWithout(w *servicetest.World, view string, wrap func(eventstore.Store) eventstore.Store) (release func()) {
	w.Stop()
	released := make(chan struct{})
	s, err := service.StartWrapped(w.T.Context(), service.Options{Config: w.Conf, Log: slog.New(slog.DiscardHandler)}, wrap,
		func(name string) projections.ViewStore {
			if name == view {
				return slowView{viewtest.NewMemory(), released}
			}
			return viewtest.NewMemory()
		})
	sitetest.NoError(w.T, err)
	w.Service, w.Gateway = s, s.GatewayURL
	return func() { close(released) }
}

// askDuringBuild fails the test unless the answer comes within five seconds. An error or an incomplete list must name the view.
func askDuringBuild(w *servicetest.World, view, method, url, body string) (status int, text string) {
	t, began := w.T, time.Now()
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	sitetest.NoError(t, err)
	if strings.HasPrefix(url, w.Gateway) {
		r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
	} else {
		r.Header.Set("Content-Type", "application/json")
	}
	answer, err := writtest.Client.Do(r)
	sitetest.NoError(t, err)
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	sitetest.NoError(t, err)
	status, text = answer.StatusCode, string(data)
	isHeldUp := status >= http.StatusInternalServerError || strings.Contains(text, `"caught_up":false`) ||
		strings.Contains(text, `"uses_known":false`)
	if took := time.Since(began); took > 5*time.Second || (isHeldUp && !namesBuild(text, view)) {
		t.Errorf("%s %s: got %d after %s: %.400s", method, r.URL.RequestURI(), status, took, text)
	}
	return status, text
}

func namesBuild(text, view string) bool {
	return strings.Contains(text, `\"`+view+`\"`) && strings.Contains(text, "0%")
}

// readRoutes returns a path for each route that answers GET and ends.
func readRoutes(w *servicetest.World, nonce string) []string {
	var api struct {
		Paths map[string]map[string]any `json:"paths"`
	}
	document, err := json.Marshal(w.Service.API().API.OpenAPI())
	sitetest.NoError(w.T, errors.Join(err, json.Unmarshal(document, &api)))
	all := []string{"/v1/stories?guest=911", "/v1/ops?guest=target", "/v1/orders/" + nonce[:8], "/v1/requests/" + nonce[:8]}
	all = append(all, "/v1/orders?id="+nonce+","+nonce[:8])
	for _, path := range slices.Sorted(maps.Keys(api.Paths)) {
		if api.Paths[path]["get"] != nil && strings.HasPrefix(path, "/v1/") && path != "/v1/events" && path != "/v1/changes" {
			all = append(all, strings.NewReplacer("{nonce}", nonce, "{id}", nonce, "{vmid}", "911").Replace(path))
		}
	}
	return all
}

func TestBuildOnlyHoldsUpWhatNeedsItsView(t *testing.T) {
	removalsNeed := []string{"attempts", "guests", "recoveryqueue", "requests", "status"}
	for _, view := range service.ViewNames {
		t.Run(view, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t)
				w.Remove(911)
				nonce, began := string(w.Requests()[0].Nonce), time.Now()
				release := restartWithout(w, view, nil)
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("the start takes %s", took)
				}
				api := w.Service.URL
				if _, text := askDuringBuild(w, view, "GET", api+"/v1/status", ""); !namesBuild(text, view) {
					t.Errorf("the status doesn't name the build: %s", text)
				}
				for _, path := range readRoutes(w, nonce) {
					askDuringBuild(w, view, "GET", api+path, "")
				}
				status, text := askDuringBuild(w, view, "POST", api+"/v1/bin/qemu/911/keep", `{"reason":"in use"}`)
				isKept := len(sitetest.LoadWait(t, w.Service.Store, 911).Keeps) > 0
				if isKept != (status < 300) || isKept == strings.Contains(text, request.NotSafe) {
					t.Errorf("the guest is kept: %t, but the keep got %d %s", isKept, status, text)
				}
				const target = `"target":{"node":"pve1","guest":{"type":"qemu","vmid":100}},"params":{}`
				askDuringBuild(w, view, "POST", api+"/v1/ops?wait=1m", `{"intent":{"class":"guest-destroy",`+target+`}}`)
				askDuringBuild(w, view, "GET", w.Gateway+"/api2/json/cluster/resources", "")
				if slices.Contains(removalsNeed, view) {
					askDuringBuild(w, view, "DELETE", w.Gateway+"/api2/json/nodes/pve1/qemu/100", "")
					askDuringBuild(w, view, "POST", api+"/v1/requests", `{"reason":"old","intent":{"class":"guest-destroy",`+target+`}}`)
				} else {
					w.Remove(100)
				}
				release()
				clocktest.Pass(time.Minute)
				if _, text := askDuringBuild(w, view, "GET", api+"/v1/status", ""); namesBuild(text, view) || !strings.Contains(text, `"ok":true`) {
					t.Errorf("after the build, the status is %s", text)
				}
			})
		})
	}
}

// A brokenStore fails to read the streams of ops once it is told to.
type brokenStore struct {
	eventstore.Store

	isBroken *atomic.Bool
}

func (s brokenStore) ReadStream(ctx context.Context, id eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	if _, isOp := op.NonceOfStream(string(id)); isOp && s.isBroken.Load() {
		return func(yield func(eventstore.Recorded, error) bool) { yield(eventstore.Recorded{}, storetest.ErrInjected) }
	}
	return s.Store.ReadStream(ctx, id, from)
}

func TestListsSayWhatTheyLack(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, isBroken := servicetest.NewRecyclingWorld(t), new(atomic.Bool)
		w.Remove(911)
		w.Keep(911)
		want := func(incomplete bool, paths ...string) {
			t.Helper()
			for _, path := range paths {
				_, text := askDuringBuild(w, "stories", "GET", w.Service.URL+path, "")
				if strings.Contains(text, `"incomplete"`) != incomplete || !strings.Contains(text, `"nonce"`) {
					t.Errorf("GET %s: got %s, want rows, and incomplete: %t", path, text, incomplete)
				}
			}
		}
		lists := []string{"/v1/ops?state=kept", "/v1/applied?guest=target", "/v1/activity", "/v1/requests?state=kept"}
		release := restartWithout(w, "orders", func(s eventstore.Store) eventstore.Store { return brokenStore{s, isBroken} })
		want(false, lists...)
		isBroken.Store(true)
		want(true, lists...)
		release()
		want(false, lists...) // stored statuses need no stream

		restartWithout(w, "stories", nil)
		want(true, "/v1/ops?guest=target", "/v1/activity?guest=target")
	})
}

func TestFilterByNameFindsTheApprovalsOfAllItsGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guests = 12 // more than the stories that a list reads
		w := servicetest.NewWorld(t)
		for vmid := 300; vmid < 300+guests; vmid++ {
			_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "runner", Disks: []string{"local-lvm:1"}})
			sitetest.NoError(t, err)
			spec := sitetest.Destroy105()
			spec.Intent.Target.Guest.VMID = vmid
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, spec)
			sitetest.NoError(t, err)
			w.Sign(r)
			w.Service.Engine.Wait(t.Context(), r.Nonce)
		}
		_, text := askDuringBuild(w, "", "GET", w.Service.URL+"/v1/activity?decisions=true&guest=runner", "")
		if got := strings.Count(text, `"kind":"approval"`); got != guests {
			t.Errorf("got %d approvals, want %d", got, guests)
		}
	})
}

// Missing evidence proves nothing, so a recycle bin that isn't known yet must not count as empty.
func TestGatewayGuardsRecycleBinWhileItsViewIsBuilt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const removed, other = "/nodes/pve1/qemu/105", "/nodes/pve1/qemu/911"
		w, disk := servicetest.NewRecyclingWorld(t), sitetest.Claimed("data")
		sitetest.NoError(t, w.Sim.AddVolume(disk))
		w.Sim.EditGuest(105, map[string]string{"scsi1": disk.VolID + ",size=1G"})
		w.Remove(105)
		release := restartWithout(w, "guests", nil)
		want := func(text, method, path string, form ...string) {
			t.Helper()
			began := time.Now()
			if a := w.Call(w.Gateway, method, path, form...); !strings.Contains(a.Status, text) || time.Since(began) > 5*time.Second {
				t.Errorf("%s %s %s: got %+v after %s, want %q", method, path, form, a, time.Since(began), text)
			}
		}
		for range 2 { // also after a read of the recycle bin has failed
			want(`"guests"`, "PUT", other+"/config", "scsi1="+disk.VolID)
			want(`"guests"`, "PUT", other+"/config", "scsi1=/dev/local-lvm/vm-9999-pvc-data")
			want(`"guests"`, "POST", "/nodes/pve1/startall", "force=1")
		}
		want("does not exist", "GET", removed+"/config")
		want("recycle bin", "POST", removed+"/clone", "newid=300")
		want("200 OK", "GET", "/cluster/resources")
		want("200 OK", "GET", other+"/config")
		want("200 OK", "PUT", other+"/config", "memory=1024")
		want("200 OK", "PUT", other+"/config", "ide2=local-lvm:cloudinit")
		want("200 OK", "PUT", other+"/config", "scsi7=/dev/disk/by-id/ata-archive")
		want("200 OK", "POST", other+"/status/start")
		release()
		synctest.Wait()
		want("200 OK", "PUT", other+"/config", "scsi1="+disk.VolID) // the tool that has removed its guest may
	})
}

func TestPersonCanTakeBackProtectionWhileRecycleBinIsUnknown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		restartWithout(w, "guests", nil)
		w.Sim.AddUser("alice@pve", "correct horse")
		w.Sim.Grant("/", "alice@pve", "Administrator", true)
		var session struct{ Ticket, CSRFPreventionToken string }
		signedIn := w.Call(w.Gateway, "POST", "/access/ticket", "username=alice@pve", "password=correct horse")
		sitetest.NoError(t, json.Unmarshal(signedIn.Data, &session))
		for _, form := range []string{"protection=1", "protection=0"} {
			r, err := http.NewRequestWithContext(t.Context(), "PUT", w.Gateway+"/api2/json/nodes/pve1/qemu/911/config", strings.NewReader(form))
			sitetest.NoError(t, err)
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("X-Requested-With", "XMLHttpRequest")
			r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(session.Ticket))
			r.Header.Set("Csrfpreventiontoken", session.CSRFPreventionToken)
			if a := w.Send(r); a.Status != "200 OK" {
				t.Errorf("%s: got %s", form, a.Status)
			}
		}
	})
}

// An unreachableStore hangs in Newest while isDown is set.
type unreachableStore struct {
	eventstore.Store

	isDown *atomic.Bool
}

func (s unreachableStore) Newest(ctx context.Context) (eventstore.Position, error) {
	if s.isDown.Load() {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return s.Store.Newest(ctx)
}

// The ledger's database may be one of the guests.
func TestBulkStartPassesIfOutageStopsBuild(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, isDown := servicetest.NewRecyclingWorld(t), new(atomic.Bool)
		restartWithout(w, "guests", func(s eventstore.Store) eventstore.Store { return unreachableStore{s, isDown} })
		clocktest.Pass(10 * time.Second)
		isDown.Store(true)
		defer isDown.Store(false)
		if a := w.Call(w.Gateway, "POST", "/nodes/pve1/startall", "force=1"); a.Status != "200 OK" {
			t.Errorf("got %s", a.Status)
		}
	})
}

func TestKeepDuringBuildWorksOrNamesTheView(t *testing.T) {
	for _, c := range []struct {
		view, guests string
		keeps        bool
	}{
		{"guests", "105", true},
		{"requests", "105 911", true},
		{"status", "100", false}, // which doesn't wait, so its failed orders count
		{"guests", "target", false},
		{"recoveryqueue", "100", false}, // which doesn't wait, so its ops in flight count
	} {
		t.Run(c.view+"/"+c.guests, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t)
				w.Remove(105)
				w.Remove(911)
				restartWithout(w, c.view, nil)
				code, out := writtest.Run(t, approvals.Commands,
					append([]string{"keep", "--url", w.Service.URL}, strings.Fields(c.guests)...)...)
				isKept := len(sitetest.LoadWait(t, w.Service.Store, 105).Keeps) > 0
				warning, end, _ := strings.Cut(out, "Trying again")
				explains := strings.Contains(warning, `"`+c.view+`"`) && strings.Contains(end, request.NotSafe)
				if isKept != c.keeps || (code == 0) != c.keeps || explains == c.keeps || strings.Count(warning, request.NotSafe) > 1 {
					t.Errorf("the guest is kept: %t; got %d and\n%s", isKept, code, out)
				}
			})
		})
	}
}

func TestSlowViewOfLongLedgerDelaysNoKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		lengthenLedger(w)
		restartWithout(w, "seal", nil)
		code, out := writtest.Run(t, approvals.Commands,
			"keep", "--url", w.Service.URL, "105")
		if len(sitetest.LoadWait(t, w.Service.Store, 105).Keeps) == 0 || strings.Contains(out, request.NotSafe) {
			t.Errorf("the guest isn't kept: got %d and\n%s", code, out)
		}
	})
}

// lengthenLedger adds many pages of events. Views that share a replay can only be a few pages apart.
func lengthenLedger(w *servicetest.World) {
	t := w.T
	for i := range 100 {
		filler := make([]eventstore.Proposed, 60)
		for j := range filler {
			filler[j] = eventstore.Proposed{ID: [16]byte{1, byte(i), byte(j)}, Type: "Filled", Data: []byte("{}"), Metadata: []byte("{}")}
		}
		_, err := w.Service.Store.Append(t.Context(), eventstore.StreamID(fmt.Sprint("filler-", i)), eventstore.NoStream(), filler...)
		sitetest.NoError(t, err)
	}
}

func TestKeepCancelsOpenRequestWhileStatusIsBuilt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := request.Caller{Name: "alice"}
		r, err := w.Service.Desk.Make(t.Context(), alice, sitetest.Destroy105())
		sitetest.NoError(t, err)
		lengthenLedger(w)
		restartWithout(w, "status", nil)

		_, text := askDuringBuild(w, "status", "POST", w.Service.URL+"/v1/bin/qemu/105/keep", `{"reason":"in use"}`)
		if !strings.Contains(text, request.NotSafe) || !strings.Contains(text, "writ void") {
			t.Errorf("the keep couldn't look for failed orders, but says %s", text)
		}
		if s, err := w.Service.Desk.Status(t.Context(), alice, r.Nonce); s.Outcome != request.OutcomeDeclined {
			t.Errorf("the open request is %s, %v", s.Word(), err)
		}
	})
}

func TestKeepWaitsTenSecondsForTheOpenRequests(t *testing.T) {
	for build, declines := range map[time.Duration]bool{8 * time.Second: true, time.Minute: false} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			alice := request.Caller{Name: "alice"}
			r, err := w.Service.Desk.Make(t.Context(), alice, sitetest.Destroy105())
			sitetest.NoError(t, err)
			defer time.AfterFunc(build, restartWithout(w, "requests", nil)).Stop()

			began := time.Now()
			_, err = w.Service.Desk.Keep(t.Context(), alice, op.Guest{Type: op.QEMU, VMID: 105}, "in use")
			namesView := strings.Contains(fmt.Sprint(err), `"requests"`)
			if took := time.Since(began); took > 11*time.Second || (err == nil) != declines || namesView == declines {
				t.Errorf("with a build of %s, the keep returns %v after %s", build, err, took)
			}

			if s, err := w.Service.Desk.Status(t.Context(), alice, r.Nonce); (s.Outcome == request.OutcomeDeclined) != declines {
				t.Errorf("with a build of %s, the request is %s, %v", build, s.Word(), err)
			}
		})
	}
}

func TestApprovalOnlyWaitsForTheViewThatAKeepNeeds(t *testing.T) {
	for view, waits := range map[string]bool{"requests": true, "status": false} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, sitetest.Destroy105())
			sitetest.NoError(t, err)
			release := restartWithout(w, view, nil)

			w.Sign(r)
			clocktest.Pass(time.Minute)
			if _, exists := w.Sim.Guest(105); exists != waits {
				t.Errorf("while the view %s is built, the guest exists: %t", view, exists)
			}

			release()
			clocktest.Pass(time.Minute)
			if _, exists := w.Sim.Guest(105); exists {
				t.Errorf("the request doesn't run once the view %s is built", view)
			}
		})
	}
}

// The guest's own stream shows that it doesn't wait.
func TestKeepByNumberNeedsNoViewOfGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		w.Remove(911)
		restartWithout(w, "guests", nil)

		code, out := writtest.Run(t, approvals.Commands, "keep", "--url", w.Service.URL, "100")
		if code != 1 || !strings.Contains(out, "isn't in the recycle bin") {
			t.Errorf("got %d and\n%s", code, out)
		}
	})
}
