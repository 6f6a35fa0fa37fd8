//go:build slow || long

package setup

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

// A localRelay stands for 127.0.0.1, which leads to the node that this machine is.
type localRelay struct {
	net.Listener

	port    string
	leadsTo atomic.Pointer[string]
}

// backupFile lies outside the folder that loseFiles empties.
const backupFile = "../backup.tar.gz"

var nodeIPs = map[string]string{"pve1": "127.0.0.1", "pve2": "127.0.0.2"}

// setUpOnNode runs setup on node pve1, and makes a backup. Its tests can't run in parallel.
func setUpOnNode(t *testing.T, nodes []string, flags ...string) (*servicetest.World, *localRelay) {
	t.Helper()
	s, local := newSiteWithNodes(t, "127.0.0.1:0,127.0.0.2", nodes...), new(localRelay)
	_, local.port, _ = net.SplitHostPort(hosttrust.AddressOf(s.Host))
	var err error
	local.Listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.9:"+local.port)
	must(t, err)
	t.Cleanup(func() { _ = local.Close() })
	go local.forward(t.Context())
	folder, api := localenv.NodeFolder, localenv.NodeAPI
	t.Cleanup(func() { localenv.NodeFolder, localenv.NodeAPI = folder, api })
	localenv.NodeAPI = "https://" + local.Addr().String()

	becomeNode(s, local, "pve1")
	s.Setup.Args = append(s.Setup.Args, "--yes")
	wantSetup(s, 0, "This machine is a node", flags...)
	wantCommand(s, 0, "Wrote", "backup", s.Path(backupFile))
	t.Cleanup(s.Stop)
	return s, local
}

func (local *localRelay) forward(ctx context.Context) {
	for {
		in, err := local.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = in.Close() }()
			out, err := new(net.Dialer).DialContext(ctx, "tcp", *local.leadsTo.Load())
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

// becomeNode gives this machine the files and the loopback address of a node.
func becomeNode(s *servicetest.World, local *localRelay, node string) {
	s.T.Helper()
	address, root := net.JoinHostPort(nodeIPs[node], local.port), s.T.TempDir()
	local.leadsTo.Store(&address)
	localenv.NodeFolder = filepath.Join(root, "local")
	must(s.T, os.MkdirAll(filepath.Join(root, "nodes", node), 0o700))
	must(s.T, os.Symlink(filepath.Join("nodes", node), localenv.NodeFolder))
	own := renewNode(s, node, pvesim.Renewal{Issuer: pvesim.ClusterIssuer})
	must(s.T, os.WriteFile(filepath.Join(localenv.NodeFolder, "pve-ssl.pem"), []byte(own.PEM), 0o600))
}

func leaveCluster(s *servicetest.World, local *localRelay) {
	must(s.T, local.Close())
	localenv.NodeFolder = filepath.Join(s.T.TempDir(), "none")
}

func wantCommand(s *servicetest.World, wantCode int, wantText string, args ...string) string {
	s.T.Helper()
	code, said := writtest.Run(s.T, withNeighbours, append(args, "--config", s.Path("writ.yaml"))...)
	if code != wantCode || !strings.Contains(said, wantText) {
		s.T.Fatalf("%v: exit code %d, want %d and %q:\n%s", args, code, wantCode, wantText, said)
	}
	return said
}

func loseFiles(s *servicetest.World) {
	must(s.T, os.RemoveAll(s.Dir()))
	must(s.T, os.Mkdir(s.Dir(), 0o700))
}

func wantRestore(s *servicetest.World, wantCode int, wantText string, flags ...string) string {
	s.T.Helper()
	return wantCommand(s, wantCode, wantText, append([]string{"restore", s.Path(backupFile), "--yes", "--within", "none"}, flags...)...)
}

// wantEveryNodeAtItsAddress checks that each address leads to its node, with a certificate that the service trusts.
func wantEveryNodeAtItsAddress(s *servicetest.World) {
	s.T.Helper()
	c := configOf(s)
	host, err := pvehost.Open(c, nil)
	must(s.T, err)
	defer host.Close()
	for _, e := range host.CheckEndpoints(s.T.Context()) {
		if e.Err != nil || (e.For != "" && e.Node != e.For) {
			s.T.Errorf("%s of node %q is answered by node %q: %v", e.URL, e.For, e.Node, e.Err)
		}
	}
	restartService(s)
	wantTrusted(s, "after the move")
}

func TestRestoreOnAnotherNode(t *testing.T) {
	s, local := setUpOnNode(t, []string{"pve1", "pve2"})
	loseFiles(s)
	becomeNode(s, local, "pve2")
	wantRestore(s, 0, "Node pve1 was the old machine, and has the address https://127.0.0.1:"+local.port)
	wantEveryNodeAtItsAddress(s)
}

func TestRestoreOnTheSameNodeKeepsAddresses(t *testing.T) {
	s, _ := setUpOnNode(t, []string{"pve1", "pve2"})
	before := configAndPolicy(s)
	loseFiles(s)
	wantRestore(s, 0, "Restored ledger")
	if configAndPolicy(s) != before {
		t.Errorf("the files have changed:\n%s", configAndPolicy(s))
	}
}

func TestRestoreOffTheClusterUsesAnotherNode(t *testing.T) {
	s, local := setUpOnNode(t, []string{"pve1", "pve2"})
	loseFiles(s)
	leaveCluster(s, local)
	wantRestore(s, 0, "which is node pve2")
	wantEveryNodeAtItsAddress(s)
}

func TestRestoreOffASingleNodeNeedsItsAddress(t *testing.T) {
	s, local := setUpOnNode(t, []string{"pve1"})
	loseFiles(s)
	leaveCluster(s, local)
	wantRestore(s, 1, "add --url")
	wantRestore(s, 0, "which is node pve1", "--url", s.Cluster.URL) // the cluster's authority covers the certificate
	wantEveryNodeAtItsAddress(s)
}

func TestRestoreOnlyTrustsComparedCertificate(t *testing.T) {
	s, local := setUpOnNode(t, []string{"pve1"})
	loseFiles(s)
	leaveCluster(s, local)
	unknown := renewNode(s, "pve1", stranger)
	wantRestore(s, 2, "add --fingerprint "+unknown.Fingerprint, "--url", s.Cluster.URL)
	wantRestore(s, 0, "which is node pve1", "--url", s.Cluster.URL, "--fingerprint", unknown.Fingerprint)
	wantEveryNodeAtItsAddress(s)
}

func TestRestoreWarnsOfCertificateThatItCannotRenew(t *testing.T) {
	certificate := newCertificate(t, filepath.Join(t.TempDir(), "page"), inDays(30), "pve1.example.org")
	s, _ := setUpOnNode(t, []string{"pve1"}, "--certificate", certificate)
	loseFiles(s)
	newCertificate(t, strings.TrimSuffix(certificate, ".crt"), inDays(30), "pve2.example.org")
	said := wantRestore(s, 0, "can't renew the page's certificate: the certificate is not for pve1.example.org")
	if !strings.Contains(said, "The page's address is https://pve1.example.org:") {
		t.Errorf("restore doesn't name the page's address:\n%s", said)
	}
}

func TestTrustDoesNotTakeThisNodeForAnother(t *testing.T) {
	s, local := setUpOnNode(t, []string{"pve1", "pve2"})
	becomeNode(s, local, "pve2")
	before := read(t, s.Path(hosttrust.FileName))
	runTrust(s, 0, "", "--this-node")
	runTrust(s, 2, "The configuration is from node pve1, and this machine is node pve2")
	if after := read(t, s.Path(hosttrust.FileName)); after != before {
		t.Fatalf("the certificate of pve2 was recorded for pve1:\n%s", after)
	}
	runTrust(s, 0, "Restart the service", "--yes")
	wantEveryNodeAtItsAddress(s)
}

func TestBackupDoesNotMistakeMissingFolderForFile(t *testing.T) {
	s, _ := setUpOnNode(t, []string{"pve1"})
	share := filepath.Join(t.TempDir(), "share")
	wantCommand(s, 1, "there is no folder", "backup", share+"/")
	if _, err := os.Lstat(share); err == nil {
		t.Fatal("the refused backup has left a file")
	}
	wantCommand(s, 0, "Warning: there is no folder", "backup", share)
	if said := wantCommand(s, 0, "Wrote", "backup", share+".tar.gz"); strings.Contains(said, "Warning") {
		t.Errorf("a name with an extension gets a warning:\n%s", said)
	}
}
