package record

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// redactRequest is redact for the events of requests for signatures.
func (f *feed) redactRequest(ctx context.Context, rec eventstore.Recorded) (data []byte, withheld string, err error) {
	e, err := request.Decode(rec.Type, rec.Data)
	n, ofRequest := request.NonceOfStream(string(rec.Stream))
	if err != nil || !ofRequest || request.HeaderOf(e).Nonce != n {
		return nil, withheldData, nil //nolint:nilerr // what can't be read is not shown, and no fault of the ledger's
	}
	a, ok := e.(*request.Approved)
	if !ok || len(a.Signature) == 0 {
		return rec.Data, "", nil
	}
	if a.Batch == nil { // otherwise it may still be valid for other documents
		may, err := f.mayStillSign(ctx, n)
		if err != nil || !may {
			return rec.Data, "", err
		}
	}
	a.Signature = nil
	if data, err = op.Marshal(a); err != nil {
		return nil, "", fmt.Errorf("show the request %s without a signature: %w", n.Short(), err) // it was decoded just now: can't be
	}
	return data, withheldSignature, nil
}

// mayStillSign reports whether a signature could still make its writ run. A request that can't be read has no
// known expiry.
func (f *feed) mayStillSign(ctx context.Context, n op.Nonce) (bool, error) {
	store := f.api.Ledger
	h, err := request.Load(ctx, store, n)
	if err != nil && route.Corruption(err) == "" {
		return true, err
	}
	var envelope []byte
	if h.Made != nil {
		if envelope, err = signedop.Assemble(h.Made.Document); err != nil {
			return true, nil //nolint:nilerr // it was checked when it was read: can't be
		}
	}
	return f.mayStillRun(ctx, n, envelope)
}
