package demo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// The demo checks its claims against the simulated host's own account and the ledger, without the service.

// requests returns this scene's requests that would change the host.
func (w *world) requests() []pvesim.RequestRecord {
	return slices.DeleteFunc(w.sim.Requests()[w.seenRequests:], func(r pvesim.RequestRecord) bool {
		return strings.HasSuffix(r.Path, "/access/ticket") // a login
	})
}

// effects returns what really happened to guests in this scene.
func (w *world) effects() []cluster.Effect { return w.sim.Effects()[w.seenEffects:] }

func count[T any](all []T, matches func(T) bool) (n int) {
	for _, item := range all {
		if matches(item) {
			n++
		}
	}
	return n
}

// destroyed counts how often this very machine was destroyed.
func (w *world) destroyed(g pvesim.Guest) int {
	return count(w.sim.Effects(), func(e cluster.Effect) bool {
		return e.Kind == cluster.GuestDestroyed && e.Instance == g.Instance
	})
}

// touched counts the effects on this very machine, except for those of the recycle bin.
func (w *world) touched(g pvesim.Guest) int {
	return count(w.sim.Effects(), func(e cluster.Effect) bool {
		return e.Instance == g.Instance && e.Kind != cluster.GuestSetAside && e.Kind != cluster.GuestKept
	})
}

// alive reports whether this very machine exists unchanged, with all its disks.
func (w *world) alive(g pvesim.Guest) bool {
	now, ok := w.sim.Guest(g.VMID)
	if !ok || now.Instance != g.Instance {
		return false
	}
	return slices.Equal(now.Disks, g.Disks) && w.touched(g) == 0
}

// claimAlive claims that a machine exists unchanged.
func (w *world) claimAlive(text string, g pvesim.Guest) claim {
	if w.alive(g) {
		return claim{Text: text, Holds: true}
	}
	return claim{Text: text, Found: fmt.Sprintf("%d changes to it in the host's record", w.touched(g))}
}

// claimUntouched claims that the host got no request for a change in this scene.
func (w *world) claimUntouched() claim {
	c := claim{Text: "the host was not asked to change anything", Holds: len(w.requests()) == 0 && len(w.effects()) == 0}
	if !c.Holds {
		c.Found = fmt.Sprintf("%d requests, %d effects", len(w.requests()), len(w.effects()))
	}
	return c
}

// deleteRequests counts this scene's requests to destroy a guest.
func (w *world) deleteRequests(vmid int) int {
	return count(w.requests(), func(r pvesim.RequestRecord) bool {
		return r.Method == http.MethodDelete && strings.HasSuffix(r.Path, fmt.Sprintf("/%d", vmid))
	})
}

// effectsText describes what happened on the host in this scene.
func (w *world) effectsText() string { return w.effectsSince(0) }

// effectsSince describes what happened on the host after the first n effects of the scene.
func (w *world) effectsSince(n int) string {
	verbs := map[cluster.EffectKind]string{
		cluster.GuestDestroyed: "destroyed", cluster.GuestSetAside: "set aside", cluster.GuestKept: "put back",
		cluster.GuestRestored: "restored",
	}
	var words []string
	for _, e := range w.effects()[n:] {
		if verb, ok := verbs[e.Kind]; ok {
			words = append(words, fmt.Sprintf("VM %d %q %s", e.VMID, e.Name, verb))
		} else if e.Kind == cluster.PoolDestroyed {
			words = append(words, "the pool destroyed")
		}
	}
	return cmp.Or(strings.Join(words, ", "), "nothing")
}

// onRecord folds an op from the ledger, which checks its chain and transitions.
func (w *world) onRecord(ctx context.Context, n op.Nonce) (op.Op, error) {
	return journal.LoadOp(ctx, w.ledger, eventstore.LedgerID(w.site.Ledger), n)
}

// events returns the types of an op's events.
func (w *world) events(ctx context.Context, n op.Nonce) ([]string, error) {
	var types []string
	for e, err := range w.ledger.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		types = append(types, e.Type)
	}
	return types, nil
}

// opsOnRecord returns all ops in the ledger.
func (w *world) opsOnRecord(ctx context.Context) ([]op.Op, error) {
	var nonces []op.Nonce
	for e, err := range w.ledger.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		if n, ok := op.NonceOfStream(string(e.Stream)); ok && e.Revision == 0 {
			nonces = append(nonces, n)
		}
	}
	ops := make([]op.Op, 0, len(nonces))
	for _, n := range nonces {
		o, err := w.onRecord(ctx, n)
		if err != nil {
			return nil, err
		}
		ops = append(ops, o)
	}
	return ops, nil
}

// refusals returns the reasons of recorded refusals, oldest first.
func (w *world) refusals(ctx context.Context) ([]string, error) {
	var reasons []string
	for e, err := range w.ledger.ReadStream(ctx, eventstore.StreamID(op.GateStream(w.instance)), 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if e.Type != op.TypeRefused {
			continue
		}
		var r op.Refused
		if err := op.Unmarshal(e.Data, &r); err != nil {
			return nil, err
		}
		reasons = append(reasons, r.Reason)
	}
	return reasons, nil
}

// signersOnRecord verifies an op's recorded writ, using only public keys, and returns the signers' names.
func (w *world) signersOnRecord(o op.Op) (string, error) {
	if o.Started == nil {
		return "no such op", nil
	}
	u, err := signedop.Parse(o.Started.Envelope)
	if err != nil {
		return "", err
	}
	var keys []signedop.Key
	for _, p := range w.people {
		keys = append(keys, p.signer.Key())
	}
	verified, _ := u.Verify(keys)
	if verified == nil || u.Digest() != o.Started.PayloadSHA256 {
		return "no valid signature", nil
	}
	var names []string
	for _, k := range verified.Keys() {
		for _, p := range w.people {
			if p.signer.Key().Fingerprint == k.Fingerprint {
				names = append(names, p.name)
			}
		}
	}
	return strings.Join(names, " and "), nil
}

// tamper changes a writ's document without its signatures.
func tamper(raw []byte, was, becomes string) ([]byte, error) {
	var env struct {
		Payload     []byte           `json:"payload"`
		PayloadType string           `json:"payloadType"`
		Signatures  []map[string]any `json:"signatures"`
	}
	if err := op.Unmarshal(raw, &env); err != nil {
		return nil, err
	}
	changed := bytes.ReplaceAll(env.Payload, []byte(was), []byte(becomes))
	if bytes.Equal(changed, env.Payload) {
		return nil, fmt.Errorf("tamper: the document does not hold %s", was)
	}
	env.Payload = changed
	return op.Marshal(env)
}

type ledgerReader interface {
	eventstore.Reader
	eventstore.Subscriber
}
