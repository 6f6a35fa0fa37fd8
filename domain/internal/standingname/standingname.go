// Package standingname has the names that packages standing and trace share. The engine lies between the two, so trace can't import
// standing.
package standingname

// RegisterStream lists all standing orders, and holds their freezes.
const RegisterStream = "standing"

// Types of events.
const (
	TypeMade     = "StandingMade"
	TypeVoided   = "StandingVoided"
	TypeFrozen   = "StandingFrozen"
	TypeUnfrozen = "StandingUnfrozen"
)
