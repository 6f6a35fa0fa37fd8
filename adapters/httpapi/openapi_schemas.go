package httpapi

import (
	"encoding/json"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/eventschema"
	"github.com/writ-pve/writ/domain/signedop"
)

// documentMembers explains the members of a signed document.
var documentMembers = map[string]string{
	"version":        "Always 1.",
	"nonce":          "32 to 128 random lower-case hex digits. It identifies the operation.",
	"audience":       "The audience from GET /v1/session.",
	"class":          "The class of the operation.",
	"target":         "The target from GET /v1/plan.",
	"params":         "The parameters of the class; {} if there are none.",
	"expect":         "What the target must still be. Use expect from GET /v1/plan.",
	"role":           "The role in which people sign. GET /v1/policy lists the roles.",
	"requested_by":   "The requester's name.",
	"not_before":     "When the operation may begin, in UTC and whole seconds, such as 2026-11-23T09:00:00Z.",
	"expires_at":     "When it may no longer begin, in the same form. The role limits the time between the two.",
	"reason":         "Why, in one line.",
	"standing_order": "Set by the service: the standing order that takes the place of signatures.",
	"after":          "The nonce of the guest's shutdown, which must succeed first.",
	"set_aside":      "Set by the service: the id of the guest's stay in the recycle bin.",
	"at_once":        "Set by the service: the guest in the recycle bin is destroyed before its day.",
	"signed_at":      "When the document was made. Only set it if that is before not_before.",
}

// addDocumentSchema adds the schema of what people sign, and returns a reference to it. Routes only carry that in base64.
func addDocumentSchema(schemas huma.Registry) *huma.Schema {
	ref := schemas.Schema(reflect.TypeFor[signedop.Document](), true, "")
	s := schemas.SchemaFromRef(ref.Ref)
	s.Description = "The signed document of a writ, with the DSSE payload type " + signedop.PayloadType + ". It must be canonical JSON (RFC 8785)."
	for name, member := range s.Properties {
		member.Description = documentMembers[name]
	}
	if request := schemas.Map()["OpRequest"]; request != nil {
		request.Properties["document"].Extensions = map[string]any{"contentMediaType": "application/json", "contentSchema": ref}
	}
	return ref
}

// addEventSchemas describes the data and the document of a LedgerEvent. The data itself stays open, so that the events of later
// versions are valid. All types share one component, because some have the names of other components.
func addEventSchemas(schemas huma.Registry, signed *huma.Schema) {
	event := schemas.Map()["LedgerEvent"]
	if event == nil {
		return
	}

	schemas.Map()["EventData"] = &huma.Schema{
		Type: huma.TypeObject, Description: "For each type of event, the schema of a LedgerEvent's data. No response has this form.",
		Extensions: map[string]any{"properties": dataByType{}},
	}
	// huma drops components that nothing refers to.
	event.Properties["data"].Extensions = map[string]any{"x-by-type": &huma.Schema{Ref: "#/components/schemas/EventData"}}
	event.Properties["document"].Ref = signed.Ref
}

// dataByType generates the schemas of all events when the document is written, so that they don't delay the start.
type dataByType struct{}

// MarshalJSON implements json.Marshaler.
func (dataByType) MarshalJSON() ([]byte, error) {
	all, err := eventschema.All()
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		s.Schema = "" // only the root of a schema may name its dialect
	}
	return json.Marshal(all)
}

// openResponses allows unknown members in all schemas that only the service writes, because later versions add members. The schemas
// of requests and of the signed document stay closed, as the service rejects unknown members, and null.
func openResponses(doc *huma.OpenAPI, signed *huma.Schema) {
	closed := make(map[*huma.Schema]bool)
	var keepClosed func(s *huma.Schema)
	keepClosed = func(s *huma.Schema) {
		if s != nil && s.Ref != "" {
			s = doc.Components.Schemas.SchemaFromRef(s.Ref)
		}
		if s == nil || closed[s] {
			return
		}

		closed[s], s.Nullable = true, false
		keepClosed(s.Items)
		for _, member := range s.Properties {
			keepClosed(member)
		}
	}

	keepClosed(signed)
	for _, path := range doc.Paths {
		if o := path.Post; o != nil && o.RequestBody != nil {
			for _, media := range o.RequestBody.Content {
				keepClosed(media.Schema)
			}
		}
	}

	for _, s := range doc.Components.Schemas.Map() {
		if _, isStruct := s.AdditionalProperties.(bool); isStruct && !closed[s] {
			s.AdditionalProperties = nil
		}
	}
}
