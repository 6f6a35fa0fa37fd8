package access

import (
	"cmp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// Reach is where a policy allows operations of a class.
type Reach struct {
	// Guests means all guests. Otherwise only those in Pools count.
	Guests bool
	Pools  []string
	// Storages are those where volumes may be deleted.
	Storages []string
	// Withheld means that the service only gets the rights to read, so people can request the class, but it can't run.
	Withheld bool
}

// Need is a privilege that the service must have on an object.
type Need struct {
	// Launch means that the service user needs the privilege: to grant it to attempts' tokens, to fence, or for reads that take
	// more than audit rights. Otherwise the API token needs it.
	Launch     bool   `json:"launch,omitzero"`
	Object     string `json:"object"`
	Privilege  string `json:"privilege"`
	Propagates bool   `json:"passed_on"` // also applies below the object
	// Must means that the classes can't run without it. Otherwise some operations are refused or need a person to
	// decide.
	Must    bool       `json:"must"`
	Why     string     `json:"why"`
	Classes []op.Class `json:"classes"`
	// Instead is another sufficient privilege, or "".
	Instead string `json:"instead,omitempty"`

	// request means that an attempt's token needs the privilege.
	request bool
	// orToken means that operations also run if the API token has it instead, as earlier versions granted it.
	orToken bool
}

type needs struct {
	own  bool // attempts have tokens of their own
	list []Need
}

// Needs returns exactly what the service needs for the classes of a policy.
func Needs(mode TokenMode, classes map[op.Class]Reach) []Need {
	n := &needs{own: mode == ModeAttempt}
	pools := Need{
		Object: "/pool", Privilege: "Pool.Audit", Propagates: true,
		Why: "see a guest's pool, which requests to destroy it and policy rules for pools need",
	}
	for _, x := range []Need{
		{Object: "/", Privilege: "Sys.Audit", Propagates: true, Must: true, Why: "see quorum, clocks and all tasks"},
		{Launch: n.own, orToken: n.own, Object: "/", Privilege: "Sys.Syslog", Why: "find tasks that never got into a list"},
		{Object: "/vms", Privilege: "VM.Audit", Propagates: true, Must: true, Why: "see all guests, and what they refer to"},
		{
			Object: "/storage", Privilege: "Datastore.Audit", Propagates: true, Must: true,
			Why: "see all storages and volumes", Instead: "Datastore.Allocate",
		},
		pools,
	} {
		n.add(x)
	}

	pools.Must = true
	for _, d := range class.All() {
		c := op.Class(d.Name)
		reach, allowed := classes[c]
		if !allowed || (d.Reconciled && !n.own) { // without a service user, there is no recycle bin
			continue
		}

		n.addReads(d, false)
		n.addContainerReads(d, reach)
		if !reach.Withheld {
			n.addActions(d, reach)
		}
		if len(reach.Pools) > 0 || c == op.GuestDestroy { // without the guest's pool, the plan of a request is incomplete
			n.add(pools, c)
		}
	}

	slices.SortStableFunc(n.list, func(x, y Need) int {
		return cmp.Or(compareBool(x.Launch, y.Launch), strings.Compare(x.Object, y.Object), -compareBool(x.Propagates, y.Propagates),
			strings.Compare(x.Privilege, y.Privilege))
	})
	return n.list
}

func compareBool(x, y bool) int { return boolToInt(x) - boolToInt(y) }

// PlanNeeds returns what the service needs in addition for complete plans. Without it plans are incomplete, and some
// orders that expect a plan don't run. It is optional because it also allows deleting.
func PlanNeeds(mode TokenMode, classes map[op.Class]Reach) []Need {
	n := &needs{own: mode == ModeAttempt}
	for _, d := range class.All() {
		if _, allowed := classes[op.Class(d.Name)]; allowed {
			n.addReads(d, true)
		}
	}
	return n.list
}

// addReads adds what a class needs to read, either for its operations or only for plans.
func (n *needs) addReads(d *class.Description, forPlans bool) {
	if n.own && !forPlans && len(d.Looks) > 0 {
		x := need("/storage", "Datastore.Audit", true, "list disks and backups")
		x.Launch, x.orToken = true, true
		n.add(x, op.Class(d.Name))
	}
	for _, l := range d.Looks {
		if l.ForPlans != forPlans {
			continue
		}
		x := need(l.Object, l.Privilege, true, l.Why)
		x.Must, x.Instead = l.Must, l.Instead
		x.Launch, x.orToken = n.own, n.own
		n.add(x, op.Class(d.Name))
	}
}

// addContainerReads adds what it takes to read containers with environment variables: those in reach, or all if the class looks
// for other users of a disk.
func (n *needs) addContainerReads(d *class.Description, reach Reach) {
	const why = "read containers with environment variables"
	c := op.Class(d.Name)
	if slices.ContainsFunc([]class.Condition{class.DisksNotShared, class.HoldsNoBackup, class.PoolNotUsed, class.DiskNotUsed}, d.Requires) {
		reach.Guests = true
	} else if !c.ActsOnGuest() {
		return
	}
	for object, propagates := range reach.guestObjects() {
		n.addOptional(need(object, "VM.Config.Options", propagates, why), c)
		if n.own {
			n.addOptional(need(object, "VM.Audit", propagates, why), c)
		}
	}
}

// addActions adds what requests of a class need on all targets in reach.
func (n *needs) addActions(d *class.Description, reach Reach) {
	c := op.Class(d.Name)
	if !d.Benign && c.ActsOnGuest() {
		for object, propagates := range reach.guestObjects() {
			n.addOptional(need(object, "VM.Config.Options", propagates, "mark guests (writ enrol)"), c)
		}
	}
	for _, r := range d.Rights {
		n.addRight(c, r, reach)
	}
	for _, r := range d.Requests {
		if r.Protection != class.Ignored {
			n.protect(c, reach)
			break
		}
	}
}

// addRight adds a request's privilege. A privilege that states a reason is optional.
func (n *needs) addRight(c op.Class, r class.Right, reach Reach) {
	switch r.On {
	case class.OnGuest:
		if r.Why == "" {
			n.onGuests(c, reach, r.Privilege)
			return
		}
		for object, propagates := range reach.guestObjects() {
			n.addOptional(requestNeed(object, r.Privilege, propagates, r.Why), c)
		}
	case class.OnBackedUp:
		if r.Why == "" {
			n.onGuests(c, Reach{Guests: true}, r.Privilege)
			return
		}
		n.addOptional(requestNeed("/vms", r.Privilege, true, r.Why), c)
	case class.OnStorage:
		if r.Why == "" {
			n.onStorages(c, reach.Storages, r.Privilege)
			return
		}
		for _, object := range storageObjects(reach.Storages) {
			n.addOptional(requestNeed(object, r.Privilege, len(reach.Storages) == 0, r.Why), c)
		}
	case class.OnGivenStorage:
		switch {
		case r.Why == "":
			n.onStorages(c, nil, r.Privilege)
		case n.own: // the service user has it anyway. The API token doesn't get it for this, because it could empty a storage
			n.addOptional(requestNeed("/storage", r.Privilege, true, r.Why), c)
		}
	case class.OnArchiveStorage:
		// The privilege on all storages is enough for nearly every archive. The rest need one that could
		// empty a storage.
	case class.OnRoot, class.OnStorages:
		object := map[class.Object]string{class.OnRoot: "/", class.OnStorages: "/storage"}[r.On]
		all := []Need{requestNeed(object, r.Privilege, false, cmp.Or(r.Why, "the request"))}
		if n.own {
			all = append(all, need(object, "Permissions.Modify", false, "grant rights on "+object+" to an attempt's token"))
		}
		for _, x := range all {
			if r.Why == "" {
				n.addRequired(x, c)
			} else {
				n.addOptional(x, c)
			}
		}
	case class.OnBridges:
		n.addDelegation("/sdn", r.Privilege, r.Why, c)
	case class.OnMappings:
		n.addDelegation("/mapping", r.Privilege, r.Why, c)
	}
}

func need(object, privilege string, propagates bool, why string) Need {
	return Need{Object: object, Privilege: privilege, Propagates: propagates, Why: why}
}

// requestNeed is a need of the request itself.
func requestNeed(object, privilege string, propagates bool, why string) Need {
	x := need(object, privilege, propagates, why)
	x.request = true
	return x
}

// onGuests adds a privilege on guests. Granting rights on a guest needs VM.Allocate (pve-access-control
// RPCEnvironment.pm#check_perm_modify).
func (n *needs) onGuests(c op.Class, reach Reach, privilege string) {
	for object, propagates := range reach.guestObjects() {
		n.addRequired(requestNeed(object, privilege, propagates, "the request"), c)
		if n.own {
			x := need(object, "VM.Allocate", propagates, "grant rights on guests to an attempt's token")
			x.Instead = "Permissions.Modify"
			n.addRequired(x, c)
		}
	}
}

// protect adds the privilege to protect guests. A class needs it if a fence can stop its requests.
func (n *needs) protect(c op.Class, reach Reach) {
	for object, propagates := range reach.guestObjects() {
		n.addRequired(need(object, "VM.Config.Options", propagates, "protect a guest against a late call"), c)
	}
}

// guestObjects returns the objects for rights on all guests in reach, and whether the rights must propagate.
func (r Reach) guestObjects() map[string]bool {
	if r.Guests {
		return map[string]bool{"/vms": true}
	}
	objects := make(map[string]bool)
	for _, p := range r.Pools {
		objects["/pool/"+p] = false
	}
	return objects
}

func (n *needs) onStorages(class op.Class, storages []string, privilege string) {
	propagates := len(storages) == 0
	for _, object := range storageObjects(storages) {
		n.addRequired(requestNeed(object, privilege, propagates, "the request"), class)
		if n.own {
			x := need(object, "Datastore.Allocate", propagates, "grant rights on storages to an attempt's token")
			x.Instead = "Permissions.Modify"
			n.addRequired(x, class)
		}
	}
}

// storageObjects returns the objects of some storages, or of all if there are none.
func storageObjects(storages []string) []string {
	if len(storages) == 0 {
		return []string{"/storage"}
	}
	var objects []string
	for _, s := range storages {
		objects = append(objects, "/storage/"+s)
	}
	return objects
}

// addDelegation adds a privilege on an object where only Permissions.Modify allows granting rights.
func (n *needs) addDelegation(object, privilege, why string, class op.Class) {
	n.addOptional(requestNeed(object, privilege, true, why), class)
	if n.own {
		n.addOptional(need(object, "Permissions.Modify", true, why+": grant it to an attempt's token"), class)
	}
}

func (n *needs) addRequired(x Need, class op.Class) {
	x.Must, x.Launch = true, n.own
	n.add(x, class)
}

func (n *needs) addOptional(x Need, class op.Class) {
	x.Launch = n.own
	n.add(x, class)
}

// add keeps one need per privilege and object, the stricter one.
func (n *needs) add(x Need, classes ...op.Class) {
	i := slices.IndexFunc(n.list, func(y Need) bool {
		samePath := x.Object == y.Object && x.Propagates == y.Propagates
		return samePath && x.Launch == y.Launch && x.Privilege == y.Privilege
	})
	if i < 0 {
		x.Classes = append([]op.Class{}, classes...)
		n.list = append(n.list, x)
		return
	}

	y := &n.list[i]
	y.request = y.request || x.request
	y.orToken = y.orToken && x.orToken
	switch {
	case x.Must && !y.Must:
		y.Must = true
		y.Why = x.Why
		y.Instead = x.Instead
	case x.Must == y.Must && x.Instead == "":
		y.Instead = "" // one of the two needs has no alternative
	}

	for _, c := range classes {
		if !slices.Contains(y.Classes, c) {
			y.Classes = append(y.Classes, c)
		}
	}
}

// AttemptRoles returns the roles for attempts' tokens, each with its only privilege. There are none without a service
// user.
func (h *Reader) AttemptRoles(classes map[op.Class]Reach) map[string]string {
	roles := make(map[string]string)
	if h.Service == nil {
		return roles
	}
	by := api.Scope{Role: h.Service.Role}
	for _, x := range Needs(ModeAttempt, classes) {
		if x.request {
			roles[by.RoleFor(x.Privilege)] = x.Privilege
		}
	}
	return roles
}

// Concerned returns those of the given classes that have this need.
func (x Need) Concerned(classes map[op.Class]Reach) []op.Class {
	var all []op.Class
	for c := range classes {
		if len(x.Classes) == 0 || slices.Contains(x.Classes, c) {
			all = append(all, c)
		}
	}
	return all
}
