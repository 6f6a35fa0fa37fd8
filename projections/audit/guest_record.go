package audit

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
)

// A GuestRecord collects what the ledger and the gateway have recorded about guests.
type GuestRecord struct {
	// MayLag means that a query with Latest couldn't read the newest events.
	MayLag bool
	// Omitted is about how many older guests match, but weren't added.
	Omitted int

	guest    string
	only     int // the VMID, if guest is one
	facts    map[int][]*GuestFact
	changes  map[int][]change.Change
	vmids    map[op.Nonce]int
	calls    map[op.Nonce]GuestFact // see CallOf
	attempts map[string]op.Nonce    // see GuestFact.Attempt
	restores request.Rollbacks
	sealedAt time.Time
}

// A GuestQuery asks an index for a part of a [GuestRecord].
type GuestQuery struct {
	// Latest asks for the events that a view still lacks, too. If that fails, the record has MayLag.
	Latest  bool
	Guest   string // a whole name or a VMID
	Newest  int    // how many guests are wanted
	Renamed bool   // also every older guest that has anything on record under another name, or under none
	VMIDs   []int  // also the newest guests with these numbers, of which only the gateway may know the name
}

var kindAndVMID = regexp.MustCompile(`(?i)^(?:vm|vmid|ct|qemu|lxc|guest|container|virtual machine)[ /]+(\d+)$`)

// BareGuest returns the VMID in a text such as "VM 101" or "qemu/101". It only trims other texts. No name has such a form.
func BareGuest(typed string) string {
	return kindAndVMID.ReplaceAllString(strings.TrimSpace(typed), "$1")
}

// NewGuestRecord returns an empty record for the guests that had a whole name or a VMID. Without either, it is for all guests.
func NewGuestRecord(guest string) *GuestRecord {
	r := &GuestRecord{
		guest: strings.TrimSpace(guest), facts: map[int][]*GuestFact{}, changes: map[int][]change.Change{}, vmids: map[op.Nonce]int{},
		calls: map[op.Nonce]GuestFact{}, attempts: map[string]op.Nonce{},
	}
	r.only, _ = strconv.Atoi(r.guest)
	return r
}

// Read adds a whole source, and verifies nothing. If a part is damaged, it adds the rest and returns an error.
func (r *GuestRecord) Read(ctx context.Context, src Reader) (damage error) {
	for e, err := range src.Events(ctx, GuestStreams()) {
		if err != nil {
			damage = fmt.Errorf("part of the record can't be read, and may have more about the guest: %w", err)
			continue
		}
		r.Observe(Observed{Event: &e})
	}
	return damage
}

// Observe adds the next event of an audit.
func (r *GuestRecord) Observe(e Observed) { r.observe(e) }

func (r *GuestRecord) observe(e Observed) (f GuestFact, found bool) {
	if e.Op != nil && e.Op.Started != nil && !r.wants(e.Op.Started.Target.Owner()) {
		return f, false
	}
	if e.Event.Stream == seal.Stream {
		r.sealedAt = TimeOf(e.Event)
	}

	if call, isCall := CallOf(e.Event); isCall && r.wants(call.VMID) {
		r.calls[call.Order] = call
	}
	if f, found = e.GuestFact(); found {
		if call, isFirst := r.calls[f.Order]; isFirst && f.Type != client.TypeRefused {
			f.JoinCall(call)
			delete(r.calls, f.Order)
		}
		if f.IsAboutAll() {
			f.SealedAt = r.sealedAt
		}
		r.Add(f)
	}
	return f, found
}

// wants returns true for every VMID if the record is for a name, because any guest may get that name later.
func (r *GuestRecord) wants(vmid int) bool { return vmid != 0 && (r.only == 0 || r.only == vmid) }

// Add adds a fact. The facts of one VMID must come in the ledger's order.
func (r *GuestRecord) Add(f GuestFact) {
	f.Order = cmp.Or(f.Order, r.attempts[f.Attempt])
	f.VMID = cmp.Or(f.VMID, r.vmids[f.Order])
	if f.IsAboutAll() {
		accepted := op.RollbackAccepted{At: f.At, Attempts: f.Attempts}
		r.restores = append(r.restores, request.NewRollback(accepted, f.SealedAt, ""))
	} else if r.wants(f.VMID) {
		r.facts[f.VMID] = append(r.facts[f.VMID], &f)
		if f.Intent != nil {
			r.vmids[f.Order] = f.VMID
		}
		if f.Attempt != "" {
			r.attempts[f.Attempt] = f.Order
		}
	}
}

// typeOmitted is the type of the fact that stands for omitted guests.
const typeOmitted = "omitted"

// Omit stands in for the facts of a VMID's next guests, of which the last one was gone at the given time.
func (r *GuestRecord) Omit(vmid int, until time.Time) {
	r.Add(GuestFact{Type: typeOmitted, VMID: vmid, At: until})
}

// Begins returns the time before which the guests with a VMID are omitted; zero if they aren't.
func (r *GuestRecord) Begins(vmid int) time.Time {
	if all := r.facts[vmid]; len(all) > 0 && all[0].Type == typeOmitted {
		return all[0].At
	}
	return time.Time{}
}

// VMIDs returns the numbers about which the record has anything, in order.
func (r *GuestRecord) VMIDs() []int {
	all := slices.AppendSeq(slices.Collect(maps.Keys(r.facts)), maps.Keys(r.changes))
	if r.only != 0 {
		all = append(all, r.only)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

var guestPath = regexp.MustCompile(`^/nodes/[^/]+/(qemu|lxc)/(\d+)/(.+)`)

// AddChange adds a call that passed the gateway, if it may have changed a guest.
func (r *GuestRecord) AddChange(c change.Change) {
	if m := guestPath.FindStringSubmatch(c.Path); m != nil && c.Outcome != change.Refused && c.Outcome != change.Failed {
		if vmid, _ := strconv.Atoi(m[2]); r.wants(vmid) {
			r.changes[vmid] = append(r.changes[vmid], c)
		}
	}
}

// AddChanges adds the whole record of changes, which write copies as lines. Its errors are those of [ReadChanges].
func (r *GuestRecord) AddChanges(ctx context.Context, write func(context.Context, io.Writer) error) error {
	unanswered := make(map[string]change.Change)
	err := ReadChanges(ctx, write, func(e change.Entry, _ []byte) error {
		if c, called := unanswered[e.ID]; called && e.Result != nil {
			delete(unanswered, e.ID)
			c.Outcome = e.Result.Outcome()
			r.AddChange(c)
		} else if e.Kind == change.Called && e.Call != nil {
			unanswered[e.ID] = change.Change{At: e.At, Call: *e.Call, Outcome: change.Unknown}
		}
		return nil
	})
	for _, c := range unanswered {
		r.AddChange(c)
	}
	return err
}

// ErrChangesAltered means that the hash chain of a record of changes is broken.
var ErrChangesAltered = errors.New("the record of changes was altered")

// ReadChanges calls each with every line that write copies. At a line that breaks the chain, it returns ErrChangesAltered.
func ReadChanges(ctx context.Context, write func(context.Context, io.Writer) error, each func(e change.Entry, line []byte) error) error {
	lines, out := io.Pipe()
	defer func() { _ = lines.Close() }() // never fails
	go func() { _ = out.CloseWithError(write(ctx, out)) }()
	in := bufio.NewScanner(lines)
	in.Buffer(make([]byte, 64<<10), maxLine)
	for line, prev := 1, ""; in.Scan() && in.Err() == nil; line++ {
		var e change.ChainedEntry
		if op.Unmarshal(in.Bytes(), &e) != nil || (line > 1 && e.Prev != prev) {
			return fmt.Errorf("%w at line %d, or right before it", ErrChangesAltered, line)
		}
		prev = change.Digest(in.Bytes())
		if err := each(e.Entry, in.Bytes()); err != nil {
			return err
		}
	}
	return in.Err()
}

func (r *GuestRecord) isName(name string) bool { return strings.EqualFold(name, r.guest) }

// matches reports whether a fact itself shows that it is about one of the record's guests.
func (r *GuestRecord) matches(f *GuestFact) bool {
	return r.guest == "" || (r.only != 0 && r.only == f.VMID) || r.isName(f.Name) || (f.Identity != nil && r.isName(f.Identity.Name))
}

// Stories returns the story of each guest that the record is for, by VMID, and then oldest first.
func (r *GuestRecord) Stories() []*GuestStory {
	all := []*GuestStory{}
	for _, vmid := range r.VMIDs() {
		if len(r.changes[vmid]) == 0 && !slices.ContainsFunc(r.facts[vmid], r.matches) {
			continue
		}
		for _, s := range tellStories(vmid, r.facts[vmid], r.changes[vmid], r.restores) {
			if r.guest == "" || r.only != 0 || slices.ContainsFunc(s.Names, r.isName) {
				all = append(all, s)
			}
		}
	}
	return all
}

// NamelessDestroys describes the newest guests that were destroyed outside writ, and whose names weren't recorded with that.
func (r *GuestRecord) NamelessDestroys() (newest []string) {
	const most = 10
	var all []*GuestFact
	for _, facts := range r.facts {
		for _, f := range facts {
			if f.Outside != nil && f.Outside.Target.Guest != nil && f.Name == "" {
				all = append(all, f)
			}
		}
	}
	slices.SortFunc(all, func(a, b *GuestFact) int { return cmp.Or(b.At.Compare(a.At), a.VMID-b.VMID) })
	for _, f := range all[:min(len(all), most)] {
		newest = append(newest, SafeLine(f.Outside.String()))
	}
	return newest
}
