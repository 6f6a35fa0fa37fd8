package proxmox

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// Enrolment is a guest's mark.
type Enrolment struct {
	Node   string `json:"node"`
	WritID string `json:"writ_id"`
	// Already means that the guest had the mark before.
	Already bool `json:"already"`
}

// markTries is how often Enrol tries while the configuration changes.
const markTries = 3

// Enrol adds a mark of 128 random bits to a guest's description, unless it has one. The mark distinguishes the guest
// from a later one with its VMID; containers have nothing else that does.
//
// The write includes the digest of what was read, so it never overwrites another change. After an error the mark may
// exist: call it again. The mark migrates with the guest. A restore restores the backup's description.
func (h *Host) Enrol(ctx context.Context, target op.Target) (Enrolment, error) {
	g, err := inventory.GuestOf(target)
	if err != nil {
		return Enrolment{}, err
	}

	for range markTries {
		at, err := h.Locate(ctx, target.Node, g)
		if err != nil {
			return Enrolment{}, fmt.Errorf("enrol %s: %w", target, err)
		}
		if !at.Found {
			return Enrolment{}, fmt.Errorf("enrol %s: there is no such guest", target)
		}

		seen := at.Config.Seen
		if seen.WritID != "" {
			return Enrolment{Node: seen.Node, WritID: seen.WritID, Already: true}, nil
		}

		id, err := h.mark(ctx, at.Config, g)
		if inventory.IsConfigConflict(err) || inventory.IsNoGuest(err, seen.Node, g) {
			continue // it has changed since the read
		}
		if err != nil {
			return Enrolment{}, fmt.Errorf("enrol %s: %w", target, err)
		}
		return Enrolment{Node: seen.Node, WritID: id}, nil
	}
	return Enrolment{}, fmt.Errorf("enrol %s: its configuration keeps changing", target)
}

// mark appends the mark to a guest's description.
func (h *Host) mark(ctx context.Context, config inventory.GuestConfig, g op.Guest) (string, error) {
	description := config.Option("description")
	if strings.Contains(description, "writ-id:") {
		return "", fmt.Errorf("its description has a malformed writ-id mark, or conflicting ones: remove them by hand")
	}
	var bits [16]byte
	_, _ = rand.Read(bits[:]) // never fails
	id := hex.EncodeToString(bits[:])
	marked := inventory.AddLine(description, "writ-id:"+id)
	query := url.Values{"description": {marked}, "digest": {config.Seen.Digest}}
	if !inventory.NotesFit(marked) {
		return "", fmt.Errorf("its description has no room for a mark (the host accepts %d characters): shorten it",
			inventory.MaxNotes)
	}
	node := config.Seen.Node
	m := api.Mutation{
		Kind: api.Mark, Scope: api.Scope{Node: node, Guest: g},
		Request: op.Request{Method: http.MethodPut, Path: api.GuestPath(node, g) + "/config", Query: query.Encode()},
	}
	if err := h.configure(ctx, m); err != nil {
		return "", err
	}
	return id, nil
}

// configure is Connection.Configure. If it is refused, it names the missing privilege.
func (h *Host) configure(ctx context.Context, m api.Mutation) error {
	err := h.launcher.Configure(ctx, m)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
		who := h.TokenID
		if h.service != nil {
			who = h.service.User
		}
		return fmt.Errorf("%w: give %s VM.Config.Options on /vms/%d", err, who, m.Scope.Guest.VMID)
	}
	return err
}
