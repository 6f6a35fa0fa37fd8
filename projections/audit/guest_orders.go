package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// A Candidate is a request or an op that concerns a guest. Its texts are safe to display.
type Candidate struct {
	Nonce      op.Nonce  `json:"-"`
	NonceShort string    `json:"nonce_short"`
	At         time.Time `json:"at"`
	Class      string    `json:"class"`
	Target     string    `json:"target"`
	Name       string    `json:"name,omitempty"`

	benign bool
}

// CandidatesIn returns the requests and ops in the stories of some guests, oldest first. Harmless ops, such as the
// recycle bin's own steps, only count if there are no others. It reads the whole source. If a part is damaged, it returns an
// error besides the candidates, because that part may have more.
func CandidatesIn(stories []*GuestStory) (all []Candidate) {
	for _, s := range stories {
		all = append(all, s.candidates...)
	}
	slices.SortStableFunc(all, func(a, b Candidate) int { return a.At.Compare(b.At) })
	if slices.ContainsFunc(all, func(c Candidate) bool { return !c.benign }) {
		all = slices.DeleteFunc(all, func(c Candidate) bool { return c.benign })
	}
	return all
}

// A guestOrder is an order in a guest's story.
type guestOrder struct {
	guest    *GuestStory
	first    *GuestFact // its request, or else its first claim, or the void of its call
	claim    *GuestFact // the newest
	inFlight *GuestFact // a launch without an outcome
	approved []string
	timeline request.Timeline
	stopped  bool // its newest attempt has failed, or it is void

	keeps   []*GuestFact // of its wait
	hasLeft bool         // writ has found its guest after a keep, and ended the wait
}

// followOrder adds a fact of an order or a wait to its guest's story.
func (t *storyBuilder) followOrder(f *GuestFact) {
	o := t.orders[f.Order]
	if f.IsKeepByVMID() {
		if s := t.storyOfObserved(f, *f.Identity); o == nil || s != o.guest {
			s.kept(&GuestFact{At: f.At, Position: f.Position, By: f.By, Text: f.Text})
			return
		}
	}

	if o == nil && f.Intent != nil {
		o = t.ordered(f)
	} else if o == nil { // its first event is damaged
		return
	}

	o.followTimeline(f)
	switch s := o.guest; f.Type {
	case request.TypeApproved:
		o.approve(f, f.By)
	case op.TypeStarted:
		o.claim, o.stopped = f, false
		for _, person := range f.Signers {
			if !f.Standing && !slices.Contains(o.approved, person) {
				o.approve(f, person)
			}
		}
	case op.TypeLaunching:
		o.guest, o.inFlight = t.storyOfObserved(f, *f.Identity), f
	case op.TypeSucceeded:
		o.succeeded(f)
	case op.TypeFailed:
		o.stopped = true
		t.failed(o, f)
	case op.TypeVoided:
		o.stopped = true
		ended := "The service ended "
		if f.By != "" { // if the guest was waiting, its keep replaces this entry
			ended = actor(f.By) + " declined "
		}
		if o.first == f {
			ended += f.For + "'s call "
		}
		s.add(f, "withdrawn", f.By, because(ended+o.what(), f.Text))
	case op.TypeLateNo:
		when := ", too late to stop the running attempt"
		if o.stopped {
			when = " after that order had ended"
		}
		s.add(f, "late-no", f.By, because(actor(f.By)+" said no to "+o.what()+when, f.Text))
	case op.TypeContested:
		o.calledLate(f)
	case request.TypeExpired:
		s.add(f, "expired", "", "The request "+o.what()+" expired")
	case bin.TypeVanished:
		t.vanished(s, f)
		o.retellFailedKeeps()
	case bin.TypeKept:
		o.keeps = append(o.keeps, f)
		s.kept(f)
	case bin.TypeMarksRemoved:
		o.hasLeft = true
		s.recordName(f.Name, f.At)
	default:
		s.followWait(f)
	}
}

func (t *storyBuilder) ordered(f *GuestFact) *guestOrder {
	s, in := t.storyOfOrder(f), *f.Intent
	o := &guestOrder{guest: s, first: f, claim: f}
	t.orders[f.Order] = o
	s.Orders = append(s.Orders, orderID(f.Order))
	s.candidates = append(s.candidates, Candidate{
		Nonce: f.Order, NonceShort: SafeLine(f.Order.Short()), At: f.At.UTC(), benign: launch.Benign(in),
		Class: SafeLine(string(in.Class)), Target: SafeLine(in.Target.String()), Name: SafeLine(f.Name),
	})
	if f.Type == request.TypeMade || (f.Type == op.TypeStarted && !launch.Benign(in)) {
		s.add(f, "requested", bin.CallerOrNone(f.By), because(o.requested(o.what()), f.Text))
	}
	return o
}

func actor(caller string) string { return cmp.Or(caller, "An unidentified caller") }

func because(what, reason string) string {
	if reason == "" || reason == request.NoReason {
		return what
	}
	return what + ": " + reason
}

// requested names the caller that acted. The requester in a document is the caller's owner, or only a claim.
func (o *guestOrder) requested(what string) string {
	f := o.first
	switch {
	case !bin.IsCaller(f.By):
		return "The record doesn't show who removed it. The service requested " + what
	case f.For == "" || f.For == f.By:
		return actor(f.By) + " requested " + what
	case f.Type == op.TypeStarted && !f.Standing:
		return fmt.Sprintf("%s submitted %s in a file that names %s as its requester", actor(f.By), what, f.For)
	}
	return fmt.Sprintf("%s requested %s in the name of %s", actor(f.By), what, f.For)
}

func (o *guestOrder) what() string {
	in := o.first.Intent
	words := []string{cmp.Or(in.About().Order, string(in.Class)), in.About().Part, in.Params.Snapshot, in.Target.Volume}
	switch {
	case in.Class == op.HostCall:
		words = []string{cmp.Or(in.Params.CallTitle(), string(in.Class))}
	case in.Class == op.SnapshotRollback:
		words[1] = "to"
	case in.Params.Archive != "":
		words = append(words, "with", in.Params.Archive)
	case o.first.AtOnce:
		words = append(words, "at once")
	}
	return "“" + strings.Join(strings.Fields(strings.Join(words, " ")), " ") + "”"
}

func (o *guestOrder) approve(f *GuestFact, person string) {
	o.approved = append(o.approved, person)
	o.guest.add(f, "approved", person, person+" approved "+o.what())
}

// authority says who ordered the op, and whose signatures counted.
func (o *guestOrder) authority() string {
	switch signers := o.claim.Signers; {
	case o.claim.Standing:
		return o.requested("it") + ", " + request.UnderOrderOf(signers)
	case len(signers) > 0:
		return o.requested("it") + ", and " + strings.Join(signers, " and ") + " approved it"
	}
	return o.requested("it") + ", and it needed no approval"
}

func settledBy(f *GuestFact) string {
	if len(f.Signers) == 0 {
		return ""
	}
	return ". The outcome rests on the word of " + strings.Join(f.Signers, " and ")
}

// promptly is the longest gap between an op's launch and its recorded end for which the end counts as the time of its effect.
const promptly = 10 * time.Second

// span returns when an op has taken effect, such as " between A and B"; empty if that was just before its end. The end only says
// when writ learned of the effect, which can be days later after a crash.
func (o *guestOrder) span(end *GuestFact) string {
	began := cmp.Or(o.inFlight, o.claim).At
	if end.At.Sub(began) < promptly {
		return ""
	}
	return " between " + toSecond(began) + " and " + toSecond(end.At)
}

func (o *guestOrder) succeeded(f *GuestFact) {
	span := o.span(f)
	when := cmp.Or(span, " at "+toSecond(f.At))
	s, class, notes := o.guest, o.first.Intent.Class, settledBy(f)
	o.inFlight = nil
	if f.Type == op.TypeSucceeded && f.Text != "" {
		notes += ". The host didn't remove " + f.Text
	}

	switch {
	case class == op.GuestDestroy:
		words := "was destroyed" + when
		if !s.inBinSince.IsZero() {
			words += ", after it had been in the recycle bin since " + toSecond(s.inBinSince)
		}
		if o.first.AtOnce {
			notes += ". The order was to destroy it at once"
		}
		s.add(f, "destroyed", "", s.name()+" was destroyed"+span+notes)
		s.end(f, FateDestroyed, words+". "+o.authority()+notes)
	case class.ChangesPin():
		s.countPin(class, f, true)
	case class == op.GuestSetAside:
		s.enterBin(f)
	case class == op.GuestKeep && s.Fate == FateWaiting: // older versions have no stream for the wait
		s.kept(&GuestFact{At: f.At, Position: f.Position, By: bin.CallerOrNone(o.first.By)})
	case class != op.GuestKeep:
		s.add(f, "done", "", o.what()+" was carried out"+span+". "+o.authority()+notes)
	}

	if class == op.RestoreOverwrite {
		s.forgetRestoredValues()
		s.become(FateExists, "")
		s.lossText = "was replaced by a backup" + when + ". " + o.authority()
	} else if class == op.SnapshotRollback {
		s.id.VMGenID = ""
		s.lossText = "was rolled back to its snapshot " + o.first.Intent.Params.Snapshot + when + ". " + o.authority()
	}
}

func (t *storyBuilder) failed(o *guestOrder, f *GuestFact) {
	s := o.guest
	o.inFlight = nil
	if class := o.first.Intent.Class; class.ChangesPin() {
		s.countPin(class, f, f.Effect == op.EffectDone)
		return
	}

	switch f.Effect {
	case op.EffectDone:
		o.succeeded(f)
	case op.EffectPartial:
		o.unclear(f, "was only partly carried out")
	case op.EffectUnknown:
		o.unclear(f, "ended with an unknown effect")
	case op.EffectNone:
		s.add(f, "failed", "", because(o.what()+" failed without effect", f.Text)+settledBy(f))
	}
	otherRegistration := slices.Contains(f.Differs, "uid") || slices.Contains(f.Differs, "rtime")
	unexplained := len(f.Differs) > 0 && s.id.UID == "" && len(t.editsBetween(s.lastSeen, f.At)) == 0
	if otherRegistration || (unexplained && (s.IsGone() || namesDiffer(s.id.Name, o.claim.Name))) {
		if s == t.newest() {
			t.beginStory(f)
		}
		spared := t.storyOfObserved(f, op.Identity{Guest: s.id.Guest, Name: o.claim.Name})
		spared.add(f, "protected", "", fmt.Sprintf("%s was spared: %s was for an earlier guest with its number", spared.name(), o.what()))
	}
}

func (o *guestOrder) unclear(f *GuestFact, how string) {
	o.guest.add(f, "unknown", "", because(o.what()+" "+how, f.Text)+settledBy(f))
	if launch.TakesGuest(*o.first.Intent) {
		o.guest.become(FateUnknown, fmt.Sprintf("may have been destroyed: %s %s. %s", o.what(), how, o.authority()))
	}
}

// calledLate adds a call that reached the host after its attempt had ended. The call was writ's own, so the entry names no person.
func (o *guestOrder) calledLate(f *GuestFact) {
	words := "delayed call for " + o.what() + " " + op.LateCallText
	o.guest.add(f, "unknown", "", "A "+words+". Its task is "+f.Text)
	if launch.TakesGuest(*o.first.Intent) {
		o.guest.become(FateUnknown, "may have been destroyed: a "+words)
	}
}

func (s *GuestStory) followWait(f *GuestFact) {
	switch f.Type {
	case bin.TypeBegan:
		s.keptByRestore = false
		if f.InBin {
			s.enterBin(f)
		} else if s.Fate != FateUnknown {
			s.become(FateWaiting, "has been waiting for an operation since "+toSecond(f.At))
		}
		s.add(f, "waiting", "", "Its order can run from "+f.Text)
	case bin.TypeDayMoved:
		s.add(f, "waiting", "", because("It waits longer", f.Text))
	case bin.TypeStranded, bin.TypeFailed:
		s.add(f, "stranded", "", because("Its order can't run any more", f.Text))
		if s.Fate != FateUnknown {
			s.become(FateWaiting, "has been stranded since "+toSecond(f.At)+", and stays until people decide")
		}
	case bin.TypeDestroyed:
		if s.Fate == FateWaiting { // it has waited for an op other than its destroy
			s.become(FateExists, "")
		}
	}
}

func (s *GuestStory) enterBin(f *GuestFact) {
	if s.inBinSince.IsZero() {
		s.inBinSince, s.pins = f.At, nil
		s.add(&GuestFact{At: f.At, Position: f.Position}, "waiting", "", "It was put into the recycle bin")
	}
	if s.Fate != FateUnknown {
		s.become(FateWaiting, "has been in the recycle bin since "+toSecond(s.inBinSince))
	}
}

func (s *GuestStory) kept(f *GuestFact) {
	words := "was kept"
	if f.By != "" {
		words += " by " + f.By
	}
	// A keep first withdraws the guest's order, but people did only one thing.
	id, by := orderID(f.Order), SafeLine(f.By)
	s.Entries = slices.DeleteFunc(s.Entries, func(e StoryEntry) bool { return e.Kind == "withdrawn" && e.Order == id && e.By == by })

	// A restore records a lost keep once for each sign of it, and the service then ends the wait in no person's name.
	isRepeat := s.keptByRestore && f.By == ""
	s.keptByRestore = isRepeat || f.Type == bin.TypeKeepCarried
	if !isRepeat {
		s.add(f, "kept", f.By, because(s.name()+" "+words, f.Text))
	}

	if !s.keptByRestore { // the record lacks the time of a lost keep
		words += " at " + toSecond(f.At)
	}
	if s.Fate == FateUnknown {
		words += ", after an operation that may have destroyed a part of it"
	}
	s.inBinSince = time.Time{}
	s.become(FateKept, words)
}

// retellFailedKeeps corrects the entries of keeps that didn't save the guest. A keep goes on record before writ looks at the host.
func (o *guestOrder) retellFailedKeeps() {
	s := o.guest
	if o.hasLeft || !s.IsGone() {
		return
	}

	for _, f := range o.keeps {
		s.Entries = slices.DeleteFunc(s.Entries, func(e StoryEntry) bool { return e.Kind == "kept" && e.Position == f.Position })
		s.add(f, "late-no", f.By, because(request.TriedToKeep(f.By, s.name()), f.Text))
	}
}
