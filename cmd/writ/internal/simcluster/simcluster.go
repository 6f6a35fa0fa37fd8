// Package simcluster runs a simulated Proxmox VE cluster, and writes the files that its clients need.
package simcluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/internal/durable"
	"github.com/writ-pve/writ/internal/textfile"
)

// Options configure the cluster.
type Options struct {
	Listen     string
	Release    string
	Nodes      []string
	Guests     int
	Seed       uint64
	ZFS        bool
	PlainHTTP  bool
	ListenEach bool
	TaskTime   time.Duration
	AuthDelay  time.Duration
}

// TokenID is the API token of the simulator's one user.
const TokenID = "writ@pve!writ" //nolint:gosec // its name, not its secret

// ServiceUser is the user that creates API tokens for attempts.
const ServiceUser = "writ-launch@pve"

// Files that a cluster leaves for its clients.
const (
	SecretName   = "pvesim-token-secret" //nolint:gosec // a file's name
	PasswordName = "pvesim-password"     //nolint:gosec // a file's name
	RootName     = "pvesim-root-password"
	CAName       = "pvesim-ca.pem"
	authority    = "pvesim-ca-and-key.pem"
	ConfigName   = "pvesim.yaml"
	envName      = "pvesim.env"
)

// A Ready is what pvesim prints once it answers.
type Ready struct {
	URL          string            `json:"url"`
	URLs         map[string]string `json:"urls"`
	Fingerprints map[string]string `json:"fingerprints,omitempty"`
	TokenID      string            `json:"token_id"`
	SecretFile   string            `json:"token_secret_file"`
	User         string            `json:"user"`
	PasswordFile string            `json:"password_file"`
	RootFile     string            `json:"root_password_file"` // of root@pam, for writ setup
	CAFile       string            `json:"ca_file,omitempty"`
	ConfigFile   string            `json:"config_file"` // a configuration of writ for it
	EnvFile      string            `json:"env_file"`    // the same as variables, for an existing configuration
	Guests       []Guest           `json:"guests"`
}

// A Guest is a guest of the new cluster.
type Guest struct {
	VMID int    `json:"vmid"`
	Type string `json:"type"`
	Name string `json:"name"`
	Node string `json:"node"`
}

// Start runs a cluster until stop is called, and writes its clients' files to dir.
func (f Options) Start(dir string) (ready Ready, stop func() error, err error) {
	if f.Guests < 0 || f.Guests > 100_000 {
		return ready, nil, console.Usagef("--guests: %d is not from 0 to 100000", f.Guests)
	}

	sim, err := pvesim.New(pvesim.Options{
		Nodes: f.Nodes, Release: f.Release, Seed: f.Seed, AuthDelay: notZero(f.AuthDelay), Pace: EvenPace(f.TaskTime),
	})
	if err != nil {
		return ready, nil, console.Usagef("%v", err)
	}
	end := func() error { sim.Close(); return nil }
	defer func() {
		if err != nil {
			_ = end() // the caller gets no stop
		}
	}()

	if f.ZFS {
		sim.AddZFS()
	}
	if err := SeedGuests(sim, f.Nodes, f.Guests); err != nil {
		return ready, nil, err
	}

	former := readFormer(dir)
	server, err := sim.Start(pvesim.Listen{
		Addr: f.Listen, EachNode: f.ListenEach, Plain: f.PlainHTTP, Authority: former.authority, Page: frontPage(sim.Handler()),
	})
	if err != nil {
		return ready, nil, err
	}
	end = func() error {
		defer sim.Close()
		return server.Close()
	}

	// Remove old files only after binding the address: a cluster that still holds it needs them.
	if err := removeOld(dir); err != nil {
		return ready, nil, err
	}
	ready = Ready{
		URL: server.URL, URLs: server.URLs, Fingerprints: server.Fingerprints, TokenID: TokenID,
		SecretFile: filepath.Join(dir, SecretName), User: ServiceUser, PasswordFile: filepath.Join(dir, PasswordName),
		RootFile: filepath.Join(dir, RootName), Guests: []Guest{},
	}

	secret, err := GrantAccess(sim)
	if err != nil {
		return ready, nil, err
	}
	if former.secret != "" {
		if secret, err = sim.AddToken(TokenID, pvesim.Token{Comment: "writ", Secret: former.secret}); err != nil {
			return ready, nil, err
		}
	}

	password := cmp.Or(former.password, AddServiceUser(sim))
	sim.SetPassword(ServiceUser, password)
	root := cmp.Or(former.root, string(writfile.NewNonce()))
	sim.SetPassword("root@pam", root)

	secrets := map[string]string{ready.SecretFile: secret + "\n", ready.PasswordFile: password + "\n", ready.RootFile: root + "\n"}
	if len(server.CAPEM) > 0 {
		ready.CAFile = filepath.Join(dir, CAName)
		secrets[ready.CAFile] = string(server.CAPEM)
		secrets[filepath.Join(dir, authority)] = string(server.Authority)
	}
	for path, text := range secrets {
		if err := files.WriteNew(path, []byte(text), 0o600); err != nil {
			return ready, nil, err
		}
	}

	ready.ConfigFile = filepath.Join(dir, ConfigName)
	if err := files.WriteNew(ready.ConfigFile, []byte(ready.config()), 0o600); err != nil {
		return ready, nil, err
	}
	ready.EnvFile = filepath.Join(dir, envName)
	if err := files.WriteNew(ready.EnvFile, []byte(ready.environ()), 0o600); err != nil {
		return ready, nil, err
	}

	for _, g := range sim.Guests() {
		ready.Guests = append(ready.Guests, Guest{g.VMID, string(g.Kind), g.Name, g.Node})
	}
	return ready, end, nil
}

// A former has the credentials of the folder's last cluster. Reusing them keeps existing clients
// working.
type former struct {
	authority              []byte
	secret, password, root string
}

func readFormer(dir string) former {
	secret := func(name string) string {
		text, err := files.ReadToken(filepath.Join(dir, name))
		if err != nil {
			return "" // a new one is created
		}
		return string(text)
	}
	f := former{secret: secret(SecretName), password: secret(PasswordName), root: secret(RootName)}
	f.authority, _ = files.Read(filepath.Join(dir, authority), textfile.MaxKey) // otherwise a new one is created
	return f
}

// clusterFolder returns the absolute path of a folder, or a temporary one, and creates it.
func clusterFolder(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "writ-pvesim-")
	}
	if err := durable.MakeOwnFolder(dir); err != nil {
		return "", files.Error("make folder", dir, err)
	}
	return filepath.Abs(dir)
}

// removeOld removes the files of an earlier run.
func removeOld(dir string) error {
	for _, name := range []string{ConfigName, envName, SecretName, PasswordName, RootName, CAName, authority} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return files.Error("replace", filepath.Join(dir, name), err)
		}
	}
	return nil
}

// notZero converts 0 to the simulator's value for no delay. Its zero value means the real delay of
// 3 s.
func notZero(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}

// EvenPace returns a pace at which every stage of a task takes d.
func EvenPace(d time.Duration) pvesim.Pace {
	return pvesim.Pace{Start: d, Volume: d, Cleanup: d, Power: d}
}

// GrantAccess creates writ's user and token, and returns the token's secret.
func GrantAccess(sim *pvesim.Sim) (string, error) {
	userid, _, _ := strings.Cut(TokenID, "!")
	sim.AddUser(userid, "")
	sim.Grant("/", userid, "Administrator", true)
	return sim.AddToken(TokenID, pvesim.Token{Comment: "writ"})
}

// AddServiceUser creates the service user with exactly what it needs for every class, and returns
// its password. Tokens of attempts use roles with one privilege each.
func AddServiceUser(sim *pvesim.Sim) string {
	password := string(writfile.NewNonce())
	var onGuests, onStorages []string
	for role, privilege := range proxmox.AttemptRoles() {
		sim.AddRole(role, privilege)
		switch {
		case strings.HasPrefix(privilege, "VM."):
			onGuests = append(onGuests, privilege)
		case strings.HasPrefix(privilege, "Datastore."):
			onStorages = append(onStorages, privilege)
		}
	}

	sim.AddRole("WritService", append(onGuests, "VM.Config.Options", "VM.Audit", "VM.Config.Disk")...)
	sim.AddRole("WritServiceStorage", append(onStorages, "Datastore.Audit")...)
	// Without a suitable privilege, delegating a right needs Permissions.Modify.
	sim.AddRole("WritServicePools", "Sys.Modify", "Sys.Syslog", "Permissions.Modify")
	sim.AddRole("WritServiceDevices", "SDN.Use", "Mapping.Use", "Permissions.Modify")

	sim.AddUser(ServiceUser, password)
	sim.Grant("/vms", ServiceUser, "WritService", true)
	sim.Grant("/storage", ServiceUser, "WritServiceStorage", true)
	sim.Grant("/", ServiceUser, "WritServicePools", false)
	// Wiping a pool together with its storages needs rights on /storage itself.
	sim.Grant("/storage", ServiceUser, "WritServicePools", false)
	sim.Grant("/sdn", ServiceUser, "WritServiceDevices", true)
	sim.Grant("/mapping", ServiceUser, "WritServiceDevices", true)
	return password
}

// SeedGuests adds stopped guests.
func SeedGuests(sim *pvesim.Sim, nodes []string, n int) error {
	names := []string{"web", "db", "cache", "build", "mail"}
	for i := range n {
		g := pvesim.Guest{
			Kind: pvesim.QEMU, Node: nodes[i%len(nodes)], Name: fmt.Sprintf("%s-%d", names[i%len(names)], i+1),
			Disks: []string{"local-lvm:8"}, MACs: []string{""},
		}
		if i%3 == 2 {
			g.Kind = pvesim.LXC
		}
		if _, err := sim.AddGuest(g); err != nil {
			return err
		}
	}
	return nil
}
