//go:build slow || long

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"github.com/google/uuid"

	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

func TestWithSubscribersMissNothingInAnotherLedger(t *testing.T) {
	t.Parallel()
	for _, example := range examples {
		t.Run(example.name, func(t *testing.T) {
			command := example.command(t)
			checkpoint := filepath.Join(t.TempDir(), "checkpoint")
			follow := func(url string, startsAgain bool, lines ...string) {
				t.Helper()
				s := startSubscriber(t, command, url, checkpoint)
				s.wants(lines...)
				s.wants("caught up")
				s.end()
				if said := s.log.String(); strings.Contains(said, "starting again") != startsAgain {
					t.Errorf("it should start again: %t; it said:\n%s", startsAgain, said)
				}
			}

			original, first := databaseFromBackup(t)
			writeEvents(t, original, strings.Fields(strings.Repeat("policy ", 70))...)
			follow(original, false, first)

			// The restore has only lost events that the filter hides.
			restored, _ := databaseFromBackup(t)
			follow(restored, false, writeEvents(t, restored, "op-2")...)

			// Another event has the position.
			restored, _ = databaseFromBackup(t)
			later := writeEvents(t, restored, "op-3", "op-4")
			follow(restored, true, first, later[0], later[1])

			// The position is beyond the end.
			shorter, _ := databaseFromBackup(t)
			follow(shorter, true, first)

			// The position is inside an event.
			var position uint64
			_, err := fmt.Sscanf(later[0], "event %d", &position)
			must(t, err)
			must(t, os.WriteFile(checkpoint, fmt.Appendf(nil, "%[1]d/%[1]d\n%s\n", position+1, uuid.New()), 0o600))
			follow(restored, true, first, later[0], later[1])

			withoutID := fmt.Appendf(nil, "%[1]d/%[1]d\n", position)
			must(t, os.WriteFile(checkpoint, withoutID, 0o600))
			follow(restored, false, later[1])
			must(t, os.WriteFile(checkpoint, withoutID, 0o600))
			follow(shorter, true, first)
		})
	}
}

// databaseFromBackup starts a server that is as strict as a database. It always has the same event, whose line it returns.
func databaseFromBackup(t *testing.T) (url, line string) {
	t.Helper()
	strict := esdbservertest.Strict(storetest.NewMemory("0000000000000000").Served(), esdbservertest.Options{})
	server, err := eventserver.Start("127.0.0.1:0", strict, config.EventAccess{})
	must(t, err)
	t.Cleanup(func() { _ = server.Stop(servicetest.AlreadyCanceled()) })

	url = "esdb://" + server.Addr + "?tls=false"
	done, err := esdbClient(t, url).AppendToStream(t.Context(), "op-1", esdb.AppendToStreamOptions{},
		esdb.EventData{EventID: uuid.UUID{1}, EventType: "OpStarted", ContentType: esdb.ContentTypeJson, Data: []byte("{}")})
	must(t, err)
	return url, fmt.Sprintf("event %d op-1@0 OpStarted", done.CommitPosition)
}
