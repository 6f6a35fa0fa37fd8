package audit

import (
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/hostversion"
)

// releaseEvent checks the chain and the form of an event about the host's release.
func (w *opsAuditor) releaseEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	switch e.Type {
	case hostversion.TypeSeen:
		decode[hostversion.Seen](w.tally, e, e.Type)
	case hostversion.TypeRehearsed:
		decode[hostversion.Rehearsed](w.tally, e, e.Type)
	default:
		w.find(UnknownEvent, e, "", "an event about the host's release", e.Type)
	}
}
