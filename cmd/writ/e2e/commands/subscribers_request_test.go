//go:build slow || long

package commands

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"github.com/google/uuid"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// nonceOfRequestWith returns the request whose guest got an event of this type.
func nonceOfRequestWith(t *testing.T, events []exportedEvent, typ string) string {
	t.Helper()
	i := slices.IndexFunc(events, func(e exportedEvent) bool { return e.Type == typ })
	if i < 0 {
		t.Fatalf("the ledger has no %s", typ)
	}
	nonce, _ := events[i].members(t)["request"].(string)
	return nonce
}

// replay appends events to a server, and returns the line that the examples print for each.
func replay(t *testing.T, url string, events []exportedEvent) (lines []string) {
	t.Helper()
	client := esdbClient(t, url)
	for _, e := range events {
		done, err := client.AppendToStream(t.Context(), e.Stream, esdb.AppendToStreamOptions{}, esdb.EventData{
			EventID: uuid.New(), EventType: e.Type, ContentType: esdb.ContentTypeJson, Data: e.Data, Metadata: e.Metadata,
		})
		must(t, err)
		lines = append(lines, fmt.Sprintf("event %d %s@%d %s", done.CommitPosition, e.Stream, done.NextExpectedVersion, e.Type))
	}
	return lines
}

// The examples deliver exactly the events that mention a request's nonce anywhere.
func TestWithSubscribersFollowRequest(t *testing.T) {
	t.Parallel()
	events := demoLedger(t)
	kept, destroyed := nonceOfRequestWith(t, events, "GuestKept"), nonceOfRequestWith(t, events, "Destroyed")
	// The demo settles no op. Only the metadata of this event has the nonce.
	events = append(events, exportedEvent{
		Stream: "settling-" + destroyed, Type: "ResolutionSigned", Data: []byte(`{}`),
		Metadata: fmt.Appendf(nil, `{"$correlationId":%q}`, destroyed),
	})
	standing, _ := events[slices.IndexFunc(events, func(e exportedEvent) bool { return e.Type == "StandingUsed" })].members(t)["nonce"].(string)
	summaries := map[string]string{
		destroyed: "  scratch (111) was destroyed at the request of alice, approved by bob, carol",
		standing:  "  worker-1 (107) was destroyed at the request of controller@pve!scaler, under a standing order of bob, carol",
	}
	ready, interrupt := startEventstore(t, "--store", filepath.Join(t.TempDir(), "events"), "--create", "--writable")
	defer interrupt()
	lines := replay(t, ready.URL, events)

	want := make(map[string][]string)
	for nonce, types := range map[string]string{
		kept:      "ClientOrdered WaitDrafted RequestMade RequestApproved WaitBegan OpVoided GuestKept MarksRemoved RequestWithdrawn",
		standing:  "ClientOrdered StandingUsed OpSucceeded",
		destroyed: "RequestMade RequestApproved Released OpLaunching OpVolumesSeen OpSucceeded Destroyed ResolutionSigned",
	} {
		var found []string
		for i, e := range events {
			if bytes.Contains(slices.Concat([]byte(e.Stream), e.Data, e.Metadata), []byte(nonce)) {
				want[nonce], found = append(want[nonce], lines[i]), append(found, e.Type)
				if e.Type == "OpSucceeded" && e.Stream == "op-"+nonce {
					want[nonce] = append(want[nonce], summaries[nonce])
				}
			}
		}
		for typ := range strings.FieldsSeq(types) {
			if !slices.Contains(found, typ) {
				t.Fatalf("the request has %q, want %s among them", found, typ)
			}
		}
	}
	for _, example := range examples {
		t.Run(example.name, func(t *testing.T) {
			command := example.command(t)
			follow := func(nonce string) *subscriber {
				// The last word of the command for Go is the flag for the checkpoint.
				at := len(command)
				if command[at-1] == "-checkpoint" {
					at--
				}
				withRequest := slices.Insert(slices.Clone(command), at, "--request", nonce)
				return startSubscriber(t, withRequest, ready.URL, filepath.Join(t.TempDir(), "checkpoint"))
			}
			for nonce, lines := range want {
				s := follow(nonce)
				s.wants(lines...)
				s.wants("caught up")
				s.end()
			}
			follow(kept[:8]).ended(console.ExitUsage)
		})
	}
}
