package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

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
	file, unreadable := s.opts.Config.ReadGatewayClients()
	policy, err := s.policyInForce(ctx)
	if unreadable != nil || err != nil {
		return nil // both have their own entries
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
		case !mayDestroy && !hasOrder[name]: // otherwise its order shows that it has another job
			why, remedy = fmt.Errorf("no role allows %s", op.GuestDestroy), "Add that class to a rule of the policy"
		}
		if why != nil {
			all = append(all, attention.OfBlockedTool(name, why, remedy))
		}
	}
	return append(all, attention.OfUnreachableOrders(orders, clients)...)
}

// checkToolCredentials lists the named credentials that the host provably rejects.
func (s *Service) checkToolCredentials(ctx context.Context) (all []attention.Entry) {
	file, err := s.opts.Config.ReadGatewayClients()
	if err != nil || len(file.Clients) == 0 {
		return nil
	}
	known := &access.Access{Users: make(map[string]access.User)}
	_ = access.ReadUsers(ctx, s.Host.Cluster, known) // it only has the users that writ may audit anyway
	for _, c := range file.Clients {
		if why := s.checkToolCredential(ctx, c, known.Users); why != nil {
			all = append(all, attention.OfBlockedTool(c.Name+" ("+c.Credential+")", why,
				fmt.Sprintf("Correct that in Proxmox VE, or run: sudo writ gateway client remove %s --credential '%s'", c.Name, c.Credential)))
		}
	}
	return all
}

func (s *Service) checkToolCredential(ctx context.Context, c config.GatewayClient, users map[string]access.User) error {
	expired := func(at int64) bool { return at != 0 && at < clock.System{}.Now().Unix() }
	name, id, isToken := strings.Cut(c.Credential, "!")
	user, listed := users[name]
	token, exists := user.Tokens[id]
	callers := s.gateway.checker.Load()
	switch {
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
