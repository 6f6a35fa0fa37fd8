package period

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/op"
)

func TestReplacedSecretHidesNoGapBeforeStart(t *testing.T) {
	stopped := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	takeover, err := op.Marshal(op.TookOver{Instance: "a", At: stopped.Add(2 * time.Hour)})
	if err != nil {
		t.Fatal(err)
	}

	p := &replay{Report: new(Report)}
	p.followStarts(&eventstore.Recorded{Stream: "agent-lab", RecordedAt: stopped})
	p.followStarts(&eventstore.Recorded{Stream: feature.Stream, RecordedAt: stopped.Add(time.Hour)})
	p.followStarts(&eventstore.Recorded{Stream: op.RevocationsStream, RecordedAt: stopped.Add(time.Hour)})
	p.followStarts(&eventstore.Recorded{Stream: "agent-lab", Type: op.TypeTookOver, Data: takeover})

	if len(p.starts) != 1 || !p.starts[0].lastRecord.Equal(stopped) {
		t.Errorf("got %d starts, want one whose gap begins at %s", len(p.starts), stopped)
	}
}
