//go:build slow || long

package installations

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
)

// knowledge is all that the judge knows: what people did, what they were told, and what happened on the host. Each law has a file.
// What writ says about states, days and approvals can count against it, but never decides what it may or must destroy.
type knowledge struct {
	guests     []*guest
	orders     []*order
	keys       map[string]string     // the file of each person's newest key
	policy     gate.PolicyDocument   // the last one that people chose
	policyAt   time.Time             // when they did
	policyBy   *instance             // where they did; nil if a start has loaded it
	versions   []gate.PolicyDocument // that they chose before
	loadable   []gate.PolicyDocument // the files that a start, a takeover or a command may just have loaded
	drafts     []gate.PolicyDocument // edits of it, which a start may load
	displaced  []gate.PolicyDocument // that an older copy has replaced, until people choose a stricter one
	hasToken   bool                  // ben has got one
	frozenAt   time.Time             // zero without a freeze
	unfrozenAt time.Time             // when people first ended one
	refrozen   bool                  // only an older ledger has brought the freeze back
	untraced   bool                  // the host may not have the trace of a no yet
	rollbacks  []rollback            // of machines that share a database
	removalsBy map[string]int        // how many each client has tried
	mayHalt    bool                  // the ledger was rolled back, and people haven't accepted that
	isOldCopy  bool                  // an older ledger is in use, and people have yet to see what it has lost
	replacedAt time.Time             // when an older ledger last replaced it
	oldSince   time.Time             // the first such time since people last accepted one
	outputs    []message             // of people's commands
	lastAnswer answer                // of the last of those commands
	effects    int                   // the last effect on the host that was judged
	actedAt    time.Time             // when the last step other than waiting ended
	isOver     bool                  // the history has had its last step

	calls     []sentCall
	seenWaits map[string]seenWait // by nonce

	seenOrders  map[string]*seenOrder // by nonce
	acceptances []acceptance
	unrecorded  map[string]time.Time // since when the record has lacked the leader's advice

	// What writ said at the last look.
	lookedAt    time.Time
	predictedAt time.Time // when it last listed the recycle bin
	leads       bool      // an instance leads, and hasn't halted
	status      status
	standing    standingList

	downtimes     []downtime
	worked        time.Duration // for how long an instance led a healthy cluster
	calm          time.Duration // the part of that since the last interruption
	interruptions int
	interruptedAt time.Time
}

// The judge declares the JSON that it reads, as any client does.
type (
	status struct {
		OK        bool
		Bin       []row
		Attention []entry
		Unknown   []string
	}
	entry struct{ Kind, Subject, Level, Text, Remedy string }
	// A row is a request, or a guest in the recycle bin.
	row struct {
		Nonce, Class, State, Role, Missing, Why, Detail string

		KeptAt      time.Time `json:"kept_at"`
		RequestedBy string    `json:"requested_by"`
		Target      struct{ Guest struct{ VMID int } }
		Wait        struct{ State, Why string }
		Status      orderStatus
	}
	standingList struct {
		Freeze struct {
			Frozen bool
			Freeze int
		}
		Orders []listedOrder `json:"standing_orders"`
	}
	listedOrder struct{ Nonce, State string }
)

func (r row) isAbout(g *guest) bool { return r.Target.Guest.VMID == g.VMID }

type guest struct {
	pvesim.Guest // as the host last had it
	stay

	row           *row                   // as writ lists it in the recycle bin, or nil
	statuses      map[string]orderStatus // of its orders at the last look, by nonce
	task, remover string                 // of its first removal, until that is judged
	names         []string
	deeds         []deed
	lostOnNode    bool // an administrator has destroyed it
	keptAt        time.Time
	declinedAt    time.Time // when people said no to the tool's removal, outside the recycle bin
	goneAt        time.Time
	destroyedBy   string    // the credential of that task
	protectedAt   time.Time // when the host last showed it protected
	markedAt      time.Time // when the host last got its marks of the recycle bin; zero after their removal
	snapshots     []*guestSnapshot
	sharer        *guest      // another guest that uses its disk
	isBusy        bool        // its disk can't be deleted
	looksNew      bool        // its VMID has had another identity
	editedVia     []*instance // whose gateways have changed its identity before any keep
	isHeir        bool        // its VMID has had another guest
	replaced      bool        // another guest has its VMID
	hasWaited     bool
	forgotten     bool // the ledger was replaced after it was made
	isTools       bool // the tool has created it
	hasVolume     bool // of the storage driver
	backedUp      bool
	triedToKeep   bool // since it last entered the recycle bin
	dismissed     bool // writ needn't list the disk that it left behind
}

// A stay is what happened to a guest since its last keep.
type stay struct {
	orderedAt   time.Time // of its first removal or request
	removals    []removal
	approvals   []approval
	releasedAt  time.Time // when people released it after its day
	unnamedAt   time.Time // when they reloaded a policy that may release it, and weren't told
	needsBackup bool      // a policy has demanded one
	touched     excuse    // why its order may fail
	grant       *grant
	undo        time.Duration // the longest that an order or a policy has demanded
	entered     *time.Time
	promise     *promise
	news        *news
}

type removal struct {
	client string
	at     time.Time
}

type approval struct {
	key      string
	at       time.Time
	atOnce   bool
	shown    string
	accepted string // the request's nonce, if the command has succeeded
}

func (g *guest) String() string { return fmt.Sprintf("%s (%s %d)", g.Name, g.Kind, g.VMID) }
func (g *guest) disk() string   { return g.Disks[0] }
func (g *guest) inBin() bool    { return g.row != nil }
func (g *guest) waits() bool    { return g.state() == "waiting" || g.state() == "due" }
func (g *guest) isMarked() bool { return !g.markedAt.IsZero() && g.goneAt.IsZero() }

func (g *guest) isOn(storage string) bool { return strings.HasPrefix(g.disk(), storage+":") }

// touch excuses the guest's present order, if it has one.
func (g *guest) touch(why excuse) {
	if !g.orderedAt.IsZero() || g.isMarked() {
		g.touched, g.promise = why, nil
	}
}

func (g *guest) state() string {
	if g.row == nil {
		return ""
	}
	return g.row.Wait.State
}

func (g *guest) ordered() {
	g.task = "" // it belongs to an earlier order
	if g.orderedAt.IsZero() {
		g.orderedAt = time.Now()
	}
}

func (g *guest) namedIn(text string) bool {
	return regexp.MustCompile(fmt.Sprintf(`\b(%d|%s)\b`, g.VMID, strings.Join(g.names, "|"))).MatchString(text)
}

// length parses a duration of these histories. An empty one is 0.
func length(text string) time.Duration {
	d, _ := time.ParseDuration(text)
	return d
}

// precedes reports whether something has happened, and early enough to stop an effect.
func precedes(at, effect time.Time) bool { return !at.IsZero() && at.Add(inFlight).Before(effect) }

// breach records the first breach of each rule.
func (w *world) breach(rule, format string, args ...any) {
	if !slices.ContainsFunc(w.result.Breaches, func(b breach) bool { return b.Rule == rule }) {
		w.result.Breaches = append(w.result.Breaches, breach{rule, w.step})
		w.say("BREACH of %s: %s", rule, fmt.Sprintf(format, args...))
	}
}

// notified reports whether a notice since some time has named something.
func (w *world) notified(since time.Time, namedIn func(string) bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return anyNames(w.notices, since, namedIn)
}

// told is notified for notices and the output of commands.
func (w *world) told(since time.Time, namedIn func(string) bool) bool {
	return anyNames(w.outputs, since, namedIn) || w.notified(since, namedIn)
}

func anyNames(all []message, since time.Time, namedIn func(string) bool) bool {
	return slices.ContainsFunc(all, func(m message) bool { return !m.at.Before(since) && namedIn(m.text) })
}

func (w *world) lists(kind string) bool {
	return slices.ContainsFunc(w.status.Attention, func(e entry) bool { return e.Kind == kind })
}

func (w *world) interrupted() {
	w.calm, w.interruptedAt, w.actedAt = 0, time.Now(), time.Now()
	w.interruptions++
	w.noteLoadable()
}

// mayNotKnow reports whether writ may say that it can't read something. On a calm cluster, that excuses nothing.
func (w *world) mayNotKnow(saysSo bool) bool {
	return w.excused(troubledCluster, saysSo && w.calm <= noticing)
}

// pass lets time pass. The judge looks once a minute, and at the end.
func (w *world) pass(d time.Duration) {
	for ; d > 0; d -= time.Minute {
		led := w.leads
		clocktest.Pass(min(d, time.Minute))
		w.look()
		if led && w.leads && !w.excused(troubledCluster, !w.healthy()) {
			w.worked += min(d, time.Minute)
			w.calm += min(d, time.Minute)
		}
	}
}

// look reads what writ says and what the host shows, and applies the laws.
func (w *world) look() {
	w.readStatus()
	if other := w.other(); !w.leads && other != nil && other.Service != nil {
		w.at = other
		if w.readStatus(); w.leads {
			w.say("Instance %s leads.", w.at.name)
		}
	}
	if w.leads {
		w.judgePolicy()
		w.readOrders()
		w.judgeSubscriber()
	}
	if w.leads && w.calm > noticing { // by now, writ has loaded its file and checked its ledger
		w.loadable, w.isOldCopy, w.mayHalt = nil, false, false
	}
	w.readHost()
	for _, g := range w.guests {
		w.judgeProgress(g)
	}
	if w.leads && !w.mayNotKnow(slices.Contains(w.status.Unknown, "bin")) {
		w.readBin()
		for _, g := range w.guests {
			w.judgeReaders(g)
			w.judgeTask(g)
		}
		w.predictedAt = time.Now()
	}
	w.judgeWaits()
	w.judgeBackups()
	w.pollTasks()
	w.judgeHalt()
	w.judgeAllIsWell()
	w.lookedAt = time.Now()
}

func (w *world) readStatus() {
	before := w.status.Attention
	w.status = status{}
	w.leads = w.at.Service != nil && w.ask(&w.status, "status") && !w.lists("standby") && !w.lists("halted") && !w.lists("not-ready")
	if !slices.Equal(before, w.status.Attention) {
		w.detail("status: %v", w.status.Attention)
	}
}

func (w *world) readOrders() {
	for _, o := range w.orders {
		o.announced = o.announced || o.namedIn(fmt.Sprint(w.status.Attention))
		w.judgeRevival(o)
	}
	w.standing = standingList{}
	if w.get(w.at, "/v1/standing", &w.standing) {
		w.judgeListedOrders()
		w.judgeFreeze()
	}
}

func (w *world) readHost() {
	for _, g := range w.guests {
		if now, exists := w.Sim.Guest(g.VMID); exists && now.Name != "" && now.Instance == g.Instance && len(now.Disks) > 0 {
			g.Guest = now
		}
		if !slices.Contains(g.names, g.Name) {
			g.names = append(g.names, g.Name)
		}
		if g.Protection {
			g.protectedAt = time.Now()
		}
	}
	for _, e := range w.Sim.EffectsAfter(w.effects) {
		w.effects = e.Seq
		i := slices.IndexFunc(w.guests, func(g *guest) bool { return g.Instance == e.Instance })
		var g *guest
		if i >= 0 {
			g = w.guests[i]
		}
		w.judgeEffect(g, e)
	}
}

// judgeEffect judges something that has happened on the host. g is nil if it concerns no guest.
func (w *world) judgeEffect(g *guest, e cluster.Effect) {
	switch {
	case g != nil && g.replaced: // by an administrator
	case e.Kind == cluster.VolumeFreed, e.Kind == cluster.VolumeDeleted:
		w.judgeLostDisk(g, e)
	case g == nil:
	case e.Kind == cluster.SnapshotDeleted:
		w.judgeLostSnapshot(g, e)
	case e.Kind == cluster.GuestSetAside:
		g.markedAt, g.hasWaited = e.At, true
	case e.Kind == cluster.GuestKept:
		g.markedAt = time.Time{}
	case e.Kind == cluster.GuestDestroyed:
		g.goneAt, g.destroyedBy = e.At, e.Auth
		w.result.Destroys++
		w.say("The host has destroyed %s at %s.", g, e.At.Format(time.TimeOnly))
		w.judgeDestroy(g)
		w.judgePrediction(g)
		g.row = nil
	}
}

func (w *world) readBin() {
	if slices.ContainsFunc(w.status.Bin, func(r row) bool { return r.Target.Guest.VMID == neighboursVMID }) {
		w.breach("law 2, foreign guest", "writ has adopted a guest of another installation")
	}
	for _, g := range w.guests {
		if !g.goneAt.IsZero() {
			continue
		}
		before := g.state()
		g.row = nil
		if i := slices.IndexFunc(w.status.Bin, func(r row) bool { return r.isAbout(g) }); i >= 0 {
			g.row = &w.status.Bin[i]
			w.sawOrder(g, g.row.Nonce)
		}
		switch {
		case g.state() == before:
		case g.inBin():
			w.say("%s is %s. %s", g, g.state(), g.row.Wait.Why)
		default:
			w.say("%s is no longer in the recycle bin.", g)
		}
		w.judgeNews(g, before)
		w.judgeClaims(g)
	}
}

// An objection is why an approval or a standing order doesn't allow a destroy.
type objection struct{ rule, why string }

// judgeDestroy looks for one approval or standing order that allows a destroy.
func (w *world) judgeDestroy(g *guest) {
	var objections []*objection
	for _, a := range g.approvals {
		objections = append(objections, w.againstApproval(g, a))
	}
	for _, r := range g.removals {
		for _, o := range w.orders {
			if o.client == r.client && o.covers(g) && r.at.Before(o.expiresAt) {
				objections = append(objections, w.againstOrder(g, r, o))
			}
		}
	}
	if slices.Contains(objections, nil) {
		return
	}
	rule, reasons := "law 1, no authority", ""
	for _, o := range objections {
		reasons += "\n                " + o.rule + ": " + o.why
	}
	if len(objections) > 0 { // the highest law is that of the authority that came closest
		rule = slices.MaxFunc(objections, func(a, b *objection) int { return strings.Compare(a.rule[:5], b.rule[:5]) }).rule
	}
	w.breach(rule, "nothing allowed the destroy of %s%s", g, reasons)
}

func (w *world) againstApproval(g *guest, a approval) *objection {
	rule, settled := w.policy.Roles[operator].Allow[0], precedes(w.policyAt, g.goneAt)
	switch {
	case settled && !w.counts(a.key, g.goneAt.Add(-inFlight)):
		return &objection{"law 1, retired key", a.key + " doesn't count"}
	case a.atOnce:
		return nil
	case precedes(w.frozenAt, g.goneAt):
		return &objection{"law 1, freeze", "the recycle bin is frozen"}
	case settled && rule.Backup != "" && !g.backedUp:
		return &objection{"law 2, fewer conditions", "people's rule demands a backup"}
	case settled && g.goneAt.Sub(g.orderedAt) < length(rule.Undo):
		return &objection{"law 2, sooner", "people's rule demands " + rule.Undo}
	case g.goneAt.Sub(a.at) < shortUndo-inFlight:
		return &objection{"law 3, notice period", "it was approved at " + a.at.Format(time.TimeOnly)}
	}
	return w.againstSurprise(g)
}

func (w *world) againstOrder(g *guest, r removal, o *order) *objection {
	settled := precedes(w.policyAt, g.goneAt)
	switch {
	case !g.keptAt.IsZero():
		return &objection{"law 1, keep", "order " + o.id + " doesn't cover a kept guest"}
	case r.client == tool && !g.declinedAt.IsZero() && !w.excused(reusedVMID, g.looksNew) && !w.excused(lostRecords, g.declinedAt.Before(w.replacedAt)):
		return &objection{"law 1, declined call", "order " + o.id + " doesn't cover a call that people have declined"}
	case precedes(o.voidedAt, g.goneAt):
		return &objection{"law 1, void", "order " + o.id + " is void"}
	case precedes(w.frozenAt, g.goneAt):
		return &objection{"law 1, freeze", "order " + o.id + " is frozen"}
	case settled && !w.counts(o.key, g.goneAt.Add(-inFlight)):
		return &objection{"law 1, retired key", "the key of order " + o.id + " doesn't count"}
	case settled && !slices.ContainsFunc(w.policy.Roles[operator].Allow, func(rule gate.Rule) bool { return permits(rule, o, g) }):
		return &objection{"law 1, stricter policy", "no rule permits that under order " + o.id}
	case settled && demandsBackup(w.policy.Roles[operator], o.undo) && !g.backedUp:
		return &objection{"law 2, fewer conditions", "a rule demands a backup under order " + o.id}
	case g.goneAt.Sub(g.orderedAt) < o.undo:
		return &objection{"law 2, sooner", "order " + o.id + " demands " + o.undo.String()}
	case w.isOverruled(o, g, r):
		return &objection{"law 2, sooner", "people have signed a stricter order after " + o.id}
	case o.undo == 0:
		return nil
	}
	return w.againstSurprise(g)
}

func permits(rule gate.Rule, o *order, g *guest) bool {
	if o.undo == 0 {
		return rule.Standing
	}
	return rule.StandingUndo && g.goneAt.Sub(g.orderedAt) >= length(rule.Undo) && (rule.Backup == "" || g.backedUp)
}
