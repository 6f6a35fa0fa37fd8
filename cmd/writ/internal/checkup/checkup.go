// Package checkup asks the host whether an op could run now. writ doctor shows all of its findings. The service runs the same
// checks, and lists those that need attention. Mere advice is only a finding.
package checkup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/op"
)

// A State is the result of a check.
type State string

// The states.
const (
	OK   State = "ok"
	Warn State = "warn" // it works, but should be improved or will soon fail
	Fail State = "fail"
)

// A Finding is the result of one check.
type Finding struct {
	Check  string `json:"check"`
	State  State  `json:"state"`
	Found  string `json:"found"`
	Remedy string `json:"remedy,omitempty"`
}

// A Checkup is one run of the checks. It changes nothing on the host.
type Checkup struct {
	Conf    *config.Config
	Host    *proxmox.Host
	Trust   *hosttrust.Trust
	Classes map[op.Class]access.Reach // that the policy allows
	Now     func() time.Time
	// Report gets each finding, and Progress what the checks are waiting for. Both may be nil.
	Report   func(Finding)
	Progress func(what string)

	// Entries are the findings so far that need attention.
	Entries []attention.Entry
}

// Run makes all checks. It returns an error if the host doesn't answer, or rejects the API token.
func (c *Checkup) Run(ctx context.Context) error {
	_, unreadable := pvehost.Settings(c.Conf)
	c.Secrets(unreadable)
	endpoints := c.Host.CheckEndpoints(ctx)
	if err := endpoints[0].Err; err != nil {
		if _, alone := errors.AsType[*inventory.LoneNodeError](err); alone {
			c.list(attention.OfLoneNode())
			return nil
		}
		if refusal, answered := errors.AsType[*api.StatusError](err); !answered || refusal.Status != http.StatusForbidden {
			return err
		}
		c.failAccess("api", pvehost.Remedy(err), "%s: %v", endpoints[0].URL, err)
		return nil
	}
	c.Certificates(endpoints)
	c.Quorum(endpoints[0])
	c.Nodes(ctx, endpoints, func(string) {})
	if c.Host.Mode() == access.ModeAttempt {
		c.readAndCheckRoles(ctx)
	}
	if c.ServiceUser(ctx) {
		c.Privileges(ctx)
	}
	return ctx.Err()
}

func (c *Checkup) add(state State, check, remedy, format string, args ...any) {
	if c.Report != nil {
		c.Report(Finding{check, state, fmt.Sprintf(format, args...), remedy})
	}
}

func (c *Checkup) ok(check, format string, args ...any) { c.add(OK, check, "", format, args...) }

func (c *Checkup) progress(what string) {
	if c.Progress != nil {
		c.Progress(what)
	}
}

// list adds an entry, unless its problem is listed. doctor has the further details.
func (c *Checkup) list(e attention.Entry) {
	isSame := func(listed attention.Entry) bool { return listed.Topic() == e.Topic() || listed.Text == e.Text }
	if !slices.ContainsFunc(c.Entries, isSame) {
		c.Entries = append(c.Entries, e)
	}
}

// failAccess reports a user, role, right or secret that doesn't work.
func (c *Checkup) failAccess(check, remedy, format string, args ...any) {
	c.add(Fail, check, remedy, format, args...)
	c.list(attention.OfBrokenAccess(check, fmt.Sprintf(format, args...)))
}

// failNode reports a node on which no op can run.
func (c *Checkup) failNode(node, check, remedy, format string, args ...any) {
	c.add(Fail, check, remedy, format, args...)
	c.list(attention.OfBrokenNode(node, fmt.Sprintf(format, args...)))
}
