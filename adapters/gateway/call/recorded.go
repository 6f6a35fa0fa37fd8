package call

import (
	_ "embed"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/internal/text"
)

//go:embed params.txt
var paramsText string

// valuesOnRecord are the parameters whose values are recorded. All others may hold secrets.
var valuesOnRecord = func() map[string]bool {
	names := make(map[string]bool)
	for line := range strings.Lines(paramsText) {
		if mark, rest, _ := strings.Cut(line, " "); mark == "+" {
			name, _, _ := strings.Cut(rest, " ")
			names[name] = true
		}
	}
	return names
}()

// numbered matches parameters such as net0, which is net[n] in the schemas.
var numbered = regexp.MustCompile(`^(.*[^0-9])[0-9]+$`)

func hasValueOnRecord(name string) bool {
	return valuesOnRecord[name] || valuesOnRecord[numbered.ReplaceAllString(name, "${1}[n]")]
}

const (
	maxParams = 400 // a machine has fewer settings
	maxValue  = 1000
	maxValues = 100_000 // in bytes; a call with more is recorded without values
)

// paramName matches all names in the schemas. If a client misses the format of a body, secrets can look like names.
var paramName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]*$`)

// Recorded returns the parameters as they are recorded, by name. old are the settings before the call; nil if they
// aren't known.
func (c Call) Recorded(old map[string]string) []change.Param {
	size := 0
	value := func(s string) *string {
		s = text.Shorten(s, maxValue)
		size += len(s)
		return &s
	}

	var all []change.Param
	for name := range c.Params {
		p := change.Param{Name: name}
		if len(name) > 64 || !paramName.MatchString(name) {
			p.Name = "(not a name)"
		} else if hasValueOnRecord(name) {
			p.Value = value(c.Params.Get(name))
			if before, ok := old[name]; ok {
				p.Old = value(before)
			}
		}
		all = append(all, p)
	}

	for _, name := range c.list("delete") {
		if before, ok := old[name]; ok && hasValueOnRecord(name) && !c.Params.Has(name) {
			all = append(all, change.Param{Name: name, Old: value(before)})
		}
	}
	for name := range c.Dropped {
		all = append(all, change.Param{Name: name + droppedMark, Value: value(c.Dropped.Get(name))})
	}

	slices.SortFunc(all, func(a, b change.Param) int { return strings.Compare(a.Name, b.Name) })
	all = slices.CompactFunc(all, func(a, b change.Param) bool { return a.Name == b.Name })
	if size > maxValues {
		for i := range all {
			all[i].Value, all[i].Old = nil, nil
		}
	}
	return all[:min(len(all), maxParams)]
}

// droppedMark follows the name of a dropped parameter on record. Callers can't forge it, because it doesn't match paramName.
const droppedMark = " (dropped by writ)"

// Drops returns the parameters by which a call asks for pruning, if the verdict turns that off.
func (v Verdict) Drops(c Call) Params {
	if v.Adds != keepAll && v.Adds != removeNone {
		return nil
	}

	dropped := Params{}
	for name, off := range map[string]string{"prune-backups": "keep-all=1", "maxfiles": "0", "remove": "0"} {
		if c.Params.Has(name) && c.Params.Get(name) != off {
			dropped[name] = c.Params[name]
		}
	}

	return dropped
}

// Changes reports whether a write changes anything. Signing in doesn't, and needs no credential.
func (c Call) Changes() bool {
	signsIn := c.Path == "/access/ticket" || c.Path == "/access/vncticket" || strings.HasPrefix(c.Path, "/access/openid/")
	return !c.Reads() && !signsIn
}

// settingsRows are the calls whose GET returns the values that the write replaces, under the same names.
var settingsRows = []string{
	"/nodes/{node}/qemu/{vmid}/config", "/nodes/{node}/lxc/{vmid}/config", "/nodes/{node}/config",
	"/nodes/{node}/qemu/{vmid}/firewall/options", "/nodes/{node}/lxc/{vmid}/firewall/options",
	"/nodes/{node}/firewall/options", "/cluster/firewall/options",
	"/nodes/{node}/qemu/{vmid}/firewall/rules/{pos}",
	"/nodes/{node}/lxc/{vmid}/firewall/rules/{pos}", "/nodes/{node}/firewall/rules/{pos}", "/cluster/firewall/rules/{pos}",
	"/cluster/options", "/cluster/backup/{id}", "/cluster/ha/resources/{sid}", "/cluster/replication/{id}",
	"/storage/{storage}", "/nodes/{node}/network/{iface}", "/access/users/{userid}",
}

// ChangesSettings reports whether a GET of the same path returns what a write replaces.
func (c Call) ChangesSettings() bool {
	_, m, known := table().find(c)
	return known && c.Method != "DELETE" && slices.Contains(settingsRows, m.row.Path)
}
