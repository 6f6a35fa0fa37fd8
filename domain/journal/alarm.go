package journal

import (
	"context"
	"log/slog"
)

type alarmKey struct{}

// Alarm logs an error for which people are woken. The service also records it in the ledger: its log handler recognises
// alarms with [AlarmOf]. People's alerting rules match the line, so don't reword a released text.
//
//nolint:contextcheck,forbidigo,nolintlint // the context only carries the text to the handler
func Alarm(log *slog.Logger, text string, args ...any) {
	log.ErrorContext(context.WithValue(context.Background(), alarmKey{}, text), "ALARM: "+text, args...)
}

// AlarmOf returns the text of the alarm that a log handler is called for; false if the record isn't an alarm.
func AlarmOf(ctx context.Context) (text string, ok bool) {
	text, ok = ctx.Value(alarmKey{}).(string)
	return text, ok
}
