package doctor

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// checkLogins lists the users of the host under which people could approve their own clicks, although a role demands a second person.
func (dr *doctor) checkLogins(ctx context.Context) {
	file, err := config.ReadPolicy(dr.conf.Policy.Path)
	clients, unreadable := dr.conf.ReadGatewayClients()
	if err != nil || unreadable != nil || dr.conf.Serve.ProxmoxListen == "" || dr.needsNewSecret() {
		return // other checks report the errors
	}

	doc, onHost := file.Document, &access.Access{Users: make(map[string]access.User)}
	demandsSecond := slices.ContainsFunc(slices.Collect(maps.Values(doc.Roles)), func(r gate.Role) bool { return !r.RequesterCounts })
	if !demandsSecond || access.ReadUsers(ctx, dr.host.Cluster, onHost) != nil {
		return
	}

	tokens := []string{dr.conf.Host.Proxmox.TokenID, dr.conf.Host.Proxmox.User + "!"}
	for _, c := range clients.Clients {
		tokens = append(tokens, c.Credential)
	}

	var unknown []string
	for _, user := range slices.Sorted(maps.Keys(onHost.Users)) {
		isTool := slices.ContainsFunc(tokens, func(id string) bool { return strings.HasPrefix(id, user+"!") })
		isPerson := slices.ContainsFunc(slices.Collect(maps.Keys(doc.People)), func(p string) bool { return request.IsHostUserOf(user, p) })
		if onHost.Users[user].Enabled && !isTool && !isPerson && user != request.SharedRoot { // whose clicks need two signers
			unknown = append(unknown, user)
		}
	}

	if len(unknown) > 0 {
		dr.diagnosis.add(Warn, "logins", "if an approver uses one of them, see docs/security.md, What you must do",
			"a person can approve their own click as %s, because no one in the policy has such a name",
			text.Clip(strings.Join(unknown, ", "), 1000))
	}
}
