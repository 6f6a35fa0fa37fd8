package policychange

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
)

// findLeader returns the other instance that leads, or "" if none is known.
func findLeader(ctx context.Context, c *config.Config) string {
	leader, _ := instances.OtherLeader(ctx, c, apiclient.OwnInstance(ctx, c)) // a standby refuses the reload anyway
	return leader
}

// WarnAtStandby names the leader if that is another instance. Commands call it before they show or ask for a change. They still
// write the file, because nothing may keep people from retiring a key.
func (c *Change) WarnAtStandby(to *console.Console) {
	if c.leader != "" {
		to.Say("Warning: the leader is %s, and only the leader puts a policy in force.", c.leader)
	}
}

// CheckLeads returns why a written change isn't in force, if another instance is known to lead.
func (c *Change) CheckLeads() error {
	if c.leader == "" {
		return nil
	}
	return fmt.Errorf("%s has the change, but it is NOT in force, because the leader is %s. Run this command on its machine", c.Path, c.leader)
}
