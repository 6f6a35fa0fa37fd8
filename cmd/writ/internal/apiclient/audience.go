package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

const (
	// serviceStart is how long a starting service may take to answer.
	serviceStart = 10 * time.Second
	// serviceLook is the polling interval, and serviceQuiet the time before a message explains the
	// wait.
	serviceLook  = 100 * time.Millisecond
	serviceQuiet = time.Second
)

// AudienceOf asks the service of a configuration for its audience, which changes when people accept
// a restored copy of the ledger. It doesn't open the ledger, because that could keep a starting
// service from opening it.
func AudienceOf(ctx context.Context, c *console.Console, configFile string) (string, error) {
	conf, err := config.Load(configFile, os.Environ())
	if err != nil {
		return "", err
	}
	mark, found, err := highwater.At(conf.Store.HighWater).Seen(ctx)
	switch {
	case err != nil:
		return "", unknownAudience("the ledger of %s is unknown: %w", configFile, err)
	case !found:
		return "", unknownAudience("the ledger of %s is unknown: %s is missing", configFile, conf.Store.HighWater)
	}
	service, err := Of(conf).Open()
	if err != nil {
		return "", unknownAudience("the service can't be asked: %w", err)
	}
	return askAudience(ctx, c, service, configFile, string(mark.Ledger))
}

func unknownAudience(format string, args ...any) error {
	return console.Usagef("--audience is required, because %w. writ serve prints it when it starts", fmt.Errorf(format, args...))
}

// askAudience asks a service, and checks that it has the configuration's ledger.
func askAudience(ctx context.Context, c *console.Console, service *Client, configFile, ledger string) (string, error) {
	s, err := awaitSession(ctx, c, service)
	var refused *route.Problem
	switch {
	case ctx.Err() != nil:
		return "", err
	case errors.As(err, &refused) && refused.Status == http.StatusUnauthorized:
		return "", unknownAudience(
			"the service at %s requires sign-in: $%s names the file with your token",
			service.Base, config.TokenFileVariable,
		)
	case errors.Is(err, syscall.ECONNREFUSED):
		return "", unknownAudience("no service runs at %s, start it, or set its address in $%s", service.Base, config.URLVariable)
	case err != nil:
		return "", unknownAudience("the service returned no audience: %w", err)
	case s.Ledger != ledger:
		return "", unknownAudience("the service at %s has the ledger %s, and %s names %s: $%s names another service",
			service.Base, s.Ledger, configFile, ledger, config.URLVariable)
	}
	return s.Audience, nil
}

// awaitSession waits for a service that is just starting.
func awaitSession(ctx context.Context, c *console.Console, service *Client) (httpapi.Session, error) {
	for waited := time.Duration(0); ; waited += serviceLook {
		s, err := service.Session(ctx)
		if !errors.Is(err, syscall.ECONNREFUSED) || waited >= serviceStart {
			return s, err
		}
		if waited == serviceQuiet {
			fmt.Fprintf(
				c.Err, "Waiting for the service at %s, which knows the audience. --audience makes this unnecessary.\n",
				service.Base,
			)
		}
		if err := (clock.System{}).Wait(ctx, serviceLook); err != nil {
			return s, err
		}
	}
}
