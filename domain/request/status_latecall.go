package request

import (
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A LateCall is what a status shows of an [op.Contested].
type LateCall struct {
	Attempt int       `json:"attempt"`
	UPID    string    `json:"upid" doc:"The host's task."`
	At      time.Time `json:"at" doc:"When writ noticed it."`
}

// addLateCalls corrects the status of an order whose call has reached the host after its attempt had ended.
func (in *Streams) addLateCalls(s *Status) {
	if len(in.LateCalls) == 0 {
		return
	}

	var tasks []string
	for _, c := range in.LateCalls {
		s.LateCalls = append(s.LateCalls, LateCall{Attempt: c.Attempt, UPID: c.UPID, At: c.At})
		tasks = append(tasks, c.UPID)
	}

	advice := []string{"A delayed call " + op.LateCallText + ". Check the target, and the log of " + strings.Join(tasks, " and "), s.Remedy}
	s.Remedy, s.ToRetry = strings.Join(slices.DeleteFunc(advice, func(text string) bool { return text == "" }), ". "), ""
	if s.Effect == op.EffectNone {
		s.Effect = op.EffectUnknown
	}
	if s.Outcome == OutcomeFailed {
		s.Why += ". But a delayed call " + op.LateCallText
	}
}
