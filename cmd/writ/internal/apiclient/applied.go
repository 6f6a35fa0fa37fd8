package apiclient

import (
	"context"
	"net/url"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// RestoreNote qualifies an answer about an id that a restored ledger doesn't know.
const RestoreNote = "writ was restored from a backup, and may have lost this order. Give its file instead, or check its target in Proxmox VE"

// IsApplied asks whether one order has run. The writ is nil if the caller only has an id.
func (c *Client) IsApplied(ctx context.Context, id string, writ *signedop.Unverified) (answer ops.Applied, err error) {
	path := "/v1/applied/" + id
	err = c.Get(ctx, path, &answer)

	// The audience only matters after a restore, and an older service would reject it.
	if err == nil && writ != nil && answer.WasRestored() {
		err = c.Get(ctx, path+AudienceQuery(writ), &answer)
	}
	return answer, err
}

// AudienceQuery returns the query by which a restored ledger recognises a file that it has never seen. It is empty for nil.
func AudienceQuery(writ *signedop.Unverified) string {
	if writ == nil {
		return ""
	}
	return "?audience=" + url.QueryEscape(writ.UnverifiedDocument().Audience)
}

// DoubtText returns what a list adds to the state of an order that may have run. The status may be nil.
func DoubtText(s *request.Status) string {
	if s == nil || !s.MayHaveRun {
		return ""
	}
	return ", may have run"
}
