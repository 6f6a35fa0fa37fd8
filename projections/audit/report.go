package audit

import (
	"cmp"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// ReportVersion is the version of the report's JSON.
const ReportVersion = 1

// A Report is the result of an audit. It holds no whole nonce and no writ.
type Report struct {
	Version int    `json:"version"`
	Ledger  string `json:"ledger"`
	Source  string `json:"source"`
	// Complete reports whether the source was read to its end. If not, Stopped or a finding says why.
	Complete bool   `json:"complete"`
	Stopped  string `json:"stopped,omitempty"`
	// Sound reports whether the audit is complete and has no findings, except for known ones.
	Sound bool `json:"sound"`
	// NewerFeatures lists the features of a newer version that the ledger names. Their events cause findings in this version.
	NewerFeatures []string `json:"newer_features,omitempty"`
	// Seals is nil without Options.Seals: then nothing shows that the record is whole.
	Seals *Seals `json:"seals"`

	// LastPosition is the position of the newest event that was read.
	LastPosition uint64            `json:"last_position"`
	Types        map[string]uint64 `json:"types"` // events by type
	Counts       Counts            `json:"counts"`
	// NotRerun counts decisions that can't be repeated from the record, by reason.
	NotRerun map[string]int `json:"not_rerun"`
	// Notes counts what is worth knowing but no finding.
	Notes map[string]int `json:"notes"`
	// Rollbacks lists when people accepted an older copy of the ledger.
	Rollbacks []Rollback `json:"rollbacks"`
	// Alarms and PolicyChanges don't make the record unsound.
	Alarms        Highlights `json:"alarms"`
	PolicyChanges Highlights `json:"policy_changes"`
	// Others counts events in streams that writ doesn't write, by the beginning of the stream's name.
	Others map[string]int `json:"others"`

	// Findings lists the first ones, by position. FindingsByKind counts all.
	Findings       []Finding    `json:"findings"`
	FindingsByKind map[Kind]int `json:"findings_by_kind"`
	// KnownFindings are all those of Options.KnownFindings. UnmatchedFindings are its other ids, if the audit is complete.
	KnownFindings     []Finding `json:"known_findings,omitempty"`
	UnmatchedFindings []string  `json:"unmatched_findings,omitempty"`
	// InFlight lists ops that haven't ended, the oldest first. The record doesn't show whether one is running or
	// indeterminate.
	InFlight []InFlight `json:"in_flight"`
	// Today is nil without Options.Today.
	Today *Today `json:"today,omitempty"`
	// Changes is nil without a record of changes.
	Changes *Changes `json:"changes,omitempty"`
	// ChangesOf is nil until AddChanges has run.
	ChangesOf *ChangesOf `json:"changes_of,omitempty"`

	cut           bool
	instances     instanceSet
	sealedChanges []sealedChanges
}

// Counts holds what was read and confirmed.
type Counts struct {
	Events    uint64 `json:"events"`
	Policies  uint64 `json:"policies"`
	TakeOvers uint64 `json:"take_overs"`
	Adoptions uint64 `json:"adoptions"`     // of tasks that recovery found after a lost reply
	Alive     uint64 `json:"signs_of_life"` // heartbeats of leaders
	Unchecked uint64 `json:"unchecked"`     // events after damage in their stream, or in unknown streams

	Ops      Ops    `json:"ops"`
	Attempts uint64 `json:"attempts"`
	Launches uint64 `json:"launches"`
	Refused  uint64 `json:"refused"` // by the gate, including right before a launch

	// Decisions that were repeated with the same result.
	Claims          uint64 `json:"claims_confirmed"`
	LaunchDecisions uint64 `json:"launches_confirmed"`
	Refusals        uint64 `json:"refusals_confirmed"`
	Resolutions     uint64 `json:"resolutions_confirmed"`
	Signatures      uint64 `json:"signatures_verified"`

	Requests           uint64 `json:"requests,omitzero"` // for approval
	Approvals          uint64 `json:"approvals,omitzero"`
	ApprovalsConfirmed uint64 `json:"approvals_confirmed,omitzero"`

	StandingOrders uint64 `json:"standing_orders,omitzero"`
	StandingUses   uint64 `json:"standing_uses,omitzero"` // ops under standing orders

	Seals       uint64 `json:"seals,omitzero"`       // on record, and matching
	Notices     uint64 `json:"notices,omitzero"`     // events about notifications
	SignIns     uint64 `json:"sign_ins,omitzero"`    // events about sign-ins to the web page
	Clients     uint64 `json:"clients,omitzero"`     // events about clients of the gateway
	Settlements uint64 `json:"settlements,omitzero"` // signed resolutions that waited for more signatures
}

// Ops counts every op once, by its state.
type Ops struct {
	Total       uint64 `json:"total"`
	Succeeded   uint64 `json:"succeeded"`
	Failed      uint64 `json:"failed"`       // with an effect, or an unknown one
	FailedClean uint64 `json:"failed_clean"` // with effect none
	Voided      uint64 `json:"voided"`
	InFlight    uint64 `json:"in_flight"`
	Damaged     uint64 `json:"damaged"` // the stream can't be followed to its end
}

func (c *Counts) ended(s op.State) {
	switch s { //nolint:exhaustive // the final ones
	case op.StateSucceeded:
		c.Ops.Succeeded++
	case op.StateVoided:
		c.Ops.Voided++
	default:
		c.Ops.Failed++
	}
}

// An OpLine names an op in a list.
type OpLine struct {
	NonceShort string    `json:"nonce_short"`
	OpID       string    `json:"op_id"`
	Attempt    int       `json:"attempt"`
	Class      op.Class  `json:"class"`
	Target     string    `json:"target"`
	At         time.Time `json:"at"`
	Position   uint64    `json:"position"`
}

func lineOf(h *op.Header, p eventstore.Position) OpLine {
	return OpLine{
		NonceShort: h.Nonce.Short(), OpID: h.OpID, Attempt: h.Attempt, Class: op.Class(SafeLine(string(h.Class))),
		Target: SafeLine(h.Target.String()), At: h.At, Position: uint64(p),
	}
}

// A Rollback is an older copy of the ledger that people accepted.
type Rollback struct {
	At       time.Time `json:"at"`
	By       string    `json:"by"`
	Reason   string    `json:"reason"`
	Audience string    `json:"audience"` // later writs must name it
	// Attempts is the number of attempts that the host knew and the copy lacked.
	Attempts int    `json:"attempts"`
	Position uint64 `json:"position"`
	// Seals is the number of the auditor's seals whose events it can have lost.
	Seals int `json:"seals,omitzero"`
}

// An InFlight op has not ended. At and Position refer to its newest event.
type InFlight struct {
	OpLine

	State op.State `json:"state"`
	UPID  string   `json:"upid,omitempty"`
}

// Today holds the decisions of today's policy about all past claims, each at its time and with its facts. A key that was
// revoked since counts until its revoked_at.
type Today struct {
	Allowed  uint64         `json:"allowed"`
	Refused  uint64         `json:"refused"`
	ByReason map[string]int `json:"by_reason"`
	// Ops lists the first refused claims, by position.
	Ops []TodayRefused `json:"ops"`
}

// TodayRefused is a claim that today's policy would refuse.
type TodayRefused struct {
	OpLine

	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

type todayTally struct {
	allowed uint64
	reasons map[string]int
	refused []TodayRefused
}

// report completes the audit after the last event.
func (a *auditor) report(source string) *Report {
	t := a.main
	t.before = len(t.findings)
	a.checkAdoptions()
	a.checkOrder()
	a.checkRequestEnds()
	a.checkStanding()
	a.checkUnreleased()
	seals := a.checkSeals()

	t.counts.Ops.FailedClean = uint64(len(a.ops.retryable))
	var inFlight []InFlight
	for _, s := range a.ops.ops {
		if s.op.FenceStands() {
			t.counts.Ops.FailedClean++
			continue
		}
		t.counts.Ops.InFlight++
		inFlight = append(inFlight, s.line())
	}
	o := &t.counts.Ops
	o.Total = o.Succeeded + o.Failed + o.FailedClean + o.Voided + o.InFlight + o.Damaged
	slices.SortFunc(inFlight, func(x, y InFlight) int { return cmp.Or(x.At.Compare(y.At), cmp.Compare(x.Position, y.Position)) })

	r := &Report{
		Version: ReportVersion, Ledger: a.ledger, Source: source, LastPosition: a.last, Types: a.types, Counts: t.counts,
		NotRerun: t.notRerun, Notes: t.notes, Rollbacks: append([]Rollback{}, a.rollbacks...), Others: a.unknownStreams,
		Findings: append([]Finding{}, t.sorted()...), FindingsByKind: t.kinds, KnownFindings: t.known,
		InFlight: append([]InFlight{}, inFlight[:min(len(inFlight), a.limit)]...), cut: a.cut,
		Seals: seals, Alarms: a.alarms, PolicyChanges: a.policyChanges, sealedChanges: a.seals.changes,
		instances: a.instancesOnRecord(), NewerFeatures: a.newer,
	}

	if a.today != nil {
		slices.SortFunc(t.today.refused, func(x, y TodayRefused) int { return cmp.Compare(x.Position, y.Position) })
		listed := t.today.refused[:min(len(t.today.refused), a.limit)]
		r.Today = &Today{Allowed: t.today.allowed, ByReason: t.today.reasons, Ops: append([]TodayRefused{}, listed...)}
		for _, n := range t.today.reasons {
			r.Today.Refused += uint64(n)
		}
	}
	return r
}

// findings returns the number of findings, including those beyond the limit.
func (r *Report) findings() int {
	n := 0
	for _, of := range r.FindingsByKind {
		n += of
	}
	return n
}

func (s *opState) line() InFlight {
	h := s.op.Started.Header
	h.At = s.op.Since
	l := InFlight{OpLine: lineOf(&h, s.last), State: s.op.State}
	if s.op.Running != nil {
		l.UPID = SafeLine(s.op.Running.UPID)
	}
	return l
}
