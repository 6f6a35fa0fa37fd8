//go:build slow || long

package service_test

import (
	"context"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// wrapDatabase changes the connections that instances open from now on.
func wrapDatabase(t *testing.T, wrap func(bubbletest.Database) ledger.Database) {
	t.Helper()
	open := ledger.OpenDatabase
	t.Cleanup(func() { ledger.OpenDatabase = open })

	ledger.OpenDatabase = func(ctx context.Context, o esdb.Options) (ledger.Database, error) {
		db, err := open(ctx, o)
		return wrap(db.(bubbletest.Database)), err
	}
}

func TestStatusAndKeepNameRejectedPassword(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		var rejected atomic.Bool
		wrapDatabase(t, func(db bubbletest.Database) ledger.Database {
			db.OnRead = func(storetest.ReadCall) (int, error) {
				if rejected.Load() {
					return 0, eventstore.ErrLoginRejected
				}
				return 0, nil
			}
			return db
		})

		w.Conf = &first
		w.Start()
		standby, err := servicetest.Start(t, &second)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, standby)

		rejected.Store(true)
		defer rejected.Store(false)
		sitetest.NoError(t, clock.System{}.Wait(t.Context(), time.Minute))

		for name, s := range map[string]*service.Service{"leader": w.Service, "standby": standby} {
			if status, _ := storyOf(t, s, "", "/v1/status"); !strings.Contains(status, "password_file") {
				t.Errorf("the %s's status doesn't name the password: %s", name, status)
			}

			_, err := s.Desk.Keep(t.Context(), request.Caller{Name: "local"}, op.Guest{Type: op.QEMU, VMID: 105}, "")
			if err == nil || !strings.Contains(err.Error(), "password") {
				t.Errorf("a keep at the %s: got %v, want an error that names the password", name, err)
			}
		}
	})
}

// A laggingDatabase lacks the streams of requests until an append has proved that its reads are current.
type laggingDatabase struct {
	bubbletest.Database

	isCurrent *atomic.Bool
}

func (db laggingDatabase) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	if !db.isCurrent.Load() && strings.HasPrefix(string(stream), request.StreamPrefix) {
		return storetest.Deposed{Store: db.Database}.ReadStream(ctx, stream, from)
	}
	return db.Database.ReadStream(ctx, stream, from)
}

func TestOldReadDoesNotStopViews(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, only, _ := servicetest.NewReplicas(t)
		w.Conf = &only
		w.Start()
		_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "local"}, sitetest.Destroy105())
		sitetest.NoError(t, err)
		sitetest.NoError(t, clock.System{}.Wait(t.Context(), time.Second))
		w.Stop()

		isCurrent := new(atomic.Bool)
		wrapDatabase(t, func(db bubbletest.Database) ledger.Database {
			db.After = func(call storetest.AppendCall, _ eventstore.Appended, _ error) {
				isCurrent.CompareAndSwap(false, call.Events[0].Type == op.TypeHeartbeatsRequested)
			}
			return laggingDatabase{db, isCurrent}
		})
		sitetest.NoError(t, w.TryStart())
		sitetest.NoError(t, clock.System{}.Wait(t.Context(), time.Minute))

		select {
		case err := <-w.Service.Failed:
			t.Fatalf("the service has stopped: %v", err)
		default:
		}
		if got := len(w.Requests()); got != 1 || !isCurrent.Load() {
			t.Errorf("got %d requests, proven: %t; want 1 after a proof", got, isCurrent.Load())
		}
	})
}
