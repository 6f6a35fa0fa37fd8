package ops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

// Destroyed is something that was destroyed outside writ.
type Destroyed struct {
	Target   Target    `json:"target"`
	Name     string    `json:"name,omitempty" doc:"The guest's name, if known."`
	User     string    `json:"user,omitempty" doc:"The user or API token of the host. Omitted if unknown."`
	UPID     string    `json:"upid,omitempty" doc:"The host's task. Without one, the guest is missing and no task shows why."`
	Outcome  string    `json:"outcome" enum:"done,failed,unknown" doc:"failed: the target may be partly gone. unknown: no task shows what happened."`
	Detail   string    `json:"detail" doc:"A summary for people."`
	Time     time.Time `json:"time" doc:"When the task ended, or when the missing guest was last listed."`
	Found    time.Time `json:"found" doc:"When writ noticed it."`
	Replaced bool      `json:"replaced,omitempty" doc:"A backup was restored over the guest."`
	Failed   string    `json:"failed,omitempty" doc:"The task's exit status, if the task failed. The target may then be partly gone."`

	LostAttempt bool `json:"lost_attempt,omitzero" doc:"writ itself started the task, after the backup from which its ledger was restored. This is no bypass."`
	LateCall    bool `json:"late_call,omitzero" doc:"A call of writ's own reached the host after its operation had ended. This is no bypass, and its outcome is unknown."`
}

// destroyedOf converts an event to its JSON form.
func destroyedOf(e *outside.Destroyed) Destroyed {
	return Destroyed{
		Target: TargetOf(e.Target), Name: e.Name, User: e.User, UPID: e.UPID, Outcome: string(e.Outcome()), Detail: e.String(),
		Time: e.Time.UTC(), Found: e.At.UTC(), Replaced: e.Replaced, Failed: e.Failed, LostAttempt: e.IsLostAttempt(),
	}
}

// These limit what one page spends on names. The other rows show the VMID.
const (
	maxNamed   = 25
	namingTime = time.Second
	// namingSpan is how far before a destroy the gateway's changes are searched. The service usually knows the names of older guests.
	namingSpan = time.Hour
)

// nameDestroyed adds the names from their stories to the guests that the service had never listed before their destroy.
func (a *api) nameDestroyed(ctx context.Context, items []ActivityItem) {
	if a.FindGuests == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, namingTime)
	defer cancel()

	named := 0
	for _, item := range items {
		d := item.Outside
		if d != nil && d.Name == "" && d.Target.Guest != nil && named < maxNamed {
			d.Name = a.nameInStory(ctx, d)
			named++
		}
	}
}

// nameInStory returns the name of a destroyed guest; empty if it is unknown.
func (a *api) nameInStory(ctx context.Context, d *Destroyed) string {
	vmid := d.Target.Guest.VMID
	record, err := a.FindGuests(ctx, audit.GuestQuery{Guest: strconv.Itoa(vmid), Newest: recentGuests, Latest: true})
	if err != nil {
		return ""
	}
	a.addChanges(ctx, record, change.Query{VMID: vmid, From: d.Time.Add(-namingSpan), Until: d.Found})

	// Times can't tell two guests apart within a second, so the report's own entry decides.
	isReport := func(e audit.StoryEntry) bool { return e.At.Equal(d.Found) }
	for _, s := range record.Stories() {
		if slices.ContainsFunc(s.Entries, isReport) {
			return s.Name
		}
	}
	return ""
}

// activeLateCalls lists the late calls in the form of things that were destroyed outside writ, which older clients can show. Its cursor
// is the time of the newest one to list.
func (a *api) activeLateCalls(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	newest, err := strconv.ParseInt(cursor, 10, 64)
	if err != nil {
		return p, errActivityCursor
	}

	calls, err := a.Status.StoredLateCalls(ctx)
	for _, c := range calls {
		isUnlisted := newest == 0 || c.At.UnixNano() <= newest
		isFollowed := q.Orders[strings.TrimSuffix(c.NonceShort, "…")]
		named := q.Name == "" || strings.EqualFold(c.Name, q.Name) || isFollowed
		of := outsideQuery(q, isFollowed)
		if !isUnlisted || !named || !c.Matches(&of) {
			continue
		}

		item := &Destroyed{
			Target: TargetOf(c.Target), Name: c.Name, UPID: c.UPID, Outcome: string(change.Unknown), Detail: c.String(),
			Time: c.At.UTC(), Found: c.At.UTC(), LateCall: true,
		}
		p.items = append(p.items, datedItem{ActivityItem{Outside: item}, c.At, fmt.Sprint(c.At.UnixNano())})
	}
	return p, err
}
