//go:build slow || long

package setup

import (
	"html"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// newRenewing runs setup, and starts the service. first, if set, replaces the first node's certificate before that.
func newRenewing(t *testing.T, first *pvesim.Renewal, nodes ...string) *servicetest.World {
	t.Helper()
	r := newSiteWithNodes(t, "127.0.0.1:0,127.0.0.2,127.0.0.3", nodes...)
	fingerprint := r.Cluster.Fingerprints["pve1"]
	if first != nil {
		fingerprint = renewNode(r, "pve1", *first).Fingerprint
	}
	r.Setup.Args = append(r.Setup.Args, "--url", r.Host, "--yes")
	wantSetup(r, 0, "All is set up.", "--fingerprint", fingerprint)
	restartService(r)
	<-r.Service.Ready()
	return r
}

func restartService(s *servicetest.World) {
	s.T.Helper()
	s.Stop()
	s.Load(s.Path("writ.yaml"))
	s.Conf.Listen, s.Conf.Serve.ProxmoxListen = "127.0.0.1:0", "127.0.0.1:0"
	must(s.T, s.TryStart())
}

func renewNode(s *servicetest.World, node string, how pvesim.Renewal) pvesim.Renewed {
	s.T.Helper()
	made, err := s.Sim.Renew(node, how)
	must(s.T, err)
	// A reload leaves a busy connection open, and so the old certificate in use.
	must(s.T, s.Sim.Node(node, pvesim.NodeControl{KillProxy: true}))
	return made
}

// callService sends a request through the gateway, and returns the status line and the body.
func callService(s *servicetest.World, method, path, accept string) (status, body string) {
	s.T.Helper()
	req, err := http.NewRequestWithContext(s.T.Context(), method, s.Service.GatewayURL+path, nil)
	must(s.T, err)
	p := configOf(s).Host.Proxmox
	secret, err := p.TokenSecret()
	must(s.T, err)
	req.Header.Set("Authorization", "PVEAPIToken="+p.TokenID+"="+string(secret))
	req.Header.Set("Accept", accept)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	must(s.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(s.T, err)
	return resp.Status, string(text)
}

func statusText(s *servicetest.World) string {
	s.T.Helper()
	_, said := writtest.Run(s.T, approvals.Commands, "status", "--url", s.Service.URL)
	return said
}

func wantTrusted(s *servicetest.World, after string) {
	s.T.Helper()
	if status, _ := callService(s, http.MethodGet, "/api2/json/version", "*/*"); status != "200 OK" {
		s.T.Fatalf("%s: the gateway answers %s", after, status)
	}
	<-s.Service.Ready() // a service that started without a trusted node continues without a restart
	if said := statusText(s); strings.Contains(said, "can't trust") || strings.Contains(said, "can't reach") {
		s.T.Fatalf("%s: writ status says\n%s", after, said)
	}
}

// wantRefused checks that the gateway and writ status name the first node and the command.
func wantRefused(s *servicetest.World, after, node string) {
	s.T.Helper()
	status, body := callService(s, http.MethodGet, "/api2/json/version", "*/*")
	// 596 means that the call first tried a connection that the renewal had closed.
	noAnswer := strings.HasPrefix(status, "595 ") || strings.HasPrefix(status, "596 ")
	if !noAnswer || body != "" {
		s.T.Fatalf("%s: the gateway answers %s %q, want 595 or 596 without a body", after, status, body)
	}
	_, page := callService(s, http.MethodGet, "/", "text/html,*/*")
	for where, said := range map[string]string{"the status line": status, "the browser": page, "writ status": statusText(s)} {
		said = strings.Join(strings.Fields(said), " ")
		command := "writ trust --config " + files.ShellQuote(s.Path("writ.yaml"))
		if !strings.Contains(said, "certificate of "+node) || !strings.Contains(html.UnescapeString(said), command) {
			s.T.Fatalf("%s: %s lacks the node or the command: %s", after, where, said)
		}
	}
}

func runTrust(s *servicetest.World, wantCode int, wantText string, flags ...string) {
	s.T.Helper()
	code, said := writtest.Run(s.T, withNeighbours, append([]string{"trust", "--config", s.Path("writ.yaml")}, flags...)...)
	if code != wantCode || !strings.Contains(said, wantText) {
		s.T.Fatalf("trust %v: exit code %d, want %d and %q:\n%s", flags, code, wantCode, wantText, said)
	}
}

func runDoctor(s *servicetest.World) string {
	s.T.Helper()
	commands := func(c *console.Console) []*cobra.Command { return []*cobra.Command{doctor.NewCommand(c)} }
	_, said := writtest.Run(s.T, commands, "doctor", "--config", s.Path("writ.yaml"), "--json")
	return said
}

// pinCertificate turns the configuration into one that an earlier version has written.
func pinCertificate(s *servicetest.World, fingerprint string) {
	s.T.Helper()
	editFile(s, "writ.yaml", "trust_file: "+hosttrust.FileName, `fingerprints: ["`+fingerprint+`"]`)
	must(s.T, os.Remove(s.Path(hosttrust.FileName)))
}

var (
	byCluster  = pvesim.Renewal{Issuer: pvesim.ClusterIssuer}
	selfSigned = pvesim.Renewal{Issuer: pvesim.SelfSigned}
	stranger   = pvesim.Renewal{Issuer: pvesim.SelfSigned, Unlisted: true}
)

func public(names ...string) pvesim.Renewal {
	return pvesim.Renewal{Issuer: pvesim.PublicIssuer, Names: names}
}

func TestServiceFollowsClusterAuthority(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	renewNode(r, "pve1", byCluster)
	wantTrusted(r, "after pvecm updatecerts")
	renewNode(r, "pve1", pvesim.Renewal{Issuer: pvesim.ClusterIssuer, Names: []string{"pve2", "127.0.0.1"}})
	wantRefused(r, "with another node's certificate", "node pve1")
	renewNode(r, "pve1", public("pve1.sim", "pve1", "127.0.0.1"))
	wantRefused(r, "with a public certificate for names that only the cluster has certified", "node pve1")
}

func TestServiceFollowsPublicCertificateForRecordedName(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, new(public("shop.example.org", "pve1.example.org")), "pve1")
	renewNode(r, "pve1", public("pve1.example.org"))
	wantTrusted(r, "after ACME")
	for what, renewal := range map[string]pvesim.Renewal{
		"the node's name in another domain":           public("pve1.example.com"),
		"a guest that has shared the old certificate": public("shop.example.org"),
		"the right name without an authority":         {Issuer: pvesim.SelfSigned, Names: []string{"pve1.example.org"}},
	} {
		renewNode(r, "pve1", renewal)
		wantRefused(r, what, "node pve1")
	}
	renewNode(r, "pve1", byCluster)
	wantTrusted(r, "after the custom certificate was deleted")
}

func TestTrustAcceptsOnlyComparedCertificate(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	first := renewNode(r, "pve1", selfSigned) // the node lists it, but only over the connection that is in doubt
	sent, before := len(r.Sim.Requests()), read(t, r.Path(hosttrust.FileName))
	wantRefused(r, "self-signed", "node pve1")
	runTrust(r, 1, "add --fingerprint "+first.Fingerprint, "--yes")
	runTrust(r, 1, "no node shows", "--fingerprint", r.Cluster.Fingerprints["pve1"])
	runTrust(r, 0, "", "--this-node")
	wantSetup(r, 2, "can't be confirmed")
	if got := r.Sim.Requests()[sent:]; len(got) > 0 || read(t, r.Path(hosttrust.FileName)) != before {
		t.Fatalf("the trust file has changed, or the untrusted server has got requests: %+v", got)
	}
	runTrust(r, 0, "is trusted by its fingerprint", "--fingerprint", strings.ToLower(first.Fingerprint))
	wantTrusted(r, "after writ trust")

	second := renewNode(r, "pve1", public("host.example.org"))
	wantRefused(r, "the first public certificate", "node pve1")
	wantSetup(r, 0, "All is set up.", "--fingerprint", second.Fingerprint)
	wantTrusted(r, "after writ setup")
	if got := read(t, r.Path(hosttrust.FileName)); strings.Contains(got, "fingerprint:") {
		t.Errorf("a certificate stays pinned, although an authority covers the node:\n%s", got)
	}
	renewNode(r, "pve1", public("host.example.org"))
	wantTrusted(r, "after its renewal")
}

func TestTrustedNodeVouchesForAnother(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, nil, "pve1", "pve2")
	renewNode(r, "pve1", stranger)
	wantRefused(r, "a certificate that the cluster doesn't list", "node pve1")
	renewNode(r, "pve1", selfSigned)
	wantTrusted(r, "pve2 lists it")

	renewNode(r, "pve2", selfSigned)
	restartService(r)
	wantTrusted(r, "after a restart, with no node on record left")
	// The service's memory must not choose where root's password goes.
	wantSetup(r, 2, "can't be confirmed")
}

func TestUntrustedNodesDoNotVouchForEachOther(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, nil, "pve1", "pve2")
	r.Stop() // so that no node vouches between the two renewals
	r.Service = nil
	first := renewNode(r, "pve1", selfSigned)
	renewNode(r, "pve2", selfSigned)
	sent := len(r.Sim.Requests())
	restartService(r)
	wantRefused(r, "both nodes are new", "node pve1")
	runTrust(r, 1, "node pve2", "--yes")
	if got := r.Sim.Requests()[sent:]; len(got) > 0 {
		t.Fatalf("untrusted servers have got requests: %+v", got)
	}
	runTrust(r, 0, "node pve2", "--fingerprint", first.Fingerprint) // which then vouches for pve2
	wantTrusted(r, "after one was compared")
}

func TestFilesOfThisNodeVouch(t *testing.T) {
	r := newRenewing(t, nil, "pve1")
	defer func(folder string) { localenv.NodeFolder = folder }(localenv.NodeFolder)
	localenv.NodeFolder = t.TempDir()
	own := renewNode(r, "pve1", selfSigned)
	must(t, os.WriteFile(filepath.Join(localenv.NodeFolder, "pveproxy-ssl.pem"), []byte(own.PEM), 0o600))
	runTrust(r, 0, "is trusted by its fingerprint", "--this-node")
	wantTrusted(r, "after the timer")
	renewNode(r, "pve1", stranger)
	runTrust(r, 0, "", "--this-node")
	wantRefused(r, "a certificate that isn't in the node's files", "node pve1")
}

func TestTimerRejectsTrustFileThatServiceCanChange(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root gives files to others")
	}
	s, state := newSite(t), t.TempDir()
	text := "agent: lab\nstore: {embedded: {path: ledger}}\npolicy: {path: policy.yaml}\nhost:\n  proxmox:\n" +
		"    url: http://127.0.0.1:1\n    token_id: a@pve!b\n    token_secret_file: token\n" +
		"    trust_file: " + filepath.Join(state, hosttrust.FileName) + "\n"
	must(t, os.WriteFile(s.Path("writ.yaml"), []byte(text), 0o600))
	runTrust(s, 0, "", "--this-node")
	must(t, os.Chown(state, 64_900, 64_900))
	runTrust(s, 1, "another user than root can change", "--this-node")
}

func TestFingerprintsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	pinCertificate(r, r.Cluster.Fingerprints["pve1"])
	restartService(r)
	wantTrusted(r, "pinned")
	if said := runDoctor(r); !strings.Contains(said, "let writ follow renewals: writ trust") {
		t.Errorf("doctor doesn't offer the change:\n%s", said)
	}
	renewed := renewNode(r, "pve1", byCluster)
	wantRefused(r, "pinned, and renewed by the cluster", "the node at 127.0.0.1")
	before := configAndPolicy(r)
	runTrust(r, 0, "", "--this-node")
	runTrust(r, 2, "-     fingerprints:", "--fingerprint", renewed.Fingerprint) // it shows the change, and can't ask
	if configAndPolicy(r) != before {
		t.Fatalf("the configuration has changed unasked:\n%s", configAndPolicy(r))
	}
	runTrust(r, 0, "is trusted by the cluster's authority", "--fingerprint", renewed.Fingerprint, "--yes")
	wantTrusted(r, "after writ trust, without a restart")
	renewNode(r, "pve1", byCluster)
	wantTrusted(r, "after the next renewal")
	if said := runDoctor(r); strings.Contains(said, "follow renewals") || !strings.Contains(said, "trusted by the cluster's authority") {
		t.Errorf("doctor:\n%s", said)
	}

	editFile(r, "writ.yaml", "trust_file:", `fingerprints: ["`+renewed.Fingerprint+"\"]\n    trust_file:")
	renewNode(r, "pve1", byCluster)
	wantRefused(r, "with fingerprints beside the trust file", "the node at 127.0.0.1")
}

func TestDamagedTrustFileTrustsNothing(t *testing.T) {
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	must(t, os.WriteFile(r.Path(hosttrust.FileName), []byte("nodes: {"), 0o600))
	renewed := renewNode(r, "pve1", byCluster)
	wantRefused(r, "a damaged file", "the node at 127.0.0.1")
	runTrust(r, 0, "is trusted by the cluster's authority", "--fingerprint", renewed.Fingerprint)
	wantTrusted(r, "after writ trust")
}
