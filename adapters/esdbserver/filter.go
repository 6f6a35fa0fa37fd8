package esdbserver

import (
	"regexp"
	"slices"
	"strings"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	defaultWindow = 32       // see filter.every
	maxPattern    = 16 << 10 // bytes
	maxPrefixes   = 1024
)

// A filter selects events of the ledger by stream or type.
type filter struct {
	byType  bool                   // instead of by stream
	matches func(name string) bool // gets the event's stream or type
	// prefixes narrow what the store reads: every selected stream begins with one of them. None means all streams.
	prefixes []string
	// names are the names that the client asked for, to be checked by refuseProjected.
	names []string
	every uint64 // events to check, whether they pass or not, between two checkpoints
}

func parseFilter(o *streams.ReadReq_Options_FilterOptions) (*filter, error) {
	var f *filter
	var err error
	switch by := o.GetFilter().(type) {
	case *streams.ReadReq_Options_FilterOptions_StreamIdentifier:
		f, err = parseExpression(by.StreamIdentifier, false)
	case *streams.ReadReq_Options_FilterOptions_EventType:
		f, err = parseExpression(by.EventType, true)
	default:
		err = fail(codes.InvalidArgument, "filter: it must select by stream or by event type")
	}
	if err != nil {
		return nil, err
	}
	window := uint64(defaultWindow)
	if m, ok := o.GetWindow().(*streams.ReadReq_Options_FilterOptions_Max); ok {
		window = uint64(m.Max)
	}
	if window == 0 {
		return nil, fail(codes.InvalidArgument, "filter: the window must be above 0")
	}
	f.every = window * uint64(o.GetCheckpointIntervalMultiplier()) // can't overflow: both have 32 bits
	return f, nil
}

func parseExpression(e *streams.ReadReq_Options_FilterOptions_Expression, byType bool) (*filter, error) {
	pattern, prefixes := e.GetRegex(), e.GetPrefix()
	switch {
	case pattern == "" && len(prefixes) == 0:
		return nil, fail(codes.InvalidArgument, "filter: it needs a regular expression or a prefix")
	case len(pattern) > maxPattern:
		return nil, fail(codes.InvalidArgument,
			"filter: the regular expression has %d bytes, the maximum is %d", len(pattern), maxPattern)
	case len(prefixes) > maxPrefixes:
		return nil, fail(codes.InvalidArgument, "filter: it has %d prefixes, the maximum is %d", len(prefixes), maxPrefixes)
	case pattern != "":
		return patternFilter(pattern, byType)
	case !byType && slices.ContainsFunc(prefixes, isIndex):
		return indexFilter(prefixes)
	}
	f := &filter{byType: byType, names: prefixes}
	f.matches = func(name string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
	}
	if !byType {
		f.prefixes = prefixes
	}
	return f, nil
}

var (
	// exclusion is a pattern that consists of one negative look-ahead: ^(?!…), perhaps followed by .* or .*$. The
	// official client for Python sends one by default.
	exclusion = regexp.MustCompile(`^\^\(\?!(.*)\)(?:\.\*\$?)?$`)
	// systemName finds the name in a pattern such as ^\$ce-op$. The client for Python wraps names like that.
	systemName = regexp.MustCompile(`^[\^(\\]*(\$[\w-]+)`)
)

func patternFilter(pattern string, byType bool) (*filter, error) {
	f := &filter{byType: byType}
	excluded, excludes := excludedBy(pattern)
	if excludes {
		pattern = "^(?:" + excluded + ")"
	} else if m := systemName.FindStringSubmatch(pattern); m != nil {
		f.names = []string{m[1]}
	}
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fail(codes.InvalidArgument,
			"filter: %v (use RE2 syntax; the only look-around is ^(?!…) around the whole expression)", err)
	}
	f.matches = func(name string) bool { return compiled.MatchString(name) != excludes }
	return f, nil
}

// excludedBy returns what a negative look-ahead excludes. RE2 has no look-ahead, so the filter negates the match.
func excludedBy(pattern string) (excluded string, ok bool) {
	m := exclusion.FindStringSubmatch(pattern)
	if m == nil {
		return "", false
	}
	// In ^(?!a)(b), the last parenthesis doesn't close the look-ahead. Then the part between them doesn't compile.
	_, err := regexp.Compile(m[1])
	return m[1], err == nil
}

// isIndex reports whether a name is reserved for KurrentDB's secondary indexes.
func isIndex(name string) bool { return strings.HasPrefix(name, "$idx-") }

// indexFilter selects the events of an index. Clients send its name as the only stream prefix.
func indexFilter(prefixes []string) (*filter, error) {
	if len(prefixes) > 1 {
		return nil, fail(codes.InvalidArgument, "filter: an index ($idx-…) must be the only prefix")
	}
	index := prefixes[0]
	if typ, ok := strings.CutPrefix(index, "$idx-et-"); ok && typ != "" {
		return &filter{byType: true, matches: func(name string) bool { return name == typ }}, nil
	}
	category, ok := strings.CutPrefix(index, "$idx-ce-")
	if !ok || category == "" || categoryOf(category) != category {
		return nil, fail(codes.InvalidArgument,
			"filter: there is no index %q; use $idx-et-TYPE, or $idx-ce-CATEGORY with a stream's name up to its first dash", index)
	}
	inCategory := func(stream string) bool { return categoryOf(stream) == category }
	return &filter{matches: inCategory, prefixes: []string{category}}, nil
}

// categoryOf returns a stream's category, as KurrentDB's index does: its name up to the first dash, or all of it.
func categoryOf(stream string) string {
	category, _, _ := strings.Cut(stream, "-")
	return category
}

// passes reports whether a filter selects an event. A nil filter selects all.
func (f *filter) passes(e eventstore.Recorded) bool {
	if f == nil {
		return true
	}
	name := string(e.Stream)
	if f.byType {
		name, _ = shownType(e.Type)
	}
	return f.matches(name)
}

// store returns the part of the filter that the store can apply.
func (f *filter) store() eventstore.Filter {
	if f == nil {
		return eventstore.Filter{}
	}
	return eventstore.Filter{StreamPrefixes: f.prefixes}
}
