package orders

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/viewtest"
)

const (
	loggedOrder op.Nonce = "11111111111111111111111111111111"
	newerOrder  op.Nonce = "22222222222222222222222222222222"
)

var loggedAt = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// logSources holds everything that a task's log is read from.
type logSources struct {
	Requests
	Host

	t          *testing.T
	store      *storetest.Faulty
	task       Task
	request    request.Request
	unreadable op.Nonce // a request
	hostError  error
}

func newLogSources(t *testing.T) *logSources {
	t.Helper()
	target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	ordered := client.Ordered{Nonce: loggedOrder, Intent: op.Intent{Class: op.GuestDestroy, Target: target}}

	return &logSources{
		t:     t,
		store: storetest.NewFaulty(storetest.NewMemory("3f9c2ab41d6e4a70")),
		task:  Task{Order: &client.Order{Ordered: ordered}, Phase: Running},
		request: request.Request{
			Nonce: loggedOrder, Plan: op.Plan{Target: target}, Status: &request.Status{Phase: request.PhaseWaiting},
		},
	}
}

func (s *logSources) Get(_ context.Context, _ request.Caller, n op.Nonce) (request.Request, error) {
	switch n {
	case s.unreadable:
		return request.Request{}, errors.New("timeout")
	case newerOrder:
		return request.Request{Nonce: n, Approvals: []request.Approval{{Person: "bob", At: loggedAt.Add(time.Hour)}}}, nil
	}
	return s.request, nil
}

func (s *logSources) TaskLog(context.Context, string) ([]string, error) { return nil, s.hostError }

type warningOrders struct{ StandingOrders }

func (warningOrders) KeepWarning(context.Context, int) string { return "a tool may remove it again" }

type noPage struct{ Service }

func (noPage) Page(op.Nonce) string { return "" }

func (s *logSources) read(reader Reader) ([]string, error) {
	// A log needs no book, engine or clock.
	d := NewDesk(s.t.Context(), nil, s.store, nil, nil, s, s, warningOrders{}, noPage{}, nil, 0)
	defer d.Stop()
	return d.stepsLog(s.t.Context(), s.task, reader)
}

// want checks that the log has one line for each text, in that order, after its heading of two lines.
func (s *logSources) want(reader Reader, texts ...string) {
	s.t.Helper()
	log, err := s.read(reader)
	if err != nil || !slices.EqualFunc(log[2:], texts, strings.Contains) {
		s.t.Errorf("got %q, %v; want a heading and %q", log, err, texts)
	}
}

func (s *logSources) startOp() *viewtest.Story {
	story := viewtest.NewStory(s.t, s.store, loggedOrder)
	story.Started()
	return story
}

func (s *logSources) launch(upid string) {
	story := s.startOp()
	story.Launching()
	story.Running(upid)
}

// takeOverStay makes a request the order of the guest in the recycle bin.
func (s *logSources) takeOverStay(n op.Nonce) {
	s.t.Helper()
	s.task.recycled, s.request.SetAside = true, loggedOrder

	e := &bin.Replaced{Header: bin.Header{Request: n, At: loggedAt}}
	e.SetAside = loggedOrder
	stream := journal.NewAppender(s.store, bin.StreamOf(s.request.Plan.Target))
	if _, err := stream.Append(s.t.Context(), string(n), bin.TypeReplaced, func(uint64) ([]byte, error) { return op.Marshal(e) }); err != nil {
		s.t.Fatal(err)
	}
}

// A log only grows, so it must not leave out what it can't read.
func TestLogFailsIfASourceIsUnreadable(t *testing.T) {
	for name, fail := range map[string]func(*logSources){
		"the request":        func(s *logSources) { s.unreadable = loggedOrder },
		"the op's stream":    func(s *logSources) { s.store.Cut() },
		"an event of the op": func(s *logSources) { s.startOp().Write(op.TypeFailed, []byte(`{"kind":1}`)) },
		"the host's log": func(s *logSources) {
			s.launch("UPID:1")
			s.hostError = errors.New("timeout")
		},
		"the guest's stream": func(s *logSources) {
			s.takeOverStay(loggedOrder)
			s.store.Cut()
		},
		"a newer request": func(s *logSources) {
			s.takeOverStay(newerOrder)
			s.unreadable = newerOrder
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLogSources(t)
			fail(s)
			if log, err := s.read(Reader{}); err == nil {
				t.Errorf("got %q, want an error", log)
			}
		})
	}
}

func TestLogIsEmptyWhileGuestEntersBin(t *testing.T) {
	s := newLogSources(t)
	s.task.Phase, s.request.SetAside, s.request.Wait = Waiting, loggedOrder, new(request.Wait)
	if log, err := s.read(Reader{}); err != nil || len(log) > 0 {
		t.Errorf("got %q, %v", log, err)
	}

	s.request.AtOnce = true
	if log, err := s.read(Reader{}); err != nil || len(log) == 0 || !strings.HasPrefix(log[0], "waiting for approval") {
		t.Errorf("if it waits for approval: got %q, %v", log, err)
	}
}

func TestLogOfRemovalThatNeedsApprovalOnlyGrows(t *testing.T) {
	s := newLogSources(t)
	var read []string
	for i, step := range []func(){
		func() { s.task.Phase, s.request.SetAside = Waiting, loggedOrder },
		func() { s.request.Approvals = []request.Approval{{Person: "bob", At: loggedAt}} },
		func() { s.request.Wait = new(request.Wait) },
		func() { s.task.Phase, s.task.recycled, s.request.Since = Ended, true, loggedAt.Add(time.Second) },
	} {
		step()
		log, err := s.read(Reader{})
		if err != nil || len(log) < max(1, len(read)) || !slices.Equal(log[:len(read)], read) {
			t.Fatalf("step %d: got %q after %q, %v", i, log, read, err)
		}
		read = log
	}

	if all := strings.Join(read, "\n"); !strings.HasPrefix(all, "waiting for approval") || !strings.Contains(all, "is in the recycle bin") {
		t.Errorf("got %q, want the link first, and then the result", read)
	}
}

func TestLogNamesNoHostTaskIfTheHostAnsweredAtOnce(t *testing.T) {
	s := newLogSources(t)
	story := s.startOp()
	data, err := op.Marshal(&op.TaskRunning{Header: story.Header()})
	if err != nil {
		t.Fatal(err)
	}
	story.Write(op.TypeTaskRunning, data)

	s.want(Reader{})
}

func TestLogGoesOnAfterAnInterruption(t *testing.T) {
	s := newLogSources(t)
	s.startOp().Failed(op.KindInterrupted, op.EffectNone)
	s.task.Phase = Ended
	s.task.Exit = "expired"

	s.want(Reader{}, "it failed", LastLine("expired"))
}

func TestLogOnlyNamesOtherGuestsToReadersWhoSeeThem(t *testing.T) {
	s := newLogSources(t)
	story := s.startOp()
	story.Append(&op.Failed{
		Header: story.Header(), Kind: op.KindPrecondition, Effect: op.EffectNone, Message: "guest 106 is its clone",
		Evidence: &op.Evidence{Effect: op.EffectNone, Reasons: []string{op.FieldClones + ": guest 106 is its clone"}},
	})

	s.want(Reader{SeesGuests: true}, LastLine("guest 106"))
	s.want(Reader{}, LastLine(inUseElsewhere))
}

func TestLogWarnsOfOfflineNodes(t *testing.T) {
	s := newLogSources(t)
	s.request.Plan.Unknown = []op.PlanGap{{Kind: op.GapOffline, Unread: &op.UnreadList{{Node: "pve2", Guests: []string{"qemu/106"}}}}}
	s.want(Reader{}, "pve2")

	s.task.recycled = true
	s.want(Reader{}, "pve2", LastLine(OK))
}

func TestBinLogFollowsTheRequestThatReplacedItsOwn(t *testing.T) {
	s := newLogSources(t)
	s.takeOverStay(loggedOrder)
	s.want(Reader{}, LastLine(OK))

	s.takeOverStay(newerOrder)
	s.want(Reader{}, string(newerOrder[:8]), "bob", LastLine(OK))
}

func TestBinLogNamesNoDayForAHeldGuest(t *testing.T) {
	s := newLogSources(t)
	s.task.recycled = true
	s.request.StandingOrder = newerOrder
	s.request.NotBefore = loggedAt

	for _, held := range []bool{false, true} {
		s.request.Status.Blocked = held
		if log, err := s.read(Reader{}); err != nil || strings.Contains(log[0], "2026") == held {
			t.Errorf("held %t: got %q, %v", held, log, err)
		}
	}
}

func TestBinLogWarnsAfterAKeep(t *testing.T) {
	s := newLogSources(t)
	s.takeOverStay(loggedOrder)
	s.request.Status = &request.Status{Phase: request.PhaseEnded, Guest: bin.StateKept, Damage: &request.Damage{Finding: "guest 106"}}

	s.want(Reader{SeesGuests: true}, "guest 106", "remove it again", LastLine(OK))
	s.want(Reader{}, "check them", "remove it again", LastLine(OK))
}

func TestBinLogEndsAStayWithoutEvents(t *testing.T) {
	s := newLogSources(t)
	s.task.recycled = true
	s.request.Status.Phase = request.PhaseEnded

	s.want(Reader{}, "has left", LastLine(OK))
}
