package cluster

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file validates API parameters with Proxmox VE's error texts.

// Param is the schema of one parameter.
type Param struct {
	Kind     string // string, boolean, integer
	required bool
	since93  bool
	Min, Max *int
	MaxLen   int // characters; 0: no limit
	Enum     []string
	Enum93   []string                 // further values since 9.3
	ListToo  bool                     // accepts JSON arrays
	Requires string                   // another parameter that must be given
	Check    func(text string) string // returns an error text or ""
}

const (
	unknownParam = "property is not defined in schema and the schema does not allow additional properties"
	missingParam = "property is missing and it is not optional"
)

// The common kinds of parameters.
var (
	StringParam     = Param{Kind: "string"}
	BooleanParam    = Param{Kind: "boolean"}
	IntegerParam    = Param{Kind: "integer"}
	PositiveParam   = Param{Kind: "integer", Min: new(1)}
	NaturalParam    = Param{Kind: "integer", Min: new(0)}
	StringListParam = Param{Kind: "string", ListToo: true}
)

// SnapshotName is the name of a snapshot.
var SnapshotName = Param{Kind: "string", MaxLen: 40, Check: func(s string) string {
	if configIDPattern.MatchString(s) {
		return ""
	}
	return "invalid format - invalid configuration ID '" + s + "'\n"
}}

var configIDPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]+$`)

// EnumParam returns a parameter that must have one of these values.
func EnumParam(values ...string) Param { return Param{Kind: "string", Enum: values} }

// Required makes a parameter mandatory.
func Required(p Param) Param {
	p.required = true
	return p
}

// Since93 makes a parameter unknown to earlier releases.
func Since93(p Param) Param {
	p.since93 = true
	return p
}

// MinVMID and MaxVMID are the lowest and the highest VMID.
const MinVMID, MaxVMID = 100, 999999999

// InPath has the schemas of path variables.
var InPath = map[string]Param{
	"node": {Kind: "string", Check: format(nodeName, "value does not look like a valid node name")},
	"vmid": {Kind: "integer", Check: CheckVMID},
	"upid": StringParam,
	"userid": {
		Kind:  "string",
		Check: format(regexp.MustCompile(`^[^\s:/]+@[A-Za-z][A-Za-z0-9.\-_]+$`), "value does not look like a valid user name"),
	},
	"tokenid": {Kind: "string", Check: PatternParam(regexp.MustCompile(`^[A-Za-z][A-Za-z0-9.\-_]+$`), `(?^:[A-Za-z][A-Za-z0-9\.\-_]+)`)},
	"storage": {
		Kind:  "string",
		Check: format(regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9\-_.]*[a-zA-Z0-9]$`), "storage ID contains illegal characters"),
	},
	"sid":      {Kind: "string", Check: checkSID},
	"id":       StringParam,
	"volume":   StringParam,
	"snapname": SnapshotName,
}

// nodeName matches valid node names.
var nodeName = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9\-]*[a-zA-Z0-9])?$`)

// CheckVMID returns an error text for an invalid VMID, or "".
func CheckVMID(text string) string {
	n, err := strconv.Atoi(text)
	inRange := err == nil && n >= MinVMID && n <= MaxVMID
	if !inRange || text[0] == '0' {
		return "invalid format - value does not look like a valid VM ID\n"
	}
	return ""
}

func format(re *regexp.Regexp, text string) func(string) string {
	return func(s string) string {
		if re.MatchString(s) {
			return ""
		}
		return "invalid format - " + text + "\n"
	}
}

// PatternParam returns a check against a pattern. The error text shows the pattern in Proxmox VE's notation.
func PatternParam(re *regexp.Regexp, shown string) func(string) string {
	return func(s string) string {
		if re.MatchString(s) {
			return ""
		}
		return "value does not match the regex pattern '" + shown + "'"
	}
}

// Complaint returns an error text for an invalid value, or "".
func (p Param) Complaint(v Value) string {
	got := v.Text
	if v.Form != "" {
		got = v.Form
	}

	switch p.Kind {
	case "boolean":
		isBit := got == "0" || got == "1"
		if v.Form != "" || !isBit {
			return "type check ('boolean') failed - got '" + got + "'"
		}
	case "integer":
		n, err := strconv.Atoi(got)
		if err != nil || v.Form != "" || !IsInteger(got) {
			if v.Form != "" {
				return "type check ('integer') failed - got " + got
			}
			return "type check ('integer') failed - got '" + got + "'"
		}
		if p.Min != nil && n < *p.Min {
			return fmt.Sprintf("value must have a minimum value of %d", *p.Min)
		}
		if p.Max != nil && n > *p.Max {
			return fmt.Sprintf("value must have a maximum value of %d", *p.Max)
		}
	default:
		if v.Form != "" {
			return "type check ('string') failed - got " + got
		}
	}

	if p.Enum != nil && !slices.Contains(p.Enum, got) {
		return "value '" + got + "' does not have a value in the enumeration '" + strings.Join(p.Enum, ", ") + "'"
	}
	if p.Check != nil {
		if complaint := p.Check(got); complaint != "" {
			return complaint
		}
	}
	if p.MaxLen > 0 && utf8.RuneCountInString(got) > p.MaxLen {
		return fmt.Sprintf("value may only be %d characters long", p.MaxLen)
	}
	return ""
}

func checkSID(text string) string {
	if sidPattern.MatchString(text) {
		return ""
	}
	return "invalid format - value does not look like a valid ha resource id\n"
}

var sidPattern = regexp.MustCompile(`^(?:[a-z]+:\S+|\d+)$`)

// Value is a parameter of a request.
type Value struct {
	Text string
	List []string // of an ARRAY
	Form string   // "" for text, or ARRAY, HASH or null
}

// Parameters describes the parameters of a method except those in its path.
type Parameters struct {
	Known map[string]Param
	// Also accepts further names, such as the numbered keys of a configuration.
	Also func(name string) (Param, bool)
	// Version is the host's version.
	Version Version
}

// Validate merges path variables and parameters and returns the errors of all of them, or the text of an exception.
func (s Parameters) Validate(vars map[string]string, raw map[string]Value) (params, errs map[string]string, fatal string) {
	params, errs = map[string]string{}, map[string]string{}
	for name, text := range vars {
		if v, twice := raw[name]; twice && v.Text != text {
			errs[name] = "duplicate parameter (already defined in URI) with conflicting values!"
			continue
		}
		if e := InPath[name].Complaint(Value{Text: text}); e != "" {
			errs[name] = e
		}
		params[name] = text
	}
	if len(errs) > 0 {
		return nil, errs, ""
	}

	for _, name := range slices.Sorted(maps.Keys(raw)) {
		v := raw[name]
		if _, inPath := vars[name]; inPath {
			continue
		}

		p, known := s.Known[name]
		if !known && s.Also != nil {
			p, known = s.Also(name)
		}
		switch {
		case !known, p.since93 && !s.Version.Since93():
			errs[name] = unknownParam
			continue
		case v.Form == "null" && s.Also == nil:
			continue // ignored, except in configurations
		case v.Form == "null":
			return nil, nil, "unable to parse value of '" + name + "' - got undefined value"
		case v.Form == "ARRAY" && p.ListToo:
			v = Value{Text: strings.Join(v.List, ",")}
		}

		if s.Version.Since93() {
			p.Enum = slices.Concat(p.Enum, p.Enum93)
		}
		if e := p.Complaint(v); e != "" {
			errs[name] = e
		}
		if _, there := raw[p.Requires]; p.Requires != "" && !there {
			errs[p.Requires] = "missing property required by '" + name + "'"
		}
		params[name] = v.Text
	}

	for name, p := range s.Known {
		if _, there := raw[name]; p.required && !there {
			errs[name] = missingParam
		}
	}
	return params, errs, ""
}
