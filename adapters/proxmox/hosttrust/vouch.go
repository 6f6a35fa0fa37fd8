package hosttrust

import (
	"context"
	"crypto/x509"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

const (
	// askWithin limits how long a handshake waits for other nodes.
	askWithin = 5 * time.Second
	// askAgainAfter keeps the gateway's clients from flooding other nodes while a certificate is refused.
	askAgainAfter = 5 * time.Second
)

// askOthers accepts a refused certificate if a trusted node vouches for it.
func (t *Trust) askOthers(refused *UntrustedError) {
	t.asking.Lock()
	defer t.asking.Unlock()
	t.mu.Lock()
	record, accepted := t.rules.Record, t.vouched[refused.Address] == refused.Fingerprint
	t.mu.Unlock()
	maps.DeleteFunc(t.asked, func(_ string, at time.Time) bool { return time.Since(at) >= askAgainAfter })
	question := refused.Address + " " + refused.Fingerprint
	if _, justAsked := t.asked[question]; justAsked || accepted {
		return
	}
	// A handshake has no context to pass on.
	voucher := t.Voucher(context.Background(), Node{Address: refused.Address, Node: refused.Node}, refused.Fingerprint)
	if voucher != "" {
		t.remember(record, refused, voucher)
		return
	}
	if t.asked == nil {
		t.asked = make(map[string]time.Time)
	}
	t.asked[question] = time.Now()
}

// Voucher returns the address of another, trusted node that lists a fingerprint as that of n, or "". Every node has the
// certificates of all nodes in /etc/pve.
func (t *Trust) Voucher(ctx context.Context, n Node, fingerprint string) string {
	others := slices.DeleteFunc(t.Nodes(), func(other Node) bool { return other.Address == n.Address })
	if n.Node == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	answers := make(chan string, len(others))
	for _, other := range others { // in parallel, because a node that is down takes until the timeout
		go func() {
			if t.lists(ctx, other.Address, n.Node, fingerprint) {
				answers <- other.Address
			} else {
				answers <- ""
			}
		}()
	}
	for range others {
		if voucher := <-answers; voucher != "" {
			return voucher
		}
	}
	return ""
}

// lists reports whether the node at an address lists a fingerprint for another node.
func (t *Trust) lists(ctx context.Context, address, node, fingerprint string) bool {
	tokenID, secret, err := t.cfg.Token()
	if err != nil {
		return false
	}

	// This connection needs a certificate that is trusted already. If it could be vouched for in turn, two strangers could
	// vouch for each other. Without trust, the handshake fails before the token is sent.
	trusted := api.VerifiedBy(func(chain []*x509.Certificate) error {
		if _, refusal := t.known(address, chain); refusal != nil {
			return refusal
		}
		return nil
	})

	client, err := api.NewClient(api.Options{
		BaseURL: "https://" + address, TokenID: tokenID, Secret: secret, TLS: trusted, PollTimeout: askWithin, ReadOnly: true,
	})
	if err != nil {
		return false
	}
	defer client.Close()

	listed, err := client.Typed().Nodes(ctx)
	// It must be listed for this node. Another node's certificate at this address means that requests go to the wrong node.
	return err == nil && slices.ContainsFunc(listed, func(n *api.NodeStatus) bool {
		return n.Node == node && strings.EqualFold(n.SSLFingerprint, fingerprint)
	})
}

// remember replaces the node's pin, so that its old certificate stops counting. The caller holds asking.
func (t *Trust) remember(under Record, accepted *UntrustedError, voucher string) {
	t.mu.Lock()
	if !reflect.DeepEqual(t.refresh().Record, under) { // the voucher may have lost its trust meanwhile
		t.mu.Unlock()
		return
	}
	t.vouched[accepted.Address] = accepted.Fingerprint
	vouched := maps.Clone(t.vouched)
	t.mu.Unlock()
	if t.cfg.Log == nil {
		return
	}
	t.cfg.Log.Info("a node's new certificate is trusted",
		"node", accepted.Node, "reason", "the node at "+voucher+" lists the fingerprint "+accepted.Fingerprint)
	if err := t.cfg.SaveVouched(under, vouched); err != nil {
		t.cfg.Log.Warn("can't save the node's new certificate; other nodes will be asked again after a restart", "err", err)
	}
}
