package request

import (
	"cmp"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A LateNo is what a status shows of an [op.LateNo].
type LateNo struct {
	By     string    `json:"by" doc:"The caller."`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`

	AfterEnd bool `json:"after_end,omitzero" doc:"The order had already ended. Otherwise an attempt was running."`
	TooLate  bool `json:"too_late,omitzero" doc:"The operation has taken effect, wholly or in part."`
}

// lateNoTo relates a no to its op's record. The engine never dates a no before the op's newest event, so the times show which came first.
func lateNoTo(o *op.Op, no op.LateNo) LateNo {
	shown := LateNo{By: no.By, Reason: no.Reason, At: no.At, AfterEnd: o.Started == nil, TooLate: o.State == op.StateSucceeded}
	if f := o.Failed; f != nil {
		shown.AfterEnd = no.Attempt == f.Attempt && !no.At.Before(f.At)
		shown.TooLate = f.Effect == op.EffectPartial || f.Effect == op.EffectDone
	}
	return shown
}

// String describes the no for people.
func (no LateNo) String() string {
	when := "while it was running"
	if no.AfterEnd {
		when = "after it had ended"
	}

	switch {
	case no.TooLate:
		when += ", too late to prevent its effect"
	case !no.AfterEnd:
		when += ", so it won't be tried again"
	}
	return cmp.Or(no.By, "a caller") + " said no " + when + ": " + no.Reason
}

// EachLateNo returns LateNoes.
func (s Status) EachLateNo() []LateNo { return s.LateNoes }
