package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// What lists of refused writs tell their readers.
const (
	OnlyClaimed   = "A refused writ's target and nonce are only its sender's claim."
	CountsMayHide = "Some refusals were only counted, without a caller, a VMID or an exact time, so more may match."
)

// A RefusedWrit is one refusal of the gate, or one count of refusals that came too fast to record singly. Its texts are safe to display.
type RefusedWrit struct {
	Position uint64    `json:"position" doc:"The position of its event in the ledger."`
	At       time.Time `json:"at" doc:"When the writ was refused, or when the count ended."`

	Reason     string       `json:"reason,omitempty" doc:"Why the gate refused it, for programs." example:"bad-signature"`
	Detail     string       `json:"detail,omitempty" doc:"The same for people. Long texts are truncated."`
	Caller     string       `json:"caller,omitempty" doc:"The caller that submitted it."`
	Resolution bool         `json:"resolution,omitzero" doc:"It was a signed resolution, not a writ."`
	Claimed    SendersClaim `json:"claimed,omitzero" doc:"What the sender claimed. Nothing proves it, so don't link it to an operation."`

	Count    int            `json:"count,omitzero" doc:"If set, the row stands for this many refusals that were only counted, and has no caller or claim."`
	ByReason map[string]int `json:"by_reason,omitempty" doc:"That count, by reason. An event that can't be decoded counts as unreadable."`
	From     time.Time      `json:"from,omitzero" doc:"When the count began."`
}

// A SendersClaim is what a refused writ said about itself.
type SendersClaim struct {
	NonceShort string `json:"nonce_short,omitempty"`
	Class      string `json:"class,omitempty"`
	Target     string `json:"target,omitempty" doc:"The target, for people." example:"qemu 105 (node pve1)"`
	VMID       int    `json:"vmid,omitzero" doc:"The guest's number, or the number in a volume's name."`
}

// RefusedWritIn returns the refusal or the count in an event, and false for any other event.
func RefusedWritIn(e *eventstore.Recorded) (RefusedWrit, bool) {
	isRefusal := e.Type == op.TypeRefused || e.Type == op.TypeRefusalsCounted
	if !isRefusal || !strings.HasPrefix(string(e.Stream), op.GateStream("")) {
		return RefusedWrit{}, false
	}

	var (
		row     RefusedWrit
		single  op.Refused
		counted op.RefusalsCounted
	)
	switch {
	case e.Type == op.TypeRefused && op.Unmarshal(e.Data, &single) == nil:
		row = singleRefusal(&single)
	case e.Type == op.TypeRefusalsCounted && op.Unmarshal(e.Data, &counted) == nil:
		row = countOfRefusals(&counted)
	default:
		row = countOfRefusals(&op.RefusalsCounted{From: e.RecordedAt, To: e.RecordedAt, ByReason: map[string]int{"unreadable": 1}})
	}

	row.Position = uint64(e.Position)
	return row, true
}

func singleRefusal(r *op.Refused) RefusedWrit {
	claimed := SendersClaim{NonceShort: SafeLine(r.NonceShort), Class: SafeLine(string(r.Intent.Class)), VMID: r.Intent.Target.Owner()}
	if !r.Intent.Target.Equal(op.Target{}) {
		claimed.Target = SafeLine(r.Intent.Target.String())
	}

	return RefusedWrit{
		At: r.At.UTC(), Reason: SafeLine(r.Reason), Detail: SafeLine(r.Detail), Caller: SafeLine(r.SubmittedBy),
		Resolution: r.Resolution, Claimed: claimed,
	}
}

func countOfRefusals(c *op.RefusalsCounted) RefusedWrit {
	row := RefusedWrit{At: c.To.UTC(), From: c.From.UTC(), ByReason: make(map[string]int)}
	for reason, n := range c.ByReason {
		row.ByReason[SafeLine(reason)] += max(n, 0)
		row.Count += max(n, 0)
	}
	return row
}

// What describes the claim, or the count.
func (r RefusedWrit) What() string {
	switch {
	case r.Count > 0:
		return plural(uint64(r.Count), "refusal", "refusals") + ", only counted"
	case r.Resolution:
		return "a resolution"
	case r.Claimed.Target == "":
		return cmp.Or(r.Claimed.Class, "no readable target")
	}
	return r.Claimed.Class + " of " + r.Claimed.Target
}

// Reasons returns the reason, or each reason of a count with its number.
func (r RefusedWrit) Reasons() string {
	var counts []string
	for _, reason := range slices.Sorted(maps.Keys(r.ByReason)) {
		counts = append(counts, fmt.Sprint(r.ByReason[reason], " ", reason))
	}
	return cmp.Or(r.Reason, strings.Join(counts, ", "))
}

// NewestRefusals is how many refused writs a report or a guest's answer lists.
const NewestRefusals = 20

// RefusedWrits are the newest refusals of a guest or a period.
type RefusedWrits struct {
	Newest     []RefusedWrit `json:"newest,omitempty" nullable:"false" doc:"At most 20, newest first."`
	More       bool          `json:"more,omitzero" doc:"Older ones are left out."`
	Incomplete string        `json:"incomplete,omitempty" doc:"Why others may be missing, in a sentence."`
}

// Add keeps those of the rows that are among the newest.
func (l *RefusedWrits) Add(rows ...RefusedWrit) {
	for _, row := range rows {
		i, _ := slices.BinarySearchFunc(l.Newest, row, func(a, b RefusedWrit) int {
			return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Position, a.Position))
		})
		l.Newest = slices.Insert(l.Newest, i, row)
	}

	if len(l.Newest) > NewestRefusals {
		l.Newest = l.Newest[:NewestRefusals]
		l.More = true
	}
}

// VMIDsOf returns the numbers that a name or VMID stands for, given its stories. A VMID needs no story.
func VMIDsOf(guest string, stories []*GuestStory) (vmids []int) {
	if vmid, err := strconv.Atoi(strings.TrimSpace(guest)); err == nil && vmid > 0 {
		vmids = append(vmids, vmid)
	}
	for _, s := range stories {
		if s.VMID != 0 {
			vmids = append(vmids, s.VMID)
		}
	}

	slices.Sort(vmids)
	return slices.Compact(vmids)
}
