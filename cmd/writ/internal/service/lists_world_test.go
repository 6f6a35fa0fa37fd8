//go:build slow || long

package service_test

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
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
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A stallingView commits nothing more once isStalled is set.
type stallingView struct {
	projections.ViewStore

	isStalled *atomic.Bool
}

func (v stallingView) Commit(ctx context.Context, b projections.Batch) error {
	if v.isStalled.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return v.ViewStore.Commit(ctx, b)
}

// A silentStore hangs in ReadAll while isSilent is set.
type silentStore struct {
	eventstore.Store

	isSilent *atomic.Bool
}

func (s silentStore) ReadAll(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	if !s.isSilent.Load() {
		return s.Store.ReadAll(ctx, after, f)
	}

	<-ctx.Done()
	return func(yield func(eventstore.Recorded, error) bool) { yield(eventstore.Recorded{}, ctx.Err()) }
}

type listAnswer struct {
	CaughtUp bool   `json:"caught_up"`
	Next     string `json:"next"`

	status int
	text   string
}

func getList(w *servicetest.World, path string) listAnswer {
	w.T.Helper()
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, w.Service.URL+path, nil)
	sitetest.NoError(w.T, err)
	reply, err := writtest.Client.Do(r)
	sitetest.NoError(w.T, err)
	defer reply.Body.Close()

	data, err := io.ReadAll(reply.Body)
	sitetest.NoError(w.T, err)
	answer := listAnswer{status: reply.StatusCode, text: string(data)}
	sitetest.NoError(w.T, json.Unmarshal(data, &answer))
	return answer
}

// destroyRunner creates a guest with the name runner, and destroys it with an approval.
func destroyRunner(w *servicetest.World, vmid int) (nonce string) {
	_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "runner", Disks: []string{"local-lvm:1"}})
	sitetest.NoError(w.T, err)

	spec := sitetest.Destroy105()
	spec.Intent.Target.Guest.VMID = vmid
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, spec)
	sitetest.NoError(w.T, err)

	w.Sign(r)
	w.Service.Engine.Wait(w.T.Context(), r.Nonce)
	synctest.Wait()
	return string(r.Nonce)
}

func TestListsIncludeWhatWasAcknowledged(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var isStalled, isSilent atomic.Bool
		w := servicetest.NewWorld(t)
		w.Stop()
		s, err := service.StartWrapped(t.Context(), service.Options{Config: w.Conf, Log: slog.New(slog.DiscardHandler)},
			func(s eventstore.Store) eventstore.Store { return silentStore{s, &isSilent} },
			func(string) projections.ViewStore { return stallingView{viewtest.NewMemory(), &isStalled} })
		sitetest.NoError(t, err)
		w.Service = s

		want := func(when string, caughtUp bool, destroyed, count, inFlight string) {
			t.Helper()
			for _, list := range []struct{ path, has string }{
				{"/v1/recovery", inFlight},
				{"/v1/ops", destroyed},
				{"/v1/ops?guest=runner", destroyed},
				{"/v1/ops/counts?outcome=done", `"ops":` + count},
				{"/v1/applied", destroyed},
				{"/v1/activity", destroyed},
				{"/v1/activity?decisions=true&guest=runner", `"nonce":"` + destroyed + `"}`}, // the approval
			} {
				began := time.Now()
				got := getList(w, list.path)
				took := time.Since(began)
				if got.status != http.StatusOK || got.CaughtUp != caughtUp || !strings.Contains(got.text, list.has) || took > 7*time.Second {
					t.Errorf("%s, %s: got %s after %s, want %s and caught_up: %t", when, list.path, got.text, took, list.has, caughtUp)
				}
			}
		}

		first := destroyRunner(w, 300)
		want("with current views", true, first, "1", `"ops":[]`)

		isStalled.Store(true)
		second := destroyRunner(w, 301)
		viewtest.NewStory(t, s.Store, viewtest.Nonce(1)).Started()
		want("with views that are behind", true, second, "2", string(viewtest.Nonce(1)))

		paths := []string{"/v1/ops?limit=1", "/v1/applied?limit=1", "/v1/activity?limit=1"}
		for i, path := range paths {
			paths[i] += "&cursor=" + url.QueryEscape(getList(w, path).Next)
		}

		isSilent.Store(true)
		defer isSilent.Store(false)
		want("without the newest events", false, first, "1", `"ops":[]`)
		for _, path := range paths {
			if got := getList(w, path); got.CaughtUp || !strings.Contains(got.text, first) {
				t.Errorf("%s: got %s, want the stored rows", path, got.text)
			}
		}
	})
}

func TestPagingNeverEndsEarlyDuringBuild(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		oldest := destroyRunner(w, 300)
		destroyRunner(w, 301)

		for _, c := range []struct {
			view           string
			paged, unpaged []string
		}{
			{"status", []string{"/v1/ops?limit=1", "/v1/activity?limit=1"}, []string{"/v1/ops/counts"}},
			{"stories", []string{"/v1/ops?limit=1&guest=runner", "/v1/activity?limit=1&guest=runner"}, nil},
			{"appliedkeys", []string{"/v1/applied?limit=1"}, nil},
			{"requests", []string{"/v1/requests?limit=1"}, nil},
			{"recoveryqueue", nil, []string{"/v1/recovery"}},
		} {
			var secondPages []string
			for _, path := range c.paged {
				secondPages = append(secondPages, path+"&cursor="+url.QueryEscape(getList(w, path).Next))
			}

			release := restartWithout(w, c.view, nil)
			for _, path := range append(c.unpaged, c.paged...) {
				got := getList(w, path)
				if got.CaughtUp || !namesBuild(got.text, c.view) || (got.status != http.StatusOK && c.view != "requests") {
					t.Errorf("%s: got %s, want an answer that names the build of %s", path, got.text, c.view)
				}
			}
			for _, path := range secondPages {
				if got := getList(w, path); got.status != http.StatusServiceUnavailable || !namesBuild(got.text, c.view) {
					t.Errorf("%s: got %s, want 503 during the build of %s", path, got.text, c.view)
				}
			}

			release()
			synctest.Wait()
			for _, path := range secondPages {
				if got := getList(w, path); !strings.Contains(got.text, oldest) {
					t.Errorf("%s: got %s after the build, want the oldest op", path, got.text)
				}
			}
		}
	})
}
