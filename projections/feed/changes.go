package feed

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/text"
)

// maxParams limits how many names of parameters an event has. No call of Proxmox VE's own page has as many.
const maxParams = 100

// maxParamName is longer than the name of any parameter of Proxmox VE. Longer names are left out, because programs would take
// a shortened one for a name.
const maxParamName = 60

// OfChange describes an entry of the record of changes, or returns nil if it isn't for collectors.
func OfChange(l change.Entry, agent, instance string) *notice.Event {
	e := &notice.Event{
		ID: fmt.Sprintf("%s-%s-%d", cmp.Or(l.ID, instance), l.Kind, l.At.UnixNano()), Time: l.At, Kind: notice.ChangeEvent,
		Agent: agent, Instance: instance, Change: l.ID,
	}

	switch {
	case l.Gap != nil:
		e.Type, e.Outcome = "ChangesMissed", notice.Failure
		e.Message = fmt.Sprintf("%s passed without being recorded, from %s to %s",
			text.Count(l.Gap.Missed, "change", "changes"), l.Gap.From.Format(time.RFC3339), l.Gap.Until.Format(time.RFC3339))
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
		e.Message = text.Shorten(l.Call.String()+": "+l.Text, MaxMessage)
		if l.Result.Status == statusUnauthorized {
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
		e.Type, e.Message = "ChangeCalled", text.Shorten(l.Call.String(), MaxMessage)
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

// statusUnauthorized is the HTTP status of a failed sign-in.
const statusUnauthorized = 401
