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
	line := s.Word()
	switch {
	case s.WaitsFor == request.NeedSettlement:
		line += ", with an unknown outcome (writ recovery ls)"
	case s.WaitsFor != "" && s.Phase == request.PhaseWaiting:
		line += " for " + s.WaitsFor.What()
	case s.WaitsFor != "":
		line += ", and waiting for " + s.WaitsFor.What()
	}
	if s.EndedBy != "" {
		line += " by " + s.EndedBy
	}
	if s.Why != "" {
		line += ": " + console.Plain(s.Why)
	}
	return console.OneLine(line)
}
