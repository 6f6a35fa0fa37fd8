package servicetest

import (
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

// FrozenRecords are the events that an instance may append before it has raised the ledger's format. During a rolling upgrade, the
// older leader must understand them, so no format changes their members. If a no ever has to change, a standby must refuse it on
// a ledger of a lower format, as it refuses keeps.
var FrozenRecords = []string{
	// The election, and the raise.
	op.TypeTookOver, op.TypeAlive, op.TypeHeartbeatsRequested, op.TypeInstanceReported, feature.TypeUsed, op.TypeNewerWritRequired,

	// Noes.
	op.TypeVoided, op.TypeFenceReleased, op.TypeLateNo, standing.TypeVoided, standing.TypeFrozen, op.TypeCallerRevoked,

	// Sign-ins and sign-outs.
	signin.TypeSignedIn, signin.TypeSignedOut, signin.TypePasskeySignedIn, signin.TypePasskeySignedOut,

	// What the gateway notes about the calls that it passes.
	client.TypeMadeGuest, client.TypeSawGuests, client.TypeFoundTaken, client.TypeDisguised, client.TypeOwns, client.TypeProtected,
	client.TypeMoved, client.TypeBeganSnapshot, client.TypeMadeSnapshot, client.TypeLostSnapshot,

	// Alarms, and what people report.
	notice.TypeAlarm, hostversion.TypeRehearsed, leftover.TypeCleared,
}
