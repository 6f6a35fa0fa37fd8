package esdb_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/domain/eventstore"
)

func TestFailFastReadsDoNotWaitForDatabase(t *testing.T) {
	t.Parallel()
	r := newRig(t, esdb.Options{CallTimeout: time.Hour})
	ctx, cancel := context.WithTimeout(eventstore.FailFast(t.Context()), time.Minute)
	defer cancel()
	reaches := func() bool {
		_, err := r.Head(ctx, "s")
		if ctx.Err() != nil {
			t.Fatalf("no change in time: %v", err)
		}
		return errors.Is(err, eventstore.ErrStreamNotFound)
	}
	r.proxy.down()
	if reaches() {
		t.Fatal("the database answers")
	}
	r.proxy.up()
	for !reaches() { // these reads alone must restore the connection
		runtime.Gosched()
	}
}
