package audit

import (
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/signin"
)

// decode reads an event of a stream that only has events of one type. It reports other types and malformed data.
func decode[T any](t *tally, e *eventstore.Recorded, typ string) (v T, ok bool) {
	if e.Type != typ {
		t.find(UnknownEvent, e, "", typ, e.Type)
		return v, false
	}
	if err := op.Unmarshal(e.Data, &v); err != nil {
		t.find(BadEvent, e, "", "data in the form of "+typ, err.Error())
		return v, false
	}
	return v, true
}

// featureEvent checks a record of a feature, and notes a format that is too high for this version.
func (w *opsAuditor) featureEvent(e *eventstore.Recorded) {
	if w.follow(e) {
		if used, ok := decode[feature.Used](w.tally, e, feature.TypeUsed); ok && !used.IsKnown() {
			w.newer = append(w.newer, SafeLine(used.Feature))
			// Even without another finding, a newer format may have a stream that this version would overlook.
			w.find(UnknownEvent, e, "", fmt.Sprintf("a format up to %d", eventstore.Format), SafeLine(used.Feature))
		}
	}
}

// alarmEvent checks an alarm of the log.
func (w *opsAuditor) alarmEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	if alarm, ok := decode[notice.RaisedAlarm](w.tally, e, notice.TypeAlarm); ok {
		w.alarms.add(alarm.At, alarm.Message)
		w.instances[alarm.Instance] = true
		w.counts.Notices++
	}
}

// outsideEvent checks a record of what was destroyed without an op.
func (w *opsAuditor) outsideEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	ev, err := outside.Decode(e.Type, e.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		w.find(UnknownEvent, e, "", "an event about what was destroyed without an op", e.Type)
	case err != nil:
		w.find(BadEvent, e, "", "data in the form of "+e.Type, err.Error())
	default:
		w.counts.Notices++
	}
	w.alarms.addOutside(ev)
}

// noticeEvent checks a record of who was notified.
func (w *opsAuditor) noticeEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	if !slices.Contains([]string{notice.TypeSent, notice.TypeGivenUp, notice.TypeRead}, e.Type) {
		w.find(UnknownEvent, e, "", "an event about notices", e.Type)
		return
	}
	h, ok := decode[notice.Handled](w.tally, e, e.Type)
	switch {
	case !ok:
	case notice.StreamPrefix+h.Recipient != string(e.Stream):
		w.find(Contradiction, e, "", "notices of the recipient whose stream it is", "one of "+h.Recipient)
	default:
		w.counts.Notices++
	}
}

// signInEvent checks that a sign-in link was used at most once, and that the person signed out at most once.
func (w *opsAuditor) signInEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}

	ok := false
	switch e.Type {
	case signin.TypeSignedIn:
		var in signin.SignedIn
		in, ok = decode[signin.SignedIn](w.tally, e, e.Type)
		w.instances[in.Instance] = true
	case signin.TypeSignedOut:
		_, ok = decode[signin.SignedOut](w.tally, e, e.Type)
	default:
		w.find(UnknownEvent, e, "", "an event about sign-ins", e.Type)
	}

	switch {
	case !ok:
	case !signin.IsStream(string(e.Stream)):
		w.find(BadStream, e, "", signin.StreamPrefix+" and the SHA-256 of a link", string(e.Stream))
	case slices.Index(signin.EventTypes(), e.Type) != int(e.Revision):
		found := fmt.Sprintf("%s at revision %d", e.Type, e.Revision)
		w.find(Contradiction, e, "", "one sign-in with a link, then at most one sign-out", found)
	default:
		w.counts.SignIns++
	}
}

// passkeyEvent checks that a challenge signed at most one browser in, and that the person signed out at most once.
func (w *opsAuditor) passkeyEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}

	ok, revision := false, eventstore.Revision(0)
	switch e.Type {
	case signin.TypePasskeySignedIn:
		var in signin.PasskeySignedIn
		in, ok = decode[signin.PasskeySignedIn](w.tally, e, e.Type)
		w.instances[in.Instance] = true
	case signin.TypePasskeySignedOut:
		_, ok = decode[signin.PasskeySignedOut](w.tally, e, e.Type)
		revision = 1
	default:
		w.find(UnknownEvent, e, "", "an event about sign-ins with a passkey", e.Type)
	}

	switch {
	case !ok:
	case e.Revision != revision:
		found := fmt.Sprintf("%s at revision %d", e.Type, e.Revision)
		w.find(Contradiction, e, "", "one sign-in with a challenge, then at most one sign-out", found)
	default:
		w.counts.SignIns++
	}
}

// clientEvent checks a record of what a client of the gateway made, saw or ordered.
func (w *opsAuditor) clientEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	ev, err := client.Decode(e.Type, e.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		w.find(UnknownEvent, e, "", "an event about a client", e.Type)
	case err != nil:
		w.find(BadEvent, e, "", "data in the form of "+e.Type, err.Error())
	case client.StreamOf(ev) != string(e.Stream):
		w.find(Contradiction, e, "", "an event of the client or guest whose stream it is", "one of "+client.StreamOf(ev))
	default:
		w.counts.Clients++
		switch ev := ev.(type) {
		case *client.MadeGuest:
			w.clientMade(e, ev)
		case *client.MadeSnapshot:
			w.standing.made.add(w.snapshotKey(ev.Client, ev.Snapshot))
		case *client.Disguised:
			w.clientDisguised(e, ev)
		}
	}
}
