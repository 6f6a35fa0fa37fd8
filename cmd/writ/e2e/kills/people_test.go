//go:build slow || long

package kills_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// giveUp settles what the host's evidence doesn't decide, once no request can be on its way. The
// effect is unknown, so these writs never run again, and other operations on their targets
// continue.
func (s *site) giveUp(base string, r ops.Recovery) {
	s.t.Helper()
	if !r.CaughtUp || !r.Surveyed || !s.cluster.still() {
		return
	}
	for _, it := range r.Ops {
		needsPeople := rightlyOpen(it) || isUndecidedAfterSecondRestore(it, s.cluster.effects)
		if !needsPeople || it.Revision == nil {
			continue
		}
		now := time.Now().UTC().Truncate(time.Second)
		envelope, err := signedop.SealResolution(signedop.Resolution{
			Version: 1, Nonce: op.Nonce(it.Nonce), Audience: s.load.audience, Attempt: it.Attempt, Revision: *it.Revision,
			Verdict: signedop.VerdictFailed, Effect: op.EffectUnknown, Role: "resolver", RequestedBy: "alice",
			NotBefore: now.Add(-time.Minute), ExpiresAt: now.Add(time.Hour), Reason: "the outcome is unknown",
		}, alice())
		if err != nil {
			s.t.Fatal(err)
		}
		body := fmt.Sprintf(`{"envelope":%q}`, base64.StdEncoding.EncodeToString(envelope))
		resp, err := s.load.client.Post(base+"/v1/recovery/"+it.Nonce+"/resolve", "application/json", strings.NewReader(body))
		if err != nil {
			s.t.Fatal(err)
		}
		resp.Body.Close()
		switch resp.StatusCode {
		case http.StatusOK:
			s.givenUp++
		case http.StatusConflict, http.StatusServiceUnavailable: // it has moved on, or recovery is at it
		default:
			s.t.Errorf("settle op %s: %s", it.OpID, resp.Status)
		}
	}
}
