package demo

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A world is a simulated cluster, a service, and the signers.
type world struct {
	Options

	dir      string
	sim      *pvesim.Sim
	server   *pvesim.Server
	host     *proxmox.Host // for signers
	site     gate.Site
	instance string
	base     string // URL of the service
	page     string // the same for browsers, which support passkeys on localhost, but not on IP addresses
	token    string
	// scriptToken belongs to a script of alice's, which can only make requests.
	scriptToken string
	client      *http.Client
	people      []person
	show        *show
	subscriber  subscriber
	closers     []func() error   // in the order in which things were started
	service     *service.Service // nil while it is stopped

	kept struct { // the submission of sceneSigned
		intent op.Intent
		writ   []byte
	}
	sceneNumber               int
	seenRequests, seenEffects int // numbers in the host's account when the scene began
	rows                      []row
}

// A person signs.
type person struct {
	name   string
	signer signedop.Signer
	line   string // public
}

// A row is a line of the final table.
type row struct {
	Scene   int    `json:"scene"`
	Asked   string `json:"asked"`
	Decided string `json:"decided"`
	Done    string `json:"done"` // by the host's account
}

const agent = "demo"

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

func (w *world) beginScene(n int) {
	w.sceneNumber = n
	w.seenRequests, w.seenEffects = len(w.sim.Requests()), len(w.sim.Effects())
}

func (w *world) row(asked, decided, done string) {
	w.rows = append(w.rows, row{w.sceneNumber, asked, decided, done})
}

// newWorld starts everything as an operator would: it creates a ledger, a policy and a configuration, and
// starts a service.
func newWorld(ctx context.Context, c *console.Console, show *show, o Options) (w *world, err error) {
	// A write is lost if it is sent just as the server closes an idle connection.
	w = &world{Options: o, show: show, client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	if w.dir, err = os.MkdirTemp("", "writ-demo-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = w.close()
		}
	}()
	for _, step := range []func() error{w.startCluster, func() error { return w.makePeople(c) }, w.makeLedger, w.writeConfig} {
		if err := step(); err != nil {
			return w, err
		}
	}
	w.onClose(func() error { return w.stopService(ctx) })
	return w, w.startService(ctx)
}

func (w *world) onClose(f func() error) { w.closers = append(w.closers, f) }

// startCluster creates two nodes with some machines.
func (w *world) startCluster() error {
	// Slow tasks, so that people can follow what happens.
	sim, err := pvesim.New(pvesim.Options{Nodes: []string{"pve1", "pve2"}, Seed: 1, Pace: simcluster.EvenPace(100 * time.Millisecond)})
	if err != nil {
		return err
	}
	w.sim = sim
	w.onClose(func() error { sim.Close(); return nil })

	for i, name := range []string{"build-7", "web-3", "cache-2", "", "sandbox", "batch-4"} {
		if name == "" {
			continue // 107 is for the incident's controller
		}
		g := pvesim.Guest{VMID: 104 + i, Name: name, Node: "pve" + fmt.Sprint(1+i%2), Disks: []string{"local-lvm:8"}, MACs: []string{""}}
		if name == "cache-2" {
			g.Disks = append(g.Disks, "local-lvm:32")
		}
		if _, err := sim.AddGuest(g); err != nil {
			return err
		}
	}

	if _, err := sim.AddGuest(pvesim.Guest{
		VMID:        photosVMID,
		Name:        "photos",
		Node:        "pve1",
		Description: "All of them since 2004",
		Disks:       []string{"local-lvm:500"},
		MACs:        []string{""},
	}); err != nil {
		return err
	}
	sim.EditGuest(photosVMID, map[string]string{"onboot": "1"})

	page, err := fs.Sub(standIn, "standin")
	if err != nil {
		return err
	}
	if w.server, err = sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", EachNode: true, Page: http.FileServerFS(page)}); err != nil {
		return err
	}
	w.onClose(w.server.Close)

	secret, err := simcluster.GrantAccess(sim)
	if err != nil {
		return err
	}
	for name, data := range map[string][]byte{
		"pve-token-secret": []byte(secret + "\n"), "pve-password": []byte(simcluster.AddServiceUser(sim) + "\n"), "ca.pem": w.server.CAPEM,
	} {
		if err := files.WriteNew(w.path(name), data, 0o600); err != nil {
			return err
		}
	}

	w.host, err = proxmox.New(proxmox.Config{
		BaseURL: w.server.URL, Nodes: w.server.URLs, TokenID: simcluster.TokenID, Secret: api.Secret(secret), CAPEM: w.server.CAPEM,
	}, nil)
	if err != nil {
		return err
	}
	w.onClose(func() error { w.host.Close(); return nil })
	return nil
}

// makePeople creates keys for alice, bob and carol. The service never gets their private keys.
func (w *world) makePeople(c *console.Console) error {
	for _, name := range []string{"alice", "bob", "carol"} {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		line, err := writfile.PublicLine(public, name)
		if err != nil {
			return err
		}
		if err := writfile.WritePrivateKey(w.path(name+".key"), private, name, nil); err != nil {
			return err
		}
		signer, err := writfile.OpenKey(context.Background(), c, w.path(name+".key"), "", signedop.SSH)
		if err != nil {
			return err
		}
		w.people = append(w.people, person{name: name, signer: signer, line: line})
	}
	return nil
}

func (w *world) makeLedger() error {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	w.site = gate.Site{Agent: agent, Ledger: hex.EncodeToString(id[:])}
	w.instance = "demo-1"
	return ledger.CreateEmbedded(w.path("ledger"), config.DefaultHighWater(w.path("ledger")), eventstore.LedgerID(w.site.Ledger))
}

// writeConfig writes policy, tokens and configuration.
func (w *world) writeConfig() error {
	var policy strings.Builder
	policy.WriteString("# Two of three must sign; the requester doesn't count.\nversion: 1\npeople:\n")
	for _, p := range w.people {
		snippet := strings.TrimPrefix(config.Enrolment(p.name, p.line, signedop.SSH), "people:\n")
		policy.WriteString(snippet)
	}
	policy.WriteString(`roles:
  # The everyday role, which writ invite adds people to. It can't empty the recycle bin.
  operator:
    holders: [alice, bob, carol]
    quorum: 2
    max_lifetime: 24h
    allow:
      - classes: [guest-destroy]
        on: {vmids: [200-299]}
        undo: 14d
      - classes: [guest-shutdown]
        on: {vmids: [100-299]}
  engineer:
    holders: [alice, bob, carol]
    quorum: 2
    max_lifetime: 24h
    max_standing_lifetime: 90d
    allow:
      - classes: [guest-destroy]
        on: {vmids: [100-199]}
        standing: true
      - classes: [restore-overwrite]
        on: {vmids: [100-199]}
      - classes: [storage-wipe]
        on: {storages: [tank]}
  owner:
    holders: [alice, bob, carol]
    quorum: 2
    max_lifetime: 24h
    allow:
      - classes: [guest-destroy]
        on: {vmids: [200-299]}
  # Settles operations whose outcome is unknown, and ends a freeze. One person is enough for that.
  resolver:
    holders: [alice, bob, carol]
    quorum: 1
    requester_counts: true
    max_lifetime: 1h
    resolve: true
    unfreeze: true
without_approval:
  - classes: [guest-stop]
    on: {vmids: [100-299]}
`)

	w.token, w.scriptToken = string(writfile.NewNonce()), string(writfile.NewNonce())
	var config strings.Builder
	// Otherwise the process that the demo kills would obey the user's variables, which may name a real ledger or host.
	fmt.Fprintf(&config, `ignore_environment: true
agent: %s
instance: %s
store:
  embedded: {path: ledger}
policy: {path: policy.yaml}
listen: %s
tokens_file: tokens.yaml
tokens:
  - {name: cleanup, sha256: %s, scopes: [request], owner: alice}
host:
  proxmox:
    url: %s
    token_id: %s
    token_secret_file: pve-token-secret
    user: %s
    password_file: pve-password
    ca_file: ca.pem
    nodes:
`, agent, w.instance, w.Listen, op.DigestOf([]byte(w.scriptToken)),
		w.server.URL, simcluster.TokenID, simcluster.ServiceUser)
	for node, url := range w.server.URLs {
		fmt.Fprintf(&config, "      %s: %s\n", node, url)
	}
	config.WriteString("serve:\n  proxmox_listen: 127.0.0.1:0\n") // at the end: the playground adds to it

	// The token is alice's, so that a keep in the shell is her own, and she can click Remove again at once.
	tokens := fmt.Sprintf("tokens:\n  - {name: alice, owner: alice, sha256: %s, created: %s, scopes: [%s]}\n",
		op.DigestOf([]byte(w.token)), w.show.now().UTC().Format(time.RFC3339), "submit, read, void, request, resolve, backup")
	for name, text := range map[string]string{
		"policy.yaml": policy.String(), "writ.yaml": config.String(), "tokens.yaml": tokens, "api-token": w.token + "\n",
	} {
		if err := files.WriteNew(w.path(name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// stopTime limits how long the service may take to stop.
const stopTime = 10 * time.Second

// startService starts the whole service in this process, as writ serve does.
func (w *world) startService(ctx context.Context) error {
	c, err := config.Load(w.path("writ.yaml"), nil)
	if err != nil {
		return err
	}

	// The port must be known first, so that task logs can link to the page.
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("%w. Choose another address with --listen", err)
	}
	host, port, _ := net.SplitHostPort(listener.Addr().String()) // a TCP address has both
	w.page = "http://" + net.JoinHostPort("localhost", port)
	c.Serve.URL = w.page

	// The page must link to the gateway. At the cluster's own address, Remove destroys a guest at once.
	gateway, err := new(net.ListenConfig).Listen(ctx, "tcp", c.Serve.ProxmoxListen)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	c.Host.Proxmox.WebURL = "http://" + gateway.Addr().String()

	s, err := service.Start(ctx, service.Options{
		Config: c, Listener: listener, GatewayListener: gateway, Log: slog.New(slog.DiscardHandler), Version: w.Version,
	})
	if err != nil {
		_, _ = listener.Close(), gateway.Close() // the service may have closed them
		return err
	}

	w.service = s
	w.base = s.URL
	if net.ParseIP(host).IsUnspecified() {
		w.base = "http://" + net.JoinHostPort("127.0.0.1", port)
	}
	w.subscriber.connect(ctx, w.base, w.token)
	return nil
}

// stopService stops the service, if it is running.
func (w *world) stopService(ctx context.Context) error {
	w.subscriber.disconnect()
	if w.service == nil {
		return nil
	}
	// ctx may have ended.
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTime)
	defer cancel()
	err := w.service.Stop(stopping)
	w.service = nil
	return err
}
