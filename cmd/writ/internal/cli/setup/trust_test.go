package setup

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/machine"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newRenewing runs setup, and starts the service. first, if set, replaces the first node's certificate before that.
func newRenewing(t *testing.T, first *pvesim.Renewal, nodes ...string) site {
	t.Helper()
	r := newSiteWithNodes(t, "127.0.0.1:0,127.0.0.2,127.0.0.3", nodes...)
	fingerprint := r.Cluster.Fingerprints["pve1"]
	if first != nil {
		fingerprint = r.renew("pve1", *first).Fingerprint
	}
	r.flags = append(r.flags, "--url", r.Host, "--yes")
	r.setup(0, "All is set up.", "--fingerprint", fingerprint)
	r.restart()
	<-r.Service.Ready()
	return r
}

func (s site) restart() {
	s.T.Helper()
	s.Stop()
	s.Load(s.Path("writ.yaml"))
	s.Conf.Listen, s.Conf.Serve.ProxmoxListen = "127.0.0.1:0", "127.0.0.1:0"
	must(s.T, s.TryStart())
}

func (s site) renew(node string, how pvesim.Renewal) pvesim.Renewed {
	s.T.Helper()
	made, err := s.Sim.Renew(node, how)
	must(s.T, err)
	// A reload leaves a busy connection open, and so the old certificate in use.
	must(s.T, s.Sim.Node(node, pvesim.NodeControl{KillProxy: true}))
	return made
}

// call sends a request through the gateway, and returns the status line and the body.
func (s site) call(method, path, accept string) (status, body string) {
	s.T.Helper()
	req, err := http.NewRequestWithContext(s.T.Context(), method, s.Service.GatewayURL+path, nil)
	must(s.T, err)
	p := s.config().Host.Proxmox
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

func (s site) status() string {
	s.T.Helper()
	commands := func(c *console.Console) []*cobra.Command { return requests.Commands(c, "test") }
	_, said := writtest.Run(s.T, commands, "status", "--url", s.Service.URL)
	return said
}

func (s site) wantTrusted(after string) {
	s.T.Helper()
	if status, _ := s.call(http.MethodGet, "/api2/json/version", "*/*"); status != "200 OK" {
		s.T.Fatalf("%s: the gateway answers %s", after, status)
	}
	<-s.Service.Ready() // a service that started without a trusted node continues without a restart
	if said := s.status(); strings.Contains(said, "can't trust") || strings.Contains(said, "can't reach") {
		s.T.Fatalf("%s: writ status says\n%s", after, said)
	}
}

// wantRefused checks that the gateway and writ status name the first node and the command.
func (s site) wantRefused(after, node string) {
	s.T.Helper()
	status, body := s.call(http.MethodGet, "/api2/json/version", "*/*")
	// 596 means that the call first tried a connection that the renewal had closed.
	noAnswer := strings.HasPrefix(status, "595 ") || strings.HasPrefix(status, "596 ")
	if !noAnswer || body != "" {
		s.T.Fatalf("%s: the gateway answers %s %q, want 595 or 596 without a body", after, status, body)
	}
	_, page := s.call(http.MethodGet, "/", "text/html,*/*")
	for where, said := range map[string]string{"the status line": status, "the browser": page, "writ status": s.status()} {
		said = strings.Join(strings.Fields(said), " ")
		if !strings.Contains(said, "certificate of "+node) || !strings.Contains(said, "writ trust --config "+s.Path("writ.yaml")) {
			s.T.Fatalf("%s: %s lacks the node or the command: %s", after, where, said)
		}
	}
}

func (s site) trust(wantCode int, wantText string, flags ...string) {
	s.T.Helper()
	code, said := writtest.Run(s.T, withNeighbours, append([]string{"trust", "--config", s.Path("writ.yaml")}, flags...)...)
	if code != wantCode || !strings.Contains(said, wantText) {
		s.T.Fatalf("trust %v: exit code %d, want %d and %q:\n%s", flags, code, wantCode, wantText, said)
	}
}

func (s site) doctor() string {
	s.T.Helper()
	commands := func(c *console.Console) []*cobra.Command { return []*cobra.Command{doctor.NewCommand(c)} }
	_, said := writtest.Run(s.T, commands, "doctor", "--config", s.Path("writ.yaml"), "--json")
	return said
}

// pin turns the configuration into one that an earlier version has written.
func (s site) pin(fingerprint string) {
	s.T.Helper()
	s.edit("writ.yaml", "trust_file: "+hosttrust.FileName, `fingerprints: ["`+fingerprint+`"]`)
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
	r.renew("pve1", byCluster)
	r.wantTrusted("after pvecm updatecerts")
	r.renew("pve1", pvesim.Renewal{Issuer: pvesim.ClusterIssuer, Names: []string{"pve2", "127.0.0.1"}})
	r.wantRefused("with another node's certificate", "node pve1")
	r.renew("pve1", public("pve1.sim", "pve1", "127.0.0.1"))
	r.wantRefused("with a public certificate for names that only the cluster has certified", "node pve1")
}

func TestServiceFollowsPublicCertificateForRecordedName(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	r := newRenewing(t, new(public("shop.example.org", "pve1.example.org")), "pve1")
	r.renew("pve1", public("pve1.example.org"))
	r.wantTrusted("after ACME")
	for what, renewal := range map[string]pvesim.Renewal{
		"the node's name in another domain":           public("pve1.example.com"),
		"a guest that has shared the old certificate": public("shop.example.org"),
		"the right name without an authority":         {Issuer: pvesim.SelfSigned, Names: []string{"pve1.example.org"}},
	} {
		r.renew("pve1", renewal)
		r.wantRefused(what, "node pve1")
	}
	r.renew("pve1", byCluster)
	r.wantTrusted("after the custom certificate was deleted")
}

func TestTrustAcceptsOnlyComparedCertificate(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	first := r.renew("pve1", selfSigned) // the node lists it, but only over the connection that is in doubt
	sent, before := len(r.Sim.Requests()), read(t, r.Path(hosttrust.FileName))
	r.wantRefused("self-signed", "node pve1")
	r.trust(1, "add --fingerprint "+first.Fingerprint, "--yes")
	r.trust(1, "no node shows", "--fingerprint", r.Cluster.Fingerprints["pve1"])
	r.trust(0, "", "--this-node")
	r.setup(2, "can't be confirmed")
	if got := r.Sim.Requests()[sent:]; len(got) > 0 || read(t, r.Path(hosttrust.FileName)) != before {
		t.Fatalf("the trust file has changed, or the untrusted server has got requests: %+v", got)
	}
	r.trust(0, "is trusted by its fingerprint", "--fingerprint", strings.ToLower(first.Fingerprint))
	r.wantTrusted("after writ trust")

	second := r.renew("pve1", public("host.example.org"))
	r.wantRefused("the first public certificate", "node pve1")
	r.setup(0, "All is set up.", "--fingerprint", second.Fingerprint)
	r.wantTrusted("after writ setup")
	if got := read(t, r.Path(hosttrust.FileName)); strings.Contains(got, "fingerprint:") {
		t.Errorf("a certificate stays pinned, although an authority covers the node:\n%s", got)
	}
	r.renew("pve1", public("host.example.org"))
	r.wantTrusted("after its renewal")
}

func TestTrustedNodeVouchesForAnother(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	r := newRenewing(t, nil, "pve1", "pve2")
	r.renew("pve1", stranger)
	r.wantRefused("a certificate that the cluster doesn't list", "node pve1")
	r.renew("pve1", selfSigned)
	r.wantTrusted("pve2 lists it")

	r.renew("pve2", selfSigned)
	r.restart()
	r.wantTrusted("after a restart, with no node on record left")
	// The service's memory must not choose where root's password goes.
	r.setup(2, "can't be confirmed")
}

func TestUntrustedNodesDoNotVouchForEachOther(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	r := newRenewing(t, nil, "pve1", "pve2")
	r.Stop() // so that no node vouches between the two renewals
	r.Service = nil
	first := r.renew("pve1", selfSigned)
	r.renew("pve2", selfSigned)
	sent := len(r.Sim.Requests())
	r.restart()
	r.wantRefused("both nodes are new", "node pve1")
	r.trust(1, "node pve2", "--yes")
	if got := r.Sim.Requests()[sent:]; len(got) > 0 {
		t.Fatalf("untrusted servers have got requests: %+v", got)
	}
	r.trust(0, "node pve2", "--fingerprint", first.Fingerprint) // which then vouches for pve2
	r.wantTrusted("after one was compared")
}

func TestFilesOfThisNodeVouch(t *testing.T) {
	slowtest.OnlyInCI(t)
	r := newRenewing(t, nil, "pve1")
	defer func(folder string) { machine.NodeFolder = folder }(machine.NodeFolder)
	machine.NodeFolder = t.TempDir()
	own := r.renew("pve1", selfSigned)
	must(t, os.WriteFile(filepath.Join(machine.NodeFolder, "pveproxy-ssl.pem"), []byte(own.PEM), 0o600))
	r.trust(0, "is trusted by its fingerprint", "--this-node")
	r.wantTrusted("after the timer")
	r.renew("pve1", stranger)
	r.trust(0, "", "--this-node")
	r.wantRefused("a certificate that isn't in the node's files", "node pve1")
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
	s.trust(0, "", "--this-node")
	must(t, os.Chown(state, 64_900, 64_900))
	s.trust(1, "another user than root can change", "--this-node")
}

func TestFingerprintsKeepTheirMeaning(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	r.pin(r.Cluster.Fingerprints["pve1"])
	r.restart()
	r.wantTrusted("pinned")
	if said := r.doctor(); !strings.Contains(said, "let writ follow renewals: writ trust") {
		t.Errorf("doctor doesn't offer the change:\n%s", said)
	}
	renewed := r.renew("pve1", byCluster)
	r.wantRefused("pinned, and renewed by the cluster", "the node at 127.0.0.1")
	before := r.files()
	r.trust(0, "", "--this-node")
	r.trust(2, "-     fingerprints:", "--fingerprint", renewed.Fingerprint) // it shows the change, and can't ask
	if r.files() != before {
		t.Fatalf("the configuration has changed unasked:\n%s", r.files())
	}
	r.trust(0, "is trusted by the cluster's authority", "--fingerprint", renewed.Fingerprint, "--yes")
	r.wantTrusted("after writ trust, without a restart")
	r.renew("pve1", byCluster)
	r.wantTrusted("after the next renewal")
	if said := r.doctor(); strings.Contains(said, "follow renewals") || !strings.Contains(said, "trusted by the cluster's authority") {
		t.Errorf("doctor:\n%s", said)
	}

	r.edit("writ.yaml", "trust_file:", `fingerprints: ["`+renewed.Fingerprint+"\"]\n    trust_file:")
	r.renew("pve1", byCluster)
	r.wantRefused("with fingerprints beside the trust file", "the node at 127.0.0.1")
}

func TestDamagedTrustFileTrustsNothing(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	r := newRenewing(t, nil, "pve1")
	must(t, os.WriteFile(r.Path(hosttrust.FileName), []byte("nodes: {"), 0o600))
	renewed := r.renew("pve1", byCluster)
	r.wantRefused("a damaged file", "the node at 127.0.0.1")
	r.trust(0, "is trusted by the cluster's authority", "--fingerprint", renewed.Fingerprint)
	r.wantTrusted("after writ trust")
}
