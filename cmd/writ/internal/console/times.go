package console

import (
	"time"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/text"
)

// A terminal shows times in the zone of its machine. They name that zone, because a server's often differs from its reader's.

// Time returns a time as people read it.
func Time(t time.Time) string { return text.MinuteIn(t, time.Local) }

// ExactTime is Time with seconds, for the steps of operations.
func ExactTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 MST") }

// Plain returns a recorded text in everyday words, and with its times as people read them.
func Plain(recorded string) string { return PlainTimes(notice.Reword(recorded)) }

// Reason returns a recorded reason on one line. If a person may have written any of it, its words stay as they are.
func Reason(recorded string, byPerson bool) string {
	if byPerson {
		return OneLine(PlainTimes(recorded))
	}
	return OneLine(Plain(recorded))
}

// PlainTimes only rewords the times of a recorded text.
func PlainTimes(recorded string) string { return text.PlainTimesIn(recorded, time.Local) }

// ExactTimes is like PlainTimes, but keeps seconds and their fractions. Evidence and tables use it.
func ExactTimes(recorded string) string { return text.ExactTimes(recorded, time.Local) }
