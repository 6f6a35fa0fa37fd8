package signedop

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

const (
	// StandingOrderPayloadType is the DSSE payload type of a standing order, version 1.
	StandingOrderPayloadType = "application/vnd.writ.standing.v1+json"

	// StandingOrderSSHNamespace is the SSHSIG namespace for standing orders.
	StandingOrderSSHNamespace = "writ-standing@v1"

	// StandingOrderVersion is the supported version of the standing order.
	StandingOrderVersion = 1
)

// A StandingOrder allows a program to order certain operations without a signature for each, within limits and until it
// expires. Members without omitzero are always written.
type StandingOrder struct {
	Version int `json:"version"` // 1
	// Nonce identifies the standing order. Each operation has its own.
	Nonce    op.Nonce `json:"nonce"`
	Audience string   `json:"audience"` // as in a Document
	// Client is the service's name for the program.
	Client  string     `json:"client"`
	Classes []op.Class `json:"classes"`
	// On grants targets like a policy rule, within the limits of the role. It is optional with Only.Own, and in a rotation.
	On   On   `json:"on,omitzero"`
	Only Only `json:"only,omitzero"`
	// Guests count as the client's own, although it didn't create them through the service.
	Guests []GuestIdentity `json:"guests,omitzero"`
	// Kept lists guests that the order covers although people have kept them. It only lifts the keeps from before SignedAt.
	Kept []GuestIdentity `json:"kept,omitzero"`
	// SignedAt is when the order was written, in UTC and whole seconds. Only an order with Kept has it.
	SignedAt time.Time `json:"signed_at,omitzero"`
	// Undo is how long each guest waits in the recycle bin before it is destroyed, such as 14d. Without it, guests are
	// destroyed at once.
	Undo string `json:"undo,omitzero"`
	// Limits all apply. At least one is required.
	Limits []Limit `json:"limits"`
	Role   string  `json:"role"` // the signers' role
	// RequestedBy, NotBefore, ExpiresAt and Reason are as in a Document. The times limit when the client may order
	// operations.
	RequestedBy string    `json:"requested_by"`
	NotBefore   time.Time `json:"not_before"`
	ExpiresAt   time.Time `json:"expires_at"`
	Reason      string    `json:"reason"`
}

// On grants the targets that any of its members grants. The members are the same as in a policy rule.
type On struct {
	VMIDs    []string `json:"vmids,omitzero"`
	Pools    []string `json:"pools,omitzero"`
	Storages []string `json:"storages,omitzero"`
}

// Only restricts what On grants.
type Only struct {
	// Own restricts targets to the guests that the client created through the service, and those in Guests.
	Own   bool     `json:"own,omitzero"`
	Names []string `json:"names,omitzero"`
	Tags  []string `json:"tags,omitzero"`
	Nodes []string `json:"nodes,omitzero"`
	// OwnSnapshots restricts deletions to the snapshots that the client made through the gateway.
	OwnSnapshots bool `json:"own_snapshots,omitzero"`
	// Snapshots restricts deletions or rollbacks to the snapshots with these names, whoever made them. A final * matches any ending.
	Snapshots []string `json:"snapshots,omitzero"`
}

// A Limit limits the number of operations, in total or within any period.
type Limit struct {
	Ops int `json:"ops"`
	// Per is the period in whole minutes, hours or days, such as 90m, 1h or 7d. Without it, the limit is for the whole
	// lifetime of the standing order.
	Per string `json:"per,omitzero"`
}

// Limits of a standing order's limits.
const (
	MaxLimits   = 8
	MaxLimitOps = 10_000
	MinLimitPer = 10 * time.Minute
	MaxLimitPer = 366 * 24 * time.Hour
)

// Period returns the period of a limit, 0 if there is none.
func (l Limit) Period() (time.Duration, error) {
	if l.Per == "" {
		return 0, nil
	}
	units := map[byte]time.Duration{'m': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour}
	last := len(l.Per) - 1
	unit, n := units[l.Per[last]], 0
	if digits := l.Per[:last]; unit > 0 && len(digits) <= 6 {
		n, _ = strconv.Atoi(digits) // 0 is rejected below, and so are leading zeros
		if strconv.Itoa(n) != digits {
			n = 0
		}
	}
	period := time.Duration(n) * unit
	if n == 0 || period < MinLimitPer || period > MaxLimitPer {
		return 0, fmt.Errorf("%s is not a time from 10m to 366d in whole minutes, hours or days, such as %s",
			quote(l.Per), text.DurationExamples(l.Per, "90m, 1h or 7d"))
	}
	return period, nil
}

// standingOrderMembers returns the required members of a standing order.
func standingOrderMembers() []string {
	return []string{
		"version", "nonce", "audience", "client", "classes", "limits", "role", "requested_by", "not_before", "expires_at", "reason",
	}
}

func (s StandingOrder) frame() frame {
	return frame{
		nonce: s.Nonce, audience: s.Audience, role: s.Role, requestedBy: s.RequestedBy,
		notBefore: s.NotBefore, expiresAt: s.ExpiresAt, reason: s.Reason,
	}
}

// Check validates a standing order, except On and Only: see gate.CheckStandingOrder. Its errors are *MalformedError.
func (s StandingOrder) Check() error {
	if s.Version != StandingOrderVersion {
		return malformed("version", "%d, this program knows only %d", s.Version, StandingOrderVersion)
	}
	if err := s.frame().check(); err != nil {
		return err
	}
	if err := CheckClient(s.Client); err != nil {
		return malformed("client", "%v", err)
	}

	if len(s.Classes) == 0 || len(s.Classes) > len(op.Classes()) {
		return malformed("classes", "%d classes: name those that the client may order, each once", len(s.Classes))
	}
	for i, c := range s.Classes {
		switch {
		case !c.Known() || c.Benign():
			return malformed(fmt.Sprintf("classes[%d]", i), "%s is not a class that is ordered by signature", quote(string(c)))
		case c.About().NoStandingOrders:
			return malformed(fmt.Sprintf("classes[%d]", i), "standing orders never cover %s: people approve each call", c)
		case slices.Contains(s.Classes[:i], c):
			return malformed(fmt.Sprintf("classes[%d]", i), "%s is listed twice", c)
		}
	}

	return cmp.Or(s.checkSnapshots(), s.checkTargets(), s.checkKept(), s.checkUndo(), s.checkLimits())
}

func (s StandingOrder) checkTargets() error {
	for _, l := range []struct {
		field string
		items []string
	}{
		{"on.vmids", s.On.VMIDs},
		{"on.pools", s.On.Pools},
		{"on.storages", s.On.Storages},
		{"only.names", s.Only.Names},
		{"only.tags", s.Only.Tags},
		{"only.nodes", s.Only.Nodes},
		{"only.snapshots", s.Only.Snapshots},
	} {
		if l.items != nil && len(l.items) == 0 {
			return malformed(l.field, "given but empty: list something, or leave it out")
		}
		if err := checkList(l.field, l.items, checkHostText); err != nil {
			return err
		}
	}

	switch none := s.On.VMIDs == nil && s.On.Pools == nil && s.On.Storages == nil; {
	case none && !s.Only.Own && !s.IsRotation():
		return malformed("on", "missing: say on which targets, or that only the client's own guests are meant")
	case s.Guests != nil && !s.Only.Own:
		return malformed("guests", "these count as the client's own, which has a meaning only with only.own")
	}
	return checkGuests("guests", s.Guests)
}

func (s StandingOrder) checkKept() error {
	switch {
	case s.Kept == nil && s.SignedAt.IsZero():
		return nil
	case s.Kept == nil:
		return malformed("signed_at", "only a standing order with kept has it")
	case s.SignedAt.IsZero():
		return malformed("signed_at", "missing: it says which keeps of the guests in kept are lifted")
	}
	return cmp.Or(checkGuests("kept", s.Kept), checkWholeSeconds("signed_at", s.SignedAt))
}

func checkGuests(field string, guests []GuestIdentity) error {
	switch {
	case guests != nil && len(guests) == 0:
		return malformed(field, "given but empty: list some, or leave it out")
	case len(guests) > MaxListItems:
		return malformed(field, "%d guests, at most %d are allowed", len(guests), MaxListItems)
	}
	for i, g := range guests {
		if err := g.check(); err != nil {
			return malformed(fmt.Sprintf("%s[%d]", field, i), "%v", err)
		}
		if slices.ContainsFunc(guests[:i], func(o GuestIdentity) bool { return o.VMID == g.VMID }) {
			return malformed(fmt.Sprintf("%s[%d].vmid", field, i), "%d is listed twice", g.VMID)
		}
	}
	return nil
}

func (s StandingOrder) checkLimits() error {
	if len(s.Limits) == 0 || len(s.Limits) > MaxLimits {
		return malformed("limits", "%d limits: give 1 to %d", len(s.Limits), MaxLimits)
	}
	for i, l := range s.Limits {
		if l.Ops < 1 || l.Ops > MaxLimitOps {
			return malformed(fmt.Sprintf("limits[%d].ops", i), "%d is not from 1 to %d", l.Ops, MaxLimitOps)
		}
		if _, err := l.Period(); err != nil {
			return malformed(fmt.Sprintf("limits[%d].per", i), "%v", err)
		}
		if slices.ContainsFunc(s.Limits[:i], func(o Limit) bool { return o.Per == l.Per }) {
			return malformed(fmt.Sprintf("limits[%d].per", i), "there is another limit for the same time")
		}
	}
	return nil
}

// Encode returns the order's canonical bytes, or the *MalformedError of Check.
func (s StandingOrder) Encode() ([]byte, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	s.NotBefore = s.NotBefore.UTC()
	s.ExpiresAt = s.ExpiresAt.UTC()
	s.SignedAt = s.SignedAt.UTC()
	data, err := json.Marshal(s)
	if err != nil {
		return nil, malformed("standing order", "%v", err)
	}
	return canonicalize(data)
}

func parseStandingOrder(payload []byte) (StandingOrder, error) {
	return parsePayload[StandingOrder]("standing order", payload, standingOrderMembers())
}

// ParseStandingOrder parses an envelope with a standing order, and rejects other kinds of documents. Its errors are
// *MalformedError.
func ParseStandingOrder(raw []byte) (*Unproven[StandingOrder], error) {
	return parseUnproven(raw, kindStandingOrder, parseStandingOrder)
}

// SealStandingOrder returns the envelope of a standing order, signed by all signers.
func SealStandingOrder(s StandingOrder, signers ...Signer) ([]byte, error) {
	payload, err := s.Encode()
	return seal(kindStandingOrder, payload, err, signers)
}
