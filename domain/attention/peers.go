package attention

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A Peer is another instance of the same ledger.
type Peer struct {
	Report     op.InstanceReported // its newest one
	Runs       bool
	SharesName bool // with another instance that is running
}

// OfPeer lists why another instance couldn't take this one's place. own has this instance's digests.
func OfPeer(p Peer, own op.InstanceDigests) (all []Entry) {
	name := p.Report.Instance
	entry := func(topic, text, remedy string) Entry {
		return Entry{Kind: OtherInstance, Subject: name + " " + topic, Text: "Instance " + name + " " + text, Remedy: remedy, Notify: IfLasting}
	}

	if !p.Runs {
		how := "has been silent since "
		if p.Report.Phase == op.InstanceStopped {
			how = "has been stopped since "
		}
		gone := entry("gone", how+p.Report.At.UTC().Format(time.RFC3339)+", so it can't take over",
			"Start it, or see its log. If you have retired it, this entry ends a day after that time")
		return []Entry{gone}
	}

	if p.SharesName {
		all = append(all, entry("name", "shares its name with another instance",
			"Give each machine its own value for instance in writ.yaml, and restart the service there"))
	}

	if p.Report.Problem != "" {
		broken := entry("broken", describeProblem(p.Report.Problem), "Run writ status and writ doctor on its machine")
		broken.NeedsHost = p.Report.Problem == op.InstanceLacksHost
		all = append(all, broken)
	}

	theirs := p.Report.Digests
	for _, setting := range []struct {
		topic, what, remedy string
		differs             bool
	}{
		{
			"tokens", "tokens", "Copy the newer tokens_file to the other machine. If both are equal, compare tokens and clients in writ.yaml",
			theirs.Tokens != own.Tokens,
		},
		{"clients", "clients of the gateway", "Copy the newer serve.proxmox_clients_file to the other machine", theirs.Clients != own.Clients},
		{
			"recipients", "recipients of notices", "Make notify equal in both configurations, copy the files that it names, and restart the service",
			theirs.Recipients != own.Recipients,
		},
		{
			"self", "guests or storages under self", "List those of all instances in each configuration, and restart the services",
			theirs.Self != own.Self,
		},
	} {
		if setting.differs {
			all = append(all, entry(setting.topic, "has other "+setting.what+" than this one", setting.remedy))
		}
	}
	return all
}

func describeProblem(p op.InstanceProblem) string {
	switch p {
	case op.InstanceLacksHost:
		return "can't use Proxmox VE"
	case op.InstanceHalted:
		return "can't start operations"
	case op.InstanceCannotWrite:
		return "can't write to its disk"
	case op.InstanceWrongClock:
		return "can't take over, because its clock is too far off Proxmox VE's"
	}
	return "has a problem" // that only a later version knows
}
