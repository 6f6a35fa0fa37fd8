package gate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// People read the members of On as if they narrowed each other. They add up, and only storages apply to backups and volumes.

// forEveryGuest follows the storages on which a rule grants backups, volumes or wipes.
const forEveryGuest = " (for every guest there)"

// storageClasses returns the classes that only storages can grant.
func storageClasses(classes []op.Class) []op.Class {
	return slices.DeleteFunc(slices.Clone(classes), func(c op.Class) bool { return c.ActsOnGuest() || isGrantedByTopic(c) })
}

// StorageNote says that some of a rule's classes cover every guest on its storages. It is empty if the rule has no such class.
func StorageNote(classes []op.Class, storages []string) string {
	classes = storageClasses(classes)
	if len(classes) == 0 || len(storages) == 0 {
		return ""
	}
	return fmt.Sprintf("for %s, this covers every guest on %s", orList(classes), targets{scope: scope{stores: storages}}.storagesInWords())
}

// idleTargets returns a warning if a rule has VMIDs or pools that apply to none of its classes.
func idleTargets(classes []op.Class, on On) string {
	var idle []string
	if len(on.VMIDs) > 0 {
		idle = append(idle, "on.vmids")
	}
	if len(on.Pools) > 0 {
		idle = append(idle, "on.pools")
	}

	note := StorageNote(classes, on.Storages)
	if len(idle) == 0 || note == "" || slices.ContainsFunc(classes, op.Class.ActsOnGuest) {
		return ""
	}
	return fmt.Sprintf("%s can't limit these classes: %s. If that is too much, give the guests a storage of their own",
		strings.Join(idle, " and "), note)
}

// TermsWarning returns a warning if a standing order covers more than its VMIDs or pools suggest.
func TermsWarning(o signedop.StandingOrder) string {
	return idleTargets(o.Classes, On{VMIDs: o.On.VMIDs, Pools: o.On.Pools, Storages: o.On.Storages})
}
