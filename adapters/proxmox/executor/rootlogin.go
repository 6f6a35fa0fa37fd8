package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
)

// rootLogin is the login of root@pam. It keeps only the password between two wipes, as a ticket of root@pam permits
// everything.
type rootLogin struct{ password api.Secret }

// Format implements fmt.Formatter, for every verb.
func (*rootLogin) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, api.Redacted) }

var errNoRoot = fmt.Errorf("%w: only root@pam with its password can wipe a disk, "+
	"and none is configured (host.proxmox.wipe_password_file)", host.ErrNoExecutor)

// NoDiskWipe returns why disks can't be wiped, or nil.
func (h *Launcher) NoDiskWipe() error {
	if h.root == nil {
		return errNoRoot
	}
	return nil
}

// asRoot returns a ticket of root@pam for an announced request, if the target hasn't changed since. All errors are
// definite, as the request needs the ticket.
func (h *Launcher) asRoot(ctx context.Context, d *Driver, t Attempt, expires time.Time) (*api.Credential, error) {
	if h.root == nil {
		return nil, host.Definite(errNoRoot)
	}
	as, err := h.LogIn(ctx, h.At(t.Node), api.RootUser, h.root.password)
	if err != nil {
		// Not wrapped, as the cause is about the login and not about the request.
		return nil, host.Definite(fmt.Errorf("log in as %s: %s", api.RootUser, withoutSecrets(err)))
	}
	if err := recheck(ctx, h.Cluster, d, t, expires); err != nil {
		return nil, host.Definite(err)
	}
	return as, nil
}

// recheck returns an error if the target has changed or the signed document expired while the launch was prepared.
func recheck(ctx context.Context, c *inventory.Cluster, d *Driver, t Attempt, expires time.Time) error {
	if err := d.Recheck(host.WithLook(ctx, t.recheck), c, t); err != nil {
		return err
	}
	if !time.Now().Before(expires) {
		return fmt.Errorf("the signed document expired at %s, while the launch was prepared", expires.UTC().Format(time.RFC3339))
	}
	return nil
}

// withoutSecrets returns why a login failed. It keeps only the reply's status and the host's own text for it,
// as anything in between may quote the request with the password.
func withoutSecrets(err error) string {
	e := api.AsStatus(err)
	if re, ok := errors.AsType[*api.RequestError](err); ok && re.Written {
		// net/http quotes invalid answers.
		text := "no usable answer"
		if errors.Is(err, context.DeadlineExceeded) {
			text = "no answer in time"
		}
		return fmt.Sprintf("%s %s: %s", re.Method, re.Path, text)
	}
	if e == nil {
		return err.Error()
	}
	text := "the host's answer is hidden, as it may contain the password"
	if e.Text() == loginRefused {
		text = loginRefused
	}
	return fmt.Sprintf("%s %s: %d (%s)", e.Method, e.Path, e.Status, text)
}

// loginRefused is the host's error for a wrong password or a disabled user (pve-access-control
// API2/AccessControl.pm#create_ticket).
const loginRefused = "authentication failure"
