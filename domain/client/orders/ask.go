package orders

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// askPeople opens a request for signatures, for exactly the guest that was judged.
func (d *Desk) askPeople(ctx context.Context, p preparation) error {
	return d.withSpec(ctx, p, func(by request.Caller, spec request.Spec) error {
		_, err := d.cfg.Requests.Make(ctx, by, spec.AfterStop(p.call.after))
		return err
	})
}

// withSpec calls ask with the request for an order, and words its error for the client.
func (d *Desk) withSpec(ctx context.Context, p preparation, ask func(request.Caller, request.Spec) error) error {
	call, o, why := p.call, p.order, p.verdict.why
	by := request.Caller{Name: call.by.Client, HostUser: call.by.user(), Tool: !call.by.Page}
	var cant op.Obstacle
	err := ask(by, request.Spec{
		Intent: o.Intent, Nonce: o.Nonce, AtGateway: true, Origin: call.by.origin(call.in), Kept: call.kept != nil,
		Reason: reason(call, p.meaning, why.String()), CallerReason: o.Reason, Cover: p.verdict.cover,
		Means: func(seen op.Observed) string {
			if t := d.task(ctx, o); t.Phase == Ended && !t.untried { // people have said no while the target was being read
				cant = op.Because(t.Exit)
			} else if call.guest != nil && client.GuestOf(seen).Compare(*call.guest) != op.MatchSame && seen.Digest != call.seen.Digest {
				cant = op.Becausef("guest %d has changed while writ was checking it: try again", seen.VMID)
			} else {
				cant = d.whyCannotRun(ctx, call, host.Obstacles(o.Intent, call.by.visible(seen)))
			}
			return cant.String()
		},
	})

	var no *request.RefusedError
	switch {
	case err == nil:
		return nil
	case !errors.As(err, &no):
		return unavailable("people can't be asked: %v", err)
	case cant.Exists():
		return refused("%s", cant)
	}

	refusal := refused("people can't be asked: %v", no)
	if no.Reason == string(gate.OutOfScope) && call.guest == nil && !call.in.About().GrantedByTopic {
		refusal.Why += ". If the storage is newer than the policy, sudo writ setup offers to add a rule for all storages"
	}
	if why.Exists() && call.guest == nil {
		refusal.Why += ". " + why.String()
	}
	return refusal
}

// user is the user of the host for whom the client acts.
func (c Caller) user() string {
	user, _, _ := strings.Cut(c.AuthID, "!")
	return user
}

// origin returns the origin of a request that the client's call leads to.
func (c Caller) origin(in op.Intent) request.Origin {
	if !c.Page {
		return request.Origin{Kind: request.FromTool}
	}
	return request.Origin{Kind: request.FromClick, Person: personOf(c.Client), Button: in.About().Button}
}

// reason describes the order to the people who decide, with the arguments for and against it.
func reason(call opCall, m client.Meaning, why string) string {
	var said []string
	from := ""
	if call.by.Address != "" {
		from = ", from " + call.by.Address
	}
	if call.by.Page {
		said = append(said, call.by.origin(call.in).ClickText()+from)
		if m.Verdict != client.Means && !m.Unseen {
			said = append(said, m.Why)
		}
	} else {
		said = append(said, call.by.Client+" asked Proxmox VE for this"+from, m.Why)
		if call.in.Class == op.GuestStop || call.in.Class == op.GuestShutdown {
			said = append(said, "Tools often stop a guest just before they destroy it")
		}
	}
	said = slices.DeleteFunc(append(said, why), func(s string) bool { return s == "" })
	return text.Clip(strings.Join(said, ". "), maxReason) // a plain cut could end in a space, which no document allows
}

// personOf shortens a client's name to that of the person, if it is one who signed in: "alice@pve" is "alice".
func personOf(name string) string {
	if person, realm, _ := strings.Cut(name, "@"); !strings.Contains(realm, "!") {
		return person
	}
	return name
}

// maxReason leaves room in a document for the caller's own reason.
const maxReason = 750
