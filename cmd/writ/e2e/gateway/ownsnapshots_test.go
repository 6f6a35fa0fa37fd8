//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	rotator   = "terraform@pve!tf"
	snapAdmin = "terraform@pve!admin"
)

// A rotation is a guest whose snapshots a tool may rotate.
type rotation struct {
	*servicetest.World

	guest string // its path
}

func newRotation(t *testing.T, kind pvesim.Kind) rotation {
	t.Helper()
	w := servicetest.NewWorld(t)
	_, err := w.Sim.AddGuest(pvesim.Guest{Kind: kind, VMID: 300, Name: "shop", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
	sitetest.NoError(t, err)
	_, err = w.Sim.AddToken(snapAdmin, pvesim.Token{Secret: "secret"})
	sitetest.NoError(t, err)
	w.Allow(signedop.On{}, signedop.Only{OwnSnapshots: true}, 100, op.SnapshotDelete)
	r := rotation{w, fmt.Sprintf("/nodes/pve1/%s/300", kind)}
	w.Call(w.Gateway, "GET", r.guest+"/config")
	return r
}

// does sends a call about snapshots, whose task must succeed without an approval.
func (r rotation) does(token, at, method, path string, form ...string) {
	r.T.Helper()
	a := r.CallAs(token, at, method, r.guest+"/snapshot"+path, form...)
	if open := r.Requests(); a.Text() == "" || len(open) > 0 || r.Ended(a.Text()) != "OK" {
		r.T.Fatalf("%s %s %v: got %+v, and %d requests", method, path, form, a, len(open))
	}
}

// times returns when each snapshot was made.
func (r rotation) times() map[string]int64 {
	var rows []struct {
		Name     string
		Snaptime int64
	}
	sitetest.NoError(r.T, json.Unmarshal(r.Call(r.Gateway, "GET", r.guest+"/snapshot").Data, &rows))
	all := make(map[string]int64)
	for _, row := range rows {
		all[row.Name] = row.Snaptime
	}
	return all
}

func (r rotation) wantAsked(name string) {
	r.T.Helper()
	r.Call(r.Gateway, "DELETE", r.guest+"/snapshot/"+name+"?force=1")
	if open := r.Requests(); len(open) != 1 || !strings.Contains(string(open[0].Document), "own_snapshots") || r.times()[name] == 0 {
		r.T.Errorf("got %d requests and the snapshots %v, want people asked about %s", len(open), r.times(), name)
	}
	r.WantSound()
}

// The calls are those of cv4pve-autosnap's command snap, with --keep 2.
func TestToolRotatesOnlyItsOwnSnapshots(t *testing.T) {
	for kind, rounds := range map[pvesim.Kind]int{pvesim.QEMU: 30, pvesim.LXC: 3} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				r := newRotation(t, kind)
				r.does(snapAdmin, r.Gateway, "POST", "", "snapname=before-upgrade")
				for round := range rounds + 2 {
					for _, path := range []string{"/version", "/cluster/resources?type=vm", "/cluster/resources?type=storage", r.guest + "/config"} {
						r.Call(r.Gateway, "GET", path)
					}
					r.does(rotator, r.Gateway, "POST", "", fmt.Sprintf("snapname=autohourly26010100%02d00", round), "description=cv4pve-autosnap")
					own := slices.DeleteFunc(slices.Sorted(maps.Keys(r.times())), func(name string) bool { return !strings.HasPrefix(name, "auto") })
					if len(own) > 2 {
						r.does(rotator, r.Gateway, "DELETE", "/"+own[0]+"?force=1")
					}
				}
				if left := r.times(); len(left) != 4 { // with "current"
					t.Errorf("got %v, want two of the tool's snapshots, and the person's", left)
				}
				r.wantAsked("before-upgrade")
			})
		})
	}
}

func TestSnapshotThatWasMadeAgainIsNotTheTools(t *testing.T) {
	// during runs a step at the start of a second of the host's clock.
	during := func(r rotation, second int64, step func()) {
		r.Behind.Store(int64(time.Since(time.Unix(second, 0))))
		step()
	}
	for name, remake := range map[string]func(rotation){
		"later, at the host": func(r rotation) {
			r.does(rotator, r.Gateway, "POST", "", "snapname=daily")
			r.does(snapAdmin, r.Host, "DELETE", "/daily")
			r.does(snapAdmin, r.Host, "POST", "", "snapname=daily")
		},
		"within its second": func(r rotation) {
			upid := r.Call(r.Gateway, "POST", r.guest+"/snapshot", "snapname=daily").Text()
			made := r.times()["daily"]
			during(r, made, func() { r.CallAs(snapAdmin, r.Host, "DELETE", r.guest+"/snapshot/daily") })
			during(r, made, func() { r.CallAs(snapAdmin, r.Host, "POST", r.guest+"/snapshot", "snapname=daily") })
			r.Ended(upid)
		},
		"through the gateway, with the clock set back": func(r rotation) {
			r.does(rotator, r.Gateway, "POST", "", "snapname=daily")
			made := r.times()["daily"]
			r.does(snapAdmin, r.Host, "DELETE", "/daily")
			during(r, made, func() { r.does(snapAdmin, r.Gateway, "POST", "", "snapname=daily") })
		},
		"after an approved deletion": func(r rotation) {
			r.does(rotator, r.Gateway, "POST", "", "snapname=daily")
			r.CallAs(snapAdmin, r.Gateway, "DELETE", r.guest+"/snapshot/daily")
			deletion := r.Requests()[0]
			sitetest.Approve(r.T, r.Service.Desk, r.Bob, deletion)
			r.Service.Engine.Wait(r.T.Context(), deletion.Nonce)
			if made, err := client.SnapshotOnRecord(r.T.Context(), r.Service.Store, clock.System{}, 300, "daily"); made != nil || err != nil {
				r.T.Errorf("got %+v, %v; want the record ended", made, err)
			}
			r.CallAs(snapAdmin, r.Host, "POST", r.guest+"/snapshot", "snapname=daily")
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				r := newRotation(t, pvesim.QEMU)
				remake(r)
				r.wantAsked("daily")
			})
		})
	}
}
