//go:build slow || long

package service

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/internal/porttest"
)

func startAfterRollback(t *testing.T, c *config.Config) *Service {
	t.Helper()
	store, err := ledger.Open(t.Context(), c, slog.New(slog.DiscardHandler))
	sitetest.NoError(t, err)
	_, err = ledger.AcceptRollback(t.Context(), store, c, "disk lost", restore.Comparison{})
	sitetest.NoError(t, err)
	sitetest.NoError(t, store.Close())

	s, err := startTest(t, c)
	sitetest.NoError(t, err)
	return s
}

func TestOnlyOwnTasksFromBeforeARollbackAreLostAttempts(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		s := startAfterRollback(t, c)
		defer sitetest.Stop(t, s)

		user, token := c.Host.Proxmox.User, "!"+op.Nonce("ab").TokenPrefix()+"1"
		before, after := s.Desk.RestoredAt().Add(-time.Second), s.Desk.RestoredAt().Add(time.Second)
		for task, want := range map[outside.Task]bool{
			{User: user + token, Began: before, Ended: after}: true,
			{User: user + token, Began: after}:                false,
			{User: "root@pam" + token, Began: before}:         false,
			{User: user + "!other", Began: before}:            false,
		} {
			if got, err := (outsideWatch{s}).isLostAttempt(t.Context(), task); err != nil || got != want {
				t.Errorf("%+v: got %t, %v, want %t", task, got, err, want)
			}
		}
	})
}

func TestEventsPortRefusesLostCheckpoint(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		c.Serve.EventsListen = porttest.Free(t)
		defer sitetest.Stop(t, startAfterRollback(t, c))

		conf, err := esdb.ParseConnectionString("esdb://" + c.Serve.EventsListen + "?tls=false")
		sitetest.NoError(t, err)
		client, err := esdb.NewClient(conf)
		sitetest.NoError(t, err)
		defer client.Close()

		_, err = client.SubscribeToAll(t.Context(), esdb.SubscribeToAllOptions{From: esdb.Position{Commit: 1 << 30, Prepare: 1 << 30}})
		if err == nil || !strings.Contains(err.Error(), "restored") {
			t.Errorf("got %v, want an error that names the restore", err)
		}
	})
}
