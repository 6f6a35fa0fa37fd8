package esdbserver_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// withEvents starts a server with one event for each "stream type". The event's data is its index.
func withEvents(t *testing.T, events ...string) *node {
	t.Helper()
	n := writable(t)
	for i, e := range events {
		stream, typ, _ := strings.Cut(e, " ")
		n.must(t, stream, anyState, event(typ, string(rune('0'+i))))
	}
	return n
}

// wantSelected checks that a read and a subscription with the filter deliver these events.
func wantSelected(t *testing.T, n *node, filter readOption, want string) {
	t.Helper()
	if got := n.events(t, ofAll, filter); got != want {
		t.Fatalf("read: got %q, want %q", got, want)
	}
	want = strings.TrimSpace(want + " checkpoint caught-up")
	if got := n.subscribe(t, ofAll, filter).words(len(strings.Fields(want))); got != want {
		t.Errorf("subscription: got %q, want %q", got, want)
	}
}

// The client for Python sends its filter by default. The others send none by default, and offer or document these to
// exclude system events.
func TestFiltersOfOfficialClients(t *testing.T) {
	n := withEvents(t, "op-1 OpStarted", "s $system", "s PersistentConfig1", "s Result", "s Results", "s NoResult")
	for client, tt := range map[string]struct{ pattern, want string }{
		"Python":               {`^(?!(\$.+$|PersistentConfig\d+$|Result$))`, "0 4 5"},
		"Python, older":        {`^(?!(\$.+$|PersistentConfig\d+$))`, "0 3 4 5"},
		"Node":                 {`^[^$].*`, "0 2 3 4 5"},
		"Java, .NET, Go, Rust": {`^[^\$].*`, "0 2 3 4 5"},
	} {
		t.Run(client, func(t *testing.T) { wantSelected(t, n, filtered("type", 30, 5, pattern(tt.pattern)), tt.want) })
	}
}

func TestNegativeLookAhead(t *testing.T) {
	n := withEvents(t, "op-1 T", "gate-op-1 T", "policy T")
	for expression, want := range map[string]string{
		`^(?!op-)`:          "1 2",
		`^(?!policy|op-).*`: "1",
		`^(?!.*op-).*$`:     "2",
		`^(?!(\$ce-op$))`:   "0 1 2",
		`^(?!)`:             "",
	} {
		t.Run(expression, func(t *testing.T) { wantSelected(t, n, filtered("stream", 32, 1, pattern(expression)), want) })
	}
	// Negating the match would select the wrong events.
	for _, expression := range []string{`^(?!op)(gate)`, `^(?!op)|(op-1)`, `^(?!op)gate`, `(?!op)`, `^(?!(?!op))`, `^(?!op\)`} {
		if got := n.events(t, ofAll, filtered("stream", 32, 1, pattern(expression))); got != "InvalidArgument" {
			t.Errorf("%s: got %q, want InvalidArgument", expression, got)
		}
	}
}

func TestIndexesAreServedAsFilters(t *testing.T) {
	n := withEvents(t, "op-1 OpFailed", "open-1 OpFailedAgain", "standing T", "standing-1-2 OpFailed", "op-2 T")
	for index, want := range map[string]string{
		"$idx-ce-op": "0 4", "$idx-ce-standing": "2 3", "$idx-et-OpFailed": "0 3", "$idx-ce-guest": "",
	} {
		t.Run(index, func(t *testing.T) { wantSelected(t, n, filtered("stream", 32, 1, prefix(index)), want) })
	}
	ops := filtered("stream", 32, 1, prefix("$idx-ce-op"))
	if got := n.events(t, ofAll, fromEnd, backwards, ops); got != "4 0" {
		t.Errorf("backwards: got %q", got)
	}
	live := n.subscribe(t, ofAll, ops)
	live.words(4)
	n.must(t, "open-1", anyState, event("T", "other"))
	n.must(t, "op-3", anyState, event("T", "new"))
	if got := live.words(1); got != "new" {
		t.Errorf("after catching up: got %q", got)
	}
}

func TestNamesThatWouldSelectNothingAreRefused(t *testing.T) {
	n := withEvents(t, "op-1 OpFailed")
	byStream := func(prefixes ...string) []readOption {
		return []readOption{ofAll, filtered("stream", 32, 1, prefix(prefixes...))}
	}
	byPattern := func(p string) []readOption { return []readOption{ofAll, filtered("stream", 32, 1, pattern(p))} }
	for name, tt := range map[string]struct {
		options []readOption
		hint    string
	}{
		"projection as a prefix":   {byStream("gate-", "$ce-op"), `stream prefix "op-"`},
		"projection in a pattern":  {byPattern(`^\$et-OpFailed$`), "match ^OpFailed$"},
		"index in a pattern":       {byPattern(`^$idx-ce-op$`), `"$idx-ce-op" as its only stream prefix`},
		"index as a stream":        {[]readOption{ofStream("$idx-ce-op")}, "its only stream prefix"},
		"index as a type":          {[]readOption{ofAll, filtered("type", 32, 1, prefix("$idx-et-OpFailed"))}, "only stream prefix"},
		"index among prefixes":     {byStream("gate-", "$idx-ce-op"), "must be the only prefix"},
		"user's index":             {byStream("$idx-user-mine"), "there is no index"},
		"category with a dash":     {byStream("$idx-ce-op-"), "up to its first dash"},
		"index without a category": {byStream("$idx-ce-"), "there is no index"},
		"index without a type":     {byStream("$idx-et-"), "there is no index"},
	} {
		_, err := n.read(t, tt.options...)
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), tt.hint) {
			t.Errorf("%s: got %v, want an invalid argument and the hint %s", name, err, tt.hint)
		}
	}
}
