// Package eventschema generates a JSON Schema for the data of every event in domain/catalog.
package eventschema

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/op"
)

const dialect = "https://json-schema.org/draft/2020-12/schema"

// asText has the types that events encode as strings, which the library can't infer.
var asText = map[reflect.Type]*jsonschema.Schema{
	reflect.TypeFor[time.Time]():        {Type: "string", Format: "date-time"},
	reflect.TypeFor[[]byte]():           {Type: "string", ContentEncoding: "base64"},
	reflect.TypeFor[op.Digest]():        {Type: "string"},
	reflect.TypeFor[op.Claim]():         {Type: "string"},
	reflect.TypeFor[op.Obstacle]():      {Type: "string"},
	reflect.TypeFor[op.VolumeProblem](): {Type: "string"},
}

// All returns the schemas by event type. They list no values of strings, because later versions add classes and causes.
func All() (map[string]*jsonschema.Schema, error) {
	schemas := make(map[string]*jsonschema.Schema)
	for _, row := range catalog.Rows() {
		s, err := jsonschema.ForType(reflect.TypeOf(row.New()).Elem(), &jsonschema.ForOptions{TypeSchemas: asText})
		if err != nil {
			return nil, fmt.Errorf("the schema of %s: %w", row.Type, err)
		}
		allowUnknownMembers(s)
		// Readers over HTTP may get the event without its withheld member.
		s.Required = slices.DeleteFunc(s.Required, func(member string) bool { return member == row.Withheld })
		s.Schema = dialect
		s.Title = row.Type
		s.Description = describe(row)
		if row.Stream == op.StreamPrefix {
			describeMembers(row.Type, s)
		}
		schemas[row.Type] = s
	}
	return schemas, nil
}

func describe(row catalog.Row) string {
	if strings.HasSuffix(row.Stream, "-") {
		return fmt.Sprintf("The data of an event in the streams %s*.", row.Stream)
	}
	return fmt.Sprintf("The data of an event in the stream %s.", row.Stream)
}

// allowUnknownMembers opens every object in a schema. The library closes those of structs.
func allowUnknownMembers(s *jsonschema.Schema) {
	if s == nil {
		return
	}
	if isFalse(s.AdditionalProperties) {
		s.AdditionalProperties = nil
	}
	allowUnknownMembers(s.AdditionalProperties) // the values of a map
	allowUnknownMembers(s.Items)
	for _, member := range s.Properties {
		allowUnknownMembers(member)
	}
}

// isFalse reports whether a schema is the library's form of false, which accepts nothing.
func isFalse(s *jsonschema.Schema) bool { return s != nil && s.Not != nil }
