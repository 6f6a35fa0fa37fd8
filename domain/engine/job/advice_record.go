package job

import (
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// The leader records its advice, so that readers without its memory can repeat it.

// AsObstacle returns the event that records the advice about an op.
func (a *Advice) AsObstacle(o *op.Op) journal.ObstacleFound {
	return journal.ObstacleFound{
		Nonce: o.Nonce, Attempt: o.Attempt, Cause: string(a.Cause), Ends: string(a.Ends), Why: a.Why, Outlook: a.Outlook, Next: a.Next,
	}
}

// RecordedAdvice returns the advice that the leader has recorded. It refuses every answer, because only the leader can check one.
func RecordedAdvice(e *journal.ObstacleFound, refusal string) *Advice {
	a := &Advice{Cause: Cause(e.Cause), Ends: Ending(e.Ends), Why: e.Why, Outlook: e.Outlook, Next: e.Next, Since: e.At}
	for _, effect := range Effects() {
		a.Answers = append(a.Answers, AnswerOption{Effect: effect, Refusal: refusal})
	}
	return a
}
