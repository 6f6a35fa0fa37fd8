//go:build slow || long

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// An upgrade changes no rights on the host. So destroys must work with exactly those that a release has granted.
func TestDestroysRunWithReleasedRights(t *testing.T) {
	t.Parallel()
	lists, err := filepath.Glob(filepath.Join("testdata", "released", "*", "rights*.txt"))
	if err != nil || len(lists) < 4 {
		t.Fatalf("got %q, %v, want the rights of every release", lists, err)
	}
	for _, list := range lists {
		t.Run(strings.TrimPrefix(filepath.ToSlash(list), "testdata/released/"), func(t *testing.T) {
			t.Parallel()
			r := &released{dir: t.TempDir()}
			file := sitetest.New(t, r.dir)
			sim, host := clusterWithRights(t, r, read(t, list))
			r.run(t, 0, "keygen", "--out", r.path("alice.key"), "--person", "alice", "--no-passphrase")
			must(t, os.WriteFile(file,
				[]byte("agent: lab\nstore: {embedded: {path: ledger}}\npolicy: {path: policy.yaml}\nlisten: 127.0.0.1:0\nhost: {proxmox: {"+
					host+"}}\n"), 0o600))
			must(t, os.WriteFile(r.path("policy.yaml"), fmt.Appendf(nil, `version: 1
people: {alice: {keys: [{key: %s, format: ssh}]}}
roles:
  operator: {holders: [alice], quorum: 1, requester_counts: true, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100-999]}}]}
`, strings.TrimSpace(read(t, r.path("alice.key.pub")))), 0o600))
			c, err := config.Load(file, nil)
			must(t, err)
			s, err := start(t, c, nil)
			must(t, err)
			defer stop(t, s)

			sim.PowerGuest(105, true)
			for i, target := range []string{"--qemu 100", "--qemu 101 --purge --plan", "--lxc 102 --plan", "--lxc 105 --force"} {
				writ := r.path(fmt.Sprint(i, ".writ"))
				r.run(t, 0, append([]string{
					"sign", "--config", file, "--audience", "lab/3f9c2ab41d6e4a70", "--requested-by", "alice", "--reason", "test",
					"--key", r.path("alice.key"), "--yes", "--out", writ, "--class", "guest-destroy",
				}, strings.Fields(target)...)...)
				r.run(t, 0, "submit", "--url", s.URL, writ)
			}
			said := r.run(t, 0, "--json", "request", "--url", s.URL, "--reason", "test", "--class", "guest-destroy", "--qemu", "103")
			nonce := regexp.MustCompile(`"nonce":"([0-9a-f]+)"`).FindSubmatch(said)
			if nonce == nil {
				t.Fatalf("request: no nonce in %s", said)
			}
			r.run(t, 0, "approve", "--url", s.URL, "--config", file, "--key", r.path("alice.key"), "--yes", string(nonce[1]))
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for deadline := time.Now().Add(time.Minute); len(sim.Guests()) > 1 && time.Now().Before(deadline); {
				<-tick.C // approve doesn't wait for the op
			}
			if left := sim.Guests(); len(left) != 1 || left[0].VMID != 104 {
				t.Errorf("got %+v, want only guest 104", left)
			}
		})
	}
}

// clusterWithRights starts a cluster on which only some pveum commands have run. It returns the keys of host.proxmox.
func clusterWithRights(t *testing.T, r *released, commands string) (sim *pvesim.Sim, keys string) {
	t.Helper()
	nodes := []string{"pve1", "pve2"}
	sim, err := pvesim.New(pvesim.Options{Nodes: nodes, AuthDelay: -1})
	must(t, err)
	t.Cleanup(sim.Close)
	must(t, simcluster.SeedGuests(sim, nodes, 6))
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	must(t, err)
	t.Cleanup(func() { _ = server.Close() })
	if !strings.Contains(commands, "user add writ@pve\n") {
		sim.AddUser("writ@pve", "") // the release's simulator already had this user
	}
	keys = "url: " + server.URL
	for line := range strings.Lines(commands) {
		const password = "correct horse"
		secret, err := pveumtest.Run(sim, strings.TrimSpace(line), password)
		must(t, err)
		switch w := strings.Fields(line); {
		case w[1] == "passwd":
			keys += fmt.Sprintf(", user: %s, password_file: password", w[2])
			must(t, os.WriteFile(r.path("password"), []byte(password), 0o600))
		case w[2] == "token":
			keys += fmt.Sprintf(", token_id: '%s!%s', token_secret_file: secret", w[4], w[5])
			must(t, os.WriteFile(r.path("secret"), []byte(secret), 0o600))
		case w[1] == "role" && strings.HasSuffix(w[3], "Look"):
			keys += ", role_prefix: " + strings.TrimSuffix(w[3], "Look")
		}
	}
	return sim, keys
}
