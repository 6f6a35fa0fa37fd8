package audit

import (
	"maps"
	"slices"
	"strings"
)

// ChangesOf says whose changes an audit has. Each instance keeps its own record of what passed its gateway.
type ChangesOf struct {
	Included []string `json:"included"`
	// Missing lists the other instances that the ledger names. They may have no gateway.
	Missing []string `json:"missing"`
	// Unnamed counts the records that don't show their instance, because those lines have expired.
	Unnamed int `json:"unnamed,omitzero"`
}

// instanceSet holds the names of instances.
type instanceSet map[string]bool

// instancesOnRecord returns the instances that have led, refused a writ, signed a person in or raised an alarm.
func (a *auditor) instancesOnRecord() instanceSet {
	all := maps.Clone(a.instances)
	for _, ofAgent := range a.takeOvers {
		for _, t := range ofAgent {
			all[t.instance] = true
		}
	}
	for stream := range a.ops.otherStreams {
		if name, ok := strings.CutPrefix(stream, gatePrefix); ok {
			all[name] = true
		}
	}
	// Two commands take over under their own names. They have no gateway.
	for _, name := range []string{"", "accept-rollback", "store-copy"} {
		delete(all, name)
	}
	return all
}

// changesOf compares the records that were read with the instances in the ledger.
func changesOf(records []changeRecord, inLedger instanceSet) *ChangesOf {
	c := &ChangesOf{Included: []string{}, Missing: []string{}}
	included := instanceSet{}
	for _, record := range records {
		maps.Copy(included, record.instances)
		if len(record.instances) == 0 {
			c.Unnamed++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(included)) {
		c.Included = append(c.Included, SafeLine(name))
	}
	for _, name := range slices.Sorted(maps.Keys(inLedger)) {
		if !included[name] {
			c.Missing = append(c.Missing, SafeLine(name))
		}
	}
	return c
}

// Sentences says whose changes are included, and whose are missing.
func (c *ChangesOf) Sentences() []string {
	if c == nil {
		return nil
	}
	var all []string
	if len(c.Included) > 0 {
		all = append(all, "Included: the changes of "+instancesText(c.Included)+".")
	}
	if c.Unnamed > 0 {
		all = append(all, "Included: "+plural(uint64(c.Unnamed), "record", "records")+" of changes without the name of an instance.")
	}
	if len(all) == 0 {
		all = append(all, "No changes are included.")
	}
	if len(c.Missing) > 0 {
		all = append(all, "Missing: any changes of "+instancesText(c.Missing)+", which the ledger names.")
	}
	return append(all, "If other instances run a gateway, audit their changes too. The ledger may not name them all.")
}

func instancesText(names []string) string {
	if len(names) == 1 {
		return "instance " + names[0]
	}
	return "instances " + strings.Join(names, ", ")
}
