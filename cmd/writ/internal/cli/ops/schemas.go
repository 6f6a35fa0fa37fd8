package ops

import (
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/catalog"
)

func newEventsSchemasCmd(a *app) *cobra.Command {
	var typ string
	cmd := &cobra.Command{
		Use:   "schemas",
		Short: "Print the JSON Schemas of the events",
		Long: `Prints a JSON Schema for the data of each event type, as GET /v1/events/schemas does. It
needs no service: the schemas are those of this program's version.

With --type it prints a single schema, which validators and code generators can read.`,
		Example: `  writ events schemas
  writ events schemas --type GuestKept > GuestKept.json`,
		Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error { return a.printSchemas(typ) },
	}
	cmd.Flags().StringVar(&typ, "type", "", "only the schema of this event type")
	console.Complete(cmd, "type", catalog.Types())
	return cmd
}

func (a *app) printSchemas(typ string) error {
	all, err := record.Schemas()
	if err != nil {
		return err
	}
	out := json.NewEncoder(a.Out)
	if !a.JSON {
		out.SetIndent("", "  ")
	}
	if typ == "" {
		return out.Encode(all)
	}
	schema, ok := all.Schemas[typ]
	if !ok {
		return console.Usagef("--type: %q is not an event type; the types are %s", typ, strings.Join(catalog.Types(), ", "))
	}
	return out.Encode(schema)
}
