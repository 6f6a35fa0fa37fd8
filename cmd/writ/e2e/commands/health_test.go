//go:build slow || long

package commands

import (
	"maps"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/outside"
)

// newSetUpSite returns a world in which writ setup has run, and the users that its host had before.
func newSetUpSite(t *testing.T, flags ...string) (s *servicetest.World, before *cluster.UserConfig) {
	t.Helper()
	s = servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{})
	addAlicesKey(s)
	before = hostUsers(s)
	s.Setup = &servicetest.Command{Args: setupArgs(s.Path, clusterOf(s), flags...)}
	mustRun(t, s.Setup.Args...)
	return s, before
}

func clusterOf(s *servicetest.World) simcluster.Ready {
	return simcluster.Ready{URL: s.Host, Fingerprints: s.Cluster.Fingerprints, RootFile: s.Path(servicetest.RootPasswordFile)}
}

func hostUsers(s *servicetest.World) (copied *cluster.UserConfig) {
	editHostUsers(s, func(users *cluster.UserConfig) { copied = users.Clone() })
	return copied
}

func editHostUsers(s *servicetest.World, change func(*cluster.UserConfig)) {
	s.Sim.EditUserConfig(func(users *cluster.UserConfig, _ func() string) { change(users); users.Changed() })
}

// whileServing runs the service while a function does.
func whileServing(s *servicetest.World, during func(*service.Service)) {
	s.T.Helper()
	s.Load(s.Path("site/writ.yaml"), "WRIT_LISTEN=127.0.0.1:0")
	s.Conf.Serve.ProxmoxListen = ""
	s.Start()
	defer s.Stop()
	during(s.Service)
}

// breakagesOf returns a way to break each user, token, role, right and secret that setup has made.
func breakagesOf(t *testing.T, s *servicetest.World, before *cluster.UserConfig) map[string]func() (repair func()) {
	all, made := make(map[string]func() func()), hostUsers(s)
	onHost := func(name string, change func(*cluster.UserConfig)) {
		all[name] = func() func() {
			saved := hostUsers(s)
			editHostUsers(s, change)
			return func() { editHostUsers(s, func(users *cluster.UserConfig) { *users = *saved }) }
		}
	}
	for id, user := range made.Users {
		if before.Users[id] != nil {
			continue
		}
		onHost("remove "+id, func(u *cluster.UserConfig) { u.RemoveUser(id) })
		onHost("disable "+id, func(u *cluster.UserConfig) { u.Users[id].Disabled = true })
		for name := range user.Tokens {
			onHost("remove "+id+"!"+name, func(u *cluster.UserConfig) { u.RemoveToken(id + "!" + name) })
		}
	}
	for role := range made.Roles {
		if before.Roles[role] == nil {
			onHost("remove role "+role, func(u *cluster.UserConfig) { delete(u.Roles, role) })
		}
	}
	for path, entry := range made.ACL {
		for _, who := range slices.Concat(slices.Collect(maps.Keys(entry.Users)), slices.Collect(maps.Keys(entry.Tokens))) {
			onHost("revoke "+path+" from "+who, func(u *cluster.UserConfig) {
				u.ChangeRoles(path, who, func(roles map[string]bool) { clear(roles) })
			})
		}
	}
	c, err := config.Load(s.Path("site/writ.yaml"), nil)
	must(t, err)
	for name, path := range map[string]string{
		"token's secret": c.Host.Proxmox.TokenSecretFile, "password": c.Host.Proxmox.PasswordFile,
		"policy": c.Policy.Path, "trust file": c.Host.Proxmox.TrustFile,
	} {
		all["remove the "+name] = func() func() {
			must(t, os.Rename(path, s.Path("away")))
			return func() { must(t, os.Rename(s.Path("away"), path)) }
		}
	}
	return all
}

// removeGuest takes a new guest through the recycle bin to its end.
func removeGuest(t *testing.T, s *servicetest.World, url string, vmid int) {
	t.Helper()
	_, err := s.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "web", Disks: []string{"local-lvm:1"}})
	must(t, err)
	mustRun(t, "request", "--qemu", strconv.Itoa(vmid), "--reason", "test", "--url", url)
	request := mustRun(t, "bin", "destroy", "--qemu", strconv.Itoa(vmid), "--reason", "test", "--url", url, "--json")
	nonce := regexp.MustCompile(`[0-9a-f]{32,}`).FindString(request)
	mustRun(t, "approve", nonce, "--key", s.Path("key"), "--yes", "--url", url)
	said := ""
	for !regexp.MustCompile(`"state":"(succeeded|failed)"`).MatchString(said) {
		said = mustRun(t, "ops", "show", nonce, "--json", "--url", url)
	}
	if _, there := s.Sim.Guest(vmid); there {
		t.Errorf("all is well, but the guest is still there:\n%s", said)
	}
}

// Whatever breaks, writ status and writ doctor both fail, or a Remove still works.
func TestAllIsWellOnlyIfRemoveWorks(t *testing.T) {
	t.Parallel()
	s, before := newSetUpSite(t, "--no-guest", "--recycle-bin", "14d")
	breakages := breakagesOf(t, s, before)
	breakages["nothing"] = func() func() { return func() {} }
	listed := 0
	for i, name := range slices.Sorted(maps.Keys(breakages)) {
		t.Run(name, func(t *testing.T) {
			whileServing(s, func(running *service.Service) {
				defer breakages[name]()()
				status, code := runs(t, "status", "--url", running.URL)
				diagnosis, doctorsCode := runs(t, "doctor", "--config", s.Path("site/writ.yaml"), "--url", running.URL)
				if code != doctorsCode || (name == "nothing" && code != 0) {
					t.Errorf("exit codes %d and %d:\n%s\n%s", code, doctorsCode, status, diagnosis)
				}
				if code == 0 {
					removeGuest(t, s, running.URL, 500+i)
				} else {
					listed++
				}
			})
		})
	}
	if listed < 15 {
		t.Errorf("only %d of %d breakages were listed", listed, len(breakages))
	}
}

func TestSetupAfterUndoRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	s, _ := newSetUpSite(t)
	// await returns once the service has recorded an event about the host's tasks that contains a text.
	await := func(running *service.Service, text string) {
		filter := eventstore.Filter{StreamPrefixes: []string{outside.Stream}}
		for n, err := range running.Store.Subscribe(t.Context(), eventstore.Cursor{}, filter) {
			if must(t, err); strings.Contains(string(n.Event.Data), text) {
				return
			}
		}
	}
	whileServing(s, func(running *service.Service) { await(running, `"nodes"`) })
	mustRun(t, append(s.Setup.Args, "--undo")...)
	mustRun(t, s.Setup.Args...)
	// The service reports this guest after it has judged the task of setup.
	_, err := s.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 777})
	must(t, err)
	must(t, rootOf(t, clusterOf(s)).Do(t.Context(), http.MethodDelete, "/nodes/pve1/qemu/777", nil, nil))
	for len(s.Sim.Running()) > 0 {
		runtime.Gosched()
	}
	whileServing(s, func(running *service.Service) {
		await(running, `"vmid":777`)
		if said, _ := runs(t, "status", "--url", running.URL); !strings.Contains(said, "1 thing was destroyed without approval") {
			t.Errorf("want only guest 777 reported:\n%s", said)
		}
		mustRun(t, "audit", "verify", "--url", running.URL)
	})
}
