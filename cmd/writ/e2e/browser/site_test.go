//go:build slow || long

package browser

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
)

// A site is a world on real sockets, with people who use its page.
type site struct {
	*servicetest.World

	url     string // http://localhost:PORT
	config  string // the file
	environ []string
	links   map[string]string // by person; each is good once
	people  []*person
}

// part runs a part of a test on the site that it has, with the same people.
func (s *site) part(name string, f func(t *testing.T)) {
	whole := s.T
	reportTo := func(t *testing.T) {
		s.T = t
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
	s := newSite(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	_, port, err := net.SplitHostPort(listener.Addr().String())
	s.must(err)
	s.Listener, s.url = listener, "http://localhost:"+port

	host := s.AddServiceToken()
	if more != nil {
		host = append(host, more(s)...)
	}
	if len(people) > 0 {
		host = append(host, "WRIT_TOKENS_FILE="+s.Path("tokens.yaml"))
	}
	s.config, s.environ = sitetest.New(t, s.Dir()), append(host, "WRIT_INSTANCE=test")
	s.Load(s.config, s.environ...)
	for _, name := range people {
		_, err := s.Conf.AddLink(s.url, config.TokenEntry{Name: name, Created: time.Now().UTC()}, func(link string) error {
			s.links[name] = link
			return nil
		})
		s.must(err)
	}
	if len(people) > 0 {
		s.must(s.Conf.AddToken(config.TokenEntry{
			Name: "claude", Owner: "alice", SHA256: op.DigestOf([]byte(agentToken)), Scopes: []route.Scope{route.ScopeAgent},
		}, func() error {
			return nil
		}))
	}
	s.writePolicy(policy)
	s.delayHost()
	s.Start()
	return s
}

// newSite returns a site that has a cluster, but no service yet.
func newSite(t *testing.T) *site {
	t.Helper()
	w := servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{Plain: true})
	s := &site{World: w, links: make(map[string]string)}
	// The host's list of guests is up to 10 s old, so only an older guest has its name there at once.
	s.Behind.Store(int64(time.Minute))
	s.addVM(199, "long-ago")
	s.Behind.Store(0)
	return s
}

func (s *site) writePolicy(policy string) {
	s.T.Helper()
	s.must(os.WriteFile(s.Path("policy.yaml"), []byte(strings.ReplaceAll(policy, "ORIGIN", s.url)), 0o600))
}

// policy returns the text of the policy file.
func (s *site) policy() string {
	s.T.Helper()
	text, err := os.ReadFile(s.Path("policy.yaml"))
	s.must(err)
	return string(text)
}

// enforce puts another policy in force.
func (s *site) enforce(policy string) {
	s.T.Helper()
	s.writePolicy(policy)
	_, err := s.Service.ReloadPolicy(s.T.Context())
	s.must(err)
}

func (s *site) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// signsIn opens a browser for a person, and signs them in with their link.
func (s *site) signsIn(name string) *person {
	s.T.Helper()
	p := newPerson(s.T, s.url)
	s.usesLink(p, name)
	p.until("is signed in", `() => document.querySelector('#who').innerText === `+quoted(name))
	p.beforeOpen = s.delayHost
	s.people = append(s.people, p)
	return p
}

// usesLink signs in with the link of the named person.
func (s *site) usesLink(p *person, name string) {
	s.T.Helper()
	p.open(strings.TrimPrefix(s.links[name], s.url))
	p.clicks("Sign in")
}

// addVM adds a stopped virtual machine with one disk.
func (s *site) addVM(vmid int, name string) {
	s.T.Helper()
	s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:4"}, MACs: []string{""}})
}

func (s *site) addGuest(g pvesim.Guest) {
	s.T.Helper()
	_, err := s.Sim.AddGuest(g)
	s.must(err)
}

// losesRequests has the host lose requests about a guest, or about all with *. They may still act later.
func (s *site) losesRequests(vmid string) {
	s.T.Helper()
	path := "/nodes/*/qemu/" + vmid
	for _, f := range []cluster.Fault{
		{Kind: cluster.FaultHold, Method: "DELETE", Path: path, Point: cluster.PointQueue, ClientGone: true},
		{Kind: cluster.FaultHold, Method: "PUT", Path: path + "/config", Point: cluster.PointQueue, Status: 596, Times: -1},
	} {
		_, err := s.Sim.Inject(f)
		s.must(err)
	}
}

// hasGuest reports whether the host still has a guest.
func (s *site) hasGuest(vmid int) bool {
	_, there := s.Sim.Guest(vmid)
	return there
}

// keyOf returns the line of an enrolled key.
func (s *site) keyOf(fingerprint string) string {
	s.T.Helper()
	file, err := config.ReadPolicy(s.Path("policy.yaml"))
	s.must(err)
	for _, person := range file.Document.People {
		for _, k := range person.Keys {
			if key, ok := config.ParseKey(k); ok && key.Fingerprint == fingerprint {
				return k.Key
			}
		}
	}
	s.T.Fatalf("no key %s is enrolled", fingerprint)
	return ""
}
