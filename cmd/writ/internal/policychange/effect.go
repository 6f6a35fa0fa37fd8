package policychange

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// An Effect says how the changed policy differs from the one in force. Commands embed it in their results.
type Effect struct {
	// Changes are in the words of notices. They include the file's other edits.
	Changes []string `json:"policy_changes,omitempty"`
	// Weaker are the changes that drop a demand, or allow more. It also names the standing orders that gain by them.
	Weaker []string `json:"weaker,omitempty"`
	// Unmet describes the roles that could be met before, and can't afterwards.
	Unmet []string `json:"unmet_roles,omitempty"`
	// Requests and StandingOrders have a line for each one that the change ends or delays.
	Requests       []string `json:"affected_requests,omitempty"`
	StandingOrders []string `json:"ended_standing_orders,omitempty"`
	// MovedTo is the file to which a draft moves.
	MovedTo string `json:"draft_moved_to,omitempty"`

	// Stranded are the requests that will expire before their guest's new day.
	Stranded []requests.OpRequest `json:"-"`

	path   string
	edits  []string // of the draft
	lines  string   // the file's diff, if it was asked for
	notes  []string
	unread error // why requests and standing orders are unknown
}

// Effect compares the changed policy with the one in force.
func (c *Change) Effect(ctx context.Context, now time.Time) Effect {
	e := Effect{path: c.Path}
	before, after := c.inForce.Document(), c.Document()
	file, _ := config.ParsePolicy(c.Path, []byte(c.Before)) // Against has parsed it
	if c.inForce == nil {
		before = file.Document
	}

	if c.isDraft && !before.SameAs(file.Document) {
		e.edits = gate.Diff(before, file.Document)
	}
	if c.opts.Diff && c.Draft.Changed() {
		e.lines = c.Difference()
	}

	if c.replaces && c.aside != "" {
		e.MovedTo = c.aside
		note := fmt.Sprintf("%s is not the policy in force. It moves to %s, and its edits are not loaded.", c.Path, c.aside)
		if keys := c.keysLeftInDraft(after, now); len(keys) > 0 {
			note += fmt.Sprintf("\nThat file still holds %s: correct that before you use it.", strings.Join(keys, " and "))
		}
		e.notes = append(e.notes, note)
	}

	if before.SameAs(after) {
		return e
	}
	isFirst := len(before.Roles) == 0
	for _, change := range gate.Changes(before, after) {
		e.Changes = append(e.Changes, change.Text)
		if change.Weaker && !isFirst {
			e.Weaker = append(e.Weaker, change.Text)
		}
	}
	if c.shared {
		e.notes = append(e.notes, "If other instances share the ledger, copy "+c.Path+" to them afterwards.")
	}

	enrolled, joined := withoutInvited(after)
	policy, invalid := gate.Compile(enrolled, c.inForce.Serial()+1)
	if invalid != nil || isFirst { // Write rejects an invalid policy
		return e
	}
	e.Unmet = newlyUnmet(before, policy, joined, now)
	if c.inForce != nil || c.unknown != nil {
		e.unread = c.findAffected(ctx, &e, policy, now)
	}
	return e
}

// withoutInvited leaves out the holders who have no key yet, so that the policy compiles. They can't have signed anything, so
// the same requests and standing orders end without them. It also returns the roles that they join.
func withoutInvited(doc gate.PolicyDocument) (_ gate.PolicyDocument, joined []string) {
	doc.Roles = maps.Clone(doc.Roles)
	for name, role := range doc.Roles {
		enrolled := slices.DeleteFunc(slices.Clone(role.Holders), func(h string) bool { return len(doc.People[h].Keys) == 0 })
		if len(enrolled) < len(role.Holders) {
			role.Holders = enrolled
			doc.Roles[name], joined = role, append(joined, name)
		}
	}
	return doc, joined
}

// newlyUnmet skips the roles that an invited person joins, because after lacks that person.
func newlyUnmet(before gate.PolicyDocument, after *gate.Policy, joined []string, now time.Time) (texts []string) {
	var known []gate.UnmetRole
	if policy, err := gate.Compile(before, 1); err == nil {
		known = policy.UnmetRoles(now)
	}
	for _, u := range after.UnmetRoles(now) {
		switch {
		case slices.Contains(joined, u.Role), slices.ContainsFunc(known, func(k gate.UnmetRole) bool { return k.Text == u.Text }):
		case len(u.Requesters) == 0:
			texts = append(texts, u.Text+", so it can no longer be met")
		default:
			texts = append(texts, fmt.Sprintf("role %s can no longer be met for requests of %s, because another person must approve them",
				u.Role, strings.Join(u.Requesters, " or ")))
		}
	}
	return texts
}

func (c *Change) findAffected(ctx context.Context, e *Effect, after *gate.Policy, now time.Time) error {
	if c.service == nil {
		return errNotRunning
	}
	open, err := c.service.OpenRequests(ctx)
	if err != nil {
		return err
	}
	return errors.Join(c.findEndedOrders(ctx, e, after, now), c.findAffectedRequests(ctx, e, open, after.Document()))
}

// findEndedOrders adds the standing orders that the changed policy ends, and those that allow more afterwards.
func (c *Change) findEndedOrders(ctx context.Context, e *Effect, after *gate.Policy, now time.Time) error {
	var list requests.StandingList
	if err := c.service.Get(ctx, "/v1/standing", &list); err != nil {
		return err
	}

	for _, o := range list.StandingOrders {
		state := standing.State(o.State)
		if state == standing.StateVoid || state == standing.StateExpired {
			continue
		}

		if err := c.service.Get(ctx, "/v1/standing/"+o.Nonce, &o); err != nil {
			return err
		}
		signed, err := signedop.ParseStandingOrder(o.Envelope)
		if err != nil {
			return err
		}

		change := gate.ChangeOfStandingOrder(now, c.inForce, after, signed)
		switch {
		case change == nil:
		case !change.Ends:
			e.Weaker = append(e.Weaker, fmt.Sprintf("Standing order %.8s of %s allows more: %s. "+
				"To prevent that, first run: writ standing void %.8[1]s --reason TEXT", o.Nonce, o.Client, change.What))
		case state != standing.StateRefused:
			e.StandingOrders = append(e.StandingOrders, fmt.Sprintf("%.8s  of %s, signed by %s: %s",
				o.Nonce, o.Client, strings.Join(o.SignedBy, " and "), change.What))
		}
	}
	return nil
}

// Print describes the effect for people. It prints nothing if there is none.
func (e Effect) Print(to io.Writer) {
	w := console.SafeWriter{W: to}
	list := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(w, "\n%s\n\n  %s\n", title, strings.Join(lines, "\n  "))
		}
	}

	list(e.path+" has other edits that are not in force:", e.edits)
	list("This will be changed in the policy:", slices.DeleteFunc(slices.Clone(e.Changes), func(change string) bool {
		return slices.Contains(e.Weaker, change) || slices.Contains(e.edits, change)
	}))
	list("This makes the policy weaker:", e.Weaker)
	if e.lines != "" {
		fmt.Fprintf(w, "\nThis will be changed in %s:\n%s\n", e.path, e.lines)
	}

	list("This affects open requests:", e.Requests)
	list("These standing orders will end. Their programs need new ones:", e.StandingOrders)
	if e.unread != nil {
		fmt.Fprintf(w, "\nThis can affect open requests, even approved ones, and standing orders. They can't be read: %v\n", e.unread)
	}

	for _, note := range e.notes {
		fmt.Fprintf(w, "\n%s\n", note)
	}
	if len(e.Unmet) > 0 {
		fmt.Fprintln(w)
		console.PrintWarnings(w, e.Unmet)
	}
}
