package apiclient

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// RestoreNote qualifies an answer about an id that a restored ledger doesn't know.
const RestoreNote = "writ was restored from a backup, and may have lost this order. Give its file instead, or check its target in Proxmox VE"

// MentionRestore adds to the error for an unknown short id that the ledger was restored, if it was.
func (c *Client) MentionRestore(ctx context.Context, unknown error) error {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()

	anyNonce := strings.Repeat("0", op.MinNonceDigits) // the answer for every nonce shows a restore
	answer, _ := c.Once().IsApplied(ctx, anyNonce, nil)
	if !answer.WasRestored() {
		return unknown
	}
	return fmt.Errorf("%w. %s", unknown, route.RestoreNote)
}

// IsApplied asks whether one order has run. The writ is nil if the caller only has an id.
func (c *Client) IsApplied(ctx context.Context, id string, writ *signedop.Unverified) (ops.Applied, error) {
	return get[ops.Applied](ctx, c, "/v1/applied/"+id+AudienceQuery(writ))
}

// AudienceQuery returns the query by which a restored ledger recognises a file that it has never seen. It is empty for nil.
func AudienceQuery(writ *signedop.Unverified) string {
	if writ == nil {
		return ""
	}
	return "?audience=" + url.QueryEscape(writ.UnverifiedDocument().Audience)
}

// DoubtText returns what a list adds to the state of an order whose outcome isn't proven. The status may be nil.
func DoubtText(s *request.Status) string {
	switch {
	case s == nil:
		return ""
	case s.MayHaveRun:
		return ", may have run"
	case len(s.LateCalls) > 0:
		return settledText(s) + ", then a late call"
	}
	return settledText(s)
}

func settledText(s *request.Status) string {
	if len(s.SettledBy) == 0 {
		return ""
	}
	return console.OneLine(", settled by " + strings.Join(s.SettledBy, " and "))
}
