// Package standingpreset makes the usual standing orders for people who write no YAML. It derives the terms from the everyday role,
// changes the policy so that it permits them, and has the order signed. The private key never reaches the service.
package standingpreset

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

const (
	// Lifetime is how long a new order is valid.
	Lifetime = 366 * 24 * time.Hour
	// PerDay is the usual limit. Further removals become ordinary requests.
	PerDay = 20
)

// Terms say whose removals need no approval.
type Terms struct {
	// Client is the gateway's name for a tool, or a login such as root@pam.
	Client string
	// Clicks means all guests that the everyday role covers, instead of those that the client has made.
	Clicks bool
	// Undo is each guest's time in the recycle bin.
	Undo   time.Duration
	PerDay int
}

// Shortest returns the everyday role's time in the recycle bin, which an order can't undercut. It is 0 without a recycle bin.
func Shortest(doc gate.PolicyDocument) time.Duration {
	rule, _ := ownerrole.Rule(doc)
	undo, _ := text.ParseDuration(rule.Undo) // without undo it is 0
	return undo
}

// Check returns why a policy can't be made to permit the terms.
func (t Terms) Check(doc gate.PolicyDocument) error {
	switch shortest := Shortest(doc); {
	case shortest == 0:
		return errors.New("role " + ownerrole.Role + " has no recycle bin. To turn it on: writ setup --recycle-bin 14d")
	case t.Undo < shortest:
		return fmt.Errorf("%s is shorter than the policy's recycle bin of %s. A shorter time needs a rule of its own: "+
			"see Standing orders in docs/gateway.md", text.DurationInWords(t.Undo), text.DurationInWords(shortest))
	case t.Undo > signedop.MaxUndo:
		return fmt.Errorf("%s is longer than %s", text.DurationInWords(t.Undo), text.DurationInWords(signedop.MaxUndo))
	}
	return nil
}

// Allow changes a policy so that the everyday role may sign the terms.
func (t Terms) Allow(c *policychange.Change) {
	doc := c.Document()
	role := doc.Roles[ownerrole.Role]
	allowLifetime(c)
	i := slices.IndexFunc(role.Allow, func(r gate.Rule) bool { return slices.Contains(r.Classes, op.GuestDestroy) })
	c.Set("true", "roles", ownerrole.Role, "allow", i, "standing_undo")
	for _, class := range t.classes(doc) {
		if !slices.Contains(role.Allow[i].Classes, class) {
			c.Add(string(class), "roles", ownerrole.Role, "allow", i, "classes")
		}
	}
}

func allowLifetime(c *policychange.Change) {
	if longest, _ := text.ParseDuration(c.Document().Roles[ownerrole.Role].MaxStandingLifetime); longest < Lifetime {
		c.Set(text.FormatDuration(Lifetime), "roles", ownerrole.Role, "max_standing_lifetime")
	}
}

// classes returns what the order allows. Tools stop a guest before they remove it, and would wait there for an approval.
func (t Terms) classes(doc gate.PolicyDocument) []op.Class {
	stopsPass := slices.ContainsFunc(doc.WithoutApproval, func(r gate.PowerRule) bool { return slices.Contains(r.Classes, op.GuestStop) })
	if t.Clicks || stopsPass {
		return []op.Class{op.GuestDestroy}
	}
	return []op.Class{op.GuestDestroy, op.GuestStop, op.GuestShutdown}
}

// Order returns the order for the terms. Put adds its nonce, audience, requester and times.
func (t Terms) Order(doc gate.PolicyDocument) signedop.StandingOrder {
	s := signedop.StandingOrder{
		Version: signedop.StandingOrderVersion, Client: t.Client, Classes: t.classes(doc), Role: ownerrole.Role,
		Undo: text.FormatDuration(t.Undo), Limits: []signedop.Limit{{Ops: t.PerDay, Per: "1d"}},
		Only: signedop.Only{Own: true}, Reason: t.Client + " cleans up its own guests",
	}
	if t.Clicks {
		rule, _ := ownerrole.Rule(doc)
		s.On, s.Only = signedop.On{VMIDs: rule.On.VMIDs, Pools: rule.On.Pools}, signedop.Only{}
		s.Reason = "the recycle bin empties itself"
	}
	return s
}
