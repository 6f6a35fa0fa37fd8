package record

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/eventstore"
)

// projected matches the names of KurrentDB's projections and indexes by category or by event type.
var projected = regexp.MustCompile(`^\$(?:idx-)?(ce|category|et)-(.+)$`)

// checkPrefix validates a stream prefix. It rejects the names of projections and indexes: a subscriber would catch up at
// once, and then miss every event.
func checkPrefix(prefix string) error {
	switch {
	case prefix == "" || len(prefix) > eventstore.MaxNameBytes:
		return fmt.Errorf("%d bytes, but a prefix must have 1 to %d", len(prefix), eventstore.MaxNameBytes)
	case strings.HasPrefix(prefix, "$"):
		return fmt.Errorf("%q names a projection or an index, not a stream of the ledger; %s", route.Clip(prefix), insteadOf(prefix))
	case strings.HasPrefix(prefix, "-"):
		return fmt.Errorf("no stream begins with %q, which is what a shell leaves of a name such as $ce-op; %s",
			route.Clip(prefix), insteadOf(prefix))
	}
	return nil
}

// insteadOf returns the filter that selects the events of a projection or an index.
func insteadOf(name string) string {
	m := projected.FindStringSubmatch(name)
	if m == nil {
		return `use a prefix such as "op-"`
	}
	kind, of := m[1], route.Clip(m[2])
	if kind == "et" {
		return fmt.Sprintf("use %q in types", of)
	}
	for _, row := range catalog.Rows() {
		if row.Stream == of { // a stream without a dash, such as policy
			return fmt.Sprintf("use the prefix %q", of)
		}
	}
	return fmt.Sprintf("use the prefix %q", of+"-")
}
