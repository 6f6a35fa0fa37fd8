package gateway

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// Shelf implements call.Host.
func (h hostView) Shelf(node, storage string, vmid int) (retention.Shelf, error) {
	session, err := h.g.cfg.Callers.SessionOf(h.r)
	if err != nil {
		return retention.Shelf{}, err
	}
	return readShelf(h.r.Context(), session, node, storage, strconv.Itoa(vmid))
}

// readShelf reads a guest's backups as a caller. The rights to make a backup show all of them (pve-storage
// Storage.pm#check_volume_access).
func readShelf(ctx context.Context, s Session, node, storage, vmid string) (retention.Shelf, error) {
	var defaults struct {
		Rule string `json:"prune-backups"`
	}
	var rows []struct {
		VolID     string `json:"volid"`
		CTime     any    `json:"ctime"`
		Protected any    `json:"protected"`
	}

	at := "/nodes/" + url.PathEscape(node)
	if err := s.Read(ctx, at+"/vzdump/defaults", "storage="+url.QueryEscape(storage), &defaults); err != nil {
		return retention.Shelf{}, err
	}
	query := url.Values{"content": {"backup"}, "vmid": {vmid}}
	if err := s.Read(ctx, at+"/storage/"+url.PathEscape(storage)+"/content", query.Encode(), &rows); err != nil {
		return retention.Shelf{}, err
	}

	shelf := retention.Shelf{Rule: defaults.Rule}
	for _, row := range rows {
		made, err := strconv.ParseInt(asParameter(row.CTime), 10, 64)
		if err != nil {
			return retention.Shelf{}, fmt.Errorf("the host lists backup %.128q without a time", row.VolID)
		}
		shelf.Backups = append(shelf.Backups, retention.Backup{ID: row.VolID, Time: made, Protected: asParameter(row.Protected) == "1"})
	}
	return shelf, nil
}

// readBackupsAtRisk is readOld for a backup that prunes. The approval ends if the list or the retention changes.
func readBackupsAtRisk(ctx context.Context, s Session, c op.Call) error {
	storage := c.Form.Get("storage")
	shelf, err := readShelf(ctx, s, c.Named["node"], storage, c.Form.Get("vmid"))
	if err != nil {
		return err
	}
	names := shelf.AtRisk()
	for i, id := range names {
		names[i] = strings.TrimPrefix(id, storage+":backup/")
	}
	c.Old.Set(op.OldAtRisk, strings.Join(names, ", "))
	c.Old.Set(op.OldRetention, shelf.Rule)
	return nil
}
