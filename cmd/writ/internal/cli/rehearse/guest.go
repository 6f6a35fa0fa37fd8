package rehearse

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/op"
)

// An entry describes a test guest before it exists.
type entry struct {
	Guest       op.Guest               `json:"guest"`
	Expect      requests.ExpectedGuest `json:"expect"`
	Node        string                 `json:"node"`
	Pool        string                 `json:"pool,omitempty"`
	Storage     string                 `json:"storage"`
	StorageType string                 `json:"storage_type"`
	At          time.Time              `json:"at"`

	// Backups is the storage for the backups of the guests of --backups. It is empty for all other guests.
	Backups     string `json:"backups,omitempty"`
	BackupsType string `json:"backups_type,omitempty"`
	// Retention is how many backups that storage keeps. It is only set for the container that fills it.
	Retention int `json:"retention,omitempty"`
}

// newIdentity draws the name and the MAC address of a test guest.
func newIdentity() requests.ExpectedGuest {
	var name [4]byte
	mac := make(net.HardwareAddr, 6)
	_, _ = rand.Read(name[:]) // never fails
	_, _ = rand.Read(mac)
	mac[0] = 0x02 // unicast, locally administered
	return requests.ExpectedGuest{Name: "writ-rehearsal-" + hex.EncodeToString(name[:]), MAC: strings.ToUpper(mac.String())}
}

// is reports whether the guest that has the entry's number is the entry's own.
func (e entry) is(seen op.Observed) bool { return seen.Found && e.Expect.Mismatch(seen) == "" }

func (e entry) target() op.Target { return op.Target{Node: e.Node, Guest: &e.Guest} }

func (e entry) steps() []step { return stepsOf(e.Backups != "", e.Retention) }

func (e entry) String() string { return fmt.Sprintf("%s (%d)", e.Expect.Name, e.Guest.VMID) }

// A guest is a test guest, and what has become of it. Only one goroutine uses it at a time.
type guest struct {
	entry

	template template // of a container
	bridge   string   // of a container
	earlier  bool     // an earlier run made it
	allowed  allowed
	results  map[step]verdict

	exists  bool     // it was on the host at the last look
	gone    bool     // it was destroyed
	volumes []string // at the last look
	inBin   op.Nonce // the request that has put it into the recycle bin
	pending map[step][]*requests.OpRequest

	notStarted bool // the host couldn't start it for its rollback

	backups       []string // the rehearsal's own, at the last look
	backupUnknown bool     // one may have been made since that look
}

func newGuest(e entry) *guest {
	return &guest{entry: e, results: make(map[step]verdict), pending: make(map[step][]*requests.OpRequest)}
}

// settle records the result of a step, unless it has one.
func (g *guest) settle(s step, v verdict) {
	if _, settled := g.results[s]; !settled {
		g.results[s] = v
	}
}
