package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// A reading is what a subscriber, a status query and an auditor learn over HTTP.
type reading struct {
	received, exported []delivery
	unsigned           []string // the streams of the recycle bin's own ops, which have no writ
	applied            ops.AppliedList
	recovery           ops.Recovery
	report             *audit.Report
}

// sceneReaders compares the subscriber's events and both projections with an audited export.
func sceneReaders() scene {
	var r reading
	return scene{
		title: "Subscribe, query and audit",
		story: "A subscriber has followed every op since scene 1, and has resumed after the kill. Now a\n" +
			"program asks the two projections, and an auditor replays the ledger.",
		play: func(ctx context.Context, w *world) error {
			if err := r.read(ctx, w); err != nil {
				return err
			}
			w.show.say("GET /v1/events has delivered %d events of ops", len(r.received))
			w.show.say("GET /v1/applied lists %d used writs, and GET /v1/recovery lists %d ops in flight",
				len(r.applied.Nonces), len(r.recovery.Ops))
			w.show.say("GET /v1/audit/export lets the auditor check %d attempts again", r.report.Counts.Attempts)
			return nil
		},
		claims: func(context.Context, *world) ([]claim, error) { return r.claims(), nil },
	}
}

func (r *reading) read(ctx context.Context, w *world) error {
	export, err := w.export(ctx)
	if err != nil {
		return err
	}
	if err := r.replay(ctx, export); err != nil {
		return err
	}
	if len(r.exported) == 0 {
		return errors.New("the export has no op")
	}
	r.received = w.subscriber.await(ctx, r.exported[len(r.exported)-1])
	for range 100 { // projections lag behind the ledger
		_, appliedErr := w.call(ctx, http.MethodGet, "/v1/applied", w.token, nil, &r.applied)
		_, recoveryErr := w.call(ctx, http.MethodGet, "/v1/recovery", w.token, nil, &r.recovery)
		if err := errors.Join(appliedErr, recoveryErr); err != nil || count(r.claims(), func(c claim) bool { return !c.Holds }) == 0 {
			return err
		}
		if err := (clock.System{}).Wait(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// replay audits an export, and lists its events of ops.
func (r *reading) replay(ctx context.Context, export []byte) error {
	source, err := audit.OpenExport(bytes.NewReader(export), 0)
	if err != nil {
		return err
	}
	if r.report, err = audit.Verify(ctx, source, audit.Options{}); err != nil {
		return err
	}
	if source, err = audit.OpenExport(bytes.NewReader(export), 0); err != nil {
		return err
	}
	for e, err := range audit.ReadAhead(ctx, source, nil) {
		if err != nil {
			return err
		}
		if strings.HasPrefix(string(e.Stream), op.StreamPrefix) {
			r.exported = append(r.exported, delivery{string(e.Stream), uint64(e.Revision), e.Type})
		}
		if started := new(op.Started); e.Type == op.TypeStarted && op.Unmarshal(e.Data, started) == nil && started.Keyless {
			r.unsigned = append(r.unsigned, string(e.Stream))
		}
	}
	return nil
}

func (r *reading) claims() []claim {
	var succeeded, applied []string
	for _, e := range r.exported {
		if e.event == op.TypeSucceeded && !slices.Contains(r.unsigned, e.stream) {
			succeeded = append(succeeded, e.stream)
		}
	}
	for _, n := range r.applied.Nonces {
		if n.State == op.StateSucceeded.String() {
			applied = append(applied, op.Nonce(n.Nonce).Stream())
		}
	}
	slices.Sort(succeeded)
	slices.Sort(applied)
	return []claim{
		claimEqual("the subscriber got each op's events once and in order", fmt.Sprint(r.received), fmt.Sprint(r.exported)).main(),
		claimEqual("the applied writs match the ledger's successes", fmt.Sprint(applied), fmt.Sprint(succeeded)).main(),
		claimEqual("the recovery queue is up to date and empty", r.recovery.CaughtUp && len(r.recovery.Ops) == 0, true),
		claimEqual("the audit finds every signature, decision and hash chain sound", r.report.Sound, true).main(),
	}
}

// export downloads the ledger as an auditor does.
func (w *world) export(ctx context.Context) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.base+"/v1/audit/export", http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+w.token)
	resp, err := w.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("export the ledger: %s", resp.Status)
	}
	return io.ReadAll(resp.Body)
}
