package ops

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// eventLine describes an event of the ledger, with its time and stream. Like a line of a log, it begins with RFC 3339.
func eventLine(e record.LedgerEvent) string {
	text := console.ExactTimes(describeEvent(e.Type, e.Data))
	if e.Withheld == "data" {
		text = "contents withheld: the service can't read this event"
	}
	at := e.RecordedAt.Format("2006-01-02T15:04:05.000Z07:00")
	return fmt.Sprintf("%s  %-16s %-3d %-14s %s", at, shortStream(e.Stream), e.Revision, e.Type, text)
}

// describeEvent describes an event's data. The service may be newer than this program.
func describeEvent(typ string, data []byte) string {
	if len(data) == 0 {
		return "unreadable"
	}
	e, err := catalog.Decode(typ, data)
	if err != nil {
		return "unknown to this program"
	}
	return e.Describe()
}

// shortStream shortens the nonce or digest in the name of a stream.
func shortStream(stream string) string {
	if client.IsStream(stream) { // a client's name may look like a nonce
		return stream
	}
	kind, rest, _ := strings.Cut(stream, "-")
	if n, err := op.ParseNonce(rest); err == nil {
		return kind + "-" + n.Short()
	}
	return stream
}
