// Package seal sums up a ledger in one line, which reveals later changes if it is kept on another machine.
//
// Seals aren't signed: root on the service's machine would hold the key. So a seal only helps if others keep it.
package seal

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Seal identifies the first events of a ledger. It counts events, because positions change when a ledger is copied to
// another store.
type Seal struct {
	Ledger string    `json:"ledger"`
	Events uint64    `json:"events"`
	Hash   op.Digest `json:"hash"` // zero before the first event
}

// String returns the line that Find recognizes.
func (s Seal) String() string {
	return fmt.Sprintf("%s v1 %s %d %s", marker, s.Ledger, s.Events, s.Hash)
}

const marker = "writ-seal"

// Add extends the seal by the ledger's next event. It reports false for events that seals leave out, because they differ
// between the stores of one ledger: those of the store itself and of other programs.
func (s *Seal) Add(e *eventstore.Recorded) bool {
	if strings.HasPrefix(string(e.Stream), "$") || e.Stream == op.StoreStream || !chained(e.Metadata) {
		return false
	}
	h := sha256.New()
	h.Write(s.Hash[:])
	var length [8]byte
	for _, field := range [][]byte{[]byte(e.Stream), binary.BigEndian.AppendUint64(nil, uint64(e.Revision)), []byte(e.Type), e.Data} {
		binary.BigEndian.PutUint64(length[:], uint64(len(field)))
		h.Write(length[:])
		h.Write(field)
	}
	h.Sum(s.Hash[:0])
	s.Events++
	return true
}

// chained recognizes writ's events by their metadata: a list of streams would differ between versions. It accepts all
// metadata that an audit accepts, so no event can pass an audit without being sealed.
func chained(metadata []byte) bool {
	var m struct {
		Chain string `json:"chain"`
	}
	return json.Unmarshal(metadata, &m) == nil && m.Chain != ""
}

// Stream holds the seals that leaders have made, as events of TypeSealed.
const (
	Stream     = "seals"
	TypeSealed = "LedgerSealed"
)

// Sealed records a seal of earlier events, so that it is sent to collectors and people.
type Sealed struct {
	Seal

	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"` // UTC
	// Daily marks the first seal of a day, which people get.
	Daily bool `json:"daily,omitzero"`
	// Changes is the digest of the newest line in the instance's record of changes; empty without a gateway.
	Changes string `json:"changes,omitempty"`
}

// Type implements journal.Event.
func (Sealed) Type() string { return TypeSealed }
