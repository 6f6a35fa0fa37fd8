//go:build slow || long

package commands_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestKeepNamesEachStandingOrderThatItSuspends(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addShop(w, 200)
		w.Sim.AddSnapshot(200, "clean", "")
		for _, pool := range []string{"s01", "s02"} {
			w.Sim.AddPool(pool, "")
			w.Allow(signedop.On{Pools: []string{pool}}, signedop.Only{}, 5, op.SnapshotRollback)
		}
		w.Sim.SetPool(200, "s02")
		w.Remove(200)

		orders, _, err := w.Service.StandingDesk.List(t.Context())
		sitetest.NoError(t, err)
		said := outputOf(w, "keep --qemu 200 --reason appeal")
		if ofPool, ofOther := orders[0].Nonce[:8], orders[1].Nonce[:8]; !strings.Contains(said, string(ofPool)) || strings.Contains(said, string(ofOther)) {
			t.Errorf("want only %s named:\n%s", ofPool, said)
		}
	})
}

func TestDeclineSaysThatItSuspendsStandingOrdersForTheCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		callOnShop(w, "DELETE", "")
		run(w, "decline 200", 0, "its repeat needs approval. Unless the guest is kept, a tool can still take it with another call")

		byPerson := askRemoval(w, op.QEMU, 200).Nonce
		if said := outputOf(w, "decline "+string(byPerson)); strings.Contains(said, "suspended") {
			t.Errorf("a person's request is no call, but got:\n%s", said)
		}
	})
}

func TestSigningWarnsOfAPoolThatOnlyHoldsPools(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		for _, pool := range []string{"w27", "w27/s01", "w2", "staff", "staff/old"} {
			w.Sim.AddPool(pool, "")
		}
		w.Sim.SetPool(911, "staff")
		service, err := apiclient.Flags{URL: w.Service.URL}.Open()
		sitetest.NoError(t, err)

		for pool, warns := range map[string]bool{"w27": true, "w27/s01": false, "w2": false, "staff": false} {
			var said strings.Builder
			terms := signedop.StandingOrder{Client: "lab", Classes: []op.Class{op.SnapshotRollback}, On: signedop.On{Pools: []string{pool}}}
			powerchange.Plan{Sign: &terms}.Show(t.Context(), &said, service, time.Now())

			if strings.Contains(said.String(), "pools inside") != warns {
				t.Errorf("%s: got\n%s", pool, &said)
			}
		}
	})
}
