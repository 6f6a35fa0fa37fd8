package demo

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
)

// A playground is what users can try after the scenes.
type playground struct {
	page  string       // address of the web page
	links []personLink // to sign in there
	until time.Time    // when the links expire
	waits requested    // for approval
	spare int          // VMID of a machine without a request
}

type personLink struct{ name, link string }

// openPlayground creates three machines, requests the removal of one, and creates links to sign in.
func (w *world) openPlayground(ctx context.Context) (p playground, err error) {
	p.spare = 111
	for _, g := range []pvesim.Guest{
		{VMID: 202, Name: "wiki", Node: "pve2", Disks: []string{"local-lvm:16"}, MACs: []string{""}},
		{VMID: 210, Name: "old-shop", Node: "pve1", Disks: []string{"local-lvm:32", "local-lvm:200"}, MACs: []string{""}},
		{VMID: p.spare, Name: "scratch", Node: "pve2", Disks: []string{"local-lvm:8"}, MACs: []string{""}},
	} {
		if _, err := w.sim.AddGuest(g); err != nil {
			return p, err
		}
	}

	p.waits, err = w.request(ctx, w.scriptToken, "", map[string]any{
		"intent": op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 210}}},
		"reason": "OPS-130: the new shop has been live for a month",
	})
	if err != nil || p.waits.Nonce == "" {
		return p, fmt.Errorf("nothing was left to sign: %s %s: %w", p.waits.Reason, p.waits.Detail, err)
	}
	if _, err := w.awaitBin(ctx, p.waits.Nonce); err != nil {
		return p, err
	}

	p.page = w.page
	path := w.path("writ.yaml")
	text, err := os.ReadFile(path) //nolint:gosec // the demo has written it
	if err != nil {
		return p, err
	}
	// For writ token create --web. The file ends with the section serve.
	if err := files.Replace(path, fmt.Appendf(text, "  url: %s\n", p.page)); err != nil {
		return p, err
	}

	c, err := config.Load(path, nil)
	if err != nil {
		return p, err
	}
	now := w.show.now().UTC().Truncate(time.Second)
	p.until = now.Add(route.LinkLifetime)
	for _, person := range w.people {
		if _, err := c.AddLink(p.page, config.TokenEntry{Name: person.name, Created: now}, func(link string) error {
			p.links = append(p.links, personLink{person.name, link})
			return nil
		}); err != nil {
			return p, err
		}
	}
	return p, nil
}

// policyEvery is how often the policy file is checked for changes.
const policyEvery = time.Second

// runOn keeps everything running until ctx ends. It reloads the policy when its file changes, so that a new
// passkey can sign at once.
func (w *world) runOn(ctx context.Context) {
	path := w.path("policy.yaml")
	for seen := files.Stat(path); (clock.System{}).Wait(ctx, policyEvery) == nil; {
		now := files.Stat(path)
		if files.Unchanged(seen, now) {
			continue
		}
		seen = now
		if policy, err := w.service.ReloadPolicy(ctx); err != nil {
			w.show.printf("\npolicy.yaml was changed, but the previous policy stays in force: %v\n", err)
		} else {
			w.show.printf("\npolicy.yaml was changed, and is in force as number %d.\n", policy.Serial())
		}
	}
}
