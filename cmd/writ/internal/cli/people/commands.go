// Package people has the commands that invite people, and change their keys.
package people

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{newInviteCmd(a), newPeopleCmd(a)}
}

// A policyDraft is a change of the policy, with the edits that concern people.
type policyDraft struct{ *policychange.Change }

func openPolicy(ctx context.Context, c *config.Config, o policychange.Options) (policyDraft, error) {
	change, err := policychange.Open(ctx, c, o)
	return policyDraft{change}, err
}
