package gateway

import (
	"errors"
	"net/http"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// adoptPin makes a call that protects a backup also remove the line of the recycle bin's temporary protection. The protection is then
// the caller's, and stays when the guest's wait ends. It returns false if it has answered the call.
func (g *Gateway) adoptPin(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	vmid := op.ParseVolumeID(c.ProtectedBackup()).BackupOwner
	if vmid == 0 {
		return true
	}

	notes, err := g.notesAfter(r, c)
	if err != nil && g.recycled(r.Context())[vmid] != nil {
		refuseCaller(w, c, err) // otherwise the caller would rely on a protection that writ may lift
		return false
	}

	if own := retention.WithoutPin(notes); own != notes {
		c.Params["notes"] = []string{own}
		setForm(r, c)
	}
	return true
}

// notesAfter returns the notes that a backup has after a call that edits it.
func (g *Gateway) notesAfter(r *http.Request, c call.Call) (string, error) {
	if c.Params.Has("notes") {
		return c.Params.Get("notes"), nil
	}

	session, err := g.cfg.Callers.SessionOf(r)
	if err != nil {
		return "", err
	}

	var backup struct {
		Notes *string `json:"notes"`
	}
	if err := session.Read(r.Context(), c.Path, "", &backup); err != nil {
		return "", err
	}
	if backup.Notes == nil { // the host leaves out what it can't read
		return "", errors.New("the host can't read the backup's notes, so its protection may stay temporary")
	}
	return *backup.Notes, nil
}
