package eventschema_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/writ-pve/writ/adapters/httpapi/eventschema"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/op"
)

// fill sets every member, so that none is omitted.
func fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case !v.CanSet():
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case kind == reflect.Array:
		fill(v.Index(0))
	case kind == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	}
}

// forEachType calls a test with each type's schema, and with a function that validates against it.
func forEachType(t *testing.T, test func(t *testing.T, row catalog.Row, s *jsonschema.Schema, validate func(any) error)) {
	t.Helper()
	schemas, err := eventschema.All()
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range catalog.Rows() {
		t.Run(row.Type, func(t *testing.T) {
			resolved, err := schemas[row.Type].Resolve(nil)
			if err != nil {
				t.Fatal(err)
			}
			test(t, row, schemas[row.Type], resolved.Validate)
		})
	}
}

// asJSON returns an event as a subscriber parses it.
func asJSON(t *testing.T, event any) (parsed map[string]any) {
	t.Helper()
	data, err := op.Marshal(event)
	if err == nil {
		err = json.Unmarshal(data, &parsed)
	}
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func fullEvent(t *testing.T, row catalog.Row) map[string]any {
	t.Helper()
	event := row.New()
	fill(reflect.ValueOf(event).Elem())
	return asJSON(t, event)
}

// forEachStruct visits the objects in a value that its schema doesn't describe as maps.
func forEachStruct(value any, s *jsonschema.Schema, visit func(object map[string]any, s *jsonschema.Schema)) {
	if s == nil {
		return
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			forEachStruct(item, s.Items, visit)
		}
	case map[string]any:
		for name, member := range value {
			forEachStruct(member, s.Properties[name], visit)
			forEachStruct(member, s.AdditionalProperties, visit)
		}
		if s.Properties != nil {
			visit(value, s)
		}
	}
}

// If a member is encoded as a string although its Go type is none, add that type to asText.
func TestEveryEventTypeMatchesItsSchema(t *testing.T) {
	forEachType(t, func(t *testing.T, row catalog.Row, s *jsonschema.Schema, validate func(any) error) {
		full, withheld := fullEvent(t, row), fullEvent(t, row)
		delete(withheld, row.Withheld)
		for name, event := range map[string]any{"empty": asJSON(t, row.New()), "full": full, "withheld": withheld} {
			if err := validate(event); err != nil {
				t.Errorf("the %s event: %v", name, err)
			}
		}
		forEachStruct(full, s, func(object map[string]any, s *jsonschema.Schema) {
			for member := range object {
				if s.Properties[member] == nil {
					t.Errorf("the schema lacks the member %s", member)
				}
			}
		})
	})
}

func TestSchemasAllowUnknownMembers(t *testing.T) {
	forEachType(t, func(t *testing.T, row catalog.Row, s *jsonschema.Schema, validate func(any) error) {
		event := fullEvent(t, row)
		forEachStruct(event, s, func(object map[string]any, _ *jsonschema.Schema) { object["added_later"] = true })
		if err := validate(event); err != nil {
			t.Error(err)
		}
	})
}

func TestSchemasRejectWrongEvents(t *testing.T) {
	forEachType(t, func(t *testing.T, row catalog.Row, _ *jsonschema.Schema, validate func(any) error) {
		if validate(map[string]any{}) == nil {
			t.Error("an event without members is valid")
		}
		event := fullEvent(t, row)
		for member, value := range event {
			event[member] = 0.5
			if validate(event) == nil {
				t.Errorf("a fraction is valid as %s", member)
			}
			event[member] = value
		}
	})
}

func TestEveryMemberOfAnOpsEventsIsDescribed(t *testing.T) {
	schemas, err := eventschema.All()
	if err != nil {
		t.Fatal(err)
	}

	var check func(path string, s *jsonschema.Schema)
	check = func(path string, s *jsonschema.Schema) {
		if s.Items != nil {
			check(path, s.Items)
		}
		for name, member := range s.Properties {
			if member.Description == "" {
				t.Errorf("%s.%s has no description: add it to opmembers.go", path, name)
			}
			check(path+"."+name, member)
		}
	}
	for _, row := range catalog.Rows() {
		if row.Stream == op.StreamPrefix {
			check(row.Type, schemas[row.Type])
		}
	}

	if fenced := schemas[op.TypeFenced].Properties; fenced["at"].Description == fenced["void_at"].Description {
		t.Error("two members of one Go type share a description")
	}
}
