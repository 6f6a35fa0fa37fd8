//go:build browser

package browser

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/op"
)

// A site is the real service in front of a simulated cluster.
type site struct {
	t       *testing.T
	url     string // http://localhost:PORT
	dir     string // of its configuration
	config  string // the file
	environ []string
	sim     *pvesim.Sim
	service *service.Service
	links   map[string]string // by person; each is good once
	people  []*person
	behind  atomic.Int64 // the host's clock, against the real one
}

// part runs a part of a test on the site that it has, with the same people.
func (s *site) part(name string, f func(t *testing.T)) {
	whole := s.t
	reportTo := func(t *testing.T) {
		s.t = t
		for _, p := range s.people {
			p.t = t
		}
	}
	whole.Run(name, func(t *testing.T) {
		reportTo(t)
		defer reportTo(whole)
		f(t)
	})
}

// agentToken is the token of an AI agent that works for alice.
const agentToken = "of an agent"

// emptyPolicy allows nothing.
const emptyPolicy = "version: 1\npeople: {}\nroles: {}\n"

// startSite starts a service with a policy, and makes a sign-in link for each person. Without
// people it requires no sign-in. In the policy ORIGIN stands for the page's address.
func startSite(t *testing.T, policy string, people ...string) *site {
	t.Helper()
	return startSiteWith(t, nil, policy, people...)
}

// startSiteWith is startSite for a service with more settings, which more returns once the cluster is there.
func startSiteWith(t *testing.T, more func(*site) (environ []string), policy string, people ...string) *site {
	t.Helper()
	chromium(t) // without it nothing else needs to be started
	s := &site{t: t, dir: filepath.Join(t.TempDir(), "writ"), links: make(map[string]string)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	_, port, err := net.SplitHostPort(listener.Addr().String())
	s.must(err)
	s.url = "http://localhost:" + port

	host := s.startHost()
	if more != nil {
		host = append(host, more(s)...)
	}
	if len(people) > 0 {
		host = append(host, "WRIT_TOKENS_FILE="+filepath.Join(s.dir, "tokens.yaml"))
	}
	s.config, s.environ = sitetest.New(t, s.dir), append(host, "WRIT_INSTANCE=test")
	c, err := config.Load(s.config, s.environ)
	s.must(err)
	for _, name := range people {
		_, err := c.AddLink(s.url, config.TokenEntry{Name: name, Created: time.Now().UTC()}, func(link string) error {
			s.links[name] = link
			return nil
		})
		s.must(err)
	}
	if len(people) > 0 {
		s.must(c.AddToken(config.TokenEntry{
			Name: "claude", Owner: "alice", SHA256: op.DigestOf([]byte(agentToken)), Scopes: []route.Scope{route.ScopeAgent},
		}, func() error {
			return nil
		}))
	}
	s.writePolicy(policy)
	s.service, err = service.Start(t.Context(),
		service.Options{Config: c, Log: slog.New(slog.DiscardHandler), Listener: listener, Version: "test"})
	s.must(err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := s.service.Stop(ctx); err != nil {
			t.Errorf("stop the service: %v", err)
		}
	})
	select {
	case <-s.service.Ready():
	case <-time.After(20 * time.Second):
		t.Fatal("the service does not become ready")
	}
	return s
}

// startHost starts the simulated cluster, and returns the environment that a service needs to find
// it.
func (s *site) startHost() (environ []string) {
	s.t.Helper()
	// The host's list of guests is up to 10 s old: only who was there before shows a name at once.
	s.behind.Store(int64(time.Minute))
	var err error
	s.sim, err = pvesim.New(pvesim.Options{
		Now:       func() time.Time { return time.Now().Add(-time.Duration(s.behind.Load())) },
		AfterFunc: func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
	})
	s.must(err)
	s.addVM(199, "long-ago")
	s.behind.Store(0)
	s.t.Cleanup(s.sim.Close)
	s.sim.AddUser("writ@pve", "")
	s.sim.Grant("/", "writ@pve", "Administrator", true)
	_, err = s.sim.AddToken("writ@pve!writ", pvesim.Token{Secret: "secret"})
	s.must(err)
	host, err := s.sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	s.must(err)
	s.t.Cleanup(func() { _ = host.Close() })
	return []string{"WRIT_HOST_PROXMOX_URL=" + host.URL, "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + writtest.File(s.t, "secret", "secret\n")}
}

func (s *site) writePolicy(policy string) {
	s.t.Helper()
	s.must(os.WriteFile(filepath.Join(s.dir, "policy.yaml"), []byte(strings.ReplaceAll(policy, "ORIGIN", s.url)), 0o600))
}

// enforce puts another policy in force.
func (s *site) enforce(policy string) {
	s.t.Helper()
	s.writePolicy(policy)
	_, err := s.service.ReloadPolicy(s.t.Context())
	s.must(err)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// signsIn opens a browser for a person, and signs them in with their link.
func (s *site) signsIn(name string) *person {
	s.t.Helper()
	p := newPerson(s.t, s.url)
	s.usesLink(p, name)
	p.until("is signed in", `() => document.querySelector('#who').innerText === `+quoted(name))
	s.people = append(s.people, p)
	return p
}

// usesLink signs in with the link of the named person.
func (s *site) usesLink(p *person, name string) {
	s.t.Helper()
	p.open(strings.TrimPrefix(s.links[name], s.url))
	p.clicks("Sign in")
}

// addVM adds a stopped virtual machine with one disk.
func (s *site) addVM(vmid int, name string) {
	s.t.Helper()
	s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:4"}, MACs: []string{""}})
}

func (s *site) addGuest(g pvesim.Guest) {
	s.t.Helper()
	_, err := s.sim.AddGuest(g)
	s.must(err)
}

// losesRequests has the host lose requests about a guest, or about all with *. They may still act later.
func (s *site) losesRequests(vmid string) {
	s.t.Helper()
	path := "/nodes/*/qemu/" + vmid
	for _, f := range []cluster.Fault{
		{Kind: cluster.FaultHold, Method: "DELETE", Path: path, Point: cluster.PointQueue, ClientGone: true},
		{Kind: cluster.FaultHold, Method: "PUT", Path: path + "/config", Point: cluster.PointQueue, Status: 596, Times: -1},
	} {
		_, err := s.sim.Inject(f)
		s.must(err)
	}
}

// hasGuest reports whether the host still has a guest.
func (s *site) hasGuest(vmid int) bool {
	_, there := s.sim.Guest(vmid)
	return there
}

// keyOf returns the line of an enrolled key.
func (s *site) keyOf(fingerprint string) string {
	s.t.Helper()
	file, err := config.ReadPolicy(filepath.Join(s.dir, "policy.yaml"))
	s.must(err)
	for _, person := range file.Document.People {
		for _, k := range person.Keys {
			if key, ok := config.ParseKey(k); ok && key.Fingerprint == fingerprint {
				return k.Key
			}
		}
	}
	s.t.Fatalf("no key %s is enrolled", fingerprint)
	return ""
}
