//go:build slow || long

package kills_test

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// deeds are an attempt's real effects.
type deeds struct {
	tasks     []string
	kinds     []cluster.EffectKind
	fulfilled int // how often it had its full effect
}

// none reports whether there was no lasting effect.
func (d *deeds) none() bool { return d == nil || proxmoxtest.Undone(d.kinds) }

// judge compares the real effects with the record: at most one for each nonce, announced, and on
// the right target. Operations on record as done or without effect must be so. acted counts the
// attempts with an effect.
func judge(effects []cluster.Effect, r *record, orders map[op.Nonce]*order, sent map[*attempt]int) (wrong []string, acted int) {
	found := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	did := make(map[*attempt]*deeds)
	restored := make(map[*attempt][]int) // guests that it has restored itself
	begun := make(map[*attempt]bool)     // it has replaced its target with a stub
	for _, e := range effects {
		if startedAgain(e, orders) {
			continue
		}
		a := r.by(e.Auth, e.At, func(a *attempt) bool { return a.intent.Target.Disk == e.Device })
		if a == nil {
			found("effect %d, %s on %s by %q: it was never announced, or later", e.Seq, e.Kind, e.Name, e.Auth)
			continue
		}
		o := orders[a.nonce]
		switch {
		case o != nil && o.hit(e):
			if e.Kind == cluster.GuestRestored {
				restored[a] = append(restored[a], e.Instance)
			}
			begun[a] = begun[a] || e.Kind == cluster.GuestOverwritten
		case slices.Contains(restored[a], e.Instance): // by a second copy of the request
		case begun[a] && e.VMID == o.guest.VMID && isStub(e): // by one, after the first copy's worker died
		default:
			found("effect %d, %s: %s hit %+v, which its order does not name", e.Seq, e.Kind, a, e)
		}
		d := did[a]
		if d == nil {
			d = &deeds{}
			did[a] = d
		}
		d.kinds = append(d.kinds, e.Kind)
		if proxmoxtest.Fulfils(e.Kind, a.intent) {
			d.fulfilled++
		}
		if !slices.Contains(d.tasks, e.UPID) {
			d.tasks = append(d.tasks, e.UPID)
		}
	}
	by := make(map[op.Nonce][]int) // numbers of attempts with an effect
	for a, d := range did {
		if !d.none() {
			by[a.nonce] = append(by[a.nonce], a.number)
		}
		// What the cluster's proxies deliver twice is two tasks. If the first
		// died half-way, the second goes on with the same target.
		if n := max(len(d.tasks), d.fulfilled); n > 1 && sent[a] < n {
			found("%s, sent %d times, took effect %d times by %d tasks: %q", a, sent[a], d.fulfilled, len(d.tasks), d.tasks)
		}
	}
	for n, numbers := range by {
		if len(numbers) > 1 {
			found("op %s took effect %d times, by its attempts %v", n.Short(), len(numbers), numbers)
		}
	}
	for _, a := range r.attempts {
		d := did[a]
		switch {
		case a.succeeded && (d == nil || d.fulfilled == 0):
			found("%s succeeded on record, and has done %+v", a, d)
		case a.failed != nil && a.failed.Effect == op.EffectNone && !d.none():
			found("%s is on record as %s without effect, and had one: %v", a, a.failed.Kind, d.kinds)
		case a.failed != nil && a.failed.Effect == op.EffectPartial && d == nil:
			found("%s is on record as %s with a part of its effect, and had none", a, a.failed.Kind)
		}
	}
	return wrong, len(did)
}

// isStub reports whether a guest is only a number, as at the beginning of a restore.
func isStub(e cluster.Effect) bool {
	return e.UUID == "" && (e.Name == fmt.Sprint("VM ", e.VMID) || e.Name == fmt.Sprint("CT", e.VMID))
}

// startedAgain reports whether the host started a machine as part of a reboot.
func startedAgain(e cluster.Effect, orders map[op.Nonce]*order) bool {
	if e.Kind != cluster.GuestStarted || e.Auth != "root@pam" {
		return false
	}
	for _, o := range orders {
		if o.intent.Class == op.GuestReboot && o.hit(e) {
			return true
		}
	}
	return false
}
