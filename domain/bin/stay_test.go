package bin_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

const setAside = op.Nonce("1f2e3d4c5b6a79880716253443526170")

func TestMarkingAGuestAgainDoesNotProlongItsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.NewMemory("3f9c2ab41d6e4a70")
		if r, err := bin.LoadStay(t.Context(), store, setAside); r.SetAside != nil || err != nil {
			t.Fatalf("before: got %v, %v", r, err)
		}
		first := time.Now().UTC()
		for range 2 {
			r, err := bin.Begin(t.Context(), store, clocktest.Clock{},
				&op.SetAside{SetAside: setAside, Guest: op.Guest{Type: op.QEMU, VMID: 110}, At: time.Now().UTC()})
			if err != nil || !r.SetAside.At.Equal(first) {
				t.Errorf("got %v, %v; want the record of %s", r, err, first)
			}
			time.Sleep(time.Hour) // of the bubble's clock
		}
	})
}
