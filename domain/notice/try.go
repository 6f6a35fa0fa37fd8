package notice

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/journal"
)

// OfTest returns the notice that people send to test a recipient.
func OfTest(agent, to string, at time.Time) Notice {
	return Notice{
		ID: fmt.Sprintf("test-%d", at.UnixNano()), Kind: Test, At: at, Title: "writ: a test",
		Text: fmt.Sprintf("Agent %s notifies %s here. Nothing has happened.", agent, to), Details: map[string]string{"recipient": to},
	}
}

// A collector that refuses a connection can do so after the first write. Test checks the connection this often.
const (
	testChecks = 20
	testPause  = 100 * time.Millisecond
)

// Test sends a test event. If the collector acknowledges nothing, Test then checks the connection as a feed does.
func (c Collector) Test(ctx context.Context, clock journal.Clock, agent, instance string) error {
	n := OfTest(agent, c.Name, clock.Now())
	event := Event{ID: n.ID, Time: n.At, Kind: TestEvent, Type: "Test", Message: n.Text, Agent: agent, Instance: instance}
	err := c.Target.Send(ctx, []Event{event})
	for i := 0; i < testChecks && err == nil && c.Target.Unsure() > 0; i++ {
		if err = clock.Wait(ctx, testPause); err == nil {
			err = c.Target.Send(ctx, nil)
		}
	}
	return err
}
