package gateway

import (
	"context"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/domain/op"
)

// ReplicatedConfig implements call.Host.
func (h hostView) ReplicatedConfig(path string, vmid int) (map[string]string, error) {
	ctx := h.r.Context()
	if err := h.g.cfg.Callers.meets(ctx, h.r, needOnGuest(vmid, "VM.Config.Disk")); err != nil {
		return nil, err
	}
	session, err := h.g.cfg.Callers.SessionOf(h.r)
	if err != nil {
		return nil, err
	}

	// The service reads first, because the host silently leaves out the jobs of guests that the reader may not audit.
	var jobs []map[string]any
	err = h.g.readAsService(ctx, "/cluster/replication", "", &jobs)
	if isForbidden(err) {
		err = session.Read(ctx, "/cluster/replication", "", &jobs)
	}

	isOfGuest := func(job map[string]any) bool { return asParameter(job["guest"]) == strconv.Itoa(vmid) }
	if err != nil || !slices.ContainsFunc(jobs, isOfGuest) {
		return nil, err
	}
	return readSettings(ctx, changeReader{h.g, session}, path)
}

// readDrives is readOld for a call that turns replication off.
func readDrives(ctx context.Context, s dataReader, c op.Call) (digest string, _ error) {
	now, err := readSettings(ctx, s, c.At)
	for name := range c.Form {
		if diskName.MatchString(name) && now[name] != "" {
			c.Old.Set(name, now[name])
		}
	}
	return now["digest"], err
}
