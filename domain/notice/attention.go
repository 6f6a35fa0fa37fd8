package notice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
)

// The id of an alarm names its topic. So a recipient's stream shows which alarms still need their all-clear, also after a
// restart, which is how many problems end.
var alarmID = regexp.MustCompile(`^(` + clearMark + `)?attention-([a-z-]+?)-([0-9a-f]{8})-[0-9a-f]{8}`)

// clearMark and the id of an alarm make the id of its all-clear.
const clearMark = "clear-"

// OfAttention returns the notice of a new entry in the list of what needs attention.
func OfAttention(o attention.Occurrence) Notice {
	topic := o.Topic()
	return Notice{
		ID: fmt.Sprintf("attention-%s-%s-%.8s", topic.Kind, topic.Digest, op.DigestOf([]byte(o.Key)).String()), Kind: Alarm, At: o.Since,
		Title: Plain(o.Text), Text: o.Remedy, Details: map[string]string{"attention": string(o.Kind)}, view: o.View,
	}
}

// OfSuspension returns the notice that writ launches no ops. Its id changes daily, so it is repeated each day.
func OfSuspension(why error, now time.Time) Notice {
	halted := attention.Entry{Kind: attention.Halted, Text: "writ has stopped running operations", Remedy: Plain(why.Error())}

	cause := why.Error()
	if temporary, ok := errors.AsType[*leader.TemporaryError](why); ok {
		cause = fmt.Sprint("cause ", temporary.Cause(), " ") // its text changes with each check
	}
	return OfAttention(attention.Occurrence{Entry: halted, Key: cause + now.UTC().Format(time.DateOnly), Since: now})
}

// allClear returns the notice that an alarm is over. lastText is what the alarm said, or empty if that is unknown.
func allClear(alarm string, kind attention.Kind, sent time.Time, lastText string, now time.Time) Notice {
	n := Notice{
		ID: clearMark + alarm, Kind: AlarmCleared, At: now,
		Title:   "All clear: " + kind.Problem() + " is over",
		Text:    "The alarm of " + Time(sent) + " no longer applies",
		Details: map[string]string{"attention": string(kind), "alarm": alarm},
	}
	if lastText != "" {
		n.Text += ". It was about this: " + Plain(lastText)
	}
	return n
}

// An alarmLog has the newest alarm or all-clear that a recipient has got about each topic.
type alarmLog map[attention.Topic]*Handled

func topicOf(id string) (topic attention.Topic, ok bool) {
	parts := alarmID.FindStringSubmatch(id)
	if parts == nil {
		return topic, false
	}
	return attention.Topic{Kind: attention.Kind(parts[2]), Digest: parts[3]}, true
}

func isAllClear(id string) bool { return strings.HasPrefix(id, clearMark) }

// note takes a notice that was sent or given up. An alarm that was given up needs no all-clear.
func (l alarmLog) note(h *Handled) {
	if topic, ok := topicOf(h.ID); ok && (h.Why == "" || isAllClear(h.ID)) {
		l[topic] = h
	}
}

// idOf returns the id under which a notice is sent. If a problem returns after its all-clear, its alarm needs a new id, or
// the sender and the recipient would both drop it as a repetition. So the id counts how often the problem has returned.
func (l alarmLog) idOf(id string) string {
	topic, ok := topicOf(id)
	if !ok || l[topic] == nil {
		return id
	}
	newest := l[topic].ID
	returns, _ := strconv.Atoi(strings.TrimPrefix(alarmID.ReplaceAllString(newest, ""), "-")) // the first alarm has no number
	if isAllClear(newest) {
		returns++
	}
	if returns == 0 {
		return id
	}
	return fmt.Sprint(id, "-", returns)
}

// allClears returns the all-clears that are due, the oldest alarm's first.
func (l alarmLog) allClears(tracker *attention.Tracker, now time.Time) (all []Notice) {
	if tracker == nil {
		return nil
	}
	byAge := func(a, b *Handled) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID)) }
	for _, h := range slices.SortedFunc(maps.Values(l), byAge) {
		if isAllClear(h.ID) {
			continue
		}
		topic, _ := topicOf(h.ID)
		if problem, over := tracker.Over(topic, h.At); over {
			all = append(all, allClear(h.ID, topic.Kind, h.At, problem, now))
		}
	}
	return all
}

// SendUnrecorded tries once to send a notice to each recipient that lacks it, and only remembers that in memory. It is for the
// notice that the ledger is down, when Run can't work. Calls of it and of ClearUnrecorded must not overlap.
func (s *Sender) SendUnrecorded(ctx context.Context, n Notice) {
	for _, r := range s.cfg.Recipients {
		if r.wants(n) && s.unrecorded[r.Name].ID != n.ID && s.sendOnce(ctx, r, n) {
			s.unrecorded[r.Name] = n
		}
	}
}

// ClearUnrecorded tries once to send the all-clear for what SendUnrecorded has sent, if that is due.
func (s *Sender) ClearUnrecorded(ctx context.Context, now time.Time) {
	for _, r := range s.cfg.Recipients {
		alarm := s.unrecorded[r.Name]
		topic, sent := topicOf(alarm.ID)
		if !sent {
			continue
		}
		problem, over := s.cfg.Tracker.Over(topic, alarm.At)
		if over && s.sendOnce(ctx, r, allClear(alarm.ID, topic.Kind, alarm.At, problem, now)) {
			delete(s.unrecorded, r.Name)
		}
	}
}

// sendOnce reports whether the recipient has accepted the notice, or never will.
func (s *Sender) sendOnce(ctx context.Context, r Recipient, n Notice) (done bool) {
	err := r.Send(ctx, n, s.cfg.Page)
	if err == nil {
		s.cfg.Observer.NoticeSent(r.Name)
		return true
	}
	s.cfg.Log.Warn("can't send a notice", "recipient", r.Name, "err", err)
	_, refused := errors.AsType[*RefusedError](err)
	return refused
}
