//go:build slow || long

package installations

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// judgeStored compares the status that a view has stored for each order with the one that its streams give.
func (w *world) judgeStored() {
	s, everyone := w.at.Service, request.Caller{ReadsAll: true}
	if s == nil {
		return
	}
	ctx := w.T.Context()
	var nonces []op.Nonce
	orders := eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.RequestPrefix}}
	for e, err := range s.Store.ReadAll(ctx, eventstore.Cursor{}, orders) {
		if err != nil {
			return // the database is down
		}
		if _, n, found := strings.Cut(string(e.Stream), "-"); found && e.Revision == 0 {
			nonces = append(nonces, op.Nonce(n))
		}
	}
	before, _ := s.Store.Newest(ctx)
	compare := func(n op.Nonce, stored, folded any, unread error) {
		got, _ := json.Marshal(stored)
		want, _ := json.Marshal(folded)
		if now, _ := s.Store.Newest(ctx); unread == nil && now == before && !bytes.Equal(got, want) {
			w.breach("law 6, stored status", "of order %.8s, the view has\n%s\nand its streams say\n%s", string(n), got, want)
		}
	}
	stored := s.Desk.Stored(ctx, nonces)
	for n, ended := range stored {
		folded, err := s.Desk.Status(ctx, everyone, n)
		compare(n, ended.Status, folded, err)
	}
	page, _ := s.Desk.List(ctx, everyone, request.Query{Limit: request.MaxPage})
	for _, listed := range page.Requests {
		if _, isStored := stored[listed.Nonce]; isStored {
			folded, err := s.Desk.Get(ctx, everyone, listed.Nonce)
			compare(listed.Nonce, listed, folded, err)
		}
	}
}
