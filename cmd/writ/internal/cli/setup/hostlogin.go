package setup

import (
	"context"
	"fmt"
	"net/http"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// A hostLogin signs the administrator in once, at the first step that needs the host.
type hostLogin struct {
	app *app
	f   setupFlags

	session *setupSession
	end     func()
}

// at returns the session at the host of a configuration.
func (l *hostLogin) at(ctx context.Context, c *config.Config) (_ *setupSession, err error) {
	if l.session == nil {
		l.session, l.end, err = l.app.signIn(ctx, c, l.f)
	}
	return l.session, err
}

// try signs in at an address that no configuration has yet, and checks that Proxmox VE answers there.
func (l *hostLogin) try(ctx context.Context, url, fingerprint string) (*setupSession, error) {
	c := new(config.Config)
	c.Host.Proxmox.URL = url
	if fingerprint != "" {
		c.Host.Proxmox.Fingerprints = []string{fingerprint}
	}
	host, err := l.at(ctx, c)
	if err == nil {
		err = host.Do(ctx, http.MethodGet, "/version", nil, nil) // a token hasn't been used yet
	}
	if err != nil {
		return nil, fmt.Errorf("%w\nNothing was saved. Check the login, and that %s is a node of Proxmox VE (--url)", err, url)
	}
	return host, nil
}

// leave ends the session, if there is one.
func (l *hostLogin) leave() {
	if l.session != nil {
		l.end()
		l.session = nil
	}
}
