package feature

import (
	"bytes"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// A mark shows that an event has a feature.
type mark struct {
	typ  string                    // of the event
	path []string                  // of a member, with * for any element; nil: every event of the type
	key  []byte                    // part of every event with the mark
	is   func(jsontext.Value) bool // reports whether the member has such a value; nil: any
}

// member is the mark of an event with a member.
func member(typ, path string) mark {
	names := strings.Split(path, ".")
	return mark{typ, names, []byte(strconv.Quote(names[len(names)-1]) + ":"), nil}
}

// value is the mark of a member with a new value.
func value(typ, path, text string) mark {
	quoted := []byte(strconv.Quote(text))
	return mark{typ, strings.Split(path, "."), quoted, func(v jsontext.Value) bool { return bytes.Equal(v, quoted) }}
}

// inDays reports whether a text is a duration in days or weeks.
func inDays(v jsontext.Value) bool {
	var text string
	if json.Unmarshal(v, &text) != nil {
		return false
	}
	_, err := time.ParseDuration(text)
	return err != nil
}

// keyOfType is the mark of a policy that enrols such a key.
func keyOfType(typ string) mark {
	hasType := func(v jsontext.Value) bool {
		var line string
		return json.Unmarshal(v, &line) == nil && strings.HasPrefix(strings.TrimSpace(line), typ)
	}
	return mark{gate.TypeLoaded, []string{"policy", "people", "*", "keys", "*", "key"}, []byte(typ), hasType}
}

// inEnvelope is the mark of a writ in an OpStarted.
func inEnvelope(is func(*signedop.Unverified) bool) mark {
	return mark{op.TypeStarted, []string{"envelope"}, []byte(`"envelope":`), func(v jsontext.Value) bool {
		var envelope []byte
		if json.Unmarshal(v, &envelope) != nil {
			return false
		}
		u, err := signedop.Parse(envelope)
		return err == nil && is(u)
	}}
}

// inRequest is the mark of a document in a RequestMade.
func inRequest(is func(request.Made, signedop.Document) bool) mark {
	return mark{request.TypeMade, []string{}, []byte(`"document":`), func(v jsontext.Value) bool {
		var made request.Made
		if json.Unmarshal(v, &made) != nil {
			return false
		}
		raw, err := signedop.Assemble(made.Document)
		if err != nil {
			return false
		}
		u, err := signedop.Parse(raw)
		return err == nil && is(made, u.UnverifiedDocument())
	}}
}

// inDocument returns the marks of a document, in a request or in a writ.
func inDocument(is func(signedop.Document) bool) []mark {
	return []mark{
		inRequest(func(_ request.Made, d signedop.Document) bool { return is(d) }),
		inEnvelope(func(u *signedop.Unverified) bool { return is(u.UnverifiedDocument()) }),
	}
}

// isUnmarkedContainer reports whether a document names a container without digest and writ_id. Only those in the recycle bin may.
func isUnmarkedContainer(d signedop.Document) bool {
	isContainer := d.Target.Guest != nil && d.Target.Guest.Type == op.LXC
	unmarked := d.Expect.Digest == "" && d.Expect.WritID == ""
	return isContainer && unmarked && d.SetAside != ""
}

// lacksFormerOption reports whether an OpLaunching of the recycle bin omits an option that version 7bebeb9 always wrote.
func lacksFormerOption(v jsontext.Value) bool {
	var e op.Launching
	if json.Unmarshal(v, &e) != nil {
		return false
	}
	query, _ := url.ParseQuery(e.Request.Query) // what can't be parsed is missing
	if e.Class == op.GuestSetAside {
		return !query.Has("onboot") || !query.Has("description")
	}
	return e.Class == op.GuestKeep && !query.Has("description")
}

// liftsRetention reports whether an OpLaunching is that of a backup with a retention of its own.
func liftsRetention(v jsontext.Value) bool {
	var e op.Launching
	return json.Unmarshal(v, &e) == nil && (e.Class == op.BackupCreate || e.Class == op.BackupOffline)
}

func endsOneRun(u *signedop.Unverified) bool { return u.UnverifiedDocument().Expect.Run != nil }

func lacksUUID(d signedop.Document) bool {
	return d.Target.Guest != nil && d.Target.Guest.Type == op.QEMU && d.Expect.SMBIOSUUID == ""
}

// inStandingOrder is the mark of a standing order with a member.
func inStandingOrder(path string) mark {
	return mark{standing.TypeMade, []string{"envelope"}, []byte(`"envelope":`), func(v jsontext.Value) bool {
		var raw []byte
		var envelope struct {
			Payload []byte `json:"payload"`
		}
		if json.Unmarshal(v, &raw) != nil || json.Unmarshal(raw, &envelope) != nil {
			return false
		}
		return has(envelope.Payload, strings.Split(path, "."), nil)
	}}
}

// uidIn returns the marks of a guest's uid and rtime, which events of some types have below a path.
func uidIn(path string, types ...string) []mark {
	var marks []mark
	for _, typ := range types {
		marks = append(marks, member(typ, path+".uid"), member(typ, path+".rtime"))
	}
	return marks
}

func signedTogether(u *signedop.Unverified) bool {
	return slices.ContainsFunc(u.Signatures(), func(s signedop.SignatureInfo) bool { return s.Batch != nil })
}

// namesNoStorage reports whether an intent leaves out the storage that restores used to require.
func namesNoStorage(v jsontext.Value) bool {
	var in op.Intent
	return json.Unmarshal(v, &in) == nil && in.Class == op.RestoreOverwrite && in.Params.Storage == ""
}

func forcesSnapshotDelete(v jsontext.Value) bool {
	var in op.Intent
	return json.Unmarshal(v, &in) == nil && in.Class == op.SnapshotDelete && in.Params.Force != nil
}

// changeOptions is the call of the topic vmid-reuse.
const changeOptions = "PUT /cluster/options"

// shutDownNode is the form of the call of the topic node-shutdown.
const shutDownNode = "command=shutdown"

// grantedTopic marks the policies that grant a topic.
func grantedTopic(t class.Topic) mark {
	return value(gate.TypeLoaded, "policy.roles.*.allow.*.on.topics.*", string(t))
}

// clientCalls marks the host-calls of clients whose method and path match a pattern.
func clientCalls(pattern string) (marks []mark) {
	call := regexp.MustCompile(`^"` + pattern + `"$`)
	for _, typ := range []string{client.TypeOrdered, client.TypeRefused} {
		m := member(typ, "intent.params.call")
		m.is = func(v jsontext.Value) bool { return call.Match(v) }
		marks = append(marks, m)
	}
	return marks
}

// in reports whether an event has the mark. It parses only events that contain the key.
func (m mark) in(typ string, data []byte) bool {
	if m.typ != typ || m.path == nil {
		return m.typ == typ
	}
	// A text can't contain the key, because its quotes are escaped.
	return bytes.Contains(data, m.key) && has(data, m.path, m.is)
}

// has reports whether there is a member at a path, with such a value.
func has(data jsontext.Value, path []string, is func(jsontext.Value) bool) bool {
	if len(path) == 0 {
		return is == nil || is(data)
	}
	var members map[string]jsontext.Value
	var elements []jsontext.Value
	switch data.Kind() {
	case '{':
		if json.Unmarshal(data, &members) != nil {
			return false
		}
	case '[':
		if json.Unmarshal(data, &elements) != nil {
			return false
		}
	}
	for name, value := range members {
		if (path[0] == "*" || path[0] == name) && has(value, path[1:], is) {
			return true
		}
	}
	return path[0] == "*" && slices.ContainsFunc(elements, func(v jsontext.Value) bool { return has(v, path[1:], is) })
}

// ordered returns the marks of a parameter that clients of the gateway can also send.
func ordered(name string) []mark {
	return append(parameter(name), member(client.TypeOrdered, "intent.params."+name), member(client.TypeRefused, "intent.params."+name))
}

func parameter(name string) []mark {
	return []mark{member(op.TypeStarted, "intent.params."+name), member(op.TypeRefused, "intent.params."+name)}
}
