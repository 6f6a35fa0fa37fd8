// Package inprocesstest gives a test a simulated Proxmox VE cluster and an installation of writ. It needs no binary, and changes neither
// the working folder nor the environment, so tests may run in parallel.
package inprocesstest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/socketdir"
)

// Person is the only person in the installation's policy.
const Person = "robot"

const ledgerID = "3f9c2ab41d6e4a70"

const configuration = `agent: lab
ignore_environment: true
listen: 127.0.0.1:0
log: {level: error}
store: {embedded: {path: ledger}}
policy: {path: policy.yaml}
host:
  proxmox:
    url: %q
    token_id: writ@pve!writ
    token_secret_file: secret
    user: launch@pve
    password_file: secret
    wipe_password_file: secret
`

const policy = `version: 1
people: {robot: {keys: [{key: %q, format: raw}]}}
roles:
  operator:
    holders: [robot]
    quorum: 1
    requester_counts: true
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy], on: {vmids: [101]}, undo: 14d}
      - {classes: [guest-destroy], on: {vmids: [100, 102-999999999]}}
      - {classes: [%s], on: {vmids: [100-999999999], storages: ["*"]}}
benign:
  - {callers: [inprocess], classes: [%s], on: {vmids: [100-999999999], storages: ["*"]}}
`

// T is the part of *testing.T that this package uses.
type T interface {
	Helper()
	Fatal(args ...any)
	Cleanup(func())
}

// A Site is a simulated cluster with an installation. Its policy lets [Person] order every class alone, and lets the program run benign
// ones. Only db-1 must go through the recycle bin.
type Site struct {
	// Sim has the node pve1, with the stopped virtual machines web-1 (100) and db-1 (101). It can add guests and inject faults.
	Sim *pvesim.Sim
	// Config is the path of writ.yaml. WRIT_ variables don't override this file, even if your program opens it itself. The same folder
	// has policy.yaml, which you may edit, and Key as robot.pem.
	Config string
	// Key is a fresh key of [Person].
	Key signedop.Signer

	t T
}

// New starts a cluster on loopback, and writes an installation into a temporary folder. Both are removed when the test ends.
func New(t T) *Site {
	t.Helper()
	s := &Site{t: t}
	dir, err := socketdir.Make()
	s.check(err)
	t.Cleanup(func() { s.check(os.RemoveAll(dir)) })
	secret := rand.Text()
	s.makeCluster(secret)
	listener, err := localenv.Listen(context.Background(), "tcp", "127.0.0.1:0")
	s.check(err)
	server := &http.Server{Handler: s.Sim.Handler(), ReadHeaderTimeout: time.Minute}
	go server.Serve(listener) //nolint:errcheck // it returns an error when it is closed
	t.Cleanup(func() { s.check(server.Close()) })
	s.install(dir, "http://"+listener.Addr().String(), secret)
	return s
}

func (s *Site) makeCluster(secret string) {
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	s.check(err)
	s.Sim = sim
	s.t.Cleanup(sim.Close)

	for role, privilege := range proxmox.AttemptRoles() {
		sim.AddRole(role, privilege)
	}
	sim.AddUser("root@pam", secret)
	for _, user := range []string{"writ@pve", "launch@pve"} {
		sim.AddUser(user, secret)
		sim.Grant("/", user, "Administrator", true)
	}
	_, err = sim.AddToken("writ@pve!writ", pvesim.Token{Secret: secret})
	s.check(err)

	for i, name := range []string{"web-1", "db-1"} {
		_, err := sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 100 + i, Name: name, Disks: []string{"local-lvm:1"}})
		s.check(err)
	}

	// Recovery only trusts a list of tasks that begins before the op.
	s.check(sim.Node("pve1", pvesim.NodeControl{Skew: new(-time.Hour)}))
	stop := httptest.NewRequest(http.MethodPost, "/api2/json/nodes/pve1/qemu/100/status/stop", nil)
	stop.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ="+secret)
	sim.Handler().ServeHTTP(httptest.NewRecorder(), stop)
	s.check(sim.Node("pve1", pvesim.NodeControl{Skew: new(time.Duration(0))}))
}

func (s *Site) install(dir, hostURL, secret string) {
	_, key, err := ed25519.GenerateKey(nil)
	s.check(err)
	s.Key, err = signedop.NewRawSigner(key)
	s.check(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	s.check(err)
	signed, benign := classes()
	for name, data := range map[string][]byte{
		"writ.yaml":   fmt.Appendf(nil, configuration, hostURL),
		"policy.yaml": fmt.Appendf(nil, policy, bytes.TrimSpace(ssh.MarshalAuthorizedKey(s.Key.Key().Public)), signed, benign),
		"secret":      []byte(secret),
		"robot.pem":   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	} {
		s.check(os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	s.Config = filepath.Join(dir, "writ.yaml")
	ledger := filepath.Join(dir, "ledger")
	s.check(os.Mkdir(ledger, 0o700))
	s.check(pebblestore.Create(ledger, ledgerID, pebblestore.Options{}))
	s.check(highwater.At(ledger+"-highwater").Keep(context.Background(), leader.Mark{Ledger: ledgerID, At: time.Now().UTC()}))
}

// classes lists the classes that a program can submit. It omits guest-destroy, which has its own rules.
func classes() (signed, benign string) {
	for _, c := range op.Classes() {
		switch {
		case c == op.GuestDestroy, c.Recycles(), c.About().UsesCallersCredential:
		case c.Benign():
			benign += string(c) + ", "
		default:
			signed += string(c) + ", "
		}
	}
	return signed, benign
}

// Open opens the installation until the test ends.
func (s *Site) Open(o inprocess.Options) *inprocess.Service {
	s.t.Helper()
	service, err := inprocess.Open(context.Background(), s.Config, o)
	s.check(err)
	s.t.Cleanup(func() { s.check(service.Close()) })
	return service
}

// Sign returns a new writ for an intent, which expects the target as it is now. The node defaults to pve1. The installation needn't be open.
func (s *Site) Sign(intent op.Intent) []byte {
	s.t.Helper()
	intent.Target.Node = cmp.Or(intent.Target.Node, "pve1")
	conf, err := config.Load(s.Config, nil)
	s.check(err)
	host, err := pvehost.OpenReader(conf)
	s.check(err)
	defer host.Close()
	seen, err := request.ReadTarget(context.Background(), host, intent)
	s.check(err)
	var random op.Claim
	_, _ = rand.Read(random[:]) // it never fails
	now := time.Now().UTC().Truncate(time.Second)
	writ, err := signedop.Seal(signedop.Document{
		Version: signedop.Version, Nonce: op.NonceOf(random), Audience: "lab/" + ledgerID,
		Class: intent.Class, Target: intent.Target, Params: intent.Params, Expect: signedop.ExpectSeen(intent, seen, false),
		Role: "operator", RequestedBy: Person, NotBefore: now, ExpiresAt: now.Add(24 * time.Hour), Reason: "a test",
	}, s.Key)
	s.check(err)
	return writ
}

func (s *Site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal("inprocesstest:", err)
	}
}
