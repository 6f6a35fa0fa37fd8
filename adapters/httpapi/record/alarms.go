package record

import (
	"context"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// RecordedAlarms are the alarms in the ledger.
type RecordedAlarms struct {
	Count  int             `json:"count" doc:"How many alarms are on record."`
	Newest []RecordedAlarm `json:"newest" nullable:"false" doc:"Up to 20 of them, newest first."`
}

// A RecordedAlarm is one alarm in the ledger.
type RecordedAlarm struct {
	At   time.Time `json:"at" doc:"When the service raised the alarm."`
	Text string    `json:"text" doc:"What happened, for people."`
}

type alarmsOutput struct{ Body RecordedAlarms }

func (a *api) registerAlarms() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-alarms", Path: "/v1/audit/alarms", Summary: "List the newest alarms on record",
		Description: "Returns the same alarms as an audit, such as a destroy outside writ, but verifies nothing.",
	}, RecordedAlarms{}, "The alarms.", nil, route.ScopeRead), a.listAlarms)
}

func (a *api) listAlarms(ctx context.Context, _ *struct{}) (*alarmsOutput, error) {
	alarms, err := a.alarms.Read(ctx, a.Ledger)
	if err != nil {
		return nil, a.Fault(ctx, "list the alarms", err)
	}
	out := RecordedAlarms{Count: alarms.Count, Newest: []RecordedAlarm{}}
	for _, item := range slices.Backward(alarms.Newest) {
		out.Newest = append(out.Newest, RecordedAlarm(item))
	}
	return &alarmsOutput{Body: out}, nil
}
