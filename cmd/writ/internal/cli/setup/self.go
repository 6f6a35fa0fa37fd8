package setup

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// askWithin asks for the guest in which the service runs. It returns "" if there is none.
func (a *app) askWithin(ctx context.Context, host *setupSession, given string) (string, error) {
	const question = "If writ runs in a guest on this cluster, which one (such as qemu/100)"
	return a.Answer(ctx, "within", given, question, none, func(typed string) (string, error) {
		id, err := config.ParseWithin(typed)
		if err != nil || id == "" {
			return id, err
		}
		guests, err := host.guests(ctx)
		if err == nil && !slices.ContainsFunc(guests, func(g listedGuest) bool { return g.ID == id }) {
			err = fmt.Errorf("the cluster has no guest %s", id)
		}
		return id, err
	})
}

type listedGuest struct {
	ID   string `json:"id"` // such as qemu/100
	Node string `json:"node"`
}

func (s *setupSession) guests(ctx context.Context) (guests []listedGuest, err error) {
	err = s.Do(ctx, http.MethodGet, "/cluster/resources", url.Values{"type": {"vm"}}, &guests)
	return guests, err
}

// findSelf protects the guest in which the service runs. It only asks if it can't read every guest.
func (g *guide) findSelf(ctx context.Context, host *setupSession) error {
	needsSearch := g.fresh && g.f.findsSelf(g.Console) && len(g.conf.Self.Guests) == 0
	if !needsSearch || thisnode.IsNode() {
		return nil
	}

	g.Say("Looking for this machine among the guests.")
	var found []string
	devices, err := net.Interfaces()
	if err == nil {
		found, err = host.guestsWith(ctx, devices)
	}
	if len(found) == 0 && err != nil {
		g.Say("Not every guest could be read: %v", err)
		named, err := g.askWithin(ctx, host, "")
		if err != nil || named == "" {
			return err
		}
		found = []string{named}
	}

	if len(found) == 0 {
		g.Say("It is none of them.")
		return nil
	}
	g.Say("writ runs in %s, so no request can touch that guest.", strings.Join(found, " or "))
	g.config.Set(yamledit.List(found), "self", "guests")
	return nil
}

// guestsWith returns the guests that have the MAC address of one of these devices, and the error of an unreadable guest.
func (s *setupSession) guestsWith(ctx context.Context, devices []net.Interface) (found []string, unread error) {
	guests, err := s.guests(ctx)
	if err != nil {
		return nil, err
	}
	for _, guest := range guests {
		var settings map[string]any
		if err := s.Do(ctx, http.MethodGet, "/nodes/"+guest.Node+"/"+guest.ID+"/config", nil, &settings); err != nil {
			unread = err
		}
		var cards string
		for key, value := range settings {
			if strings.HasPrefix(key, "net") {
				cards += strings.ToLower(fmt.Sprintln(value))
			}
		}
		if slices.ContainsFunc(devices, func(d net.Interface) bool {
			return len(d.HardwareAddr) == 6 && strings.Contains(cards, "="+d.HardwareAddr.String())
		}) {
			found = append(found, guest.ID)
		}
	}
	return found, unread
}
