package requests

import (
	"context"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// droppedCalls and a nonce make the key of a call that writ has given up after a restart, until its client repeats it. The value has
// the time of that refusal, a space, and the client.
const droppedCalls = "d"

func indexDroppedCall(view *projections.Changes, e eventstore.Recorded, n op.Nonce) {
	event, _ := callIn(e)
	refused, ok := event.(*client.Refused)
	if !ok || !strings.HasPrefix(refused.Why, client.GaveUpAfterRestart) {
		view.Delete(droppedCalls + string(n))
		return
	}
	view.Set(droppedCalls+string(n), []byte(refused.At.UTC().Format(time.RFC3339)+" "+refused.Client))
}

// DroppedCalls returns, for each client, when writ gave up calls after a restart. It leaves out the calls that were repeated since.
func (l *List) DroppedCalls(ctx context.Context) (map[string][]time.Time, error) {
	byClient := make(map[string][]time.Time)
	err := l.lookUp(ctx, func(_ string, value []byte) error {
		stamp, name, _ := strings.Cut(string(value), " ")
		at, err := time.Parse(time.RFC3339, stamp)
		byClient[name] = append(byClient[name], at)
		return err
	}, droppedCalls)
	return byClient, err
}
