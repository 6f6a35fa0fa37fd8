package mcpserver

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/op"
)

type (
	guestState   string
	requestState string
	waitState    string
)

// enums has the schemas of types with a fixed set of values.
var enums = map[reflect.Type]*jsonschema.Schema{
	reflect.TypeFor[op.Class]():     enum(op.Classes()),
	reflect.TypeFor[op.PlanKind]():  enum(op.PlanKinds()),
	reflect.TypeFor[op.GuestType](): enumOfAPI[ops.Guest]("Type"),
	reflect.TypeFor[op.PoolKind]():  enum([]op.PoolKind{op.ZFS, op.LVM, op.LVMThin, op.Directory}),
	reflect.TypeFor[guestState]():   enumOfAPI[ops.Guest]("State"),
	reflect.TypeFor[requestState](): enumOfAPI[requests.OpRequest]("State"),
	reflect.TypeFor[waitState]():    enumOfAPI[requests.GuestWait]("State"),
}

func enum[S ~string](values []S) *jsonschema.Schema {
	s := &jsonschema.Schema{Type: "string"}
	for _, v := range values {
		s.Enum = append(s.Enum, string(v))
	}
	return s
}

// enumOfAPI returns the values that the HTTP API declares for a field.
func enumOfAPI[T any](field string) *jsonschema.Schema {
	f, _ := reflect.TypeFor[T]().FieldByName(field)
	return enum(strings.Split(f.Tag.Get("enum"), ","))
}

// schemaOf returns the schema of a tool's input or output.
func schemaOf[T any]() *jsonschema.Schema {
	s, err := jsonschema.For[T](&jsonschema.ForOptions{TypeSchemas: enums})
	if err != nil {
		panic(err) // impossible: it only depends on the type
	}
	if o := s.Properties["operation"]; o != nil {
		describeOperation(o)
	}
	dropNull(s)
	return s
}

// describeOperation limits classes and parameters to those that can be requested, and describes them as writ does everywhere.
func describeOperation(s *jsonschema.Schema) {
	s.Properties["class"].Enum = enum(slices.DeleteFunc(slices.Clone(op.Orderable()), op.Class.Benign)).Enum
	params := s.Properties["params"]
	for _, p := range new(op.Params).Fields() {
		if p.Orderable() {
			params.Properties[p.Name].Description = p.Doc
		} else {
			delete(params.Properties, p.Name)
		}
	}
}

// dropNull leaves each member one type. The library adds null to pointers and slices, and Gemini refuses every request of a
// session in which a tool has such a list of types.
func dropNull(s *jsonschema.Schema) {
	if len(s.Types) > 0 {
		s.Type, s.Types = s.Types[len(s.Types)-1], nil
	}
	for _, member := range s.Properties {
		dropNull(member)
	}
	if s.Items != nil {
		dropNull(s.Items)
	}
}

// dropEmptyArguments treats null and "" as left out, before the schema is checked. Some models fill in every member.
func dropEmptyArguments(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
		if call, ok := r.(*mcp.CallToolRequest); ok && call.Params != nil {
			call.Params.Arguments = withoutEmpty(call.Params.Arguments)
		}
		return next(ctx, method, r)
	}
}

func withoutEmpty(value json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	if json.Unmarshal(value, &members) != nil || members == nil {
		return value // not an object
	}
	for name, member := range members {
		members[name] = withoutEmpty(member)
		if string(member) == "null" || string(member) == `""` {
			delete(members, name)
		}
	}
	if out, err := json.Marshal(members); err == nil {
		return out
	}
	return value
}
