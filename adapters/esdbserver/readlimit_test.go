package esdbserver_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/adapters/esdbserver"
)

func TestOpenReadsAreLimited(t *testing.T) {
	n := start(t, esdbserver.Config{Store: newSystemStore(), MaxReads: 2, MaxReadsSetting: "limits.subscribers"})
	n.subscribe(t, ofAll)
	for range 5 { // each returns its slot
		if _, err := n.read(t, ofAll); err != nil {
			t.Fatal(err)
		}
	}

	n.subscribe(t, ofAll)
	for _, options := range [][]readOption{{ofAll}, {ofAll, subscribing}} {
		_, err := n.read(t, options...)
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "limits.subscribers") {
			t.Fatalf("got %v, want RESOURCE_EXHAUSTED with the setting", err)
		}
	}
}

// warnings receives the log's lines about the limit.
type warnings chan string

func (w warnings) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "holds=") {
		w <- string(line)
	}
	return len(line), nil
}

func TestLeakyConnectionLeavesRoomAndIsLogged(t *testing.T) {
	var seconds atomic.Int64
	logged := make(warnings, 10)
	leaky := start(t, esdbserver.Config{
		Store: newSystemStore(), MaxReads: 3, Log: textLog(logged), Clock: func() time.Time { return time.Unix(seconds.Load(), 0) },
	})
	for range 3 {
		leaky.subscribe(t, ofAll)
	}

	other := &node{streams: streams.NewStreamsClient(dial(t, leaky.addr, grpc.WithTransportCredentials(insecure.NewCredentials())))}
	other.subscribe(t, ofAll)

	for _, second := range []int64{0, 1, 59, 60, 61} {
		seconds.Store(second)
		if _, err := leaky.read(t, ofAll); status.Code(err) != codes.ResourceExhausted {
			t.Fatalf("got %v, want RESOURCE_EXHAUSTED", err)
		}
	}

	if len(logged) != 2 {
		t.Fatalf("got %d warnings, want one for each minute", len(logged))
	}
	if line := <-logged; !strings.Contains(line, "address=127.0.0.1:") || !strings.Contains(line, "holds=3") {
		t.Errorf("got %s, want the leaky connection", line)
	}
}
