package audit

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
)

// A Fate is what became of a guest.
type Fate string

// The fates.
const (
	FateExists           Fate = "exists" // as far as the record shows
	FateWaiting          Fate = "waiting"
	FateKept             Fate = "kept"
	FateUnknown          Fate = "unknown" // a destroy was sent, and its effect is partial or not on record
	FateDestroyed        Fate = "destroyed"
	FateDestroyedOutside Fate = "destroyed-outside"
	FateMissing          Fate = "missing" // the record doesn't show why
)

// A GuestStory is what the record shows about one guest. Its texts are safe to display, and hold no whole nonce.
type GuestStory struct {
	VMID     int          `json:"vmid"`
	Type     string       `json:"type,omitempty" doc:"qemu or lxc, if known."`
	Name     string       `json:"name,omitempty" doc:"The guest's newest name on record."`
	Names    []string     `json:"names" nullable:"false" doc:"All of its names on record."`
	Identity string       `json:"identity,omitempty" doc:"Its SMBIOS UUID or writ-id, if known."`
	Fate     Fate         `json:"fate" enum:"exists,waiting,kept,unknown,destroyed,destroyed-outside,missing" doc:"What became of it, as far as the record shows. unknown: a destroy may have had an effect. missing: it is gone, and the record doesn't show why."`
	Headline string       `json:"headline" doc:"The fate in words."`
	After    time.Time    `json:"after,omitzero" doc:"When the previous guest with this VMID was gone."`
	GoneAt   time.Time    `json:"gone_at,omitzero" doc:"When the guest was known to be gone. After an outage, that can be long after its destroy."`
	Orders   []string     `json:"orders" nullable:"false" doc:"The ids of its orders: the first 8 digits of each nonce."`
	Entries  []StoryEntry `json:"entries" nullable:"false" doc:"What happened, oldest first."`
	Doubts   []string     `json:"doubts" nullable:"false" doc:"What the record can't tell."`

	id                  op.Identity
	keptAs              []op.Identity // the identities that clients gave the guest after people had kept it
	firstSeen, lastSeen time.Time
	readAt              time.Time // when writ last read its identity from the host
	mayBeRenamed        bool      // see storyBuilder.vanished
	inBinSince          time.Time
	pins                map[op.Class]*pinTally // of its newest stay in the recycle bin
	keptByRestore       bool                   // its newest keep is one that a restore has repeated
	createdBy           string                 // the host's task
	fateText            string                 // the headline, without the guest's name
	lossText            string                 // its newest rollback or restore, in the same form
	refusedCalls        []string               // their ids
	candidates          []Candidate
	omitted             bool // it only stands for other guests: see [GuestRecord.Omit]
}

// A StoryEntry is one thing that happened to a guest.
type StoryEntry struct {
	At       time.Time `json:"at"`
	Kind     string    `json:"kind" enum:"created,changed,renamed,requested,approved,withdrawn,refused,late-no,expired,waiting,stranded,kept,done,failed,unknown,protected,destroyed,outside,missing"`
	By       string    `json:"by,omitempty" doc:"The person or program that acted. Omitted if writ did, or if the record doesn't show it."`
	Text     string    `json:"text"`
	Order    string    `json:"order,omitempty" doc:"The id of its order, if it has one."`
	Position uint64    `json:"position,omitzero" doc:"The position of its event. Changes at the gateway have none."`
}

// A storyBuilder follows the guests that have had one VMID.
type storyBuilder struct {
	vmid     int
	stories  []*GuestStory // the last one is the guest that had the VMID most recently
	orders   map[op.Nonce]*guestOrder
	launched map[op.Nonce]*op.Identity // what each order's first launch found
	changes  []change.Change           // by time
	restores request.Rollbacks
}

// tellStories tells the story of each guest that has had a VMID. Every reader's history of a guest comes from here.
func tellStories(vmid int, facts []*GuestFact, changes []change.Change, restores request.Rollbacks) []*GuestStory {
	slices.SortStableFunc(changes, func(a, b change.Change) int { return a.At.Compare(b.At) })
	t := &storyBuilder{
		vmid: vmid, orders: map[op.Nonce]*guestOrder{}, launched: map[op.Nonce]*op.Identity{}, changes: changes, restores: restores,
	}
	for _, f := range slices.Backward(facts) {
		if f.Type == op.TypeLaunching {
			t.launched[f.Order] = f.Identity
		}
	}

	for _, f := range facts {
		switch f.Type {
		case typeOmitted:
			t.stories = append(t.stories, &GuestStory{Fate: FateDestroyed, GoneAt: f.At, lastSeen: f.At, omitted: true})
		case client.TypeMadeGuest:
			t.created(f)
		case client.TypeRefused:
			t.refusedCall(f)
		case outside.TypeDestroyed:
			t.destroyedOutside(f)
		case bin.TypeKeepCarried:
			if f.Identity == nil {
				t.storyOfObserved(f, op.Identity{Name: f.Name}).kept(f)
			} else if s := t.newest(); s != nil {
				s.keptAs = append(s.keptAs, *f.Identity)
			}
		default:
			t.followOrder(f)
		}
	}

	for _, f := range facts {
		if o := t.orders[f.Order]; o != nil && o.inFlight == f {
			o.unclear(f, "was sent to the host, and its outcome isn't on record")
		} else if o != nil && o.first == f {
			o.addRollbacks(restores)
		}
	}
	t.addChanges()

	t.stories = slices.DeleteFunc(t.stories, func(s *GuestStory) bool { return len(s.Entries) == 0 && !s.omitted })
	for i, s := range t.stories {
		if i > 0 {
			s.After = t.stories[i-1].GoneAt
		}
		s.finish(restores)
	}
	return slices.DeleteFunc(t.stories, func(s *GuestStory) bool { return s.omitted })
}

// NewestStories returns the n stories that began last, in their given order.
func NewestStories(all []*GuestStory, n int) []*GuestStory {
	byAge := slices.SortedStableFunc(slices.Values(all), func(a, b *GuestStory) int { return a.Entries[0].At.Compare(b.Entries[0].At) })
	newest := byAge[max(0, len(all)-n):]
	return slices.DeleteFunc(slices.Clone(all), func(s *GuestStory) bool { return !slices.Contains(newest, s) })
}

func (t *storyBuilder) created(f *GuestFact) {
	if s := t.newest(); s != nil && !s.IsGone() && s.createdBy != "" && s.createdBy == f.Text {
		s.updateIdentity(f, *f.Identity) // the client has changed the identity of its guest
		return
	}
	s := t.storyOfObserved(f, *f.Identity)
	s.createdBy = f.Text
	s.add(f, "created", f.By, f.By+" created it")
}

func (t *storyBuilder) destroyedOutside(f *GuestFact) {
	d := f.Outside
	if d.Target.Guest == nil {
		kind := "outside"
		if d.IsLostAttempt() {
			kind = "done"
		}
		t.storyOfVolume(f).add(f, kind, f.By, d.String())
		return
	}

	s, by := t.storyOfOutsideDestroy(f), cmp.Or(f.By, "an unknown user")
	if d.UPID == "" {
		s.markMissing(f, "it was last listed at "+toSecond(d.Time))
		return
	}
	if d.IsLostAttempt() {
		s.destroyedByLostAttempt(f)
		return
	}

	s.add(f, "outside", f.By, d.String())
	switch {
	case d.Failed != "":
		s.become(FateUnknown, fmt.Sprintf("may be partly destroyed: %s tried that outside writ at %s", by, toSecond(d.Time)))
	case d.Replaced:
		s.forgetRestoredValues()
		s.become(FateExists, "")
		s.lossText = fmt.Sprintf("was replaced by a backup outside writ, by %s at %s", by, toSecond(d.Time))
	default:
		s.endByTask(f, FateDestroyedOutside, fmt.Sprintf("was destroyed outside writ, without approval, by %s at %s", by, toSecond(d.Time)))
	}
}

// endByTask ends the story of a guest that a task without an op has destroyed.
func (s *GuestStory) endByTask(f *GuestFact, fate Fate, words string) {
	s.Entries = slices.DeleteFunc(s.Entries, func(e StoryEntry) bool { return e.Kind == "missing" })
	s.end(f, fate, words)

	// The host's times are whole seconds, and a node's clock may be behind.
	if ended := f.Outside.Time.Add(time.Second); ended.After(s.lastSeen) && ended.Before(s.GoneAt) {
		s.GoneAt = ended
	}
}

// addChanges gives each call at the gateway to the guest that had the VMID then.
func (t *storyBuilder) addChanges() {
	i := 0
	for _, c := range t.changes {
		for i < len(t.stories) && t.goneBeforeCall(i, c) {
			i++
		}
		f, path := &GuestFact{At: c.At}, guestPath.FindStringSubmatch(c.Path)
		if i == len(t.stories) {
			t.beginStory(f).id.Type = op.GuestType(path[1])
		}
		s, by := t.stories[i], cmp.Or(c.Client, strings.TrimSuffix(c.User+"!"+c.Token, "!"))
		t.checkNameInCall(s, c)
		what := c.Call
		what.Path, what.Name = path[3], ""
		if c.Outcome != change.Done {
			s.add(f, "changed", by, fmt.Sprintf("%s sent %s. Its result isn't on record", by, what.String()))
		} else {
			s.add(f, "changed", by, fmt.Sprintf("%s changed it: %s", by, what.String()))
		}
		s.recordName(c.NewName(), c.At)
	}
}

// IsGone reports whether the record shows that the guest no longer exists.
func (s *GuestStory) IsGone() bool { return !s.GoneAt.IsZero() }

// maxEntry is more than any reason has.
const maxEntry = 4096

func sentence(text string) string {
	return SafeText(HideNonces(strings.TrimSuffix(strings.Join(strings.Fields(text), " "), ".")), maxEntry) + "."
}

func toSecond(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func orderID(n op.Nonce) string { return SafeLine(strings.TrimSuffix(n.Short(), "…")) }

func (s *GuestStory) add(f *GuestFact, kind, by, text string) {
	s.Entries = append(s.Entries, StoryEntry{f.At.UTC(), kind, SafeLine(by), sentence(text), orderID(f.Order), f.Position})
}

func (s *GuestStory) doubt(format string, args ...any) {
	s.Doubts = append(s.Doubts, sentence(fmt.Sprintf(format, args...)))
}

// become changes the fate, unless the guest is gone: its orders can end later than the guest.
func (s *GuestStory) become(fate Fate, words string) {
	if !s.IsGone() {
		s.Fate, s.fateText = fate, words
	}
}

func (s *GuestStory) end(f *GuestFact, fate Fate, words string) {
	s.Fate, s.fateText, s.GoneAt = fate, words, cmp.Or(s.GoneAt, f.At.UTC())
}

func (s *GuestStory) markMissing(f *GuestFact, sign string) {
	if s.IsGone() {
		return
	}
	words := "is gone, and the record doesn't show who destroyed or moved it: " + sign
	if s.Fate == FateUnknown && !s.mayBeRenamed {
		words = s.fateText + ". It is gone: " + sign
	}
	s.add(&GuestFact{At: f.At, Position: f.Position}, "missing", "", "It was missing: "+sign)
	s.end(f, FateMissing, words)
}

// name also works for a story that was decoded from JSON, and so has no id.
func (s *GuestStory) name() string { return cmp.Or(s.id.Name, s.Name, fmt.Sprint("Guest ", s.VMID)) }

// summary puts the loss of data first.
func (s *GuestStory) summary() string {
	if s.IsGone() || s.Fate == FateUnknown || s.lossText == "" || s.fateText == "" {
		return cmp.Or(s.fateText, s.lossText, "has no destroy on record")
	}
	return s.lossText + ". The guest " + s.fateText
}

func (s *GuestStory) finish(restores request.Rollbacks) {
	for _, id := range s.refusedCalls {
		if !slices.Contains(s.Orders, id) {
			s.Orders = append(s.Orders, id)
		}
	}

	slices.SortStableFunc(s.Entries, func(a, b StoryEntry) int { return a.At.Compare(b.At) })
	s.Type, s.Name, s.Identity = SafeLine(string(s.id.Type)), SafeLine(s.id.Name), SafeLine(cmp.Or(s.id.SMBIOSUUID, s.id.WritID))
	title := s.name()
	if s.Name != "" {
		title += fmt.Sprintf(" (%s %d)", cmp.Or(s.Type, "guest"), s.VMID)
	}
	s.Headline = sentence(title + " " + s.summary())
	for _, r := range restores {
		if at := r.At; at.After(s.After) && (!s.IsGone() || at.Before(s.GoneAt)) {
			s.doubt("An older copy of the ledger was accepted at %s, so earlier events may be missing", toSecond(at))
		}
	}
}

// WriteNewestStories writes what became of the newest guests that had a name or VMID, and then their stories. count includes the
// older guests.
func WriteNewestStories(w io.Writer, guest string, all []*GuestStory, count int) error {
	var b bytes.Buffer
	if count > len(all) {
		fmt.Fprintf(&b, "%d different guests match %s. These are the newest %d:\n", count, SafeLine(guest), len(all))
	} else if len(all) > 1 {
		fmt.Fprintf(&b, "%d different guests match %s:\n", len(all), SafeLine(guest))
	}
	for _, s := range all {
		fmt.Fprintln(&b, s.Headline)
	}
	for i, s := range all {
		fmt.Fprintln(&b)
		if len(all) > 1 {
			fmt.Fprintf(&b, "Guest %d of %d: %s\n", i+1, len(all), SafeLine(s.name()))
		}
		for _, e := range s.Entries {
			fmt.Fprintf(&b, "%s  %-8s  %s\n", e.At.Format("2006-01-02 15:04:05 UTC"), e.Order, e.Text)
		}
		for _, doubt := range s.Doubts {
			fmt.Fprintln(&b, "Note:", doubt)
		}
	}
	return writeForPeople(w, &b)
}
