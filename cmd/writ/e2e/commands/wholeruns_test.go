package commands

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// The quick level destroys a guest through each interface. These tests share one program, because linking the service takes longer
// than they do.

func wantDestroyed(w *servicetest.World, vmid int) {
	w.T.Helper()
	w.Until("the destroy", func() bool { _, exists := w.Sim.Guest(vmid); return !exists })
}

func TestDestroyThroughHTTP(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		api := &client.Client{URL: w.Service.URL, HTTP: writtest.Client}

		wanted := client.Request{Intent: sitetest.Destroy105().Intent, Reason: "retired"}
		made, err := api.Request(t.Context(), wanted)
		must(t, err)
		_, err = api.Sign(t.Context(), made, wanted, w.Bob)
		must(t, err)

		order, err := api.Wait(t.Context(), made.Nonce, nil)
		if err != nil || order.Outcome != request.OutcomeSucceeded {
			t.Errorf("got %+v, %v", order, err)
		}
		wantDestroyed(w, 105)
	})
}

func TestDestroyThroughTheCommands(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		bob, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
		must(t, err)
		key := writtest.File(t, "bob.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: bob})))
		writ := func(want string, args ...string) {
			t.Helper()
			var said strings.Builder
			code := run(t.Context(), append(args, "--url", w.Service.URL), strings.NewReader(""), &said, &said)
			if code != 0 || !strings.Contains(said.String(), want) {
				t.Fatalf("writ %s: exit code %d, want 0 and %q:\n%s", args[0], code, want, &said)
			}
		}

		writ("requested: guest-destroy", "request", "web-3", "--reason", "retired")
		writ("has all signatures", "approve", "web-3", "--key", key, "--format", "raw", "--yes")
		wantDestroyed(w, 105)
		writ("SOUND", "audit", "verify")
	})
}

func TestDestroyThroughTheGateway(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)

		task := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		if _, exists := w.Sim.Guest(105); !exists || w.Task(task) != "running" {
			t.Fatal("the call didn't wait for approval")
		}

		if exit := w.Approved(w.Requests()[0], task); exit != "OK" {
			t.Errorf("the task has ended with %q", exit)
		}
		wantDestroyed(w, 105)
		w.WantSound()
	})
}

func TestDestroyThroughTheLibrary(t *testing.T) {
	site := inprocesstest.New(t)
	service := site.Open(inprocess.Options{})
	intent := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}}
	signed := site.Sign(intent)

	first := service.RunJob(t.Context(), intent, signed, inprocess.Send)
	second := service.RunJob(t.Context(), intent, signed, inprocess.Send)

	if _, exists := site.Sim.Guest(100); exists || !first.Executed || second.Executed || !second.AlreadyApplied {
		t.Errorf("the guest exists: %t, after %+v and %+v", exists, first, second)
	}
}
