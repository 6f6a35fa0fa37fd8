package pvesim_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestNodesOnSeparateHostsSharePort(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	sv, err := r.sim.Start(pvesim.Listen{Addr: "127.0.0.1:8006,127.0.0.2", Within: true})
	must(t, err)
	defer sv.Close()

	check(t, "first node", sv.URL, "https://127.0.0.1:8006")
	check(t, "second node", sv.URLs["pve2"], "https://127.0.0.2:8006")
}

func TestStartRejectsUnusableListen(t *testing.T) {
	_, running := serve(t, pvesim.Listen{Plain: true})
	for want, l := range map[string]pvesim.Listen{
		"read simulated authority": {Addr: "127.0.0.1:8006", Within: true, Authority: []byte("not PEM")},
		"invalid port":             {Addr: "127.0.0.1:99999", Within: true},
		"serve node pve1":          {Addr: strings.TrimPrefix(running.URL, "http://")},
	} {
		if _, err := newRig(t, pvesim.Pace{}).sim.Start(l); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}
