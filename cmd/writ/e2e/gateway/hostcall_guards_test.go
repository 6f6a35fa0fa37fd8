//go:build slow || long

package gateway

import (
	"bytes"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/eventstore"
)

func TestRetentionSparesTheRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		backUp(w, 911)
		w.Behind.Store(0)
		w.Start()
		alice := pageOf(w, "alice")
		w.Remove(911)
		const keepOne = "prune-backups=keep-last%3D1"
		const job = keepOne + "&storage=local&schedule=21:00"
		alice.wantRefused("PUT", "/storage/local", keepOne, "the host could prune its backup")
		alice.wantRefused("POST", "/cluster/backup", job+"&all=1", "the host could prune its backup")
		alice.asks("POST", "/cluster/backup", job+"&all=1&exclude=911")

		// Disabling a storage needs no approval, and hides its backups.
		w.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Disabled = true })
		alice.wantRefused("PUT", "/storage/local", keepOne+"&disable=0", "may have backups there")
		alice.wantRefused("DELETE", "/storage/local", "", "may have backups there")
	})
}

func TestApprovedCallSparesTheNextGuestWithThatNumber(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		w.Start()
		alice := pageOf(w, "alice")
		w.Sign(alice.asks("PUT", config911, "delete=protection"))
		w.Sim.EditGuest(911, map[string]string{
			"smbios1": "uuid=5b0f6d0e-7c0a-4a55-9d55-0c7d8a1f2b3c", "vmgenid": "0d7e1c52-3f43-4b7e-8a56-6f1f0b9c4d21",
		})
		if a := alice.call("PUT", config911, "delete=protection"); a.Success != 0 || configValue(w, 911, "protection") != "1" {
			t.Errorf("got %s, want the guest to stay protected", a.Body)
		}
	})
}

func TestCallsLeaveNoSecretInTheLedger(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		const secret = "hunter2"
		w.Sim.AddStorage(pvesim.Storage{
			ID: "spare", Type: "dir", Path: "/mnt/spare", Content: []string{"backup"},
			Options: map[string]string{"options": "password=" + secret},
		})
		w.Start()
		alice := pageOf(w, "alice")
		alice.wantRefused("PUT", "/storage/spare", "prune-backups=keep-last%3D1&password="+secret, "may be secret")
		r := alice.asks("DELETE", "/storage/spare", "")
		w.Sign(r)
		if a := alice.call("DELETE", "/storage/spare", ""); a.Success != 1 || endedOp(w, r.Nonce).Succeeded == nil {
			t.Fatalf("got %s", a.Body)
		}
		// The ticket's signature, because the whole may be escaped.
		signature := alice.ticket[strings.LastIndex(alice.ticket, ":")+1:]
		for e, err := range w.Service.Store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
			if err != nil {
				t.Fatal(err)
			}
			for _, hidden := range []string{secret, signature, alice.csrf} {
				if bytes.Contains(e.Data, []byte(hidden)) {
					t.Errorf("%s holds %q", e.Data, hidden)
				}
			}
		}
	})
}
