package servicetest

import (
	"cmp"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/internal/socketdir"
)

// RootPassword is the password of root@pam on a stock site. The file RootPasswordFile in its folder holds it.
const (
	RootPassword     = "root-password"
	RootPasswordFile = "root"
)

// NewStockSite returns a world before writ is installed: a cluster without guests, and a folder. Run writ setup or call
// [World.AddServiceToken], and then [World.Load] and [World.Start]. how.Addr defaults to a free port, and o.Release to the newest.
func NewStockSite(t *testing.T, o pvesim.Options, how pvesim.Listen) *World {
	t.Helper()
	dir, err := socketdir.Make()
	sitetest.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	o.Release = cmp.Or(o.Release, hostversion.Newest.String())
	o.AuthDelay = cmp.Or(o.AuthDelay, -1)
	var behind *atomic.Int64
	if o.Now == nil {
		behind = addClock(&o)
	}
	reads := new(readLog)
	if o.OnRequest == nil {
		o.OnRequest = reads.note
	}

	sim, err := pvesim.New(o)
	sitetest.NoError(t, err)
	t.Cleanup(sim.Close)

	if how.Addr == "" {
		how.Addr = "127.0.0.1:0"
	}
	cluster := bubbletest.ServeCluster(t, sim, how)

	w := &World{T: t, Sim: sim, Cluster: cluster, Host: cluster.URL, Behind: behind, dir: dir, reads: reads}
	sim.SetPassword("root@pam", RootPassword)
	sitetest.NoError(t, os.WriteFile(w.Path(RootPasswordFile), []byte(RootPassword+"\n"), 0o600))
	t.Cleanup(w.Stop)
	return w
}

// AddMachine returns a world with the same cluster, and with a subfolder and a service of its own.
func (w *World) AddMachine(name string) *World {
	w.T.Helper()
	m := &World{T: w.T, Sim: w.Sim, Cluster: w.Cluster, Host: w.Host, Behind: w.Behind, dir: w.Path(name)}
	sitetest.NoError(w.T, os.Mkdir(m.dir, 0o700))
	w.T.Cleanup(m.Stop)
	return m
}

// Dir returns the world's folder.
func (w *World) Dir() string { return w.dir }

// Path returns the path of a file in the world's folder.
func (w *World) Path(name string) string { return filepath.Join(w.dir, name) }

// AddServiceToken gives the service all rights on a stock site. It returns the variables that connect the configuration of
// [sitetest.New] to the cluster.
func (w *World) AddServiceToken() (environ []string) {
	w.T.Helper()
	w.Sim.AddUser("writ@pve", "")
	w.Sim.Grant("/", "writ@pve", "Administrator", true)
	_, err := w.Sim.AddToken("writ@pve!writ", pvesim.Token{Secret: "secret"})
	sitetest.NoError(w.T, err)
	return []string{
		"WRIT_LISTEN=127.0.0.1:0", "WRIT_HOST_PROXMOX_URL=" + w.Host,
		"WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + writtest.File(w.T, "secret", "secret\n"),
	}
}

// Load reads the configuration for the next start.
func (w *World) Load(path string, environ ...string) {
	w.T.Helper()
	var err error
	w.Conf, err = config.Load(path, environ)
	sitetest.NoError(w.T, err)
}
