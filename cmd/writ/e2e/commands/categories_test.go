//go:build slow || long

package commands

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/internal/porttest"
)

// startKillableEventstore runs writ eventstore as a process of its own.
func startKillableEventstore(t *testing.T, args ...string) (url string, kill func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "writ", append([]string{"eventstore", "--json", "--listen", "127.0.0.1:0"}, args...)...)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	var ready struct{ URL string }
	must(t, json.NewDecoder(out).Decode(&ready))
	return ready.URL, func() {
		must(t, cmd.Process.Kill())
		_ = cmd.Wait() // it reports the kill
	}
}

// followCategory follows $ce-op with the client for Go, and reports the same lines as testdata/category.mjs.
func followCategory(t *testing.T, url string, from esdb.StreamPosition) *subscriber {
	t.Helper()
	sub, err := esdbClient(t, url).SubscribeToStream(t.Context(), "$ce-op", esdb.SubscribeToStreamOptions{From: from, ResolveLinkTos: true})
	must(t, err)
	s := &subscriber{t: t, lines: make(chan string, 100)}
	go func() {
		defer close(s.lines)
		for m := sub.Recv(); m.SubscriptionDropped == nil; m = sub.Recv() {
			if e := m.EventAppeared; e != nil {
				s.lines <- fmt.Sprintf("%d %s@%d", e.OriginalEvent().EventNumber, e.Event.StreamID, e.Event.EventNumber)
			}
		}
	}()
	return s
}

func TestWithOfficialClientsCategoryResumesAfterKill(t *testing.T) {
	t.Parallel()
	node := nodeExample(t)
	script, err := os.ReadFile("testdata/category.mjs")
	must(t, err)
	must(t, os.WriteFile(node[1], script, 0o600))
	store := filepath.Join(t.TempDir(), "events")

	url, kill := startKillableEventstore(t, "--store", store, "--create", "--writable")
	writeEvents(t, url, "op-1", "gate-i", "op-2")
	inGo, inNode := followCategory(t, url, esdb.Start{}), startSubscriber(t, node, url, "start")
	inGo.wants("0 op-1@0", "1 op-2@0")
	inNode.wants("0 op-1@0", "1 op-2@0")
	kill()
	inNode.ended(0)

	url, kill = startKillableEventstore(t, "--store", store, "--writable")
	defer kill()
	writeEvents(t, url, "policy", "op-1")
	inGo, inNode = followCategory(t, url, esdb.Revision(1)), startSubscriber(t, node, url, "1")
	inGo.wants("2 op-1@1")
	inNode.wants("2 op-1@1")
	writeEvents(t, url, "gate-i", "op-3")
	inGo.wants("3 op-3@0")
	inNode.wants("3 op-3@0")
}

func TestCommandsWarnAboutSystemProjections(t *testing.T) {
	t.Setenv(config.EnvPrefix+"HOST_PROXMOX_URL", "https://"+porttest.Refusing(t))
	for _, projections := range []bool{false, true} {
		database, user, password, administrator := strictDatabase(t, projections)
		dir := filepath.Join(t.TempDir(), "lab")
		walk{t}.do("init", dir, "--eventstoredb", database, "--eventstoredb-username", user, "--eventstoredb-password-file", password)
		for _, args := range [][]string{{"store", "allow-account", "--alone", "--administrator-password-file", administrator}, {"doctor"}} {
			var out bytes.Buffer
			run(t.Context(), append(args, "--config", filepath.Join(dir, "writ.yaml")), strings.NewReader(""), &out, &out)
			said := strings.Join(strings.Fields(out.String()), " ")
			for _, part := range []string{"$ce-op", "no account that you don't trust", "without projections"} {
				if strings.Contains(said, part) != projections {
					t.Errorf("writ %s, projections %t: wrong about %q:\n%s", args[0], projections, part, &out)
				}
			}
		}
	}
}
