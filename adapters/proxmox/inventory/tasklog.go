package inventory

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// TaskLogWithEnd is TaskLog for people. It keeps the last line, which says how the task ended, even if the log is too long to read.
func (cl *Cluster) TaskLogWithEnd(ctx context.Context, upid string) ([]string, error) {
	u, err := api.ParseUPID(upid)
	if err != nil {
		return nil, fmt.Errorf("ask for a task's log: %w", err)
	}

	base := "/nodes/" + u.Node + "/tasks/" + url.PathEscape(upid)
	lines, total, err := cl.logLines(ctx, u, base, 0, warnedLines)
	switch {
	case err != nil, slices.Equal(lines, []string{"no content"}): // the host's placeholder for an empty log
		return nil, err
	case total <= len(lines):
		return lines, nil
	}

	last, _, err := cl.logLines(ctx, u, base, total-1, 1)
	if err != nil {
		return nil, err
	}
	if omitted := total - 1 - len(lines); omitted > 0 {
		lines = append(lines, fmt.Sprintf("(lines left out: %d)", omitted))
	}
	return append(lines, last...), nil
}
