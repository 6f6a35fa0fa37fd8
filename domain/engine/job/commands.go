package job

import (
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Command is the job's next action. It is carried out once, and its result goes to Job.Step.
type Command interface{ command() }

// The commands, each with the type of its result.
type (
	// ReadOp reads the op's stream and folds it. Answer: OpRead.
	ReadOp struct{ Nonce op.Nonce }

	// ReadPolicy reads the policy in force, if it is the newest on record. Answer: PolicyRead.
	ReadPolicy struct {
		Last bool // the read ends a look, instead of beginning one
	}

	// ReadStanding reads the record of a standing order. Answer: StandingRead.
	ReadStanding struct{ Order op.Nonce }

	// ReadGuestRecord reads what the ledger says about an op's guest: whether it was kept, and how it has waited. It also checks
	// that a guest which has waited has not run. Answer: GuestRecordRead.
	ReadGuestRecord struct {
		Document signedop.Document // the op's; for an op that marks or unmarks a guest, that of the destroy
		Owner    int               // the VMID of the guest that the target is, or belongs to; 0 for a wipe
		Marking  bool              // the op marks or unmarks the guest
	}

	// ReadLateNoes reads the noes that came during an op's earlier attempts. Answer: LateNoesRead.
	ReadLateNoes struct{ Nonce op.Nonce }

	// ReadNewWaits looks for a guest or volume whose wait began after an attempt was claimed. Answer: NewWaitsRead.
	ReadNewWaits struct {
		Nonce   op.Nonce
		Claim   uint64   // the revision of the attempt's OpStarted
		Streams []string // of the guests and volumes that the op can take data from; nil: all
	}

	// ReadFacts asks the host for the gate's facts. Answer: FactsRead.
	ReadFacts struct{ Target op.Target }

	// FindBackup looks for a backup of a guest in the recycle bin. Answer: BackupFound.
	FindBackup struct{ Query host.BackupQuery }

	// RecordRefusal records a refusal in the gate's stream. Answer: RefusalRecorded.
	RecordRefusal struct{ Refused op.Refused }

	// Reserve takes a place in the bounded queue until the job ends, if this instance accepts claims now.
	// Answer: Reserved.
	Reserve struct{}

	// Append appends the record to the op's stream at exactly its revision. Volumes, if set, must be durable
	// in their own stream first. Answer: AppendDone.
	Append struct {
		Nonce   op.Nonce
		Record  op.Record
		Volumes *op.VolumesSeen
	}

	// LockTarget waits until no other op acts on the target, and holds it until
	// the job ends. Answer: TargetLocked.
	LockTarget struct {
		Key        string
		Epoch      uint64 // under which the op was claimed
		Recovering bool   // doesn't count towards the limit of concurrent ops
	}

	// TakeTurn waits until the op may take its last look and get its token. The turn lasts until the call leaves, or the job pauses or
	// surveys again before its announcement. Answer: TurnTaken.
	TakeTurn struct {
		Node  string // that will get the call
		Epoch uint64 // under which the op was claimed
	}

	// Observe reads the target and composes the request for it. Answer: HostObserved.
	Observe struct {
		Attempt host.Attempt
		Since   time.Time // see host.ShareSurveys; zero for the last look
	}

	// Launch sends the announced request, once. Answer: LaunchDone.
	Launch struct {
		Attempt   host.Attempt
		Announced *op.Launching
		Epoch     uint64 // under which it was announced
		FromBin   bool   // see DestroysFromBin
	}

	// AskTask asks for a task's state. Answer: TaskAsked.
	AskTask struct {
		Class op.Class
		UPID  string
	}

	// ProbeHost reads what the attempt did to the host. Answer: Probed.
	ProbeHost struct {
		Announced  *op.Launching
		ExitStatus string
		Log        []string
	}

	// FindTasks looks for the tasks that an announced request has started.
	// Answer: TasksFound.
	FindTasks struct{ Announced *op.Launching }

	// TakeTask records that a task belongs to this attempt, unless another one has it. Answer: TaskTaken.
	TakeTask struct {
		UPID, OpID string
		Target     op.Target
	}

	// RaiseFence makes it impossible for a late request to take effect.
	// Answer: Fenced.
	RaiseFence struct {
		Announced *op.Launching
		Recorded  *op.Fenced // the fence as recorded so far
	}

	// LiftFence removes the protection that a fence has set, if it is time. Answer: FenceLifted.
	LiftFence struct {
		Announced *op.Launching
		Fenced    *op.Fenced
		Epoch     uint64
	}

	// RecordContested records a contested task in the gate's stream, and raises an alarm. Answer:
	// RefusalRecorded.
	RecordContested struct{ Contested op.Contested }

	// Pause waits. Answer: Paused.
	Pause struct{ For time.Duration }

	// Finish ends the job.
	Finish struct{ Answer Answer }
)

func (ReadOp) command()          {}
func (ReadPolicy) command()      {}
func (ReadStanding) command()    {}
func (ReadGuestRecord) command() {}
func (ReadLateNoes) command()    {}
func (ReadNewWaits) command()    {}
func (ReadFacts) command()       {}
func (FindBackup) command()      {}
func (RecordRefusal) command()   {}
func (Reserve) command()         {}
func (Append) command()          {}
func (LockTarget) command()      {}
func (TakeTurn) command()        {}
func (Observe) command()         {}
func (Launch) command()          {}
func (AskTask) command()         {}
func (ProbeHost) command()       {}
func (FindTasks) command()       {}
func (TakeTask) command()        {}
func (RaiseFence) command()      {}
func (LiftFence) command()       {}
func (RecordContested) command() {}
func (Pause) command()           {}
func (Finish) command()          {}

// A Result is the result of a command.
type Result interface{ result() }

// The results.
type (
	// OpRead is the op, folded from its stream. An absent stream isn't an error.
	OpRead struct {
		Op  op.Op
		Err error
	}
	// PolicyRead has Err set unless the policy in force is known to be the newest on record.
	PolicyRead struct {
		Policy *gate.Policy
		Err    error
	}
	// StandingRead has Err set if the record could not be read.
	StandingRead struct {
		Record gate.StandingRecord
		Err    error
	}
	// GuestRecordRead has Err set if the op must not run now, or that isn't known.
	GuestRecordRead struct {
		Record  *op.SetAside     // that the document names, if there is one
		Wait    *bin.Guest       // nil unless the op has waited, or marks or unmarks a guest
		Disks   []bin.ListedDisk // as recorded for that wait
		Keeps   []bin.Keep       // that bar the op if they are about its guest
		Holds   []bin.Guest      // waits that stop the op unless their guests are gone
		Others  []OtherWait
		Delayed bool          // its request was made for a later time
		Shown   op.UnreadList // the unread guests that its approvers were shown
		Kept    string        // for a wipe: any guest that was kept after its order
		Held    *bin.Guest    // for a wipe: any guest whose wait stops it
		Owner   op.Observed   // of a volume; only read if there is a wait or a keep
		Err     error
	}
	// LateNoesRead has Err set if the ledger could not be read.
	LateNoesRead struct {
		Noes []op.LateNo
		Err  error
	}
	// NewWaitsRead has the name of such a guest or volume, if there is one.
	NewWaitsRead struct {
		Name string
		Err  error
	}
	// FactsRead has Err set if the host could not be asked.
	FactsRead struct {
		Facts op.Facts
		Err   error
	}
	// BackupFound has no backup if there is none, and Err set if the search failed.
	BackupFound struct {
		Backup *op.BackupSeen
		Err    error
	}
	// RefusalRecorded has Err set if the refusal may not be on record. It is valid anyway.
	RefusalRecorded struct{ Err error }
	// Reserved is not OK if the queue is full. Closed is why this instance accepts no claims now. The claim
	// is made under Epoch.
	Reserved struct {
		OK     bool
		Closed string
		Fenced bool // Closed is about a fence on the target
		Epoch  uint64
	}
	// AppendDone is what became of an append.
	AppendDone struct {
		Outcome journal.AppendOutcome
		Err     error
	}
	// TargetLocked means that the target is locked, unless one of its fields is set. Blocked says which op
	// must be settled first, and NotNow why this instance launches nothing now.
	TargetLocked struct {
		Stopping bool
		Blocked  string
		NotNow   string
	}
	// TurnTaken means that the op has its turn, unless NotNow says why it gets none.
	TurnTaken struct {
		Waited bool
		NotNow string
	}
	// HostObserved has NoExecutor set if this service can't carry out the class, or not on this target, for
	// the reason in Err. Err alone means that the host could not be asked, or that no request can be composed.
	HostObserved struct {
		Seen       op.Observed
		Request    op.Request
		Credential string
		NoExecutor bool
		Err        error
		// LookAge is the age of the cached answers that a survey has reused.
		LookAge time.Duration
	}
	// LaunchDone is the answer of Executor.Launch. NotSent is why nothing was sent, and nothing will be.
	LaunchDone struct {
		UPID    string
		Err     error
		NotSent string
		// LedgerSilent means that NotSent is only about a read of the ledger that has failed.
		LedgerSilent bool
		// NodeTime is when Recheck last looked at the target, by its node's clock; 0 if it didn't.
		NodeTime int64
	}
	// TaskAsked has Err set if the host could not be asked. PrecedesEffect is the executor's answer for the
	// exit status.
	TaskAsked struct {
		Task           host.Task
		PrecedesEffect bool
		Err            error
	}
	// Probed has Err set if the host could not be asked.
	Probed struct {
		Finding host.Finding
		Err     error
	}
	// TasksFound has Err set if the host could not be asked.
	TasksFound struct {
		Search host.TaskSearch
		Err    error
	}
	// TaskTaken is Ours if the task is recorded as this attempt's. Err means that this is unknown.
	TaskTaken struct {
		Ours bool
		Err  error
	}
	// Fenced has Err set if the record or the host could not be asked. MovedOn means that another writer has
	// the op, and no fence was raised.
	Fenced struct {
		Fence   host.Fence
		Err     error
		MovedOn bool
		RestsOn string // the op whose fence already protected the guest, if any
	}
	// FenceLifted has Err set if the state of the protection is unknown, or if this instance must not lift it
	// now.
	FenceLifted struct {
		Lifting host.Lifting
		Err     error
	}
	// Paused means that the time has passed. Preempted is why recovery should let go of the op.
	Paused struct{ Preempted string }
)

func (OpRead) result()          {}
func (PolicyRead) result()      {}
func (StandingRead) result()    {}
func (GuestRecordRead) result() {}
func (LateNoesRead) result()    {}
func (NewWaitsRead) result()    {}
func (FactsRead) result()       {}
func (BackupFound) result()     {}
func (RefusalRecorded) result() {}
func (Reserved) result()        {}
func (AppendDone) result()      {}
func (TargetLocked) result()    {}
func (TurnTaken) result()       {}
func (HostObserved) result()    {}
func (LaunchDone) result()      {}
func (TaskAsked) result()       {}
func (Probed) result()          {}
func (TasksFound) result()      {}
func (TaskTaken) result()       {}
func (Fenced) result()          {}
func (FenceLifted) result()     {}
func (Paused) result()          {}

// An OtherWait is the wait of an op's guest or volume for another order.
type OtherWait struct {
	bin.Guest

	Wanted bool // see bin.Guest.KeepPending
}
