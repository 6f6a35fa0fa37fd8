package inventory

import (
	"slices"
	"testing"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/op"
)

func TestRawMountEntriesAreMentions(t *testing.T) {
	got := mentionsAt(op.LXC, "lxc", jsontext.Value(`[["lxc.mount.entry","/tank/data mnt/data none bind 0 0"]]`))
	if want := []Mention{{"lxc", "/tank/data"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
