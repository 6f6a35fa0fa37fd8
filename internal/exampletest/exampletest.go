// Package exampletest prepares an installation for Example functions, which have no testing.T. It panics on errors.
package exampletest

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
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
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Ledger is the id of the installation's ledger.
const Ledger = "3f9c2ab41d6e4a70"

const configuration = `agent: lab
listen: 127.0.0.1:0
log: {level: error}
store: {embedded: {path: ledger}}
policy: {path: policy.yaml}
host:
  proxmox: {url: %q, token_id: "writ@pve!writ", token_secret_file: secret, user: launch@pve, password_file: secret}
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
      - {classes: [guest-destroy], on: {vmids: [100]}}
      - {classes: [guest-destroy], on: {vmids: [101]}, undo: 14d}
`

// Cluster returns a simulated cluster with the stopped machines web-1 (100) and db-1 (101).
func Cluster() *pvesim.Sim {
	sim := must(pvesim.New(pvesim.Options{AuthDelay: -1}))
	for role, privilege := range proxmox.AttemptRoles() {
		sim.AddRole(role, privilege)
	}
	for _, user := range []string{"writ@pve", "launch@pve"} {
		sim.AddUser(user, "correct-horse")
		sim.Grant("/", user, "Administrator", true)
	}
	must(sim.AddToken("writ@pve!writ", pvesim.Token{Secret: "correct-horse"}))
	for i, name := range []string{"web-1", "db-1"} {
		must(sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 100 + i, Name: name, Disks: []string{"local-lvm:1"}}))
	}
	// Recovery only trusts a list of tasks that begins before the op.
	check(sim.Node("pve1", pvesim.NodeControl{Skew: new(-time.Hour)}))
	stop := httptest.NewRequest(http.MethodPost, "/api2/json/nodes/pve1/qemu/100/status/stop", nil)
	stop.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ=correct-horse")
	sim.Handler().ServeHTTP(httptest.NewRecorder(), stop)
	check(sim.Node("pve1", pvesim.NodeControl{Skew: new(time.Duration(0))}))
	return sim
}

// WriteFiles writes an installation into a folder: writ.yaml, the key robot.pem, and web-1.writ, which destroys web-1.
// The policy sends db-1 through the recycle bin.
func WriteFiles(dir string, sim *pvesim.Sim, hostURL string) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	signer, now := must(signedop.NewRawSigner(key)), time.Now().UTC().Truncate(time.Second)
	guest, _ := sim.Guest(100)
	writ := must(signedop.Seal(signedop.Document{
		Version: signedop.Version, Nonce: "00112233445566778899aabbccddeeff", Audience: "lab/" + Ledger,
		Class: op.GuestDestroy, Target: op.Target{Node: guest.Node, Guest: &op.Guest{Type: op.QEMU, VMID: guest.VMID}},
		Expect: signedop.Expect{Name: guest.Name, SMBIOSUUID: guest.UUID, VMGenID: guest.GenID, Volumes: guest.Disks},
		Role:   "operator", RequestedBy: "robot", NotBefore: now, ExpiresAt: now.Add(24 * time.Hour), Reason: "retired",
	}, signer))
	for name, data := range map[string][]byte{
		"writ.yaml":   fmt.Appendf(nil, configuration, hostURL),
		"policy.yaml": fmt.Appendf(nil, policy, bytes.TrimSpace(ssh.MarshalAuthorizedKey(signer.Key().Public))),
		"secret":      []byte("correct-horse"),
		"robot.pem":   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}),
		"web-1.writ":  writ,
	} {
		check(os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	ledger := filepath.Join(dir, "ledger")
	check(os.Mkdir(ledger, 0o700))
	check(pebblestore.Create(ledger, Ledger, pebblestore.Options{}))
	check(highwater.At(ledger+"-highwater").Keep(context.Background(), leader.Mark{Ledger: Ledger, At: now}))
}

// Install starts a [Cluster], and changes to a temporary folder with the files of [WriteFiles].
func Install() (remove func()) {
	sim := Cluster()
	server := must(sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true}))
	before, dir := must(os.Getwd()), must(os.MkdirTemp("", "writ"))
	check(os.Chdir(dir))
	WriteFiles(dir, sim, server.URL)
	return func() {
		check(server.Close())
		sim.Close()
		check(os.Chdir(before))
		check(os.RemoveAll(dir))
	}
}

// Serve is like Install, but also starts the service, runs the named writs, and sets WRIT_URL.
func Serve(writs ...string) (stop func()) {
	remove := Install()
	service := must(inprocess.Open(context.Background(), "writ.yaml", inprocess.Options{Listen: true, Log: io.Discard}))
	for _, name := range writs {
		must(service.RunSignedJob(context.Background(), must(os.ReadFile(name))))
	}
	check(os.Setenv("WRIT_URL", service.URL()))
	return func() {
		check(os.Unsetenv("WRIT_URL"))
		check(service.Close())
		remove()
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
