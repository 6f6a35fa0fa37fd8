//go:build slow || long

package service

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

func TestFullUserConfigStopsLaunching(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sleep(time.Until(time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)))
		w := &faultWorld{t: t, store: storetest.NewMemory(faultLedger)}
		w.startCluster(pvesim.QEMU)
		host, err := proxmox.New(w.conf, nil)
		w.must(err)
		defer host.Close()
		var log bytes.Buffer
		s := &Service{Host: host, opts: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}
		s.userConfig.service = s

		if _, _, _, known := s.userConfig.lastSize(); known {
			t.Error("figures: known before the first check")
		}
		if err := s.userConfig.check(canceledContext()); err != nil || log.Len() > 0 {
			t.Errorf("while the service stops: got %v, and in the log %q", err, log.String())
		}
		if err := s.userConfig.check(t.Context()); err != nil || log.Len() > 0 {
			t.Errorf("with room: got %v, and in the log %q", err, log.String())
		}
		w.sim.FillUserConfig(400_000)
		for range 3 {
			if err := s.userConfig.check(t.Context()); err != nil {
				t.Errorf("half full: got %v", err)
			}
		}
		if got := log.String(); strings.Count(got, "is filling up") != 1 || !strings.Contains(got, "pveum user list") {
			t.Errorf("half full: got in the log %q, want one warning with the remedy", got)
		}
		w.sim.FillUserConfig(200_000)
		for n := range 2 {
			err := s.userConfig.check(t.Context())
			if err == nil || !strings.Contains(err.Error(), "/etc/pve/user.cfg") ||
				!strings.Contains(err.Error(), "remove unused users, API tokens") ||
				!strings.Contains(err.Error(), "no token whose comment begins with writ") {
				t.Errorf("nearly full: got %v, want the file, the remedy, and what to leave alone", err)
			}
			if n == 0 { // without an answer, the last known size counts
				_, err = w.sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/access/users", Status: 596})
				w.must(err)
			}
		}
		if size, most, tokens, known := s.userConfig.lastSize(); !known || size < 800_000 || most < size || tokens != 0 {
			t.Errorf("figures: got %d of %d, %d tokens, %t", size, most, tokens, known)
		}
		w.sim.FillUserConfig(1_000_000)
		sleep(time.Minute)
		if err := s.userConfig.check(t.Context()); err != nil {
			t.Errorf("with room again: got %v", err)
		}

		for n := range 3800 {
			_, err := w.sim.AddToken(fmt.Sprintf("%s!w-%040x-1", launcher, n), pvesim.Token{Expire: 1, Comment: strings.Repeat("x", 150)})
			w.must(err)
		}
		if err := s.userConfig.check(t.Context()); err == nil || !strings.Contains(err.Error(), "removed automatically") ||
			!strings.Contains(err.Error(), "3800 tokens of attempts") {
			t.Errorf("full of tokens: got %v, want writ's own tokens named", err)
		}
	})
}

func TestIdleServiceChecksUserConfigLessOften(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &faultWorld{t: t}
		w.startCluster(pvesim.QEMU)
		host, err := proxmox.New(w.conf, nil)
		w.must(err)
		defer host.Close()
		s := &Service{Host: host, opts: Options{Log: slog.New(slog.DiscardHandler)}}
		s.userConfig.service = s
		const room, full = 1_000_000, 200_000
		for i, step := range []struct {
			free  int
			pause time.Duration
			ops   eventstore.Position
			stops bool
		}{
			{room, 0, 1, false},
			{full, time.Minute, 1, false}, // it doesn't look
			{full, time.Minute, 2, true},  // after an op
			{room, time.Minute, 2, false}, // while it is stopped
			{full, userConfigTTL, 2, true},
		} {
			w.sim.FillUserConfig(step.free)
			sleep(step.pause)
			if err := s.userConfig.watch(t.Context(), eventstore.After(step.ops)); (err != nil) != step.stops {
				t.Errorf("step %d: got %v, want an error: %t", i, err, step.stops)
			}
		}
	})
}
