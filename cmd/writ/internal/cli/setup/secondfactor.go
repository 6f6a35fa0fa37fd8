package setup

import (
	"context"
	"errors"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// withSecondFactor completes a login that has ended with access.ErrSecondFactor, and asks again after a wrong code.
func (a *app) withSecondFactor(ctx context.Context, incomplete error) (*access.Administrator, error) {
	const instead = "make an API token with all of its rights, and give --admin-token and --admin-token-secret-file"
	login, ok := errors.AsType[*access.SecondFactorError](incomplete)
	if !ok || !a.CanAsk() || !login.TakesCode() {
		return nil, console.Usagef("%w that can't be typed here: %s", incomplete, instead)
	}
	for range console.Tries {
		code, err := a.AskSecret(ctx, "Code of the second factor, or a recovery key: ")
		if err != nil {
			return nil, err
		}
		if strings.TrimSpace(string(code)) == "" { // the host would count it as a failure, and locks the factor after a few
			continue
		}
		person, err := login.Answer(ctx, string(code))
		if !errors.Is(err, access.ErrWrongCode) {
			return person, err
		}
		a.Say("%v", err)
	}
	return nil, console.Usagef("%w, and no valid code was given: try again, or %s", incomplete, instead)
}
