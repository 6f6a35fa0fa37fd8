package request

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A request can become its guest's order much later than it was made, after an approval or a crash. So what its call knew about
// the guest is recorded first, in a stream of its own.

const (
	// DraftPrefix and the SHA-256 of a request's document make the name of the stream with its draft. Two calls can compete for
	// one nonce, so the name follows the document.
	DraftPrefix = "draft-"
	// TypeDrafted is the type of Drafted.
	TypeDrafted = "WaitDrafted"
)

// Drafted records what the call that makes a guest wait knew about the guest and its caller. It has no effect without its
// request.
type Drafted struct {
	bin.Draft

	Nonce op.Nonce `json:"nonce"` // of the request
	// Kept means that people have kept the guest before, even if it has another identity by now.
	Kept bool `json:"kept,omitzero"`
}

// Type implements journal.Event.
func (*Drafted) Type() string { return TypeDrafted }

func draftStreamOf(made *Made) journal.Stream[*Drafted] {
	return journal.Stream[*Drafted]{
		Name: DraftPrefix + made.DocumentSHA256.String(), Correlation: string(made.Nonce),
		Fold: func(earlier *Drafted, rec op.Record) (*Drafted, error) {
			e, err := op.DecodeAs(rec.Type, rec.Data, new(Drafted))
			switch {
			case err != nil:
				return nil, err
			case earlier != nil:
				return nil, errors.New("the draft exists already")
			case e.Nonce != made.Nonce:
				return nil, fmt.Errorf("it is of nonce %s", e.Nonce.Short())
			}
			return e, nil
		},
	}
}

// recordDraft appends the draft of a request that is about to be recorded, if it has one.
func (d *Desk) recordDraft(ctx context.Context, made *Made) error {
	if made.draft == nil {
		return nil
	}
	made.draft.Nonce = made.Nonce
	_, err := journal.New(d.cfg.Store, d.cfg.Clock, draftStreamOf(made)).Update(ctx, func(earlier *Drafted) (journal.Event, error) {
		if earlier != nil {
			return nil, nil // the call was repeated
		}
		return made.draft, nil
	})
	return err
}

// loadDraft reads the draft of a request. It returns nil if an older version has made the request. A damaged draft counts as
// none, because it must not stop people from keeping the guest.
func (d *Desk) loadDraft(ctx context.Context, h History) (*Drafted, error) {
	draft, err := draftStreamOf(h.Made).Load(ctx, d.cfg.Store)
	if err != nil && !isCorrupt(err) {
		return nil, unavailable("the request can't be read: %v", err)
	}
	return draft, nil
}
