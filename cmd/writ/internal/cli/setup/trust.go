package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/hostchoice"
	"github.com/writ-pve/writ/cmd/writ/internal/systemd"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
)

const trustLong = `Makes writ trust the certificates that the nodes have now. The service needs no restart.

It accepts a certificate if writ trusts it already, if it is among this node's own files, or if a
trusted node lists it. It shows any other one, and you compare the fingerprint on that node.

It also records the cluster's own authority and each node's public name, so that their renewals need
no command. In a configuration with fingerprints, it offers to replace them by that record.

If writ's files have moved to another node, it offers to correct the nodes' addresses.`

type trustFlags struct {
	config        string
	fingerprints  []string
	yes, thisNode bool
}

// A trustResult is the output of trust.
type trustResult struct {
	Nodes []nodeResult `json:"nodes"`
}

type nodeResult struct {
	Node        string `json:"node,omitempty"`
	Address     string `json:"address"`
	Fingerprint string `json:"fingerprint,omitempty"`
	Trusted     bool   `json:"trusted"`
	Why         string `json:"why"`
}

func (r trustResult) text(w io.Writer) {
	for _, n := range r.Nodes {
		state := "is not trusted:"
		if n.Trusted {
			state = "is trusted by"
		}
		fmt.Fprintf(console.SafeWriter{W: w}, "The certificate of %s %s %s.\n", nodeLabel(n.Node, n.Address), state, n.Why)
	}
}

func nodeLabel(node, address string) string {
	if node == "" {
		return "the node at " + address
	}
	return "node " + node + " at " + address
}

func newTrustCmd(a *app) *cobra.Command {
	var f trustFlags
	cmd := &cobra.Command{
		Use: "trust", Short: "Trust the new certificate of a node", Long: trustLong,
		Example: "  sudo writ trust",
		Args:    console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := console.OneOf(cmd, "this-node", "fingerprint"); err != nil {
				return err
			}

			c, err := config.Load(f.config, os.Environ())
			if err != nil {
				return err
			}
			if f.thisNode {
				return a.trustThisNode(cmd.Context(), c)
			}
			return a.trust(cmd.Context(), c, f)
		},
	}

	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringSliceVar(&f.fingerprints, "fingerprint", nil,
		"SHA-256 fingerprint of a certificate that you have compared on its node")
	fl.BoolVar(&f.yes, "yes", false, "change the configuration without asking; this confirms no certificate")
	fl.BoolVar(&f.thisNode, "this-node", false, "only accept a certificate from this node's own files, as a package's timer does")
	return cmd
}

// A sighting is what an address shows.
type sighting struct {
	hosttrust.Node

	shown    *api.Certificate // nil without a connection
	err      error            // why it isn't accepted
	accepted bool
}

// A certificateReview collects the nodes' certificates, and records those that have a voucher.
type certificateReview struct {
	*app

	conf  *config.Config
	trust *hosttrust.Trust
	nodes []*sighting
}

// reviewCertificates looks at every node. It accepts what is trusted already, or is this node's own.
func (a *app) reviewCertificates(ctx context.Context, c *config.Config) *certificateReview {
	r := &certificateReview{app: a, conf: c, trust: trustfiles.ForAdministrator(c)}
	var looking sync.WaitGroup
	for _, n := range r.trust.Nodes() {
		s := &sighting{Node: n}
		r.nodes = append(r.nodes, s)
		looking.Go(func() { s.shown, s.err = api.ShownCertificate(ctx, "https://"+n.Address) })
	}
	looking.Wait()
	for _, s := range r.pending() {
		switch own := hostchoice.IsThisNode(s.shown); {
		case own && isOtherNode(c, s.Node.Node):
			// Calls for that node would come back to this one, which can't confirm that they are void.
			s.shown, s.err = nil, fmt.Errorf("that address leads to this machine, which is node %s", thisnode.Name())
		case own || r.trust.Knows(s.Address, s.shown.Chain):
			r.accept(s)
		}
	}
	return r
}

// isOtherNode reports whether the configuration has an address for a node that isn't this machine.
func isOtherNode(c *config.Config, node string) bool {
	return c.Host.Proxmox.Nodes[node] != "" && thisnode.Name() != "" && node != thisnode.Name()
}

// pending returns the nodes that show a certificate that isn't accepted.
func (r *certificateReview) pending() []*sighting {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(s *sighting) bool { return s.shown == nil || s.accepted })
}

func (r *certificateReview) accept(s *sighting) {
	s.accepted, s.err = true, nil
	r.trust.Confirm(s.Address, s.shown.Fingerprint)
}

// acceptVouched accepts a certificate if a trusted node lists it.
func (r *certificateReview) acceptVouched(ctx context.Context, s *sighting) bool {
	if r.trust.Voucher(ctx, s.Node, s.shown.Fingerprint) != "" {
		r.accept(s)
	}
	return s.accepted
}

// ask lets people compare the certificates that nothing vouches for. One confirmed node then vouches for the others.
func (r *certificateReview) ask(ctx context.Context, compared []string) error {
	for _, fingerprint := range compared {
		found := false
		for _, s := range r.nodes {
			if s.shown != nil && strings.EqualFold(s.shown.Fingerprint, strings.TrimSpace(fingerprint)) {
				r.accept(s)
				found = true
			}
		}
		if !found {
			return fmt.Errorf("--fingerprint: no node shows the certificate %s. Nothing was changed", api.Clip(fingerprint))
		}
	}

	for _, s := range r.pending() {
		if r.acceptVouched(ctx, s) {
			continue
		}

		r.Say("The certificate of %s is new, and nothing vouches for it.", nodeLabel(s.Node.Node, s.Address))
		s.shown.Trusted = false // only the configuration says which authorities count
		_, err := hostchoice.Confirm(ctx, r.Console, "https://"+s.Address, "", s.shown)
		switch {
		case err == nil:
			r.accept(s)
		case errors.Is(err, console.ErrInterrupted):
			return err
		case r.CanAsk():
			s.err = errors.New("you have not confirmed it")
		default:
			s.err = err
		}
	}
	return nil
}

// record returns the trust file with the accepted certificates. The entries of other nodes stay.
func (r *certificateReview) record(ctx context.Context, path string) hosttrust.Record {
	var record hosttrust.Record
	if r.conf.Host.Proxmox.FollowsRenewals() { // otherwise the file isn't in use, and may be outdated
		record, _ = trustfiles.ReadRecord(path) // a damaged file trusts nothing, and is replaced
	}

	for _, s := range r.nodes {
		if !s.accepted {
			continue
		}
		node, authority, err := r.describe(ctx, s)
		if err != nil {
			r.Say("Warning: can't read the cluster's authority from %s, so a renewal may need this again: %v", s.Address, err)
		}
		if r.conf.Host.Proxmox.Nodes[s.Node.Node] == "" { // the configuration's name stays, even if another node answers
			s.Node.Node = cmp.Or(node, s.Node.Node)
		}
		record.Authority = cmp.Or(authority, record.Authority)
	}

	for _, s := range r.nodes {
		if s.accepted {
			record.Accept(s.Node, s.shown.Chain)
		}
	}
	return record
}

// describe asks an accepted node for its name and for the cluster's authority.
func (r *certificateReview) describe(ctx context.Context, s *sighting) (node, authority string, err error) {
	host, err := hostchoice.PinnedHost(r.conf.Host.Proxmox, "https://"+s.Address, s.shown)
	if err != nil {
		return "", "", err
	}
	defer host.Close()
	state, err := host.Identify(ctx, host.Front)
	if err != nil {
		return "", "", err
	}
	authority, err = host.ClusterAuthority(ctx, state.Local)
	return state.Local, authority, err
}

// result checks the nodes against the files as they are now, which is what the service does.
func (r *certificateReview) result() (result trustResult, all bool) {
	written := trustfiles.ForAdministrator(r.conf)
	all = true
	for _, s := range r.nodes {
		n := nodeResult{Node: s.Node.Node, Address: s.Address}
		err := s.err
		if s.shown != nil {
			n.Fingerprint = s.shown.Fingerprint
		}
		if s.accepted {
			var basis hosttrust.Basis
			basis, err = written.Check(s.Address, s.shown.Chain)
			n.Trusted, n.Why = err == nil, string(basis)
		}
		if err != nil {
			n.Why, all = err.Error(), false
		}
		result.Nodes = append(result.Nodes, n)
	}
	return result, all
}

func (a *app) trust(ctx context.Context, c *config.Config, f trustFlags) error {
	path := hostchoice.TrustPath(c)
	if err := files.CheckWritable(filepath.Dir(path)); err != nil {
		return err
	}
	c, err := a.followMove(ctx, c, f.yes)
	if err != nil {
		return err
	}

	r := a.reviewCertificates(ctx, c)
	if len(r.nodes) == 0 {
		return fmt.Errorf("%s is plain HTTP, which has no certificate", c.Host.Proxmox.URL)
	}
	if err := r.ask(ctx, f.fingerprints); err != nil {
		return err
	}

	// A configuration only changes its kind of trust if its main node works afterwards.
	changes := r.nodes[0].accepted
	if c.Host.Proxmox.FollowsRenewals() {
		changes = slices.ContainsFunc(r.nodes, func(s *sighting) bool { return s.accepted })
	}
	if changes {
		if err := hostchoice.Follow(ctx, a.Console, c, r.record(ctx, path), f.yes); err != nil {
			return err
		}
		if err := systemd.EnableTrustTimer(ctx, f.config); err != nil {
			return err
		}
	}

	result, all := r.result()
	return a.ShowCheck(result, all, result.text)
}

// trustThisNode accepts a new certificate that is among this node's files. The service can't read those.
func (a *app) trustThisNode(ctx context.Context, c *config.Config) error {
	p := c.Host.Proxmox
	if !p.FollowsRenewals() { // fingerprints and ca_file keep their meaning
		return nil
	}
	record := p.TrustFile
	if files.Missing(record) {
		record = filepath.Dir(record)
	}
	if err := files.CheckOnlyRootWrites(c.Source, record); err != nil {
		return fmt.Errorf("%w: that user could have root overwrite any file. Let only root write there", err)
	}
	r := a.reviewCertificates(ctx, c)
	before := trustfiles.ForAdministrator(c)
	r.nodes = slices.DeleteFunc(r.nodes, func(s *sighting) bool { return !s.accepted || before.Knows(s.Address, s.shown.Chain) })
	if len(r.nodes) == 0 {
		return nil
	}
	if err := trustfiles.WriteRecord(p.TrustFile, r.record(ctx, p.TrustFile)); err != nil {
		return err
	}
	result, _ := r.result()
	return a.Show(result, result.text)
}

// recordTrust records the cluster's authority and the nodes' names. It reads them with the administrator's token, because the
// service may have none yet.
func (a *app) recordTrust(ctx context.Context, configPath string, host *setupSession) error {
	c, err := config.Load(configPath, os.Environ())
	if err != nil || !c.Host.Proxmox.FollowsRenewals() {
		return err
	}
	p := &c.Host.Proxmox
	p.TokenID = host.conf.TokenID
	p.Secret = config.Secret(host.conf.Secret)
	p.TokenSecretFile = ""
	r := a.reviewCertificates(ctx, c)
	for _, s := range r.pending() {
		// addNodes has also accepted a public certificate for the node's address, such as that of a proxy.
		if s.shown.Trusted && hosttrust.NameIn(s.Address) != "" {
			r.accept(s)
		} else if !r.acceptVouched(ctx, s) {
			a.Say("Nothing vouches for the certificate of %s. Run %s", nodeLabel(s.Node.Node, s.Address), trustfiles.Command(c))
		}
	}
	if err := trustfiles.WriteRecord(p.TrustFile, r.record(ctx, p.TrustFile)); err != nil {
		return err
	}
	return systemd.EnableTrustTimer(ctx, configPath)
}

// followMove corrects a configuration that mistakes this node for another, such as after its files were copied from that node.
func (a *app) followMove(ctx context.Context, c *config.Config, yes bool) (*config.Config, error) {
	p := c.Host.Proxmox
	nodes := trustfiles.ForAdministrator(c).Nodes()
	if len(nodes) == 0 || !hostchoice.IsLoopbackURL(p.URL) || !isOtherNode(c, nodes[0].Node) {
		return c, nil
	}

	shown, _ := api.ShownCertificate(ctx, p.URL) // the review of the certificates reports an error
	if !hostchoice.IsThisNode(shown) {
		return c, nil
	}

	m, err := hostchoice.PlanMove(ctx, c, p.URL, shown)
	if err != nil {
		return nil, err
	}
	a.Say("The configuration is from node %s, and this machine is node %s.\n%s", nodes[0].Node, thisnode.Name(), m)
	if !yes {
		if ok, err := a.Confirm(ctx, "Change the addresses?"); err != nil || !ok {
			a.Say("Nothing was changed.")
			return nil, cmp.Or(err, console.ExitWith(console.ExitFailed))
		}
	}

	if c, err = hostchoice.ApplyMove(ctx, a.Console, m); err == nil {
		a.Say("Changed %s. Restart the service, so that it uses the new addresses.", c.Source)
	}
	return c, err
}
