package setup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/firewall"
)

// callerDays is how far back setup --undo looks for users of the gateway.
const callerDays = 31

// sayDependents says what stops working without the gateway, and what to do. It changes nothing: the administrator wrote the
// firewall's rules, and decides who may reach the host. A nil host is read with the service's token.
func (a *app) sayDependents(ctx context.Context, c *config.Config, host *proxmox.Host) {
	a.Say("Without writ, people and tools need Proxmox VE's own port %d.\n", firewall.APIPort)
	if err := a.sayFirewall(ctx, c, host); err != nil {
		a.Say("Warning: can't read all of the firewall: %v\nLook for a rule that drops port %d, below one for the IP set %s, and turn it off.\n",
			err, firewall.APIPort, firewall.Direct)
	}
	a.Say("If you added ALLOW_FROM and POLICY to /etc/default/pveproxy for writ, remove them on each node.\n" +
		"Restarting pveproxy aborts consoles and uploads, so wait for running tasks, and then restart it.\n")
	if err := a.sayCallers(ctx, c); err != nil {
		a.Say("Warning: can't list the gateway's users: %v\nGive each tool the host's address, and its token's real secret.\n", err)
	}
}

func (a *app) sayFirewall(ctx context.Context, c *config.Config, host *proxmox.Host) (err error) {
	if host == nil {
		if host, err = pvehost.OpenReader(c); err != nil {
			return err
		}
		defer host.Close()
	}

	nodes, err := host.Access.NodeAddresses(ctx)
	if err != nil {
		return err
	}
	read := firewall.Reader(func(path string, into any) error { return host.ReadCluster(ctx, path, into) })
	left, err := read.Leftovers(slices.Sorted(maps.Keys(nodes)), c.PublicPorts())

	list := func(rules []firewall.PlacedRule, line, heading string) {
		if len(rules) == 0 {
			return
		}
		a.Say("%s\n", heading)
		for _, r := range rules {
			a.Say(line, r.Path, r.Line())
		}
		a.Say("")
	}

	// Deleting a rule renumbers the others, so a repeated command would hit the wrong one. Turning a rule off doesn't.
	list(left.Closing, "  pvesh set %s --enable 0    # %s",
		"A rule of the firewall closes that port, and can lock you out. First run this as root on a node:")
	list(left.Limiting, "  %s: %s", "These rules limit that port. Check that your people and tools can pass:")
	list(left.Unneeded, "  %s: %s",
		"These rules were for writ. Once the gateway's users reach the host itself, you can delete them:")
	return err // the rules that could be read are listed anyway
}

func (a *app) sayCallers(ctx context.Context, c *config.Config) error {
	clients, err := c.ReadGatewayClients()
	if err != nil {
		return err
	}
	callers, err := a.recentCallers(ctx, c)
	hasSecrets := false
	for _, client := range clients.Clients {
		callers[client.Credential] = fmt.Sprintf("%s (%s)", client.Credential, client.Name)
		if client.Secret != "" {
			callers[client.Credential] += ": its secret only works at the gateway"
			hasSecrets = true
		}
	}
	if len(callers) > 0 {
		a.Say("These are clients of the gateway, or have changed something through it in the last %d days:\n\n  %s\n",
			callerDays, strings.Join(slices.Sorted(maps.Values(callers)), "\n  "))
		a.Say("Give them the host's address, and do the same for tools that only read. Their removals then destroy at once.\n")
	}
	if hasSecrets {
		a.Say("The secrets that the host accepts are in %s. Give them to the tools, and then delete that file.\n", c.Serve.ProxmoxClientsFile)
	}
	return err
}

// recentCallers returns a line for each user or token whose changes the gateway has passed on. After an error, some may be missing.
func (a *app) recentCallers(ctx context.Context, c *config.Config) (map[string]string, error) {
	callers := make(map[string]string)
	q := change.Query{Outcomes: []change.Outcome{change.Started, change.Done}, From: a.Now().AddDate(0, 0, -callerDays), Limit: 1000}
	for {
		page, err := changefiles.At(c.Serve.ProxmoxChanges).List(ctx, q)
		for _, made := range page.Changes {
			if id := strings.TrimSuffix(made.User+"!"+made.Token, "!"); id != "" {
				callers[id] = id
			}
		}
		q.After = page.Next
		if err != nil || page.Next == 0 {
			return callers, err
		}
	}
}
