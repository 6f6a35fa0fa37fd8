package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/text"
)

// changesFor returns the changes that this instance's gateway has recorded, as a collector's source. It reads them from a
// point in time on.
func (s *Service) changesFor(collector string, begin time.Time) notice.Source {
	return notice.Source{
		Follow: func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
			_ = clock.System{}.Wait(ctx, time.Until(begin)) // if ctx ends, the source ends with its error
			return s.changesForCollectors(ctx, after)
		},
		End:      s.changesAtStart,
		Progress: sentChanges(filepath.Join(s.opts.Config.Serve.ProxmoxChanges, "sent-to-"+collector)),
	}
}

// sentChanges is a file with a collector's position in the record of changes, beside that.
type sentChanges string

// Load implements notice.Progress.
func (file sentChanges) Load(context.Context) (after eventstore.Cursor, found bool, err error) {
	text, err := os.ReadFile(string(file))
	if errors.Is(err, fs.ErrNotExist) {
		return after, false, nil
	}
	if err != nil {
		return after, false, err
	}
	at, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 63)
	if err != nil {
		return after, false, fmt.Errorf("%s: not a position in the record of changes; remove the file to begin with the next change", file)
	}
	return cursorOf(change.Position(at)), true, nil
}

// Save implements notice.Progress.
func (file sentChanges) Save(_ context.Context, after eventstore.Cursor) error {
	return files.Replace(string(file), fmt.Appendln(nil, positionOf(after)))
}

func cursorOf(p change.Position) eventstore.Cursor { return eventstore.After(eventstore.Position(p)) }

func positionOf(c eventstore.Cursor) change.Position {
	p, _ := c.Position()
	return change.Position(p)
}

// changesAtStart returns where the record of changes ended when the service started, once the recorder has found that place.
func (s *Service) changesAtStart(ctx context.Context) (eventstore.Cursor, error) {
	if _, err := s.changes.List(ctx, change.Query{Limit: 1}); err != nil {
		return eventstore.Cursor{}, err
	}
	start := s.changes.Start()
	if start == 0 {
		return eventstore.Cursor{}, errors.New("changes can't be recorded yet")
	}
	return cursorOf(start), nil
}

// changesForCollectors returns the changes after a position in their record.
func (s *Service) changesForCollectors(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
	return func(yield func(notice.Happened, error) bool) {
		for l, err := range s.changes.Follow(ctx, positionOf(after)) {
			h := notice.Happened{At: cursorOf(l.Next), CaughtUp: l.CaughtUp}
			if err == nil {
				h.Event = s.changeEvent(l)
			}
			if !yield(h, err) || err != nil {
				return
			}
		}
	}
}

// maxParams limits how many names of parameters an event has. No call of Proxmox VE's own page has as many.
const maxParams = 100

// maxParamName is longer than the name of any parameter of Proxmox VE. Longer names are left out, because programs would take
// a shortened one for a name.
const maxParamName = 60

// changeEvent describes an entry of the record of changes, or returns nil if it isn't for collectors.
func (s *Service) changeEvent(l changefiles.Line) *notice.Event {
	e := &notice.Event{
		ID: fmt.Sprintf("%s-%s-%d", cmp.Or(l.ID, s.opts.Config.Instance), l.Kind, l.At.UnixNano()), Time: l.At, Kind: notice.ChangeEvent,
		Agent: s.opts.Config.Agent, Instance: s.opts.Config.Instance, Change: l.ID,
	}
	switch {
	case l.Gap != nil:
		e.Type, e.Outcome = "ChangesMissed", notice.Failure
		e.Message = fmt.Sprintf("%d changes passed without being recorded, from %s to %s", l.Gap.Missed, l.Gap.From.Format(time.RFC3339),
			l.Gap.Until.Format(time.RFC3339))
	case l.Kind == change.MoreDenied:
		e.Type = "ChangesRefused"
		e.Outcome = notice.Failure
		e.Count = l.Counted()
		e.Message = change.MoreText(l.Counted())
	case l.Kind == change.Denied && l.Call != nil && l.Result != nil:
		describeCall(e, l.Call)
		e.Type = "ChangeRefused"
		e.Outcome = notice.Failure
		e.Refusal = l.Text
		e.Message = text.Shorten(l.Call.String()+": "+l.Text, maxMessage)
		if l.Result.Status == http.StatusUnauthorized {
			e.Type = "SignInFailed"
		}
	case l.Result != nil:
		e.Type, e.Message = "ChangeAnswered", "the host didn't answer, and may have done it"
		switch l.Result.Outcome() {
		case change.Done, change.Started:
			e.Outcome, e.Message = notice.Success, "accepted"
			if l.Result.Task != "" {
				e.Message += ", task " + l.Result.Task
			}
		case change.Failed, change.Refused:
			e.Outcome, e.Message = notice.Failure, "refused with status "+strconv.Itoa(l.Result.Status)
		case change.Unknown, change.Running:
		}
	case l.Call != nil:
		describeCall(e, l.Call)
		e.Type, e.Message = "ChangeCalled", text.Shorten(l.Call.String(), maxMessage)
	default:
		return nil
	}
	return e
}

// describeCall adds the caller and the call to an event.
func describeCall(e *notice.Event, c *change.Call) {
	e.User = c.User
	e.Client = c.Client
	e.Address = c.Address
	e.ForwardedFor = c.ForwardedFor
	e.Method = c.Method
	e.Path = c.Path
	if c.Token != "" {
		e.User += "!" + c.Token
	}
	if part := strings.Split(c.Path, "/"); len(part) > 2 && part[1] == "nodes" {
		e.Node = part[2]
	}
	for _, p := range c.Params[:min(len(c.Params), maxParams)] {
		if len(p.Name) <= maxParamName {
			e.Params = append(e.Params, p.Name)
		}
	}
}
