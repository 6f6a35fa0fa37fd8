//go:build slow || long

package inprocess_test

import (
	"os"
	"slices"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// The guide shows this test.
func TestAgentDestroysGuest(t *testing.T) {
	t.Parallel()
	site := inprocesstest.New(t)
	service := site.Open(inprocess.Options{})
	web1 := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
	intent := op.Intent{Class: op.GuestDestroy, Target: web1}

	result := service.RunJob(t.Context(), intent, site.Sign(intent), inprocess.Send)

	if _, exists := site.Sim.Guest(100); exists || !result.Executed {
		t.Errorf("the guest exists: %v, error: %v", exists, result.Err)
	}
}

func TestSiteIsIsolatedFromEnvironmentAndOtherSites(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		production := newSite(t)
		conf := must(config.Load(production.Config, nil))
		t.Setenv("WRIT_CONFIG", production.Config)
		t.Setenv("WRIT_URL", conf.Host.Proxmox.URL)
		t.Setenv("WRIT_HOST_PROXMOX_URL", conf.Host.Proxmox.URL)
		t.Setenv("WRIT_STORE_EMBEDDED_PATH", conf.Store.Embedded.Path)
		calls, environ, dir := len(production.Sim.Requests()), os.Environ(), must(os.Getwd())

		s := newSite(t)
		opened := must(inprocess.Open(t.Context(), s.Config, inprocess.Options{})) // as the program under test would
		defer opened.Close()
		sitetest.LedgerIsFree(t, conf.Store.Embedded.Path)
		wantRefused(t, opened.RunJob(t.Context(), destroy(100), production.writ, forbidden(t)), gate.UnknownKey)
		s.run(opened, job.Succeeded)
		must(opened.Client(inprocesstest.Person).Status(t.Context()))
		if got := production.Sim.Requests()[calls:]; len(got) > 0 {
			t.Errorf("the environment's host got %+v", got)
		}
		if !slices.Equal(environ, os.Environ()) || dir != must(os.Getwd()) {
			t.Error("the environment or the working folder has changed")
		}
	})
}
