package demo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// The demo checks its claims against the simulated host's own account, and against the ledger as an auditor gets it.

// requests returns this scene's requests that would change the host.
func (w *world) requests() []pvesim.RequestRecord {
	return slices.DeleteFunc(w.sim.Requests()[w.seenRequests:], isHousekeeping)
}

// isHousekeeping reports whether a request is a login, or maintains the service's own tokens. The service cleans up after earlier
// scenes in the background, so on a slow machine that work can fall into any scene.
func isHousekeeping(r pvesim.RequestRecord) bool {
	if strings.HasSuffix(r.Path, "/access/ticket") {
		return true
	}

	_, token, isOwnToken := strings.Cut(r.Path, "/access/users/"+simcluster.ServiceUser+"/token/")
	beginsAttempt := r.Method == http.MethodPost && api.AttemptTokenForm.MatchString(token)
	return isOwnToken && !beginsAttempt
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
	requests, effects := w.requests(), w.effects()
	c := claim{Text: "the host was not asked to change anything", Holds: len(requests) == 0 && len(effects) == 0}
	if !c.Holds {
		c.Found = fmt.Sprintf("%d requests, %d effects", len(requests), len(effects))
	}
	if len(requests) > 0 {
		c.Found += fmt.Sprintf("; the first request is %s %s", requests[0].Method, requests[0].Path)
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

// recorded returns the events of the streams that begin with a prefix. It reads the service's export, or the ledger's folder
// while the service is stopped.
func (w *world) recorded(ctx context.Context, prefix string) ([]eventstore.Recorded, error) {
	filter := eventstore.Filter{StreamPrefixes: []string{prefix}}
	if w.service == nil {
		store, err := pebblestore.Open(w.path("ledger"), pebblestore.Options{})
		if err != nil {
			return nil, err
		}
		events, err := collect(store.ReadAll(ctx, eventstore.Cursor{}, filter))
		return events, errors.Join(err, store.Close())
	}
	export, err := w.export(ctx)
	if err != nil {
		return nil, err
	}
	source, err := audit.OpenExport(bytes.NewReader(export), 0)
	if err != nil {
		return nil, err
	}
	return collect(source.Events(ctx, filter))
}

func collect(events iter.Seq2[eventstore.Recorded, error]) (all []eventstore.Recorded, _ error) {
	for e, err := range events {
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

// opsOnRecord folds all ops in the ledger, which checks their chains and transitions.
func (w *world) opsOnRecord(ctx context.Context) (map[op.Nonce]op.Op, error) {
	events, err := w.recorded(ctx, op.StreamPrefix)
	ops := make(map[op.Nonce]op.Op)
	for _, e := range events {
		n, _ := op.NonceOfStream(string(e.Stream)) // with a wrong nonce, the chain doesn't hold
		o, ok := ops[n]
		if !ok {
			o = op.New(w.site.Ledger, n)
		}
		if err := o.Apply(journal.RecordOf(e)); err != nil {
			return nil, err
		}
		ops[n] = o
	}
	return ops, err
}

// onRecord returns one op, which is empty if the ledger doesn't have it.
func (w *world) onRecord(ctx context.Context, n op.Nonce) (op.Op, error) {
	ops, err := w.opsOnRecord(ctx)
	return ops[n], err
}

// events returns the types of an op's events.
func (w *world) events(ctx context.Context, n op.Nonce) (types []string, _ error) {
	events, err := w.recorded(ctx, n.Stream())
	for _, e := range events {
		types = append(types, e.Type)
	}
	return types, err
}

// refusals returns the reasons of recorded refusals, oldest first.
func (w *world) refusals(ctx context.Context) (reasons []string, _ error) {
	events, err := w.recorded(ctx, op.GateStream(w.instance))
	for _, e := range events {
		if e.Type != op.TypeRefused {
			continue
		}
		var r op.Refused
		if err := op.Unmarshal(e.Data, &r); err != nil {
			return nil, err
		}
		reasons = append(reasons, r.Reason)
	}
	return reasons, err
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
