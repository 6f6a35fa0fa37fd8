package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// Bypass lists who can destroy what writ guards without using writ.
type Bypass struct {
	// Complete is false if something couldn't be read or is inconsistent, so that holders may be missing. Unread lists
	// what, and how to fix it.
	Complete bool     `json:"complete"`
	Unread   []string `json:"unread"`
	// Holders are all other users and tokens, root@pam first.
	Holders []Holder `json:"holders"`
	// Own are the service's users and tokens, except those of attempts.
	Own []Holder `json:"own"`
	// Spare lists the API token's destructive privileges that it doesn't need when there is a service user.
	Spare []string `json:"spare_privileges,omitempty"`
	// Attempts are the valid tokens of attempts. Spent counts the others.
	Attempts []Holder `json:"attempts"`
	Spent    int      `json:"spent_attempts"`
	// FirewallEditors are the users and tokens that can change the nodes' firewall.
	FirewallEditors []string `json:"firewall_editors"`
}

// Holder is a user or token that can destroy something.
type Holder struct {
	Who     string      `json:"who"`
	State   HolderState `json:"state"`
	Expires *time.Time  `json:"expires,omitempty"`
	// As names the token's user if the token isn't separated, and so has all of that user's rights. By is then empty.
	As string          `json:"as,omitempty"`
	By []GrantedPowers `json:"by"`
	// Close are the commands for root on any node that remove these rights, at the gateway too. Only Holders have them,
	// except root@pam.
	Close []string `json:"close,omitempty"`
	// Gateway is the gateway's client that uses this token, whose secret only writ has.
	Gateway string `json:"gateway,omitempty"`
}

// removalCommands returns the commands that remove a holder's rights. They remove whole roles with all their privileges.
func (h *Holder) removalCommands() []string {
	if h.As != "" {
		_, name, _ := strings.Cut(h.Who, "!")
		return []string{fmt.Sprintf("pveum user token modify %s %s --privsep 1", api.ShellQuote(h.As), name)}
	}
	if h.Who == superuser {
		return nil
	}
	var commands []string
	for _, g := range h.By {
		e := Entry{Path: g.Path, Kind: "user", Who: h.Who, Role: g.Role}
		switch {
		case g.Group != "":
			e.Kind, e.Who = "group", g.Group
		case strings.Contains(h.Who, "!"):
			e.Kind = "token"
		}
		commands = append(commands, fmt.Sprintf("pveum acl delete %s %s --roles %s", e.Path, e.subjectArgument(), e.Role))
	}
	return commands
}

// HolderState is whether the host accepts a user or token.
type HolderState string

const (
	HolderActive   HolderState = "active"
	HolderDisabled HolderState = "disabled"
	HolderExpired  HolderState = "expired"
)

// Bypass finds who can destroy something without writ. own are the service's users.
func (a *Access) Bypass(own []string, now time.Time) Bypass {
	b := Bypass{
		Complete: true, Unread: []string{}, Holders: []Holder{}, Own: []Holder{}, Attempts: []Holder{},
		FirewallEditors: a.firewallEditors(own, now),
	}

	for _, user := range slices.SortedFunc(maps.Keys(a.Users), rootFirst) {
		mine := slices.Contains(own, user)
		u := a.Users[user]
		add := func(h Holder) {
			if mine {
				b.Own = append(b.Own, h)
			} else {
				h.Close = h.removalCommands()
				b.Holders = append(b.Holders, h)
			}
		}

		powers := a.powersOf(user)
		if user == superuser {
			powers = []GrantedPowers{{
				Grant: Grant{Path: "/", Role: administrator},
				Lets:  []Power{{Name: "everything", Privileges: []string{}, What: "everything; only this user can wipe disks", On: []string{"/"}}},
			}}
		}
		state, until := u.state(now)
		if len(powers) > 0 {
			add(Holder{Who: user, State: state, Expires: until, By: powers})
		}

		for _, name := range slices.Sorted(maps.Keys(u.Tokens)) {
			h, some := a.tokenHolder(user, name, powers, now)
			attempt := mine && api.AttemptTokenForm.MatchString(name)
			switch {
			case attempt && h.State != HolderActive:
				b.Spent++
			case attempt:
				b.Attempts = append(b.Attempts, h)
			case some:
				add(h)
			}
		}
	}
	return b
}

// privilegesOf returns the sorted privileges behind the powers of one of the service's tokens.
func (b *Bypass) privilegesOf(who string) []string {
	var all []string
	for _, h := range b.Own {
		if h.Who != who {
			continue
		}
		if h.As != "" {
			return b.privilegesOf(h.As)
		}
		for _, g := range h.By {
			for _, p := range g.Lets {
				all = append(all, p.Privileges...)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// tokenHolder returns a token's powers, or false if it has none.
func (a *Access) tokenHolder(user, name string, ofUser []GrantedPowers, now time.Time) (Holder, bool) {
	t := a.Users[user].Tokens[name]
	h := Holder{Who: user + "!" + name, By: []GrantedPowers{}}
	h.State, h.Expires = a.Users[user].state(now)
	if until := expiry(t.Expire); until != nil && (h.Expires == nil || until.Before(*h.Expires)) {
		h.Expires = until
		if h.State == HolderActive && !now.Before(*until) {
			h.State = HolderExpired
		}
	}
	if !t.Separated {
		h.As = user
		return h, len(ofUser) > 0
	}
	if powers := a.powersOf(h.Who); len(powers) > 0 {
		h.By = powers
	}
	return h, len(h.By) > 0
}

func (u User) state(now time.Time) (HolderState, *time.Time) {
	until := expiry(u.Expire)
	switch {
	case !u.Enabled:
		return HolderDisabled, until
	case until != nil && !now.Before(*until):
		return HolderExpired, until
	}
	return HolderActive, until
}

func expiry(seconds int64) *time.Time {
	if seconds == 0 {
		return nil
	}
	t := time.Unix(seconds, 0).UTC()
	return &t
}

func rootFirst(x, y string) int {
	if (x == superuser) != (y == superuser) {
		return compareBool(y == superuser, x == superuser)
	}
	return strings.Compare(x, y)
}

// Power is something destructive that a user or token may do without writ.
type Power struct {
	Name       string   `json:"power"`      // such as destroy
	Privileges []string `json:"privileges"` // any of them is enough; none for root@pam
	What       string   `json:"what"`       // in words
	// On lists the objects that the power applies to. /vms/* is every guest without an entry of its own. Except are those where
	// another entry removes the power.
	On     []string `json:"on"`
	Except []string `json:"except,omitempty"`
}

type powerKind struct {
	name, what string
	area       subtree
	privileges []string // any of them is enough
	// also is a privilege that is needed too, on any object in alsoOn.
	also   string
	alsoOn subtree
}

// subtree is a part of the host's tree of objects.
type subtree struct {
	// broad stands for all objects that have no entry. below is the prefix of the objects that have one.
	broad, below string
	// wide means that a privilege on broad also counts on all objects below, whatever their entries are. An example is
	// the right to change entries.
	wide bool
}

var (
	theGuests   = subtree{broad: "/vms/*", below: "/vms/"}
	theStorages = subtree{broad: "/storage/*", below: "/storage/"}
	theNodes    = subtree{broad: "/nodes/*", below: "/nodes/"}
	theUsers    = subtree{broad: "/access/groups", below: "/access/groups/", wide: true}
	theRealms   = subtree{broad: "/access/realm"}
	theAccess   = subtree{broad: "/access"}
	// theStorageList is the list of storages, not their content.
	theStorageList = subtree{broad: "/storage"}
	theMappings    = subtree{broad: "/mapping/*", below: "/mapping/"}
	theRoot        = subtree{broad: "/"}
	everywhere     = subtree{broad: "/", below: "/", wide: true}
)

// powerKinds lists what is destructive, by the privileges that the host's methods require. See qemu-server
// API2/Qemu.pm and QemuServer.pm #try_deallocate_drive, pve-storage API2/Storage/{Config,Content}.pm and
// API2/Disks/*.pm, pve-access-control API2/{ACL,Role,User,Domains}.pm. With the right to change a user, one may also
// make tokens for it, even for root@pam (API2/User.pm#generate_token).
func powerKinds() []powerKind {
	return []powerKind{
		{name: "destroy", what: "destroy guests, and restore over them", area: theGuests, privileges: []string{"VM.Allocate"}},
		{
			name: "restore", what: "restore guests from their backups, and delete those backups", area: theGuests,
			privileges: []string{"VM.Backup"}, also: "Datastore.AllocateSpace", alsoOn: theStorages,
		},
		{
			name: "disks", what: "detach disks, and delete them on storages where they may allocate space", area: theGuests,
			privileges: []string{"VM.Config.Disk"},
		},
		{
			name: "snapshots", what: "roll guests back, or delete their snapshots", area: theGuests,
			privileges: []string{"VM.Snapshot", "VM.Snapshot.Rollback"},
		},
		{
			name: "migrate", what: "move virtual machines to another cluster and delete them here", area: theGuests,
			privileges: []string{"VM.Migrate"},
		},
		{
			name: "inside", what: "run commands or write files inside virtual machines through the guest agent",
			area: theGuests, privileges: []string{"VM.GuestAgent.FileWrite", "VM.GuestAgent.Unrestricted", "VM.Monitor"},
		},
		{name: "volumes", what: "delete anyone's volumes and backups", area: theStorages, privileges: []string{"Datastore.Allocate"}},
		{
			name:       "storages",
			what:       "remove storages, or change their settings, such as backup retention",
			area:       theStorageList,
			privileges: []string{"Datastore.Allocate"},
		},
		{
			name: "pools", what: "remove ZFS pools, volume groups, thin pools, directories and Ceph pools of nodes",
			area: theRoot, privileges: []string{"Sys.Modify"},
		},
		{
			name: "devices", what: "pass devices and folders of nodes to guests, which can then erase them",
			area: theMappings, privileges: []string{"Mapping.Modify"},
		},
		{
			name: "console", what: "open a node's console, where root's password gives full access", area: theNodes,
			privileges: []string{"Sys.Console"},
		},
		{
			name: "rights", what: "grant any role there to themselves or others", area: everywhere,
			privileges: []string{"Permissions.Modify"},
		},
		{
			name:       "roles",
			what:       "add any privilege to custom roles, including roles that they hold",
			area:       theAccess,
			privileges: []string{"Sys.Modify"},
		},
		{
			name: "users", what: "create API tokens for other users and act as them; on /access/groups even as root@pam",
			area: theUsers, privileges: []string{"User.Modify"},
		},
		{
			name: "realms", what: "change how a realm authenticates users, and so sign in as any of them", area: theRealms,
			privileges: []string{"Realm.Allocate"},
		},
	}
}

// GrantedPowers are the powers from one entry of the access control list.
type GrantedPowers struct {
	Grant
	Lets []Power `json:"lets"`
}

// sameAs reports whether two privileges have the same effect.
func (p Power) sameAs(q Power) bool {
	return p.Name == q.Name && slices.Equal(p.On, q.On) && slices.Equal(p.Except, q.Except)
}

// powersOf returns the powers of a user or token by entry.
func (a *Access) powersOf(who string) []GrantedPowers {
	by := make(map[Grant][]Power)
	for _, k := range powerKinds() {
		if k.also != "" && len(a.objectsWith(who, k.also, k.alsoOn)) == 0 {
			continue
		}
		for _, privilege := range k.privileges {
			for g, p := range a.objectsWith(who, privilege, k.area) {
				p.Name = k.name
				p.Privileges = []string{privilege}
				p.What = k.what
				if last := len(by[g]) - 1; last >= 0 && by[g][last].sameAs(p) {
					by[g][last].Privileges = append(by[g][last].Privileges, privilege)
					continue
				}
				by[g] = append(by[g], p)
			}
		}
	}

	var all []GrantedPowers
	for _, g := range slices.SortedFunc(maps.Keys(by), compareGrants) {
		all = append(all, GrantedPowers{Grant: g, Lets: by[g]})
	}
	return all
}

// objectsWith returns the objects on which a user or token has a privilege, keyed by the entries that grant it.
func (a *Access) objectsWith(who, privilege string, in subtree) map[Grant]Power {
	powers := make(map[Grant]Power)
	wide := a.Privileges(who, in.broad)[privilege].By
	for _, g := range wide {
		powers[g] = Power{On: []string{in.broad}}
	}

	var except []string
	for _, object := range a.objectsIn(in) {
		here, held := a.Privileges(who, object)[privilege]
		if !held {
			except = append(except, object)
			continue
		}
		for _, g := range here.By {
			p := powers[g]
			coveredAbove := slices.ContainsFunc(p.On, func(above string) bool { return isBelow(object, above) })
			if !slices.Contains(wide, g) && !coveredAbove {
				p.On = append(p.On, object)
				powers[g] = p
			}
		}
	}

	if in.wide {
		return powers
	}
	for _, g := range wide {
		p := powers[g]
		p.Except = except
		powers[g] = p
	}
	return powers
}

// objectsIn returns the objects in an area that have entries. For the right to change entries it adds the main
// objects.
func (a *Access) objectsIn(in subtree) []string {
	if in.below == "" {
		return nil
	}
	all := a.objects()
	if in == everywhere {
		all = append(all, "/access", "/nodes", "/pool", "/storage", "/vms")
		all = slices.DeleteFunc(all, func(o string) bool {
			return o == "/" || o == "/sdn" || strings.HasPrefix(o, "/sdn/")
		})
	}
	all = slices.DeleteFunc(all, func(o string) bool { return o == in.broad || !strings.HasPrefix(o, in.below) })
	slices.Sort(all)
	return slices.Compact(all)
}

func isBelow(object, above string) bool {
	return above == "/" || strings.HasPrefix(object, above+"/")
}
