package ops

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	// maxPlans limits concurrent plans, because each one reads every guest and storage from the host.
	maxPlans = 2
	// planTimeout is the timeout for one plan.
	planTimeout = time.Minute
)

// A planInput is an intent as a query.
type planInput struct {
	route.Query

	Class string `query:"class" required:"true" maxLength:"64" example:"guest-destroy" doc:"The class of the operation."`

	Node            string `query:"node" maxLength:"63" example:"pve1" doc:"The target's node; optional for guests."`
	Type            string `query:"type" enum:"qemu,lxc" doc:"The guest's type."`
	VMID            int    `query:"vmid" minimum:"100" maximum:"999999999" doc:"The guest's number."`
	Volume          string `query:"volume" maxLength:"255" example:"local-lvm:vm-105-disk-1" doc:"The id of a volume or backup."`
	PoolKind        string `query:"pool_kind" enum:"zfs,lvm,lvmthin,directory" doc:"The pool's type."`
	PoolName        string `query:"pool_name" maxLength:"100" doc:"The pool's name."`
	PoolVolumeGroup string `query:"pool_volume_group" maxLength:"100" doc:"The volume group of a thin pool."`
	Disk            string `query:"disk" maxLength:"64" example:"/dev/sdb" doc:"A whole disk."`

	AsRequest bool   `query:"as_request" doc:"guest-destroy: also say whether a request by this caller would put the guest into the recycle bin."`
	Role      string `query:"role" maxLength:"255" doc:"With as_request: the role of that request."`

	Purge                    string `query:"purge" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	Force                    string `query:"force" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	DestroyUnreferencedDisks string `query:"destroy_unreferenced_disks" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	ForceStop                string `query:"force_stop" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	OverruleShutdown         string `query:"overrule_shutdown" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	Snapshot                 string `query:"snapshot" maxLength:"40" doc:"Same as the operation's parameter of this name."`
	Archive                  string `query:"archive" maxLength:"255" doc:"Same as the operation's parameter of this name."`
	Storage                  string `query:"storage" maxLength:"100" doc:"Same as the operation's parameter of this name."`
	Unique                   string `query:"unique" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	Start                    string `query:"start" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	AllowIdentityMismatch    string `query:"allow_identity_mismatch" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	SyncTimeOnResume         string `query:"sync_time_on_resume" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	Timeout                  int    `query:"timeout" minimum:"1" maximum:"86400" doc:"Same as the operation's parameter of this name."`
	BWLimit                  int    `query:"bwlimit" minimum:"0" maximum:"1000000000" doc:"Same as the operation's parameter of this name."`
	GuestName                string `query:"guest_name" maxLength:"255" doc:"Same as the operation's parameter of this name."`
	Memory                   int    `query:"memory" minimum:"16" maximum:"100000000" doc:"Same as the operation's parameter of this name."`
	Cores                    int    `query:"cores" minimum:"1" maximum:"8192" doc:"Same as the operation's parameter of this name."`
	Sockets                  int    `query:"sockets" minimum:"1" maximum:"8192" doc:"Same as the operation's parameter of this name."`
	Unprivileged             string `query:"unprivileged" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	CleanupDisks             string `query:"cleanup_disks" enum:"true,false" doc:"Same as the operation's parameter of this name."`
	CleanupConfig            string `query:"cleanup_config" enum:"true,false" doc:"Same as the operation's parameter of this name."`
}

// intent validates the query without asking the host.
func (in *planInput) intent() (op.Intent, *route.Problem) {
	i := op.Intent{
		Class:  op.Class(in.Class),
		Target: op.Target{Node: in.Node, Volume: in.Volume, Disk: in.Disk},
		Params: op.Params{
			Purge: boolOf(in.Purge), Force: boolOf(in.Force), Unique: boolOf(in.Unique), Start: boolOf(in.Start),
			CleanupDisks: boolOf(in.CleanupDisks), CleanupConfig: boolOf(in.CleanupConfig),
			DestroyUnreferencedDisks: boolOf(in.DestroyUnreferencedDisks), ForceStop: boolOf(in.ForceStop),
			OverruleShutdown: boolOf(in.OverruleShutdown),
			Snapshot:         in.Snapshot, Archive: in.Archive, Storage: in.Storage,
			AllowIdentityMismatch: boolOf(in.AllowIdentityMismatch),
			SyncTimeOnResume:      boolOf(in.SyncTimeOnResume),
			Timeout:               numberOf(in.Timeout), BWLimit: numberOf(in.BWLimit),
			GuestName: in.GuestName, Unprivileged: boolOf(in.Unprivileged),
			Memory: numberOf(in.Memory), Cores: numberOf(in.Cores), Sockets: numberOf(in.Sockets),
		},
	}
	if in.VMID != 0 || in.Type != "" {
		i.Target.Guest = &op.Guest{Type: op.GuestType(in.Type), VMID: in.VMID}
	}
	if in.PoolKind != "" || in.PoolName != "" || in.PoolVolumeGroup != "" {
		i.Target.Pool = &op.Pool{Kind: op.PoolKind(in.PoolKind), Name: in.PoolName, VolumeGroup: in.PoolVolumeGroup}
	}

	if !i.Class.Known() {
		return i, route.InvalidField("query.class", fmt.Errorf("unknown class %q; the classes are %v", in.Class, op.Classes()))
	}

	checked := i
	if i.Target.Guest != nil && in.Node == "" {
		checked.Target.Node = "any" // the host knows the guest's node
	}
	if err := checked.Check(); err != nil {
		field, cause := op.FieldOf(err)
		return i, route.InvalidField(queryOf(field), cause)
	}
	return i, nil
}

func boolOf(text string) *bool {
	if text == "" {
		return nil
	}
	return new(text == "true")
}

// queryOf returns the query parameter for a member of an intent.
func queryOf(member string) string {
	member = strings.TrimPrefix(strings.TrimPrefix(member, "params."), "target.")
	member = strings.TrimPrefix(member, "guest.")
	return "query." + strings.ReplaceAll(member, "pool.", "pool_")
}

// A Plan is what an op would do to the host in its current state.
type Plan struct {
	Class     string     `json:"class"`
	Target    Target     `json:"target"`
	Digest    string     `json:"digest,omitempty" doc:"SHA-256 over the class, the target and takes_away. If a writ names it as expect.plan, the operation only runs while exactly these things would be lost. Omitted if takes_away may be incomplete."`
	TakesAway []PlanItem `json:"takes_away" nullable:"false" doc:"What would be lost permanently."`
	Stops     []PlanItem `json:"stops" nullable:"false" doc:"Guests that would be stopped."`
	Remains   []PlanItem `json:"remains" nullable:"false" doc:"What remains, such as backups."`
	Obstacles []string   `json:"obstacles" nullable:"false" doc:"What would stop the operation now, and what to do about it."`
	Unknown   []PlanGap  `json:"unknown" nullable:"false" doc:"What couldn't be read, and is therefore missing from the lists."`

	RemovesProtection bool          `json:"removes_protection,omitzero" doc:"The guest is protected, and is rolled back to a snapshot in which it isn't."`
	Template          bool          `json:"template,omitzero" doc:"The guest to destroy is a template."`
	Warnings          []PlanWarning `json:"warnings,omitempty" nullable:"false" doc:"What people should read first about a restore or rollback, the worst first."`

	Wait *PlanWait `json:"wait,omitempty" doc:"Only with as_request. Omitted if it is unknown, or if no role may approve the request."`

	Expect *signedop.Expect `json:"expect,omitempty" doc:"The member expect for a Document that orders exactly this. Only GET /v1/plan returns it, with the scope read, and if the target can be identified."`
}

// A PlanWait says how a guest would wait for its destroy.
type PlanWait struct {
	RecycleBin bool      `json:"recycle_bin" doc:"The guest would wait in the recycle bin."`
	Until      time.Time `json:"until,omitzero" doc:"When it would be destroyed at the earliest. Only set with recycle_bin."`
}

// A PlanWarning is an op.Warning.
type PlanWarning struct {
	Title  string `json:"title"`
	Text   string `json:"text"`
	Advice bool   `json:"advice,omitzero" doc:"Nothing is known to be wrong."`
}

// NotRestored is an op.NotRestored.
type NotRestored struct {
	Drive string  `json:"drive" example:"mp0"`
	Path  string  `json:"path,omitempty" doc:"Where a container mounts it."`
	Fate  op.Fate `json:"fate" enum:"empty,gone,detached" doc:"Its state after the restore. A detached disk stays, as an unused one."`
}

// A PlanItem is one object that an op affects.
type PlanItem struct {
	Kind         string    `json:"kind" enum:"config,disk-pool,volume,content,snapshot,backup,other-backup,replication,backup-job,active-job,sdn-address,ha,membership,acl,linked-clone,device,storage,guest"`
	Name         string    `json:"name"`
	Size         *int64    `json:"size,omitempty" doc:"Bytes, as provisioned; 0 if unknown, such as for a mount point without a limit."`
	Made         time.Time `json:"made,omitzero" doc:"For snapshots and backups: the creation time, by the host's clock. For content: changes since this time are lost."`
	Note         string    `json:"note,omitempty" doc:"Details, for people."`
	Users        []string  `json:"users,omitempty" nullable:"false" doc:"Other objects that refer to this one."`
	Verification string    `json:"verification,omitempty" enum:"ok,failed,unknown" doc:"For backups: the result of the last verification by Proxmox Backup Server, or unknown. The result can change, so requests only record a failure; get the plan for the backup's deletion instead."`

	HostNotes string `json:"notes,omitempty" doc:"Only in a list of backups: the beginning of the backup's notes on the host, which anyone with rights on the backup can write."`

	PresentGuest string `json:"present_guest,omitempty" doc:"Only in the plan of a backup's deletion: the existing guest that this backup is proven to be of, for people. Older backups may not have been read."`

	NotRestored *NotRestored `json:"not_restored,omitempty" doc:"For volumes: the backup that is restored lacks it."`
}

// A PlanGap is something that could not be read.
type PlanGap struct {
	Kind      string `json:"kind,omitempty" enum:"backups,pruning,offline-guests,refused-guests,other" doc:"What the gap may hide. backups: some backups. pruning: a job that prunes the guest's backups while it waits. offline-guests, refused-guests: guests that use the target's volumes, but whose node is off, or which the host refuses to show."`
	What      string `json:"what"`
	Why       string `json:"why" doc:"The cause and the fix, such as a privilege to grant."`
	TakenAway bool   `json:"taken_away" doc:"The gap affects takes_away, so the plan has no digest."`

	// Unread is a pointer because released programs may compare gaps with ==.
	Unread *[]UnreadGuests `json:"unread,omitempty" nullable:"false" doc:"The guests of offline-guests and refused-guests. After a wait, an approval only covers those that are named here."`
}

// UnreadGuests are the guests on one node that couldn't be read.
type UnreadGuests struct {
	Node   string   `json:"node"`
	Guests []string `json:"guests" nullable:"false" doc:"Each guest's type and number, such as qemu/101."`
	More   int      `json:"more,omitzero" doc:"How many further guests aren't named."`
}

func gapOf(g op.PlanGap) PlanGap {
	v := PlanGap{Kind: string(g.Kind), What: g.What, Why: g.Why, TakenAway: g.TakenAway}
	if g.Unread != nil {
		v.Unread = new([]UnreadGuests)
		for _, u := range *g.Unread {
			*v.Unread = append(*v.Unread, UnreadGuests(u))
		}
	}
	return v
}

// op reverses gapOf. It also works if the answer lacks the gap's kind.
func (v PlanGap) op() op.PlanGap {
	g := op.PlanGap{Kind: op.GapKind(v.Kind), What: v.What, Why: v.Why, TakenAway: v.TakenAway}
	if v.Unread != nil {
		g.Unread = new(op.UnreadList)
		for _, u := range *v.Unread {
			*g.Unread = append(*g.Unread, op.UnreadGuests(u))
		}
	}
	return g.Decoded()
}

// PlanOf returns the JSON form of a plan.
func PlanOf(p op.Plan) Plan {
	v := Plan{
		Class: string(p.Class), Target: TargetOf(p.Target), TakesAway: planItems(p.TakesAway),
		Stops: planItems(p.Stops), Remains: planItems(p.Remains),
		Obstacles: append([]string{}, p.Obstacles.Strings()...), Unknown: make([]PlanGap, 0, len(p.Unknown)),
	}
	v.RemovesProtection, v.Template = p.RemovesProtection, p.Template
	for _, w := range p.Warnings() {
		v.Warnings = append(v.Warnings, PlanWarning(w))
	}
	for _, g := range p.Unknown {
		v.Unknown = append(v.Unknown, gapOf(g))
	}
	if d, err := p.Digest(); err == nil {
		v.Digest = d.String()
	}
	return v
}

func planItems(items []op.PlanItem) []PlanItem {
	views := make([]PlanItem, 0, len(items))
	for _, i := range items {
		v := PlanItem{Kind: string(i.Kind), Name: i.Name, Size: i.Size, Note: i.Note, Users: i.Users, HostNotes: i.HostNotes}
		v.NotRestored, v.PresentGuest = (*NotRestored)(i.NotRestored), i.PresentGuest
		if i.Kind == op.PlanBackup || i.Kind == op.PlanOtherBackup {
			v.Verification = "unknown"
			if i.Damaged() {
				v.Verification = "failed"
			} else if i.Verification == "ok" {
				v.Verification = "ok"
			}
		}
		if i.Time != 0 {
			v.Made = time.Unix(i.Time, 0).UTC()
		}
		views = append(views, v)
	}
	return views
}

type planOutput struct{ Body Plan }

func (a *api) registerPlan() {
	if a.Plan == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "plan", Path: "/v1/plan", Summary: "Show what an operation would destroy",
		Description: "Reads the host's present state and changes nothing. Pass the target and parameters that the class takes. " +
			"A missing target is an obstacle, not an error.",
	}, Plan{}, "The plan.", map[int]string{
		503: "The host is unreachable or denies access to the target, too many plans are running, or the service is stopping.",
	}, route.ScopeRead, route.ScopeAgent), a.makePlan)
}

func (a *api) makePlan(ctx context.Context, in *planInput) (*planOutput, error) {
	intent, wrong := in.intent()
	if wrong != nil {
		return nil, wrong
	}

	ctx, end, busy := a.beginPlan(ctx)
	if busy != nil {
		return nil, busy
	}
	defer end()

	p, err := a.Plan(ctx, intent)
	switch {
	case errors.Is(err, host.ErrNoExecutor):
		return nil, route.NewProblem(http.StatusUnprocessableEntity, string(op.KindNoExecutor), route.Clip(err.Error()))
	case err != nil:
		a.Log.Warn("can't make a plan", "class", in.Class, "err", err)
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "can't read the target: "+route.Clip(err.Error()))
	}

	body := PlanOf(p)
	if a.ReadTarget != nil && body.Digest != "" && route.CallerFrom(ctx).May(route.ScopeRead) {
		intent.Target = p.Target
		if seen, err := a.ReadTarget(ctx, intent); err == nil { // otherwise the plan has an obstacle
			body.Expect = new(signedop.ExpectSeen(intent, seen, false))
			body.Expect.Plan = body.Digest
		}
	}
	if in.AsRequest && intent.Class == op.GuestDestroy {
		body.Wait = a.planWait(ctx, p.Target, in.Role)
	}
	return &planOutput{Body: body}, nil
}

// planWait returns nil after an error. The request itself then reports that error.
func (a *api) planWait(ctx context.Context, target op.Target, role string) *PlanWait {
	if a.BinDay == nil {
		return nil
	}

	caller := route.CallerFrom(ctx)
	day, err := a.BinDay(ctx, request.Caller{Name: caller.Name, Owner: caller.Owner}, target, role)
	if err != nil {
		return nil
	}
	return &PlanWait{RecycleBin: !day.IsZero(), Until: day.UTC()}
}

// beginPlan takes one of the slots for plans. Under the returned context, the host is asked each question once. So a plan and its
// expect describe the same target. A caller that hangs up starts no further read, and keeps its slot until the host has answered.
func (a *api) beginPlan(ctx context.Context) (_ context.Context, end func(), _ *route.Problem) {
	if a.Stopping.Err() != nil {
		return ctx, nil, route.NewProblem(http.StatusServiceUnavailable, route.Stopping, "the service is stopping; retry after it has restarted")
	}
	select {
	case a.plans <- struct{}{}:
	default:
		return ctx, nil, route.NewProblem(http.StatusServiceUnavailable, route.Busy, "too many plans are running; retry later")
	}

	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	detach := context.AfterFunc(a.Stopping, cancel) // the plan also ends when the service stops
	end = func() {
		detach()
		cancel()
		<-a.plans
	}
	return host.WithLook(ctx, &host.Look{Began: a.Now(), Lifetime: a.Stopping}), end, nil
}

// Op reverses [PlanOf], so that clients can compute the digest.
func (p Plan) Op() op.Plan {
	in := IntentBody{Class: p.Class, Target: TargetBody(p.Target)}.Op()
	out := op.Plan{
		Class: in.Class, Target: in.Target, TakesAway: opItems(p.TakesAway), Stops: opItems(p.Stops), Remains: opItems(p.Remains),
		Obstacles: op.DecodeObstacles(p.Obstacles), RemovesProtection: p.RemovesProtection, Template: p.Template,
	}
	for _, g := range p.Unknown {
		out.Unknown = append(out.Unknown, g.op())
	}
	return out
}

func opItems(views []PlanItem) []op.PlanItem {
	var items []op.PlanItem
	for _, v := range views {
		i := op.PlanItem{Kind: op.PlanKind(v.Kind), Name: v.Name, Size: v.Size, Note: v.Note, Users: v.Users}
		i.NotRestored, i.PresentGuest = (*op.NotRestored)(v.NotRestored), v.PresentGuest
		if v.Verification != "unknown" {
			i.Verification = v.Verification
		}
		if !v.Made.IsZero() {
			i.Time = v.Made.Unix()
		}
		items = append(items, i)
	}
	return items
}

// numberOf returns nil for a number that the query lacks.
func numberOf(n int) *int {
	if n == 0 {
		return nil
	}
	return &n
}
