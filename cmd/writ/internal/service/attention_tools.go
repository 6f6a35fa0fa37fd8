package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// tools lists what keeps a tool from removing guests. A tool is a client that has a name or a standing order.
func (l look) tools(ctx context.Context, orders []standing.Shown) (all []attention.Entry) {
	s := l.service
	file, unreadable := s.readGatewayClients()
	policy, err := s.policyInForce(ctx)
	if unreadable != nil || err != nil {
		return nil // other sources report both errors
	}

	var clients []attention.Client
	hasOrder := make(map[string]bool)
	for _, c := range file.Clients {
		clients, hasOrder[c.Name] = append(clients, attention.Client{Name: c.Name, Credential: c.Credential}), false
	}
	for i := range orders {
		if orders[i].State == standing.StateActive {
			hasOrder[orders[i].Order.Client] = true
		}
	}

	_, mayDestroy := checkup.ReachOf(policy.Document())[op.GuestDestroy]
	for _, name := range slices.Sorted(maps.Keys(hasOrder)) {
		why, remedy := s.Desk.CheckQuota(name), "Decide its requests, or raise that limit"
		switch {
		case s.opts.Config.Serve.ProxmoxListen == "":
			why, remedy = errors.New("the gateway is off"), "Set serve.proxmox_listen, and restart the service"
		case !mayDestroy && !hasOrder[name]: // a tool with a standing order may be meant for other classes
			why, remedy = fmt.Errorf("no role allows %s", op.GuestDestroy), "Add that class to a rule of the policy"
		}
		if why != nil {
			all = append(all, attention.OfBlockedTool(name, why, remedy))
		}
	}
	return slices.Concat(all, attention.OfUsedUpOrders(orders), attention.OfUnreachableOrders(orders, clients))
}

// unreachable returns why no call at the gateway belongs to a client. An unreadable file proves nothing, and has its own entry.
func (s *Service) unreachable(client string) op.Obstacle {
	file, err := s.readGatewayClients()
	if err != nil {
		return op.Obstacle{}
	}
	return file.Callers().Names().Unreachable(client)
}

// toolCredentials returns the credentials of each tool, and the tools whose standing orders let them remove guests. It ignores
// read errors, because other sources report them.
func (s *Service) toolCredentials(ctx context.Context) (tools map[string][]config.GatewayClient, removes map[string]bool) {
	file, err := s.readGatewayClients()
	if err != nil {
		return nil, nil
	}
	tools, removes = make(map[string][]config.GatewayClient), make(map[string]bool)
	for _, c := range file.Clients {
		tools[c.Name] = append(tools[c.Name], c)
	}
	orders, _, _, _ := s.StandingDesk.ListRecent(ctx)
	for i := range orders {
		if attention.AllowsRemovals(&orders[i]) {
			name := orders[i].Order.Client
			removes[name] = true
			if strings.Contains(name, "@") && name != "root@pam" { // root always exists, and has all privileges
				tools[name] = []config.GatewayClient{{Credential: name}}
			}
		}
	}
	return tools, removes
}

// checkToolCredentials lists the tools that the host provably rejects.
func (s *Service) checkToolCredentials(ctx context.Context) (all []attention.Entry) {
	tools, removes := s.toolCredentials(ctx)
	if len(tools) == 0 {
		return nil
	}

	known := &access.Access{Users: make(map[string]access.User)}
	unread := access.ReadUsers(ctx, s.Host.Cluster, known)
	listsAll := sync.OnceValue(func() bool { // the host silently omits the users that writ may not audit
		held, err := s.Host.Rights(ctx, "/access/groups")
		return unread == nil && err == nil && held["Sys.Audit"]
	})

	for _, name := range slices.Sorted(maps.Keys(tools)) {
		var accepted []string
		for _, c := range tools[name] {
			switch why := s.checkToolCredential(ctx, c, known.Users, listsAll); {
			case why == nil:
				accepted = append(accepted, c.Credential)
			case c.Name == "":
				all = append(all, attention.OfBlockedTool(name, why, correctOrVoid))
			default:
				all = append(all, attention.OfBlockedTool(name+" ("+c.Credential+")", why,
					fmt.Sprintf("Correct that in Proxmox VE, or run: sudo writ gateway client remove %s --credential '%s'", name, c.Credential)))
			}
		}

		// A tool without such an order may have another job, such as backups, and rightly lack the privilege.
		if removes[name] && len(accepted) > 0 && !slices.ContainsFunc(accepted, func(id string) bool { return s.mayRemoveGuests(ctx, id) }) {
			all = append(all, attention.OfBlockedTool(name, errors.New("it lacks the privilege VM.Allocate"), correctOrVoid))
		}
	}
	return all
}

const correctOrVoid = "Correct that in Proxmox VE, or void its standing order: see writ standing ls"

// mayRemoveGuests returns false only if the host says that a credential lacks the privilege everywhere.
func (s *Service) mayRemoveGuests(ctx context.Context, credential string) bool {
	byPath, err := s.Host.Typed().PermissionsOf(ctx, credential)
	for _, privileges := range byPath {
		if _, held := privileges["VM.Allocate"]; held {
			return true
		}
	}
	return err != nil
}

func (s *Service) checkToolCredential(ctx context.Context, c config.GatewayClient, users map[string]access.User, listsAll func() bool) error {
	expired := func(at int64) bool { return at != 0 && at < clock.System{}.Now().Unix() }
	name, id, isToken := strings.Cut(c.Credential, "!")
	user, listed := users[name]
	token, exists := user.Tokens[id]
	callers := s.gateway.checker.Load()
	switch {
	case !listed && listsAll():
		return errors.New("its user doesn't exist")
	case listed && (!user.Enabled || expired(user.Expire)):
		return errors.New("its user is disabled or has expired")
	case isToken && user.Tokens != nil && (!exists || expired(token.Expire)):
		return errors.New("its token is gone or has expired")
	case c.Secret == "" || callers == nil:
		return nil
	}
	header := http.Header{"Authorization": {"PVEAPIToken=" + c.Credential + "=" + c.Secret}}
	_, err := callers.Identify(ctx, &http.Request{Method: http.MethodGet, Header: header})
	if no, refused := errors.AsType[*gateway.Refusal](err); refused && no.Status == http.StatusUnauthorized {
		return errors.New("the host rejects the secret that writ keeps for it")
	}
	return nil
}
