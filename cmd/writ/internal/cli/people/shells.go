package people

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
)

// askShells asks whether shells need approval, once a second person must approve. It returns the answer as the flag's value, or ""
// if there was no question.
func (e enrolment) askShells(ctx context.Context, given string, secondIsNew bool) (string, error) {
	if given == "" && (!secondIsNew || !ownerrole.ShellsPass(e.policy.Change)) {
		return "", nil
	}
	if given == "" && e.CanAsk() {
		e.Say("In a node's shell, root can destroy anything without a second person.\nSSH stays open either way.")
	}
	needs, err := e.YesOrNo(ctx, e.CanAsk(), "approve-shell", given, "Does a shell on a node need approval", true)
	if err != nil {
		return "", err
	}
	ownerrole.SetShellsPass(e.policy.Change, !needs)
	return console.YesOrNoWord(needs), nil
}
