package record

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/eventschema"
	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// EventSchemas holds the schemas of all events.
type EventSchemas struct {
	Schemas map[string]json.RawMessage `json:"schemas" doc:"For each event type, a JSON Schema (draft 2020-12) of the event's data."`
}

// Schemas returns the body of GET /v1/events/schemas. Callers must not change it.
func Schemas() (EventSchemas, error) { return encodedSchemas() }

var encodedSchemas = sync.OnceValues(func() (EventSchemas, error) {
	schemas, err := eventschema.All()
	if err != nil {
		return EventSchemas{}, err
	}
	encoded := make(map[string]json.RawMessage, len(schemas))
	for typ, schema := range schemas {
		if encoded[typ], err = json.Marshal(schema); err != nil {
			return EventSchemas{}, err
		}
	}
	return EventSchemas{Schemas: encoded}, nil
})

type schemasOutput struct{ Body EventSchemas }

func (a *api) registerSchemas() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-event-schemas", Path: eventsPath + "/schemas", Summary: "List the schemas of all events",
		Description: "Each schema stands alone. It accepts the events of earlier versions, " +
			"and allows unknown members, so that the events of later versions stay valid.",
	}, EventSchemas{}, "The schemas.", nil, route.ScopeRead), a.schemas)
}

func (a *api) schemas(ctx context.Context, _ *struct{}) (*schemasOutput, error) {
	body, err := Schemas()
	if err != nil {
		return nil, a.Fault(ctx, "generate the schemas", err)
	}
	return &schemasOutput{Body: body}, nil
}
