package cluster

import (
	"slices"
	"strings"
)

// privileges of each area, as pve-access-control defines them.
var privileges = map[string][]string{
	"vm": {
		"VM.Allocate", "VM.Audit", "VM.Backup", "VM.Clone", "VM.Config.CDROM", "VM.Config.CPU", "VM.Config.Cloudinit",
		"VM.Config.Disk", "VM.Config.HWType", "VM.Config.Memory", "VM.Config.Network", "VM.Config.Options", "VM.Console",
		"VM.GuestAgent.Audit", "VM.GuestAgent.FileRead", "VM.GuestAgent.FileSystemMgmt", "VM.GuestAgent.FileWrite",
		"VM.GuestAgent.Unrestricted", "VM.Migrate", "VM.PowerMgmt", "VM.Replicate", "VM.Snapshot", "VM.Snapshot.Rollback",
	},
	"sys": {
		"Permissions.Modify", "Sys.AccessNetwork", "Sys.Audit", "Sys.Console", "Sys.Incoming", "Sys.Modify", "Sys.PowerMgmt", "Sys.Syslog",
	},
	"datastore": {"Datastore.Allocate", "Datastore.AllocateSpace", "Datastore.AllocateTemplate", "Datastore.Audit"},
	"sdn":       {"SDN.Allocate", "SDN.Audit", "SDN.Use"},
	"user":      {"Group.Allocate", "Realm.Allocate", "Realm.AllocateUser", "User.Modify"},
	"pool":      {"Pool.Allocate", "Pool.Audit"},
	"mapping":   {"Mapping.Audit", "Mapping.Modify", "Mapping.Use"},
}

// Privileges is a set of privileges.
type Privileges map[string]bool

// PrivilegeSet joins lists of privileges.
func PrivilegeSet(lists ...[]string) Privileges {
	return setOf(slices.Concat(lists...)...)
}

func without(set Privileges, privs ...string) Privileges {
	for _, p := range privs {
		delete(set, p)
	}
	return set
}

// BuiltinRoles returns the roles of a fresh installation.
func BuiltinRoles() map[string]Privileges {
	p := privileges
	all := PrivilegeSet(p["vm"], p["sys"], p["datastore"], p["sdn"], p["user"], p["pool"], p["mapping"])
	return map[string]Privileges{
		"Administrator": all,
		"NoAccess":      {},
		"PVEAdmin": without(PrivilegeSet(p["vm"], p["sys"], p["datastore"], p["sdn"], p["user"], p["pool"], p["mapping"]),
			"Permissions.Modify", "Sys.Modify", "Sys.PowerMgmt", "Realm.Allocate", "Mapping.Modify"),
		"PVEAuditor": PrivilegeSet([]string{
			"VM.Audit", "VM.GuestAgent.Audit", "Sys.Audit", "Datastore.Audit", "SDN.Audit", "Mapping.Audit", "Pool.Audit",
		}),
		"PVEVMAdmin": PrivilegeSet(p["vm"]),
		"PVEVMUser": PrivilegeSet([]string{
			"VM.Audit", "VM.Backup", "VM.Config.CDROM", "VM.Config.Cloudinit", "VM.Console", "VM.GuestAgent.Audit", "VM.PowerMgmt",
		}),
		"PVETemplateUser":   PrivilegeSet([]string{"VM.Audit", "VM.Clone"}),
		"PVEDatastoreAdmin": PrivilegeSet(p["datastore"]),
		"PVEDatastoreUser":  PrivilegeSet([]string{"Datastore.AllocateSpace", "Datastore.Audit"}),
		"PVEPoolAdmin":      PrivilegeSet(p["pool"]),
		"PVEPoolUser":       PrivilegeSet([]string{"Pool.Audit"}),
		"PVESysAdmin":       without(PrivilegeSet(p["sys"]), "Permissions.Modify", "Sys.Modify", "Sys.PowerMgmt"),
		"PVEUserAdmin":      PrivilegeSet([]string{"Group.Allocate", "Realm.AllocateUser", "User.Modify"}),
	}
}

// Rights are the rights of a user or token by one copy of user.cfg.
type Rights struct {
	Config *UserConfig
	ID     string
}

// All returns the error if any of privs is missing on path, or "".
func (r *Rights) All(path string, privs ...string) string {
	for _, p := range privs {
		if held, _ := r.Config.Has(r.ID, path, p); !held {
			return "Permission check failed (" + path + ", " + p + ")"
		}
	}
	return ""
}

// Any returns the error if all of privs are missing on path, or "".
func (r *Rights) Any(path string, privs ...string) string {
	for _, p := range privs {
		if held, _ := r.Config.Has(r.ID, path, p); held {
			return ""
		}
	}
	return "Permission check failed (" + path + ", " + strings.Join(privs, "|") + ")"
}
