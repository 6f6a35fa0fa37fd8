//go:build slow || long

package kills_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/internal/porttest"
	"github.com/writ-pve/writ/projections/audit"
)

// initialMemory is the default memory of a simulated guest. The clients only set higher values.
const initialMemory = "512"

// Clients change guests through the gateway while the service is killed. Each change that the host carried out is on
// record, and none that was answered reads as failed.
func TestKillsWhileClientsChange(t *testing.T) {
	t.Parallel()
	s := newSite(t, build(t))
	at, folder := porttest.Free(t), filepath.Join(t.TempDir(), "changes")
	s.env = append(s.env, "WRIT_SERVE_PROXMOX_LISTEN="+at, "WRIT_SERVE_PROXMOX_CHANGES="+folder)
	secret, err := os.ReadFile(s.cluster.SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	s.start()
	s.answers()
	const clients = 4
	answered := make([][]string, clients) // the values that each client has set
	paths := make([]string, clients)
	stop := make(chan struct{})
	var changing sync.WaitGroup
	for i := range clients {
		g, err := s.cluster.bystander(i)
		if err != nil {
			t.Fatal(err)
		}
		paths[i] = fmt.Sprintf("/nodes/%s/%s/%d/config", g.Node, g.Kind, g.VMID)
		c := &tool{s: s, at: "http://" + at, secret: strings.TrimSpace(string(secret)), guest: g}
		changing.Go(func() {
			for memory := 1024; ; memory++ {
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
				}
				if status, _ := c.ask(http.MethodPut, paths[i]+"?memory="+strconv.Itoa(memory)); strings.HasPrefix(status, "200") {
					answered[i] = append(answered[i], strconv.Itoa(memory))
				}
			}
		})
	}
	for range *kills {
		s.pause(time.Duration(s.rng.Int64N(int64(150 * time.Millisecond))))
		s.kill()
		s.start()
		s.answers()
	}
	close(stop)
	changing.Wait()
	s.stop()

	report := audit.Report{FindingsByKind: make(map[audit.Kind]int)}
	if err := report.AddChanges(t.Context(), changefiles.At(folder).Copy); err != nil || len(report.Findings) > 0 {
		t.Fatalf("an audit finds %+v, %v", report.Findings, err)
	}
	var changes []change.Change
	for q := (change.Query{Limit: 1000}); ; {
		page, err := changefiles.At(folder).List(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		if changes, q.After = append(changes, page.Changes...), page.Next; q.After == 0 {
			break
		}
	}
	unknown := 0
	for i, path := range paths {
		var recorded, old []string
		anyDone := false // until a change is done, kills may have lost every call, so the guest may have its initial memory
		for _, c := range slices.Backward(changes) {
			if c.Path != path {
				continue
			}
			memory := c.Params[0]
			recorded = append(recorded, *memory.Value)
			if memory.Old != nil && (anyDone || *memory.Old != initialMemory) {
				old = append(old, *memory.Old)
			}
			anyDone = anyDone || c.Outcome == change.Done

			if c.Outcome == change.Unknown {
				unknown++
			} else if c.Outcome != change.Done {
				t.Errorf("%s: %+v", path, c)
			}
		}
		for _, memory := range answered[i] {
			if !slices.Contains(recorded, memory) {
				t.Errorf("%s was set to %s without a record", path, memory)
			}
		}
		// What the next change found is what the host had carried out.
		for _, memory := range old {
			if !slices.Contains(recorded, memory) {
				t.Errorf("%s had %s, which isn't on record", path, memory)
			}
		}
		if len(answered[i]) == 0 {
			t.Errorf("%s was never changed", path)
		}
	}
	t.Logf("%d changes, %d without a result", len(changes), unknown)
}
