package pvesim_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func TestNodeWithoutCorosyncAnswersFromOldFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state      cluster.Corosync
		status, ha string
	}{
		"stopped":       {cluster.CorosyncStopped, "[{cluster 1 0} {node 0 1} {node 0 1}]", "[{quorum 0 0}]"},
		"never started": {cluster.CorosyncNeverStarted, "[{node 0 1}]", "[{quorum 0 0}]"},
		"removed":       {cluster.CorosyncRemoved, "[{node 0 1}]", "[{quorum 1 0}]"},
		"founded":       {cluster.CorosyncFounded, "[{cluster 1 0} {node 0 1}]", "[{quorum 1 0}]"},
	} {
		t.Run(name, func(t *testing.T) {
			sim, err := pvesim.New(pvesim.Options{Nodes: []string{"pve1", "pve2"}})
			if err != nil {
				t.Fatal(err)
			}
			defer sim.Close()
			if _, err := sim.AddToken("root@pam!test", pvesim.Token{Secret: "secret"}); err != nil {
				t.Fatal(err)
			}
			get := func(node, path, query string) pvesim.Response {
				answer := make(chan pvesim.Response, 1)
				sim.Serve(pvesim.Request{
					Node: node, Method: "GET", Path: "/api2/json" + path, Query: query,
					Header: http.Header{"Authorization": {"PVEAPIToken=root@pam!test=secret"}},
				}, func(r pvesim.Response) { answer <- r })
				return <-answer
			}
			rows := func(node, path string) string {
				var body struct {
					Data []struct {
						Type            string
						Quorate, Online int
					}
				}
				check(t, "decoding "+path, json.Unmarshal(get(node, path, "").Body, &body), nil)
				return fmt.Sprint(body.Data)
			}

			check(t, "the change", sim.Node("pve1", pvesim.NodeControl{Corosync: c.state}), nil)
			_, err = sim.AddGuest(pvesim.Guest{VMID: 300, Node: "pve2"})
			check(t, "a newer guest", err, nil)
			check(t, "its status", rows("pve1", "/cluster/status"), c.status)
			check(t, "its HA status", rows("pve1", "/cluster/ha/status/current"), c.ha)
			check(t, "the newer VMID there", get("pve1", "/cluster/nextid", "vmid=300").Status, 200)
			check(t, "the other node's status", rows("pve2", "/cluster/status"), "[{cluster 1 0} {node 0 0} {node 0 1}]")

			check(t, "pvecm delnode", sim.Node("pve1", pvesim.NodeControl{Member: new(false)}), nil)
			check(t, "the status without it", rows("pve2", "/cluster/status"), "[{cluster 1 0} {node 0 1}]")
			check(t, "the version without it", strings.Contains(string(get("pve2", "/cluster/status", "").Body), `"version":3`), true)
			check(t, "a call about it", strings.HasPrefix(get("pve2", "/nodes/pve1/time", "").Reason, "hostname lookup"), true)

			check(t, "the return", sim.Node("pve1", pvesim.NodeControl{Member: new(true)}), nil)
			check(t, "its status afterwards", rows("pve1", "/cluster/status"), "[{cluster 1 0} {node 0 1} {node 0 1}]")
			check(t, "the newer VMID afterwards", get("pve1", "/cluster/nextid", "vmid=300").Status, 400)
		})
	}
}
