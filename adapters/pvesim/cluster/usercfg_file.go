package cluster

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Limits of /etc/pve/user.cfg. From userConfigUnreadable bytes on, the daemons can't read it and every request fails.
// (pve-cluster: pmxcfs, MEMDB_MAX_FILE_SIZE; the second was measured.)
const (
	userConfigMax        = 1_048_576
	userConfigUnreadable = 1_048_553
)

// lineSizes counts the bytes of the lines of tokens and of the access control list, so that adding thousands of tokens
// doesn't write the file each time.
type lineSizes struct {
	lines  map[aclLine]members
	acl    int
	tokens int
	// undo reverts the write that is under way.
	undo *[]func()
}

// aclLine grants roles on a path to all users that have exactly these roles there.
type aclLine struct {
	path, roles string
	propagate   bool
}

type members struct{ count, chars int }

func (l aclLine) size(m members) int {
	if m.count == 0 {
		return 0
	}
	return len("acl:0::::\n") + len(l.path) + m.chars + m.count - 1 + len(l.roles)
}

// Size returns len(a.Text()).
func (a *UserConfig) Size() int {
	return a.lineSizes.tokens + a.lineSizes.acl + a.RootComment + a.otherSize()
}

// Fill grows the comment of root@pam until free bytes are left in the file.
func (a *UserConfig) Fill(free int) {
	a.RootComment = 0
	a.RootComment = max(0, userConfigMax-free-a.Size())
}

// Unreadable reports whether the file is too large for the daemons.
func (a *UserConfig) Unreadable() bool { return a.Size() >= userConfigUnreadable }

// Text returns the file.
// (pve-access-control: PVE::AccessControl#write_user_config)
func (a *UserConfig) Text() string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(a.Users)) {
		b.WriteString(a.userLine(id))
		if id == RootUser {
			b.WriteString(strings.Repeat("x", a.RootComment))
		}
		b.WriteString(userLineEnd)
		for _, name := range slices.Sorted(maps.Keys(a.Users[id].Tokens)) {
			b.WriteString(a.Users[id].Tokens[name].line())
		}
	}
	b.WriteString("\n")
	a.otherLines(func(line string) { b.WriteString(line) })

	type of struct {
		line aclLine
		who  []string
	}
	for _, path := range slices.Sorted(maps.Keys(a.ACL)) {
		found := map[aclLine][]string{}
		a.ACL[path].each(func(who string, roles map[string]bool) {
			for _, l := range linesOf(path, who, roles) {
				found[l] = append(found[l], who)
			}
		})

		var lines []of
		for l, who := range found {
			slices.Sort(who)
			lines = append(lines, of{l, who})
		}
		slices.SortFunc(lines, func(x, y of) int {
			return strings.Compare(strconv.Itoa(Flag(x.line.propagate))+x.line.roles, strconv.Itoa(Flag(y.line.propagate))+y.line.roles)
		})

		for _, l := range lines {
			propagate := strconv.Itoa(Flag(l.line.propagate))
			b.WriteString("acl:" + propagate + ":" + path + ":" + strings.Join(l.who, ",") + ":" + l.line.roles + ":\n")
		}
	}
	return b.String()
}

const userLineEnd = "::\n"

// userLine returns a user's line up to the comment.
func (a *UserConfig) userLine(id string) string {
	u := a.Users[id]
	return "user:" + id + ":" + strconv.Itoa(Flag(!u.Disabled)) + ":" + strconv.FormatInt(u.Expire, 10) + "::::"
}

// otherLines writes the lines of groups, pools and roles.
func (a *UserConfig) otherLines(write func(line string)) {
	for _, id := range slices.Sorted(maps.Keys(a.Groups)) {
		write("group:" + id + ":" + strings.Join(slices.Sorted(maps.Keys(a.Groups[id])), ",") + "::\n")
	}
	write("\n")
	for _, id := range slices.Sorted(maps.Keys(a.Pools)) {
		p := a.Pools[id]
		var vms []string
		for _, vmid := range slices.Sorted(maps.Keys(p.VMs)) {
			vms = append(vms, strconv.Itoa(vmid))
		}
		storages := strings.Join(slices.Sorted(maps.Keys(p.Storages)), ",")
		write("pool:" + id + ":" + escape(p.Comment) + ":" + strings.Join(vms, ",") + ":" + storages + ":\n")
	}
	write("\n")
	special := BuiltinRoles()
	for _, id := range slices.Sorted(maps.Keys(a.Roles)) {
		if special[id] == nil {
			write("role:" + id + ":" + strings.Join(slices.Sorted(maps.Keys(a.Roles[id])), ",") + ":\n")
		}
	}
	write("\n")
}

// otherSize returns the size of the lines of users, groups, pools and roles.
func (a *UserConfig) otherSize() int {
	if a.countedSize == 0 {
		a.countedSize = len("\n")
		for id := range a.Users {
			a.countedSize += len(a.userLine(id)) + len(userLineEnd)
		}
		a.otherLines(func(line string) { a.countedSize += len(line) })
	}
	return a.countedSize
}

// Changed must be called after a change of users, groups, pools or roles.
func (a *UserConfig) Changed() { a.countedSize = 0 }

func (t *Token) line() string {
	return "token:" + t.ID + ":" + strconv.FormatInt(t.Expire, 10) + ":" + strconv.Itoa(Flag(t.Privsep)) + ":" + escape(t.Comment) + ":\n"
}

// linesOf returns the lines that name a user, token or group. The file has none for root@pam.
func linesOf(path, who string, roles map[string]bool) []aclLine {
	if who == RootUser {
		return nil
	}
	var out []aclLine
	for _, propagate := range []bool{false, true} {
		var names []string
		for _, role := range slices.Sorted(maps.Keys(roles)) {
			if roles[role] == propagate {
				names = append(names, role)
			}
		}
		if len(names) > 0 {
			out = append(out, aclLine{path, strings.Join(names, ","), propagate})
		}
	}
	return out
}

// count adds who to the lines of these roles (by = 1) or removes it (by = -1).
func (b *lineSizes) count(path, who string, roles map[string]bool, by int) {
	for _, l := range linesOf(path, who, roles) {
		m := b.lines[l]
		b.acl -= l.size(m)
		m.count += by
		m.chars += by * len(who)
		b.acl += l.size(m)
		b.lines[l] = m
		if m.count == 0 {
			delete(b.lines, l)
		}
	}
}

func (b *lineSizes) onUndo(f func()) {
	if b.undo != nil {
		*b.undo = append(*b.undo, f)
	}
}

// Write makes a change as one write of the file, and reverts it if the file would be too large.
func (a *UserConfig) Write(pid int, change func()) (failure string) {
	var undo []func()
	a.lineSizes.undo = &undo
	change()
	a.lineSizes.undo = nil
	if a.Size() <= userConfigMax {
		return ""
	}
	for _, f := range slices.Backward(undo) {
		f()
	}
	return "unable to write '/etc/pve/user.cfg.tmp." + strconv.Itoa(pid) + "' - File too large"
}

// ChangeRoles changes the roles of a user, a token or a group ("@name") on a path.
func (a *UserConfig) ChangeRoles(path, who string, change func(roles map[string]bool)) {
	n := a.entry(path)
	g, id := n.Users, who
	if group, ok := strings.CutPrefix(who, "@"); ok {
		g, id = n.Groups, group
	} else if _, tok := SplitToken(who); tok != "" {
		g = n.Tokens
		if g[id] == nil {
			a.tokenACL[id] = append(a.tokenACL[id], path)
		}
	}

	before := g[id]
	after := map[string]bool{}
	maps.Copy(after, before)
	change(after)

	a.lineSizes.count(path, who, before, -1)
	a.lineSizes.count(path, who, after, 1)
	g[id] = after
	if len(after) == 0 {
		delete(g, id)
	}

	a.lineSizes.onUndo(func() {
		a.ChangeRoles(path, who, func(roles map[string]bool) {
			clear(roles)
			maps.Copy(roles, before)
		})
	})
}

// each calls f for each user, token and group ("@name") with roles.
func (n *ACLEntry) each(f func(who string, roles map[string]bool)) {
	for g, prefix := range map[*Grants]string{&n.Users: "", &n.Groups: "@", &n.Tokens: ""} {
		for who, roles := range *g {
			f(prefix+who, roles)
		}
	}
}

// RemovePath removes all entries on a path.
func (a *UserConfig) RemovePath(path string) {
	n := a.ACL[path]
	if n == nil {
		return
	}
	var all []string
	n.each(func(who string, _ map[string]bool) { all = append(all, who) })
	for _, who := range all {
		a.ChangeRoles(path, who, func(roles map[string]bool) { clear(roles) })
	}
	delete(a.ACL, path)
}

// PutToken adds or replaces a token.
func (a *UserConfig) PutToken(id string, t Token) {
	t.ID = id
	userid, name := SplitToken(id)
	tokens := a.Users[userid].Tokens
	before := tokens[name]
	if before != nil {
		a.lineSizes.tokens -= len(before.line())
	}
	tokens[name] = &t
	a.lineSizes.tokens += len(t.line())
	a.lineSizes.onUndo(func() {
		if before != nil {
			a.PutToken(id, *before)
			return
		}
		a.RemoveToken(id)
	})
}

// RemoveUser removes a user with its tokens and ACL entries.
func (a *UserConfig) RemoveUser(id string) {
	u := a.Users[id]
	if u == nil {
		return
	}
	for name := range u.Tokens {
		a.RemoveToken(id + "!" + name)
	}
	for path, n := range a.ACL {
		if n.Users[id] != nil {
			a.ChangeRoles(path, id, func(roles map[string]bool) { clear(roles) })
		}
	}
	delete(a.Users, id)
	a.Changed()
}

// RemoveToken removes a token and its ACL entries, so that a later token of that name has none.
func (a *UserConfig) RemoveToken(id string) {
	userid, name := SplitToken(id)
	t := a.Users[userid].Tokens[name]
	if t == nil {
		return
	}
	a.lineSizes.tokens -= len(t.line())
	delete(a.Users[userid].Tokens, name)
	for _, path := range a.tokenACL[id] {
		if a.ACL[path] != nil {
			a.ChangeRoles(path, id, func(roles map[string]bool) { clear(roles) })
		}
	}
	delete(a.tokenACL, id)
}
