package access

import (
	"context"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// userConfigHidden is the estimate for everything the token can't see.
const userConfigHidden = UserConfigMax / 4

// UserConfig estimates the length of user.cfg, rather too high than too low. The API doesn't return it.
type UserConfig struct {
	Bytes int
	// Attempts counts the attempts' tokens, and AttemptBytes their lines and entries.
	Attempts, AttemptBytes int
	// Hidden lists what the API token can't see and which privilege it lacks. A quarter of the file is added for it.
	Hidden []string
}

// UserConfig estimates the length of the cluster's user.cfg.
func (h *Reader) UserConfig(ctx context.Context) (UserConfig, error) {
	u := UserConfig{}
	for _, x := range []struct {
		object, what string
		privileges   []string
	}{
		{"/access", "the access control list", []string{"Sys.Audit"}},
		{"/access/groups", "users, groups and tokens", []string{"Sys.Audit", "User.Modify"}},
	} {
		rights, err := h.Rights(ctx, x.object)
		if err != nil {
			return u, fmt.Errorf("read the token's own rights: %w", err)
		}

		seen := false
		for _, p := range x.privileges {
			seen = seen || rights[p]
		}
		if !seen {
			u.Hidden = append(u.Hidden, fmt.Sprintf("%s: give %s %s on %s", x.what, h.TokenID, x.privileges[0], x.object))
		}
	}
	if len(u.Hidden) > 0 {
		u.Bytes = userConfigHidden
	}

	parts := []func(context.Context, *UserConfig) error{
		h.sizeOfUsers, h.sizeOfGroups, h.sizeOfRoles, h.sizeOfPools, h.sizeOfRights,
	}
	for _, read := range parts {
		if err := read(ctx, &u); err != nil {
			return u, err
		}
	}

	if h.Service != nil {
		h.Service.UserConfig.Store(int64(u.Bytes))
	}
	return u, nil
}

// line adds a line whose fields each end in a colon.
func (u *UserConfig) line(fields ...string) int {
	n := 1
	for _, f := range fields {
		n += 1 + len(f)
	}
	u.Bytes += n
	return n
}

// asEncoded returns a text of the length that it has in the file, where special characters take three bytes.
func asEncoded(text string) string {
	var b strings.Builder
	for i := range len(text) {
		c := text[i]
		printable := c >= ' ' && c <= '~'
		if !printable || c == ':' || c == '%' {
			b.WriteString("%00")
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

func (u *UserConfig) token(full string, t TokenInfo, own bool) {
	n := u.line("token", full, fmt.Sprint(int64(t.Expire)), "1", asEncoded(t.Comment))
	if own && api.AttemptTokenForm.MatchString(t.Name) {
		u.Attempts++
		u.AttemptBytes += n
	}
}

func (h *Reader) sizeOfUsers(ctx context.Context, u *UserConfig) error {
	var rows []struct {
		User    string      `json:"userid"`
		Expire  api.Number  `json:"expire"`
		First   string      `json:"firstname"`
		Last    string      `json:"lastname"`
		Email   string      `json:"email"`
		Comment string      `json:"comment"`
		Keys    string      `json:"keys"`
		Tokens  []TokenInfo `json:"tokens"`
	}
	if err := h.ReadCluster(ctx, "/access/users?full=1", &rows); err != nil {
		return err
	}

	counted := h.Service == nil
	for _, row := range rows {
		u.line("user", row.User, "1", fmt.Sprint(int64(row.Expire)),
			asEncoded(row.First), asEncoded(row.Last), row.Email, asEncoded(row.Comment), row.Keys)
		own := h.Service != nil && row.User == h.Service.User
		counted = counted || own
		for _, t := range row.Tokens {
			u.token(row.User+"!"+t.Name, t, own)
		}
	}
	if counted {
		return nil
	}

	list, err := h.Service.List(ctx, h.ActiveFront(ctx))
	for _, t := range list {
		u.token(h.Service.User+"!"+t.Name, t, true)
	}
	return err
}

func (h *Reader) sizeOfGroups(ctx context.Context, u *UserConfig) error {
	rows, err := h.Typed().Groups(ctx)
	if err != nil {
		return err
	}
	for _, row := range rows {
		u.line("group", row.GroupID, row.Users, asEncoded(row.Comment))
	}
	return nil
}

func (h *Reader) sizeOfRoles(ctx context.Context, u *UserConfig) error {
	rows, err := h.Typed().Roles(ctx)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if !row.Special { // the host's own are not in the file
			u.line("role", row.RoleID, row.Privs)
		}
	}
	return nil
}

// sizeOfPools finds the members of pools in the cluster's list of resources. That list repeats a storage for each node.
func (h *Reader) sizeOfPools(ctx context.Context, u *UserConfig) error {
	pools, err := h.Typed().Pools(ctx)
	if err != nil {
		return err
	}
	for _, row := range pools {
		u.line("pool", row.PoolID, asEncoded(row.Comment), "", "")
	}
	if len(pools) == 0 {
		return nil
	}

	var members []struct {
		Pool    string     `json:"pool"`
		VMID    api.Number `json:"vmid"`
		Storage string     `json:"storage"`
	}
	if err := h.ReadCluster(ctx, "/cluster/resources", &members); err != nil {
		return err
	}
	for _, row := range members {
		if row.Pool != "" {
			u.Bytes += 1 + max(len(api.FormatVMID(int(row.VMID))), len(row.Storage))
		}
	}
	return nil
}

// sizeOfRights counts the access control list. It has one line for each object and role, which names all holders.
func (h *Reader) sizeOfRights(ctx context.Context, u *UserConfig) error {
	a := &Access{}
	if err := ReadACL(ctx, h.Cluster, a); err != nil {
		return err
	}
	type line struct {
		object, role string
		propagate    bool
	}
	begun := make(map[line]bool)
	for _, e := range a.ACL {
		n := len(e.Who) + len("@,")
		if l := (line{e.Path, e.Role, e.Propagate}); !begun[l] {
			begun[l] = true
			n += len("acl:1:") + len(e.Path) + len(":") + len(":") + len(e.Role) + len(":\n")
		}
		u.Bytes += n
		if user, name, _ := strings.Cut(e.Who, "!"); h.Service != nil && user == h.Service.User && api.AttemptTokenForm.MatchString(name) {
			u.AttemptBytes += n
		}
	}
	return nil
}
