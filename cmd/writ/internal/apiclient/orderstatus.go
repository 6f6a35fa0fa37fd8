package apiclient

import (
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/request"
)

// StatusText returns the status of an order in one line; empty if the service has sent none.
func StatusText(s *request.Status) string {
	if s == nil {
		return ""
	}
	line := s.Word() + map[request.Need]string{
		request.NeedApproval: " for approval", request.NeedCall: " for its caller to repeat the call",
		request.NeedShutdown: " for the guest's shutdown", request.NeedEntry: " for the guest's waiting period to begin",
		request.NeedDay: " for its day", request.NeedUnfreeze: " for the end of the freeze", request.NeedLaunch: " for its launch",
		request.NeedBackup: " for a backup", request.NeedObstacle: " until an obstacle is gone",
		request.NeedRetry: " for the next attempt", request.NeedSettlement: ", with an unknown outcome (writ recovery ls)",
	}[s.WaitsFor]
	if s.EndedBy != "" {
		line += " by " + s.EndedBy
	}
	if s.Why != "" {
		line += ": " + console.Plain(s.Why)
	}
	return console.OneLine(line)
}
