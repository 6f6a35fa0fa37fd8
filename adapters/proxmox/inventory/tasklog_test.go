package inventory_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
)

func TestTaskLogWithEndKeepsLastLineOfLongLog(t *testing.T) {
	page := func(from, to int, text string) proxmoxtest.Answer {
		var rows []byte
		for n := from; n <= to; n++ {
			rows = fmt.Appendf(rows, `,{"n":%d,"t":%q}`, n, text)
		}
		return proxmoxtest.Body(200, "OK", "application/json", fmt.Sprintf(`{"total":6000,"data":[%s]}`, rows[1:]))
	}
	path := taskPath(proxmoxtest.UPID105)
	r := proxmoxtest.NewRawHost(t).
		On(path+"/log?limit=5000&start=0", page(1, 5000, "progress")).
		On(path+"/log?limit=1&start=5999", page(6000, 6000, "TASK ERROR: no space"))

	got, err := r.Host().TaskLogWithEnd(t.Context(), proxmoxtest.UPID105)
	want := append(slices.Repeat([]string{"progress"}, 5000), "(lines left out: 999)", "TASK ERROR: no space")
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %d lines that end with %q, %v", len(got), got[max(0, len(got)-3):], err)
	}
}
