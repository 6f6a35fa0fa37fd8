package pvesim

import (
	"fmt"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// AddUser adds or replaces a user such as "svc@pve". An empty password disables login. A replaced user loses its
// tokens.
func (s *Sim) AddUser(userid, password string, groups ...string) {
	s.clock.Do(func() {
		if old := s.cluster.Users.Users[userid]; old != nil {
			for name := range old.Tokens {
				s.cluster.Users.RemoveToken(userid + "!" + name)
			}
		}
		s.cluster.Users.Users[userid] = &cluster.User{Password: password, Tokens: map[string]*Token{}}
		s.cluster.Users.Changed()
		for _, g := range groups {
			if s.cluster.Users.Groups[g] == nil {
				s.cluster.Users.Groups[g] = map[string]bool{}
			}
			s.cluster.Users.Groups[g][userid] = true
		}
	})
}

// SetPassword changes a user's password and reports whether there is such a user. An empty one disables login.
func (s *Sim) SetPassword(userid, password string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	u := s.cluster.Users.Users[userid]
	if u != nil {
		u.Password = password
	}
	return u != nil
}

// DisableUser disables or enables a user and all its tokens.
func (s *Sim) DisableUser(userid string, disabled bool) {
	s.clock.Do(func() {
		if u := s.cluster.Users.Users[userid]; u != nil {
			u.Disabled = disabled
			s.cluster.Users.Changed()
		}
	})
}

// ExpireUser sets the expiry of a user and all its tokens, in seconds since 1970; 0 is never.
func (s *Sim) ExpireUser(userid string, expire int64) {
	s.clock.Do(func() {
		if u := s.cluster.Users.Users[userid]; u != nil {
			u.Expire = expire
			s.cluster.Users.Changed()
		}
	})
}

// AddRole defines a role by its privileges.
func (s *Sim) AddRole(name string, privs ...string) {
	s.clock.Do(func() {
		s.cluster.Users.Roles[name] = cluster.PrivilegeSet(privs)
		s.cluster.Users.Changed()
	})
}

// AddToken adds a token, "user@realm!name", and returns its secret, which is generated if empty.
func (s *Sim) AddToken(id string, t Token) (secret string, err error) {
	s.clock.Lock()
	defer s.clock.Unlock()
	userid, name := cluster.SplitToken(id)
	u := s.cluster.Users.Users[userid]
	if u == nil || name == "" {
		return "", fmt.Errorf("add token %s: no such user", id)
	}
	if t.Secret == "" {
		t.Secret = s.cluster.Random.UUID()
	}
	s.cluster.Users.PutToken(id, t)
	return t.Secret, nil
}

// ExpireToken sets a token's expiry, in seconds since 1970; 0 is never. It reports whether there is such a token.
func (s *Sim) ExpireToken(id string, expire int64) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	t := s.cluster.Users.Token(id)
	if t == nil {
		return false
	}
	changed := *t
	changed.Expire = expire
	s.cluster.Users.PutToken(id, changed)
	return true
}

// Grant assigns a role on a path to a user, a token ("user@realm!name") or a group ("@name").
func (s *Sim) Grant(path, who, role string, propagate bool) {
	s.clock.Do(func() { s.cluster.Users.Grant(path, who, role, propagate) })
}

// Revoke removes all roles of a user, token or group on a path.
func (s *Sim) Revoke(path, who string) {
	s.clock.Do(func() {
		s.cluster.Users.ChangeRoles(cluster.NormalizePath(path), who, func(roles map[string]bool) { clear(roles) })
	})
}

// AddPool adds a pool with these storages.
func (s *Sim) AddPool(id, comment string, storages ...string) {
	s.clock.Do(func() {
		p := &cluster.Pool{Comment: comment, Storages: map[string]bool{}, VMs: map[int]bool{}}
		for _, st := range storages {
			p.Storages[st] = true
		}
		s.cluster.Users.Pools[id] = p
		s.cluster.Users.Changed()
	})
}

// SetPool puts a guest into a pool, or with an empty id into none. The guest need not exist.
func (s *Sim) SetPool(vmid int, id string) {
	s.clock.Do(func() { s.cluster.Users.SetPool(vmid, id) })
}

// UserConfig returns /etc/pve/user.cfg.
func (s *Sim) UserConfig() string {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.cluster.Users.Text()
}

// UserConfigSize returns the length of /etc/pve/user.cfg.
func (s *Sim) UserConfigSize() int {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.cluster.Users.Size()
}

// FillUserConfig grows /etc/pve/user.cfg until free bytes are left. With less than 24, all requests fail.
func (s *Sim) FillUserConfig(free int) { s.clock.Do(func() { s.cluster.Users.Fill(free) }) }

// EditUserConfig lets a function change users, roles and permissions. newSecret makes the secret of a token.
func (s *Sim) EditUserConfig(edit func(users *cluster.UserConfig, newSecret func() string)) {
	s.clock.Do(func() { edit(s.cluster.Users, s.cluster.Random.UUID) })
}

// Ticket returns a login cookie and CSRF token without a password. They are valid for two hours.
func (s *Sim) Ticket(userid string) (ticket, csrf string) {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.api.NewTicket(s.cluster.Order[0], userid)
}
