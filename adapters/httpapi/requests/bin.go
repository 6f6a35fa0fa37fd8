package requests

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A GuestWait is the recorded state of a guest or volume that waits, or has waited.
type GuestWait struct {
	State string    `json:"state" enum:"entering,waiting,due,destroying,stranded,leaving,kept,gone" doc:"entering: the wait hasn't begun. waiting: the guest waits for its day, or for approvals. due: the order is approved, and the day has come. destroying: the operation was released. stranded: the order can't run, so the guest stays until people decide. leaving: the guest is kept, but still has the marks of the recycle bin. kept: the wait has ended, and the guest stays. gone: the operation has run, or the guest was destroyed in another way."`
	At    time.Time `json:"at" doc:"When the guest entered this state."`
	Day   time.Time `json:"day" doc:"The recorded day. The operation doesn't run earlier."`
	Cause string    `json:"cause,omitempty" doc:"Why it was kept (person, started, unprotected, never-approved, never-stopped), was stranded (changed, expired, refused, history-lost, not-marked, failed), or got a later day (longer-undo, outage, late-approval, hold-ended)."`
	Why   string    `json:"why,omitempty" doc:"The cause for people, or what is blocking the guest."`

	Since time.Time `json:"since,omitzero" doc:"When the guest's days began to count. Omitted until then."`
	Node  string    `json:"node,omitempty" doc:"The guest's present node, as of the last minute. Omitted for a volume."`

	ProtectedUntil time.Time `json:"protected_until,omitzero" doc:"Set while a lost destroy may still arrive. The kept guest has its marks until then."`
	RetryAt        time.Time `json:"retry_at,omitzero" doc:"Set in the state leaving if the leader has failed to remove the marks: when it tries again, at the latest."`
	Missing        []string  `json:"missing,omitempty" nullable:"false" doc:"Files that a kept guest's configuration names, but that are missing from its storages."`
}

func waitOf(w *request.Wait) *GuestWait {
	if w == nil {
		return nil
	}

	shown := &GuestWait{
		State: string(w.State), At: w.At.UTC(), Day: w.Day.UTC(), Cause: string(w.Cause), Why: w.Why,
		Since: w.Since.UTC(), Node: w.Node, ProtectedUntil: w.ProtectedUntil.UTC(), Missing: w.Missing,
	}
	if w.State == bin.StateLeaving {
		shown.RetryAt = w.RetryAt.UTC()
	}
	return shown
}

// IsLosingMarks reports whether the guest is kept, and nothing is known to hold up the removal of its marks. The wait may be nil.
func (w *GuestWait) IsLosingMarks() bool {
	return w != nil && bin.State(w.State) == bin.StateLeaving && w.ProtectedUntil.IsZero() && w.RetryAt.IsZero()
}

// A StorageSpace is the size of some disks on one storage.
type StorageSpace struct {
	Storage    string `json:"storage"`
	Size       int64  `json:"size" doc:"In bytes, as configured. A thin disk may use less. Disks of unknown size don't count."`
	Incomplete bool   `json:"incomplete,omitzero" doc:"The size of some of the disks is unknown."`
}

func spacesOf(sizes map[string]int64, unmeasured map[string]bool) []StorageSpace {
	all := make([]StorageSpace, 0, len(sizes))
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		all = append(all, StorageSpace{name, sizes[name], unmeasured[name]})
	}
	return all
}

// A RecycledGuest is a guest that is destroyed on its day, unless it is kept.
type RecycledGuest struct {
	Nonce  string     `json:"nonce" doc:"The nonce of the request to destroy the guest."`
	State  string     `json:"state" enum:"open,submitted,withdrawn,expired" doc:"The state of the request. The state of the guest is in wait."`
	Target ops.Target `json:"target"`
	Name   string     `json:"name,omitempty"`
	Size   int64      `json:"size" doc:"The size of the guest's disks in bytes; 0 if unknown."`

	Wait     GuestWait      `json:"wait"`
	Storages []StorageSpace `json:"storages" nullable:"false" doc:"Its disks, by storage."`
	AtOnce   bool           `json:"at_once,omitzero" doc:"People have approved destroying the guest now."`
	Replaces string         `json:"replaces,omitempty" doc:"The nonce of the request that this one replaced."`

	Since       time.Time `json:"since,omitzero" doc:"When the guest entered the recycle bin. Omitted until then."`
	DestroyedAt time.Time `json:"destroyed_at" doc:"The earliest time at which the guest is destroyed. While approvals are missing, it assumes that they are given now."`
	RequestedBy string    `json:"requested_by"`
	AskedBy     string    `json:"asked_by" doc:"The caller that made the request."`
	RemovedBy   string    `json:"removed_by,omitempty" doc:"The caller that put the guest into the recycle bin. A later request doesn't change that."`
	ByAgent     bool      `json:"by_agent,omitzero" doc:"The caller is an AI agent, which wrote the reason."`
	Reason      string    `json:"reason"`
	Signed      int       `json:"signed" doc:"How many people have signed."`
	Needed      int       `json:"needed" doc:"How many people must sign."`
	Missing     string    `json:"missing,omitempty" doc:"Which approvals are missing, for people."`
	NoBackup    bool      `json:"no_backup,omitzero" doc:"The guest lacks the backup that the policy requires: see why."`
	Why         string    `json:"why,omitempty" doc:"What is blocking the destruction, for people."`

	Template bool `json:"template,omitzero" doc:"The guest is a template."`

	OutcomeUnknown bool `json:"outcome_unknown,omitzero" doc:"Its destroy was sent, and the host's answers don't prove what became of it."`

	Standing *UnderStanding `json:"standing,omitempty" doc:"Set if the guest was removed under a standing order with undo. It then needs no approval."`

	Status *request.Status `json:"status,omitempty" doc:"The status of the whole order. It is marked as incomplete if a part can't be read."`

	Origin ops.RequestOrigin `json:"origin,omitzero" doc:"Where the request came from."`
}

// A RecycledList is the content of the recycle bin.
type RecycledList struct {
	Guests   []RecycledGuest `json:"guests" nullable:"false" doc:"Sorted by day, earliest first."`
	Storages []StorageSpace  `json:"storages" nullable:"false" doc:"The space that these guests use on each storage, excluding guests in the state leaving."`
	Partial  bool            `json:"partial,omitzero" doc:"The caller lacks the scope read, so the list only has the guests of its own requests."`

	Coming *ComingRemovals `json:"coming,omitempty" doc:"Destroys that can still run, although their guests aren't in the recycle bin for them. Omitted if there are none, and with the filter state."`

	Unreadable int `json:"unreadable,omitzero" doc:"How many guests have a corrupt record. They may be in the recycle bin, but are not listed."`
}

type recycledOutput struct{ Body RecycledList }

type binInput struct {
	ops.RowFilter
	State string `query:"state" enum:"entering,waiting,due,destroying,stranded,leaving,running,ended,succeeded,failed,kept,replaced,open,submitted,withdrawn,expired" doc:"Only guests with this wait.state, state, status.phase or status.outcome. waiting only refers to wait.state."`
}

func (in *binInput) matchesState(r request.Recycled) bool {
	hasStatus := r.Status != nil && r.Status.Is(in.State) && in.State != string(bin.StateWaiting)
	return hasStatus || slices.Contains([]string{"", string(r.Wait.State), string(r.State)}, in.State)
}

func (a *api) listBin(ctx context.Context, in *binInput) (*recycledOutput, error) {
	matches, p := in.CompileFor(ctx, a.Routes)
	if p != nil {
		return nil, p
	}

	var coming []request.Coming
	var unlisted error
	if in.State == "" {
		coming, unlisted = a.desk.ListComing(ctx, requester(ctx)) // first, because removals move from there into the recycle bin
	}
	coming = slices.DeleteFunc(coming, func(c request.Coming) bool {
		return !matches(string(c.Nonce), c.Name, ops.TargetOf(c.Target), c.Since)
	})

	caller := requester(ctx)
	all, unreadable, err := a.desk.UpdateAndListBin(ctx, caller)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	all = slices.DeleteFunc(all, func(r request.Recycled) bool {
		return !in.matchesState(r) || !matches(string(r.Nonce), r.Name, ops.TargetOf(op.Target{Guest: &r.Guest}), r.Since)
	})

	out := &recycledOutput{Body: RecycledList{Guests: make([]RecycledGuest, 0, len(all)), Partial: !caller.ReadsAll}}
	out.Body.Unreadable = unreadable
	held, unmeasured := make(map[string]int64), make(map[string]bool)
	for i := range all {
		r := &all[i]
		g := RecycledGuest{
			Nonce: string(r.Nonce), State: string(r.State),
			Target: ops.TargetOf(op.Target{Node: r.Node, Guest: &r.Guest}), Name: r.Name, Size: r.Size,
			Wait: *waitOf(r.Wait), Storages: spacesOf(r.Sizes, r.Unmeasured), AtOnce: r.AtOnce, Replaces: string(r.Replaces),
			DestroyedAt: r.RunsAt.UTC(), RequestedBy: r.RequestedBy, AskedBy: r.AskedBy, ByAgent: r.ByAgent, Reason: r.Cause,
			Signed: len(r.Approvals), Needed: r.Needed, Missing: r.Missing, NoBackup: r.NoBackup, Why: r.Why,
			Origin: ops.OriginOf(r.Origin), RemovedBy: r.RemovedBy, Status: r.Status,
			Standing: standingOf(&r.Request), Template: r.Plan.Template,
		}
		if !r.Since.IsZero() {
			g.Since = r.Since.UTC()
		}
		s := r.OrderStatus()
		g.OutcomeUnknown = s.Guest == bin.StateDestroying && job.IsIndeterminate(a.engine.Unresolved(), r.Nonce)
		out.Body.Guests = append(out.Body.Guests, g)

		if !s.GuestKept() {
			for storage, size := range r.Sizes {
				held[storage] += size
			}
			maps.Copy(unmeasured, r.Unmeasured)
		}
	}

	out.Body.Storages = spacesOf(held, unmeasured)
	out.Body.Coming = comingOf(coming, unlisted, out.Body.Guests)
	return out, nil
}

type keepInput struct {
	route.Preference

	Type string `path:"type" enum:"qemu,lxc" doc:"The guest's type."`
	VMID int    `path:"vmid" minimum:"100" maximum:"999999999" doc:"The guest's number."`
	Body struct {
		Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"The reason. It is recorded for people and auditors."`
		Order  string `json:"order,omitempty" pattern:"^[0-9a-f]{32,128}$" doc:"The nonce of the order whose guest you mean. If that guest is known to be gone, nothing is recorded or declined."`
	}
}

func (a *api) keepGuest(ctx context.Context, in *keepInput) (*requestOutput, error) {
	return a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		by := keeper(ctx)
		by.RecordOnly = in.RecordOnly()

		r, err := a.keep(ctx, by, in)
		if errors.Is(err, request.ErrNotFound) {
			err = route.NewProblem(
				http.StatusNotFound, route.NotFound,
				fmt.Sprintf("%s %d isn't in the recycle bin, or you may not see it there", in.Type, in.VMID),
			)
		}
		return r, err
	})
}

func (a *api) keep(ctx context.Context, by request.Caller, in *keepInput) (request.Request, error) {
	guest := op.Guest{Type: op.GuestType(in.Type), VMID: in.VMID}
	if in.Body.Order == "" {
		return a.desk.Keep(ctx, by, guest, in.Body.Reason)
	}
	return a.desk.KeepGuestOf(ctx, by, op.Nonce(in.Body.Order), guest, in.Body.Reason)
}
