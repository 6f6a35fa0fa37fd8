package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections"
)

// A DecisionKind says what people decided.
type DecisionKind string

// The kinds.
const (
	Approval     DecisionKind = "approval"
	Freeze       DecisionKind = "freeze"
	Unfreeze     DecisionKind = "unfreeze"
	PolicyChange DecisionKind = "policy" // such as a new person
)

// A Decision is something that people did, and that has no op of its own.
type Decision struct {
	Kind DecisionKind `json:"kind"`
	At   time.Time    `json:"at"`
	// By is empty for a change of the policy, whose author isn't on record.
	By     []string `json:"by,omitempty"`
	Text   string   `json:"text"`
	Detail string   `json:"detail,omitempty"`
	// Nonce, Target and Reason are those of the approved request. A search for it also finds its approvals.
	Nonce  op.Nonce  `json:"nonce,omitempty"`
	Target op.Target `json:"target,omitzero"`
	Reason string    `json:"reason,omitempty"`
	// Cursor begins a page with this decision.
	Cursor Cursor `json:"-"`
}

// maxDetail limits the description of a change of the policy, in bytes.
const maxDetail = 600

// recordDecision adds the decision that an event of a request, a freeze or a policy records, if any. The audit reports events that
// can't be read.
func recordDecision(ctx context.Context, view *projections.Changes, e eventstore.Recorded) (err error) {
	var d Decision
	switch e.Type {
	case request.TypeApproved:
		d, err = approvalOf(ctx, view, e)
	case standing.TypeFrozen, standing.TypeUnfrozen:
		d = freezeOf(e)
	case gate.TypeLoaded:
		d, err = policyChangeOf(ctx, view, e)
	}
	if err != nil || d.Kind == "" {
		return err
	}
	data, err := op.Marshal(d)
	if err == nil {
		view.Set(decisions+string(sortKeyOf(d.At, e.Position)), data)
	}
	return err
}

func approvalOf(ctx context.Context, view *projections.Changes, e eventstore.Recorded) (Decision, error) {
	var approved request.Approved
	if op.Unmarshal(e.Data, &approved) != nil {
		return Decision{}, nil //nolint:nilerr // see recordDecision
	}
	d := Decision{Kind: Approval, At: approved.At, By: []string{approved.Person}, Nonce: approved.Nonce}
	d.Text = approved.Person + " approved a request"
	payload, _, err := view.Get(ctx, asked+string(approved.Nonce))
	if doc, invalid := request.ParseDocument(payload); invalid == nil {
		d.Text, d.Target = fmt.Sprintf("%s approved “%s”", approved.Person, notice.IntentText(doc)), doc.Target
		d.Reason = doc.Reason
	}
	return d, err
}

func freezeOf(e eventstore.Recorded) (d Decision) {
	event, err := standing.Decode(e.Type, e.Data)
	if err != nil {
		return d
	}
	switch event := event.(type) {
	case *standing.Frozen:
		d = Decision{Kind: Freeze, At: event.At, By: []string{event.By}, Text: "Standing orders and the recycle bin were frozen"}
		d.Detail = "“" + text.Clip(event.Reason, maxMessage) + "”"
	case *standing.Unfrozen:
		d = Decision{Kind: Unfreeze, At: event.At, Text: "The freeze was ended"}
		for _, s := range event.Signers[:min(len(event.Signers), maxSigners)] {
			if !slices.Contains(d.By, s.Person) {
				d.By = append(d.By, s.Person)
			}
		}
	}
	return d
}

func policyChangeOf(ctx context.Context, view *projections.Changes, e eventstore.Recorded) (Decision, error) {
	var before, now gate.Loaded
	previous, found, err := view.Get(ctx, newestPolicy)
	if err != nil || op.Unmarshal(e.Data, &now) != nil {
		return Decision{}, err
	}
	view.Set(newestPolicy, e.Data)
	if !found || op.Unmarshal(previous, &before) != nil { // the first policy isn't a change
		return Decision{}, nil //nolint:nilerr // see recordDecision
	}
	d := Decision{Kind: PolicyChange, At: now.At, Text: "The policy changed"}
	d.Detail = text.Clip(strings.Join(gate.Diff(before.Policy, now.Policy), " "), maxDetail)
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(now.Policy.People)), func(name string) bool {
		_, known := before.Policy.People[name]
		return known
	})
	switch {
	case len(added) == 1:
		d.Text = added[0] + " was added to the policy"
	case len(added) > 1:
		d.Text = fmt.Sprintf("%d people were added to the policy", len(added))
	}
	return d, nil
}

// A DecisionPage is part of the list of decisions, newest first. Next is as in a [Page].
type DecisionPage struct {
	Lag       projections.Lag // as in a Page
	Decisions []Decision
	Next      *Cursor
}

// Decisions returns a page of the decisions that match a query's guest, node, person, signer, search and times. It ignores the
// other filters.
func (o *Ops) Decisions(ctx context.Context, q Query) (page DecisionPage, err error) {
	if q.After != nil && q.After.Format != format {
		return page, &ForeignCursorError{q.After.Format, format}
	}

	at, end := q.bounds()
	page.Lag, err = o.view.ReadLatest(ctx, q.After != nil, func(view projections.ViewReader) error {
		examined := 0
		for e, err := range view.ScanFrom(ctx, decisions, decisions+string(at)) {
			d := Decision{Cursor: Cursor{format, sortKey(strings.TrimPrefix(e.Key, decisions))}}
			switch {
			case err != nil:
				return fmt.Errorf("list decisions: %w", err)
			case d.Cursor.at >= end:
				return nil
			case examined == maxRows || len(page.Decisions) == q.Limit || d.Cursor.Began().Before(q.PageEnds):
				page.Next = &d.Cursor
				return nil
			}

			examined++
			if err := op.Unmarshal(e.Value, &d); err != nil {
				return fmt.Errorf("an entry of the view can't be read, rebuild the view: %w", err)
			}
			isNamed, err := d.isAbout(ctx, view, &q)
			if err != nil {
				return fmt.Errorf("list decisions: %w", err)
			}
			if isNamed && d.matches(&q) {
				page.Decisions = append(page.Decisions, d)
			}
		}
		return nil
	})
	return page, err
}

// isAbout checks a query's name. Its Orders only cover the newest guests of that name, so the op's row decides for older ones.
func (d *Decision) isAbout(ctx context.Context, view projections.ViewReader, q *Query) (bool, error) {
	if q.Name == "" || q.hasOrder(d.Nonce) {
		return true, nil
	}
	at, found, err := view.Get(ctx, byNonce+string(d.Nonce))
	if err != nil || !found {
		return false, err
	}
	var r row
	data, _, err := view.Get(ctx, rows+string(at))
	if err == nil {
		err = r.parse(data)
	}
	return strings.EqualFold(r.Name, q.Name), err
}

// matches checks all filters but the name.
func (d *Decision) matches(q *Query) bool {
	switch {
	case !q.matchesVMID(d.Target),
		q.Signer != "" && (d.Kind == Freeze || !slices.Contains(d.By, q.Signer)),
		q.Node != "" && d.Target.Node != q.Node,
		q.Person != "" && !slices.Contains(d.By, q.Person):
		return false
	case change.BeginsID(string(d.Nonce), strings.ToLower(q.Search)), q.searchFinds(d.Nonce):
		return true
	}
	texts := append([]string{d.Text, d.Detail}, d.By...)
	if d.Nonce != "" {
		texts = append(texts, d.Target.String(), d.Reason)
	}
	return change.Mentions(strings.Join(texts, "\n"), strings.ToLower(q.Search))
}
