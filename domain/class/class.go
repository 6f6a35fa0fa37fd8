// Package class describes each class of operation, as plain data for the parser, gate, engine, executors,
// plans and interfaces. docs/recipes.md says how to add a class.
//
// The audit (projections/audit) and the simulator (adapters/pvesim) deliberately don't use these
// descriptions, so that they reveal mistakes in them.
package class

import "slices"

// descriptions are in the order of docs/classes.md.
var descriptions = slices.Concat([]*Description{&guestDestroy, &restoreOverwrite}, snapshotClasses, storageClasses, powerClasses,
	creatingClasses, []*Description{&hostCall}, binClasses)

// A Description describes a class for some kinds of targets. A class that works differently on other kinds,
// such as storage-wipe, has another description with the same name. Descriptions are read-only.
type Description struct {
	Name string
	// Since is always empty.
	//
	// Deprecated: the ledger's format says which versions can read a class.
	Since string
	// Benign ops destroy nothing. They may run without a signature if a policy rule allows it.
	Benign bool
	// OrderedBy is what leads to such an op, such as a command. Callers can't submit it: only the request desk does. Empty
	// for all other classes.
	OrderedBy string
	// Reconciled means that the op takes no data, and that the desk reads its target again and repeats it as needed. So an attempt
	// without an answer ends with an unknown effect, and people never settle it.
	Reconciled bool

	// CarriesCall means that the op has no request of its own. It carries one of [Calls] in its parameters, exactly as people
	// have signed it. That call determines its target, its words and the rights that it needs.
	CarriesCall bool
	// SubmittedByCaller means that the last approval doesn't submit the op. Its client does, by repeating the call at the
	// gateway.
	SubmittedByCaller bool
	// UsesCallersCredential means that the request is sent as that client. writ can't revoke the credential, so there is no
	// fence.
	UsesCallersCredential bool
	// Unverified means that writ doesn't know the op's effect, and records the host's answer instead.
	Unverified bool
	// GrantedByTopic means that a policy grants the op by the [Topic] of its call, and not by guests or storages.
	GrantedByTopic bool
	// NoStandingOrders means that people approve each op.
	NoStandingOrders bool
	// MayPass means that a policy's without_approval can let such calls pass the gateway.
	MayPass bool

	// Requests has the only request that an op sends, for each kind of target that the class acts on.
	Requests map[Kind]Request
	// Params are all parameters of the class.
	Params []Param
	// Expects is what signers must expect besides a guest's identity. Signed classes that don't act on guests
	// require it, because names of their targets are reused.
	Expects Subject

	// Needs must be true of the target right before the launch. People see unmet conditions in this order.
	Needs []Condition
	// Takes is what the op destroys.
	Takes Loss
	// Stops says how a running guest is stopped; empty if it continues.
	Stops string
	// KeepsRun means that the op interrupts a guest, but its process goes on. So other requests for that run stay open.
	KeepsRun bool
	// ChangesConfig means that the op changes the guest's configuration, or the host refuses it for protected guests. So it waits
	// while a fence protects the guest.
	ChangesConfig bool

	// Rights are the privileges that the request requires.
	Rights []Right
	// Looks are the privileges for reading the target, in addition to those that all classes need.
	Looks []Look

	// Order and Outcome describe an op in lists before and after it runs: "Stop", "stopped". Part is the
	// affected part of the target; empty for all of it.
	Order, Outcome, Part string
	// Button is what a person clicks in the host's page, as in "alice clicked Stop". Verb is what a standing order allows, as in
	// "may stop guests". Signers read both.
	Button, Verb string
	// Headline is the op in one line, and Losses is what can't be restored. Signers read both, so benign
	// classes have neither. Placeholders are {target}, {node}, {volume}, {pool}, {disk}, {snapshot},
	// {archive}, {grace} (the time for a guest to shut down), {unmounted} (that a directory keeps its files)
	// and {volumes} (a line for each volume of the guest).
	Headline string
	Losses   []string
}

// A Param is a parameter of a class, with its name in op.Params.
type Param struct {
	Name     string
	Required bool
	// On lists the kinds of targets that accept it; nil for all.
	On []Kind
	// Loss is what is also lost if it is set.
	Loss string
}

// All returns all descriptions.
func All() []*Description { return slices.Clone(descriptions) }

// Names returns the name of each class once.
func Names() []string {
	names := make([]string, 0, len(descriptions))
	for _, d := range descriptions {
		if !slices.Contains(names, d.Name) {
			names = append(names, d.Name)
		}
	}
	return names
}

// Find returns the description of a class for a kind of target. For a kind that the class doesn't act on, it
// returns the class's first description, and for an unknown class an empty one, which acts on nothing.
func Find(name string, on Kind) *Description {
	if name == hostCall.Name && on == Volume {
		return &hostCallOnBackup
	}
	var first *Description
	for _, d := range descriptions {
		if d.Name != name {
			continue
		}
		if _, acts := d.Requests[on]; acts {
			return d
		}
		if first == nil {
			first = d
		}
	}
	if first == nil {
		return &Description{}
	}
	return first
}

// Synchronous reports whether the host carries out the request before it answers, without a task. The target alone then shows what
// became of the request.
func (d *Description) Synchronous(k Kind) bool {
	r, acts := d.Requests[k]
	return acts && r.Task == ""
}

// ActsOn reports whether the class acts on a kind of target.
func (d *Description) ActsOn(k Kind) bool {
	_, acts := d.Requests[k]
	return acts
}

// Param returns the parameter with a name, or false if the class doesn't accept it for such a target.
func (d *Description) Param(name string, on Kind) (Param, bool) {
	for _, p := range d.Params {
		if p.Name == name && (p.On == nil || slices.Contains(p.On, on)) {
			return p, true
		}
	}
	return Param{}, false
}

// Requires reports whether the class requires a condition.
func (d *Description) Requires(c Condition) bool { return slices.Contains(d.Needs, c) }
