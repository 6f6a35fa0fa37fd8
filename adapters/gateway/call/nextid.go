package call

import (
	"encoding/json"
	"slices"
	"strings"
)

// nextIDSwitches are the parts of the datacenter option next-id with which Proxmox VE 9.3 refuses to reuse a VMID.
var nextIDSwitches = []string{"enforce", "unique"}

// changesNextID needs approval to turn off a switch of next-id. The call replaces the whole option, so a switch that it leaves
// out is off afterwards. It takes no digest, so it also turns off a switch that people turn on between the read and the call.
func changesNextID(m matched) Verdict {
	if !m.Params.Has("next-id") && !m.lists("delete", "next-id") {
		return Verdict{Kind: Passes}
	}
	var now []string
	if !m.lists("delete", "next-id") { // the host deletes after it has set (pve-manager API2/Cluster.pm#set_options)
		now = switchesOn(m.Params.Get("next-id"))
	}
	if slices.Equal(now, nextIDSwitches) {
		return Verdict{Kind: Passes}
	}
	return m.depends(func(h Host) (Verdict, error) {
		was, err := presentSwitches(h, m.Path)
		if err != nil {
			return Verdict{}, err
		}
		if slices.ContainsFunc(was, func(name string) bool { return !slices.Contains(now, name) }) {
			return m.hostCall(), nil
		}
		return Verdict{Kind: Passes}, nil
	})
}

// presentSwitches returns the switches of next-id that may be on. The host silently hides the option from readers without
// Sys.Audit, so for them that is all switches.
func presentSwitches(h Host, path string) ([]string, error) {
	options, err := h.AuditedSettings(path)
	if err != nil {
		return nil, err
	}
	if option, shown := options["next-id"]; shown {
		return switchesOn(option), nil
	}
	rights, err := h.AuditedSettings("/access/permissions?path=/")
	if err != nil {
		return nil, err
	}
	var held map[string]any
	if json.Unmarshal([]byte(rights["/"]), &held) == nil && held["Sys.Audit"] != nil {
		return nil, nil
	}
	return nextIDSwitches, nil
}

// membersOf parses an option of the datacenter. Callers send a list such as "enforce=1,lower=100", and the host shows an object.
func membersOf(option string) map[string]string {
	values := make(map[string]string)
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(option), &object) == nil {
		for name, value := range object {
			values[name] = strings.Trim(string(value), `"`)
		}
	} else {
		for part := range strings.SplitSeq(option, ",") {
			name, value, _ := strings.Cut(part, "=")
			values[name] = value // the host refuses a name that comes twice
		}
	}
	return values
}

// switchesOn returns the switches that a value of next-id turns on.
func switchesOn(option string) (on []string) {
	for _, name := range nextIDSwitches {
		if isTrue(membersOf(option)[name]) {
			on = append(on, name)
		}
	}
	return on
}

// isTrue parses a boolean inside an option (pve-common JSONSchema.pm#parse_boolean).
func isTrue(value string) bool {
	return slices.Contains([]string{"1", "on", "yes", "true"}, strings.ToLower(value))
}
