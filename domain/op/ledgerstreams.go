package op

import (
	"strings"
	"time"
)

// LedgerStream holds events about the ledger itself.
const LedgerStream = "ledger"

// TypeRollbackAccepted is the type of the events in LedgerStream.
const TypeRollbackAccepted = "RollbackAccepted"

// RollbackAccepted records that people accepted an older copy of the ledger. From then on writs must name Audience,
// so those signed before can no longer run.
type RollbackAccepted struct {
	// Audience is 16 new random lower-case hex digits.
	Audience string    `json:"audience"`
	At       time.Time `json:"at"`
	By       string    `json:"by"` // the system user who accepted it
	Reason   string    `json:"reason"`
	// Attempts lists credentials on the host that belong to attempts missing in this copy.
	Attempts []string `json:"attempts,omitempty"`
}

// StoreStream holds events about the store itself, which are not copied when the ledger moves to another store.
const StoreStream = "store"

// TypeNewerWritRequired is the type of NewerWritRequired. Programs of format 1 print this name, so it has to explain itself.
const TypeNewerWritRequired = "NewerWritRequired"

// NewerWritRequired records in StoreStream that the ledger's format was raised. No program of a lower format takes over afterwards.
type NewerWritRequired struct {
	Format   int       `json:"format"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
}

// TypeStoreClosed is the type of StoreClosed.
const TypeStoreClosed = "StoreClosed"

// StoreClosed records that the ledger has moved to another store. It is the last event in StoreStream.
type StoreClosed struct {
	At time.Time `json:"at"`
	By string    `json:"by"` // the system user who moved it
	To string    `json:"to"` // the new store, without secrets
}

// Destination describes the new store for people. The event only has its name in cursors, and neither its folder nor its address.
func (c StoreClosed) Destination() string {
	switch {
	case c.To == "pebble":
		return "a folder"
	case strings.HasPrefix(c.To, "esdb-"):
		return "a database"
	}
	return c.To
}
