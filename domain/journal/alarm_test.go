package journal_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/journal"
)

type alarmCollector struct {
	slog.Handler

	alarms []string
}

func (c *alarmCollector) Handle(ctx context.Context, r slog.Record) error {
	if text, ok := journal.AlarmOf(ctx); ok {
		c.alarms = append(c.alarms, text)
	}
	return c.Handler.Handle(ctx, r)
}

func TestWordingMakesNoAlarm(t *testing.T) {
	var out strings.Builder
	c := &alarmCollector{Handler: slog.NewTextHandler(&out, nil)}
	slog.New(c).Error("ALARM: only words")
	journal.Alarm(slog.New(c), "any words", "vmid", 105)
	if !slices.Equal(c.alarms, []string{"any words"}) ||
		!strings.HasSuffix(out.String(), ` level=ERROR msg="ALARM: any words" vmid=105`+"\n") {
		t.Errorf("got alarms %q, and the log\n%s", c.alarms, &out)
	}
}
