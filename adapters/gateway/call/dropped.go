package call

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Some calls become ops that have only a part of their parameters. The host never sees the others, so the gateway must refuse what
// the host would: a call with a mistyped force-stop must not stop guests.

// A valueCheck returns what is wrong with a value, or "".
type valueCheck func(value string) string

func between(least, most int) valueCheck {
	return func(value string) string {
		if n, err := plainNumber(value); err != nil || n < least || n > most {
			return fmt.Sprintf("it has to be a number from %d to %d", least, most)
		}
		return ""
	}
}

func oneOf(values ...string) valueCheck {
	return func(value string) string {
		if !slices.Contains(values, value) {
			return "it has to be one of " + strings.Join(values, ", ")
		}
		return ""
	}
}

// A schema has the checks for the parameters of a call that its op drops.
type schema struct {
	checks map[string]valueCheck
	// others are all remaining parameters of the call; nil if its rule refuses those that it doesn't know.
	others []string
}

var (
	workers      = between(1, 64)
	waitsForTask = between(1, 30)

	droppedParams = map[Row]schema{
		{"POST", "/nodes/{node}/stopall"}: {
			checks: map[string]valueCheck{"max-workers": workers, "force-stop": oneOf("0", "1")},
			others: []string{"node", "vms", "timeout"},
		},
		{"POST", "/cluster/bulk-action/guest/shutdown"}: {
			checks: map[string]valueCheck{"max-workers": workers, "maxworkers": workers, "force-stop": oneOf("0", "1")},
			others: []string{"vms", "timeout"},
		},
		{"POST", "/nodes/{node}/vzdump"}: {
			checks: map[string]valueCheck{"notification-mode": oneOf("auto", "legacy-sendmail", "notification-system", "none")},
		},
		{"POST", "/nodes/{node}/vncshell"}: {
			checks: map[string]valueCheck{"width": between(16, 4096), "height": between(16, 2160)},
		},
		{"POST", "/nodes/{node}/qemu/{vmid}/config"}:                   {checks: map[string]valueCheck{"background_delay": waitsForTask}},
		{"DELETE", "/nodes/{node}/storage/{storage}/content/{volume}"}: {checks: map[string]valueCheck{"delay": waitsForTask}},
	}
)

// invalidDropped returns why the host would refuse a parameter that an op drops, or no obstacle.
func (m matched) invalidDropped() op.Obstacle {
	s := droppedParams[m.row]
	for _, name := range slices.Sorted(maps.Keys(m.Params)) {
		check := s.checks[name]
		switch {
		case check != nil && check(m.Params.Get(name)) != "":
			return op.Because(name + ": " + check(m.Params.Get(name)))
		case check == nil && s.others != nil && !slices.Contains(s.others, name):
			return op.Because(clip(name) + ": this call has no such parameter")
		}
	}
	return op.Obstacle{}
}
