package class

import "strings"

// A Request is the template for checking an op's only request before it is sent. The adapter builds requests
// with its own code (adapters/proxmox), so that each reveals mistakes in the other.
//
// Placeholders are the target's {node}, {type}, {vmid}, {volume}, {storage}, {pool}, {volume_group}, {disk},
// {archive} and {snapshot}. In parameters, they can also be the op's own parameters, with any valid value.
type Request struct {
	Method string
	Path   string
	// Must are the required parameters, and May the optional ones. No others are allowed.
	Must, May map[string]string
	// Task is the type of the host's task; empty if it starts none (see [Description.Synchronous]).
	Task string
	// Protection is how a guest's protection affects the request.
	Protection Protection
}

// Protection is how a guest's protection affects a request whose token was already checked.
type Protection uint8

const (
	// Ignored: the host doesn't check the protection.
	Ignored Protection = iota
	// ReadEarly: the host checks the protection only before it takes the lock for configuration changes. So a
	// delayed request acts despite a protection that was set meanwhile.
	ReadEarly
	// Respected: nothing happens to the guest after its protection was set.
	Respected
)

// Placeholder returns the name in a parameter's template, or false if the value is fixed. Placeholders of Proxmox VE
// itself have two braces, and are fixed.
func Placeholder(template string) (name string, ok bool) {
	name, ok = strings.CutPrefix(template, "{")
	if !ok || strings.HasPrefix(name, "{") {
		return "", false
	}
	return strings.TrimSuffix(name, "}"), true
}
