package request

import (
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A Failure describes the attempt of an order that has failed last.
type Failure struct {
	At       time.Time      `json:"at"`
	Kind     op.FailureKind `json:"kind" doc:"The kind in its event OpFailed."`
	Why      string         `json:"why" doc:"For people."`
	Differed bool           `json:"differed,omitzero" doc:"The target differed from what people had signed for, so nothing was sent."`
	Recalled bool           `json:"recalled,omitzero" doc:"The attempt was to put a guest into the recycle bin, but the guest's request had ended."`
}

// FailureOf describes an event.
func FailureOf(e *op.Failed) Failure {
	hasObstacles := e.Kind == op.KindPrecondition && e.Evidence != nil

	return Failure{
		At: e.At, Kind: e.Kind, Why: e.Message,
		Differed: hasObstacles && op.DecodeObstacles(e.Evidence.Reasons).Has(op.FieldExpect),
		Recalled: e.Class == op.GuestSetAside && e.Reason == string(gate.NotPermitted),
	}
}

// lastFailure returns nil unless the op's newest attempt has failed by itself. A void also ends a queued attempt, as interrupted.
func lastFailure(o *op.Op) *Failure {
	if o.Failed == nil || (o.Voided != nil && o.Failed.Kind == op.KindInterrupted) {
		return nil
	}
	return new(FailureOf(o.Failed))
}
