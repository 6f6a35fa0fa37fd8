package setup

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/machine"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A movingSite is an installation that setup has made on node pve1, and whose machine a test exchanges. Its tests can't run in
// parallel.
type movingSite struct {
	site

	port     string
	loopback net.Listener // stands for 127.0.0.1, which leads to the node that this machine is
	leadsTo  atomic.Pointer[string]
	backup   string
}

var nodeIPs = map[string]string{"pve1": "127.0.0.1", "pve2": "127.0.0.2"}

func newMovingSite(t *testing.T, nodes []string, flags ...string) *movingSite {
	t.Helper()
	slowtest.OnlyInCI(t)
	s := &movingSite{site: newSiteWithNodes(t, "127.0.0.1:0,127.0.0.2", nodes...)}
	_, s.port, _ = net.SplitHostPort(hosttrust.AddressOf(s.Host))
	var err error
	s.loopback, err = new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.9:"+s.port)
	must(t, err)
	t.Cleanup(func() { _ = s.loopback.Close() })
	go s.forward()
	folder, api := machine.NodeFolder, machine.NodeAPI
	t.Cleanup(func() { machine.NodeFolder, machine.NodeAPI = folder, api })
	machine.NodeAPI = "https://" + s.loopback.Addr().String()

	s.become("pve1")
	s.flags = append(s.flags, "--yes")
	s.setup(0, "This machine is a node", flags...)
	s.backup = filepath.Join(t.TempDir(), "backup.tar.gz")
	s.command(0, "Wrote", "backup", s.backup)
	t.Cleanup(s.Stop)
	return s
}

func (s *movingSite) forward() {
	for {
		in, err := s.loopback.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = in.Close() }()
			out, err := new(net.Dialer).DialContext(s.T.Context(), "tcp", *s.leadsTo.Load())
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(out, in)
				_ = out.Close()
			}()
			_, _ = io.Copy(in, out)
		}()
	}
}

// become gives this machine the files and the loopback address of a node.
func (s *movingSite) become(node string) {
	s.T.Helper()
	address, root := net.JoinHostPort(nodeIPs[node], s.port), s.T.TempDir()
	s.leadsTo.Store(&address)
	machine.NodeFolder = filepath.Join(root, "local")
	must(s.T, os.MkdirAll(filepath.Join(root, "nodes", node), 0o700))
	must(s.T, os.Symlink(filepath.Join("nodes", node), machine.NodeFolder))
	own := s.renew(node, pvesim.Renewal{Issuer: pvesim.ClusterIssuer})
	must(s.T, os.WriteFile(filepath.Join(machine.NodeFolder, "pve-ssl.pem"), []byte(own.PEM), 0o600))
}

func (s *movingSite) leaveCluster() {
	must(s.T, s.loopback.Close())
	machine.NodeFolder = filepath.Join(s.T.TempDir(), "none")
}

func (s *movingSite) command(wantCode int, wantText string, args ...string) string {
	s.T.Helper()
	code, said := writtest.Run(s.T, withNeighbours, append(args, "--config", s.Path("writ.yaml"))...)
	if code != wantCode || !strings.Contains(said, wantText) {
		s.T.Fatalf("%v: exit code %d, want %d and %q:\n%s", args, code, wantCode, wantText, said)
	}
	return said
}

func (s *movingSite) loseFiles() {
	must(s.T, os.RemoveAll(s.Dir()))
	must(s.T, os.Mkdir(s.Dir(), 0o700))
}

func (s *movingSite) restore(wantCode int, wantText string, flags ...string) string {
	s.T.Helper()
	return s.command(wantCode, wantText, append([]string{"restore", s.backup, "--yes", "--within", "none"}, flags...)...)
}

// wantEveryNodeAtItsAddress checks that each address leads to its node, with a certificate that the service trusts.
func (s *movingSite) wantEveryNodeAtItsAddress() {
	s.T.Helper()
	c := s.config()
	host, err := pvehost.Open(c, nil)
	must(s.T, err)
	defer host.Close()
	for _, e := range host.CheckEndpoints(s.T.Context()) {
		if e.Err != nil || (e.For != "" && e.Node != e.For) {
			s.T.Errorf("%s of node %q is answered by node %q: %v", e.URL, e.For, e.Node, e.Err)
		}
	}
	s.restart()
	s.wantTrusted("after the move")
}

func TestRestoreOnAnotherNode(t *testing.T) {
	s := newMovingSite(t, []string{"pve1", "pve2"})
	s.loseFiles()
	s.become("pve2")
	s.restore(0, "Node pve1 was the old machine, and has the address https://127.0.0.1:"+s.port)
	s.wantEveryNodeAtItsAddress()
}

func TestRestoreOnTheSameNodeKeepsAddresses(t *testing.T) {
	s := newMovingSite(t, []string{"pve1", "pve2"})
	before := s.files()
	s.loseFiles()
	s.restore(0, "Restored ledger")
	if s.files() != before {
		t.Errorf("the files have changed:\n%s", s.files())
	}
}

func TestRestoreOffTheClusterUsesAnotherNode(t *testing.T) {
	s := newMovingSite(t, []string{"pve1", "pve2"})
	s.loseFiles()
	s.leaveCluster()
	s.restore(0, "which is node pve2")
	s.wantEveryNodeAtItsAddress()
}

func TestRestoreOffASingleNodeNeedsItsAddress(t *testing.T) {
	s := newMovingSite(t, []string{"pve1"})
	s.loseFiles()
	s.leaveCluster()
	s.restore(1, "add --url")
	s.restore(0, "which is node pve1", "--url", s.Cluster.URL) // the cluster's authority covers the certificate
	s.wantEveryNodeAtItsAddress()
}

func TestRestoreOnlyTrustsComparedCertificate(t *testing.T) {
	s := newMovingSite(t, []string{"pve1"})
	s.loseFiles()
	s.leaveCluster()
	unknown := s.renew("pve1", stranger)
	s.restore(2, "add --fingerprint "+unknown.Fingerprint, "--url", s.Cluster.URL)
	s.restore(0, "which is node pve1", "--url", s.Cluster.URL, "--fingerprint", unknown.Fingerprint)
	s.wantEveryNodeAtItsAddress()
}

func TestRestoreWarnsOfCertificateThatItCannotRenew(t *testing.T) {
	certificate := newCertificate(t, filepath.Join(t.TempDir(), "page"), inDays(30), "pve1.example.org")
	s := newMovingSite(t, []string{"pve1"}, "--certificate", certificate)
	s.loseFiles()
	newCertificate(t, strings.TrimSuffix(certificate, ".crt"), inDays(30), "pve2.example.org")
	said := s.restore(0, "can't renew the page's certificate: the certificate is not for pve1.example.org")
	if !strings.Contains(said, "The page's address is https://pve1.example.org:") {
		t.Errorf("restore doesn't name the page's address:\n%s", said)
	}
}

func TestTrustDoesNotTakeThisNodeForAnother(t *testing.T) {
	s := newMovingSite(t, []string{"pve1", "pve2"})
	s.become("pve2")
	before := read(t, s.Path(hosttrust.FileName))
	s.trust(0, "", "--this-node")
	s.trust(2, "The configuration is from node pve1, and this machine is node pve2")
	if after := read(t, s.Path(hosttrust.FileName)); after != before {
		t.Fatalf("the certificate of pve2 was recorded for pve1:\n%s", after)
	}
	s.trust(0, "Restart the service", "--yes")
	s.wantEveryNodeAtItsAddress()
}

func TestBackupDoesNotMistakeMissingFolderForFile(t *testing.T) {
	s := newMovingSite(t, []string{"pve1"})
	share := filepath.Join(t.TempDir(), "share")
	s.command(1, "there is no folder", "backup", share+"/")
	if _, err := os.Lstat(share); err == nil {
		t.Fatal("the refused backup has left a file")
	}
	s.command(0, "Warning: there is no folder", "backup", share)
	if said := s.command(0, "Wrote", "backup", share+".tar.gz"); strings.Contains(said, "Warning") {
		t.Errorf("a name with an extension gets a warning:\n%s", said)
	}
}
