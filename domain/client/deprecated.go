package client

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
)

// NoteLaunch is NoteOp for an unknown op, so the record ends for good.
//
// Deprecated: Use [Book.NoteOp].
func (b *Book) NoteLaunch(ctx context.Context, in op.Intent) error { return b.NoteOp(ctx, "", in) }
