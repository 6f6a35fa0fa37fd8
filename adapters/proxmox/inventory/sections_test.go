package inventory_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

func TestOnlyAnswersWithTheSameDigestProveOneSection(t *testing.T) {
	same, other := strings.Repeat("a", 40), strings.Repeat("b", 40)
	options := func(digest string) string { return `{"key":"digest","value":"` + digest + `"}` }
	current := func(digest string) string { return `{"name":"current","digest":"` + digest + `"}` }
	for name, c := range map[string]struct {
		pending, snapshots string
		want               bool
	}{
		"one section":               {options(same), current(same), true},
		"a snapshot":                {options(same), current(same) + `,{"name":"daily"}`, false},
		"a pending change":          {options(same) + `,{"key":"cores","pending":2}`, current(same), false},
		"a pending removal":         {options(same) + `,{"key":"scsi1","value":"local:106/a.raw","delete":1}`, current(same), false},
		"options of another file":   {options(other), current(same), false},
		"snapshots of another file": {options(same), current(other), false},
		"no digest":                 {`{"key":"cores","value":2}`, `{"name":"current"}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			const get = "GET /nodes/pve1/qemu/106/"
			file := proxmoxtest.Data(`{"digest":"` + same + `"}`)
			h := proxmoxtest.NewRawHost(t).On(get+"config", file).On(get+"config?current=1", file).
				On(get+"pending", proxmoxtest.Data("["+c.pending+"]")).On(get+"snapshot", proxmoxtest.Data("["+c.snapshots+"]")).Host()
			guest := op.Guest{Type: op.QEMU, VMID: 106}
			config, err := h.ReadConfig(t.Context(), "pve1", guest)
			if err == nil {
				_, _, err = h.OwnVolumes(t.Context(), guest, config)
			}
			if got := h.HasOneSection(config.Seen); err != nil || got != c.want {
				t.Errorf("got %t, %v", got, err)
			}
			if config.Seen.Digest = other; h.HasOneSection(config.Seen) {
				t.Error("the result also counts for a changed file")
			}
		})
	}
}
