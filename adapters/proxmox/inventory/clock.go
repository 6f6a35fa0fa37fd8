package inventory

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
)

// Time returns the clock of a quorate node, which can be a second behind.
func (cl *Cluster) Time(ctx context.Context) (time.Time, error) {
	at, state, err := cl.findQuorate(ctx, "")
	if err != nil {
		return time.Time{}, fmt.Errorf("ask for the time: %w", err)
	}
	return cl.localTime(ctx, at, state)
}

type (
	clockOf      string // a node
	clockReading struct{ there, here time.Time }
)

// NodeTime reads a node's clock, which can be a second behind. If the look has just read it, NodeTime adds the elapsed time to that
// reading instead, unless this machine has slept since, or its clock was set by more than host.MaxLookAge.
func (cl *Cluster) NodeTime(ctx context.Context, node string) (time.Time, error) {
	look := cmp.Or(host.LookOf(ctx), new(host.Look))
	stored, _ := look.Answers.Load(clockOf(node))
	r, known := stored.(clockReading)
	if age := journal.Age(time.Now(), r.here); known && age >= 0 && age <= host.MaxLookAge {
		return r.there.Add(time.Since(r.here)), nil
	}
	answer, err := cl.TypedAt(cl.At(node)).Time(api.ReadAgain(ctx), node)
	if err != nil {
		return time.Time{}, err
	}
	if answer.Time < 1e9 || answer.Time > 1e11 {
		return time.Time{}, fmt.Errorf("GET /nodes/%s/time: the clock shows %d, which is not plausible", node, answer.Time)
	}
	there := time.Unix(answer.Time, 0).UTC()
	look.Answers.Store(clockOf(node), clockReading{there, time.Now()})
	return there, nil
}

// Uptime returns how many seconds a node has been running.
func (cl *Cluster) Uptime(ctx context.Context, node string) (uint64, error) {
	path := "/nodes/" + url.PathEscape(node) + "/status"
	var answer struct {
		Uptime *api.Number `json:"uptime"`
	}
	if err := cl.ReadNode(ctx, node, path, &answer); err != nil {
		return 0, err
	}
	if answer.Uptime == nil || *answer.Uptime < 0 {
		return 0, fmt.Errorf("GET %s: the answer holds no uptime", path)
	}
	return uint64(*answer.Uptime), nil
}

// NodeTimeAt converts the start of a look to the clock of the node that dates the op's task. It returns 0 if the
// token may not read that clock; the caller then uses the service's clock.
func (cl *Cluster) NodeTimeAt(ctx context.Context, node string, began time.Time) (int64, error) {
	now, err := cl.NodeTime(ctx, node)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return now.Add(-time.Since(began)).Unix(), nil
}

// ClockAhead returns how far a node's clock is ahead of now, and the maximum error: the node's clock is
// truncated to seconds, and its answer takes time.
func (cl *Cluster) ClockAhead(ctx context.Context, node string, now func() time.Time) (ahead, margin time.Duration, err error) {
	before := now()
	there, err := cl.NodeTime(api.ReadAgain(ctx), node)
	if err != nil {
		return 0, 0, err
	}
	took := now().Sub(before)
	const half = time.Second / 2 // on average, truncation loses this
	return there.Add(half).Sub(before.Add(took / 2)), took/2 + half, nil
}
