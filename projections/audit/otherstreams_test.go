package audit_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/projections/audit"
)

func TestAuditChecksOtherStreams(t *testing.T) {
	type event struct {
		stream, typ string
		data        any
	}
	clients, notices, link := client.Stream("terraform"), notice.StreamPrefix+"team", signin.Stream(op.DigestOf([]byte("link")))
	of := func(name string) client.Header { return client.Header{Client: name, Agent: "lab"} }
	found := event{clients, client.TypeFoundTaken, client.FoundTaken{Header: of("terraform"), VMID: 911}}
	read := event{notices, notice.TypeRead, notice.Handled{Recipient: "team"}}
	alarm := event{notice.AlarmStream, notice.TypeAlarm, notice.RaisedAlarm{Message: "launching is stopped"}}
	tasks := event{outside.Stream, outside.TypeTasksRead, outside.TasksRead{}}
	in := event{link, signin.TypeSignedIn, signin.SignedIn{Caller: "alice"}}
	tap := event{
		signin.PasskeyPrefix + op.DigestOf([]byte("challenge")).String(),
		signin.TypePasskeySignedIn,
		signin.PasskeySignedIn{Person: "alice"},
	}
	for name, tt := range map[string]struct {
		first, next event
		want        audit.Kind // empty: no finding
	}{
		"client: shown guests": {found, event{clients, client.TypeSawGuests, client.SawGuests{Header: of("terraform")}}, ""},
		"client: another's event": {
			found, event{clients, client.TypeSawGuests, client.SawGuests{Header: of("ansible")}}, audit.Contradiction,
		},
		"client: malformed":    {found, event{clients, client.TypeOrdered, []int{1}}, audit.BadEvent},
		"client: unknown type": {found, event{clients, "ClientForged", client.SawGuests{Header: of("terraform")}}, audit.UnknownEvent},
		"notice: sent": {
			read, event{notices, notice.TypeSent, notice.Handled{Recipient: "team", ID: "a", Kind: notice.Alarm}}, "",
		},
		"notice: another's event":  {read, event{notices, notice.TypeSent, notice.Handled{Recipient: "boss"}}, audit.Contradiction},
		"notice: malformed":        {read, event{notices, notice.TypeRead, []int{1}}, audit.BadEvent},
		"notice: unknown type":     {read, event{notices, "NoticeForged", notice.Handled{Recipient: "team"}}, audit.UnknownEvent},
		"alarm: another":           {alarm, alarm, ""},
		"alarm: malformed":         {alarm, event{notice.AlarmStream, notice.TypeAlarm, []int{1}}, audit.BadEvent},
		"alarm: unknown type":      {alarm, event{notice.AlarmStream, "AlarmForged", notice.RaisedAlarm{}}, audit.UnknownEvent},
		"outside: destroyed":       {tasks, event{outside.Stream, outside.TypeDestroyed, outside.Destroyed{User: "root@pam"}}, ""},
		"outside: malformed":       {tasks, event{outside.Stream, outside.TypeDestroyed, []int{1}}, audit.BadEvent},
		"outside: unknown type":    {tasks, event{outside.Stream, "Created", outside.Destroyed{}}, audit.UnknownEvent},
		"sign-in: signed out":      {in, event{link, signin.TypeSignedOut, signin.SignedOut{Caller: "alice"}}, ""},
		"sign-in: link used twice": {in, event{link, signin.TypeSignedIn, signin.SignedIn{Caller: "mallory"}}, audit.Contradiction},
		"passkey: replayed":        {tap, tap, audit.Contradiction},
		"sign-in: malformed":       {in, event{link, signin.TypeSignedOut, []int{1}}, audit.BadEvent},
		"sign-in: unknown type":    {in, event{link, "SignedOff", signin.SignedOut{}}, audit.UnknownEvent},
		"sign-in: without a link":  {in, event{signin.StreamPrefix + "alice", signin.TypeSignedIn, signin.SignedIn{}}, audit.BadStream},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			for _, e := range []event{tt.first, tt.next} {
				r.journal(e.stream, "correlation", e.typ, e.data)
			}
			report := verify(t, r.memory, audit.Options{})
			counted := report.Counts.Clients + report.Counts.Notices + report.Counts.SignIns
			switch {
			case tt.want == "" && (len(report.Findings) > 0 || counted != 2):
				t.Errorf("got %+v and %d valid events, want no finding and 2", report.Findings, counted)
			case tt.want != "" && (len(report.Findings) != 1 || report.Findings[0].Kind != tt.want):
				t.Errorf("got %+v, want one finding, %s", report.Findings, tt.want)
			}
		})
	}
}
