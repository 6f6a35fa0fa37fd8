//go:build slow || long

package gateway

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const (
	toolsName = "terraform@pve!tf"
	removals  = 12
)

// newRemovalWorld returns a world in which the tool may put guests into the recycle bin, and the paths of some guests.
func newRemovalWorld(t *testing.T) (*servicetest.World, []string) {
	t.Helper()
	w := servicetest.NewUndoWorld(t)
	w.Stop()
	w.Patience = 0
	w.Start()

	w.AllowRemovals(toolsName, "30m")
	return w, addBatch(w, firstRemoved, removals, "local-lvm", "pve1")
}

func readBin(w *servicetest.World) (list requests.RecycledList) {
	w.T.Helper()
	getFromService(w, "/v1/bin", &list)
	return list
}

// The keep begins at many moments, so that it meets removals at each step from the gateway to the recycle bin.
func TestKeepOfCallerStopsRemovalsAtEveryStage(t *testing.T) {
	for _, flags := range [][]string{{"--removed-by", toolsName}, {"--since", "1h"}} {
		for after := time.Duration(0); after < 4*time.Second; after += 450 * time.Millisecond {
			bubbletest.Run(t, func(t *testing.T) {
				w, paths := newRemovalWorld(t)
				endDelay := delayHost(w, 50*time.Millisecond)
				sendDeletes(w, paths)
				clocktest.Pass(after)

				code, said := runNo(w, append([]string{"keep"}, flags...)...)
				endDelay()
				clocktest.Pass(time.Minute)

				list := readBin(w)
				if marked := countMarked(w, removals); code != console.ExitOK || marked+len(list.Guests) > 0 || list.Coming != nil {
					t.Errorf("keep %q after %s: exit code %d, %d guests have marks, and the list is %+v:\n%s", flags, after, code, marked, list, said)
				}
				if strings.Contains(said, "NOT SAFE") || strings.Contains(said, "declined:") || strings.Count(said, "writ freeze") > 1 {
					t.Errorf("keep %q after %s: want at most one sentence about the guests that hadn't arrived, but got:\n%s", flags, after, said)
				}
			})
		}
	}
}

func TestReadersCountQueuedRemovalsWithoutAlarm(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, paths := newRemovalWorld(t)
		runNo(w, "status")
		holdCalls(w, cluster.Fault{Path: "/nodes/*/storage/*/content"})
		sendDeletes(w, paths[:3])

		for _, command := range []string{"status", "bin"} {
			code, said := runNo(w, command)
			if code != console.ExitOK || !strings.Contains(said, "3 more removals by "+toolsName+" are on their way") {
				t.Errorf("writ %s: exit code %d:\n%s", command, code, said)
			}
		}

		hidden, err := w.Service.Desk.ListComing(t.Context(), request.Caller{Name: "mallory"})
		if len(hidden) > 0 || err != nil {
			t.Errorf("a caller without the scope read sees %+v, %v", hidden, err)
		}

		code, said := runNo(w, "keep", "--removed-by", toolsName, "--json")
		if code != console.ExitOK || !json.Valid([]byte(said)) || strings.Count(said, `"safe":false`) != 3 {
			t.Errorf("got exit code %d and\n%s", code, said)
		}
	})
}

func TestOnlyRemovedByDeclinesOpenRequests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBurstWorld(t)
		paths := addBatch(w, firstRemoved, 3, "local-lvm", "pve1")
		mustSayNo(w, "freeze", "--reason", "accident")
		sendDeletes(w, paths)
		own := requestAtDesk(w, sitetest.Destroy105())
		clocktest.Pass(time.Second)

		if _, said := runNo(w, "status"); strings.Contains(said, "on their way") {
			t.Errorf("requests that need approval aren't on their way:\n%s", said)
		}
		if runNo(w, "keep", "--since", "1h"); len(w.Requests()) != 4 {
			t.Fatalf("--since has left %d of 4 requests open", len(w.Requests()))
		}

		code, said := runNo(w, "keep", "--removed-by", toolsName)
		if open := w.Requests(); code != console.ExitOK || len(open) != 1 || open[0].Nonce != own.Nonce {
			t.Errorf("got exit code %d and %d open requests:\n%s", code, len(open), said)
		}
		if !regexp.MustCompile(`^\s*3 guests .*writ freeze.*\n.*writ changes --person .*terraform.*\n$`).MatchString(said) {
			t.Errorf("want one sentence that counts the guests, but got:\n%s", said)
		}
	})
}

func TestKeepOfCallerReportsFurtherRemovals(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, paths := newRemovalWorld(t)
		sendDeletes(w, paths[:2])
		clocktest.Pass(5 * time.Second)
		delayTokens(w, 2*time.Second)

		var said string
		wait := inBackground(func() { _, said = runNo(w, "keep", "--removed-by", toolsName) })
		clocktest.Pass(time.Second)
		w.Call(w.Gateway, http.MethodDelete, paths[2])
		wait()

		if !regexp.MustCompile(`1 more removal .*writ freeze`).MatchString(said) || countEvents(w, op.TypeVoided) != 2 {
			t.Errorf("got %d voids and\n%s", countEvents(w, op.TypeVoided), said)
		}
	})
}
