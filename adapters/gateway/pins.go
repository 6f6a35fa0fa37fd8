package gateway

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// The recycle bin lifts the protection of a backup that has a pin's line, without approval. So no call may add that line, and a call
// that protects a backup removes it.

// pinWait is how long a call waits for an op on its backup. The host's page gives up after 30 s.
const pinWait = 20 * time.Second

// editBackup forwards a harmless change of a backup's notes or protection.
func (g *Gateway) editBackup(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) {
	if _, ok := g.identify(w, r, c); !ok {
		return
	}

	backup := op.Target{Volume: c.EditedVolume()}
	mayBePinned := g.mayBePinned(r.Context(), backup)
	edit := func() {
		switch _, hasLine := retention.PinnedBy(c.Params.Get("notes")); {
		case c.Params.Get("protected") == "1":
			g.adoptPin(w, r, c, v, mayBePinned)
		case hasLine:
			g.keepPinLine(w, r, c, v)
		default:
			g.forwardWrite(w, r, c, v, nil)
		}
	}
	if !mayBePinned {
		edit()
		return
	}

	// Notes have no digest. Without the backup's lock, a lift that has already read them would remove the new protection, a pin would
	// make it temporary, and an edit could bring back a line that has just been removed.
	ctx, cancel := context.WithTimeout(r.Context(), pinWait)
	defer cancel()
	if err := g.cfg.Engine.WhileIdle(ctx, op.Intent{Class: op.BackupProtect, Target: backup}, edit); err != nil {
		replyNotDone(w, c, "writ may be changing the temporary protection of this backup", err)
	}
}

// mayBePinned reports whether the recycle bin may set or lift a backup's protection. While the ledger is unavailable, no op starts, so
// its last state is good enough.
func (g *Gateway) mayBePinned(ctx context.Context, backup op.Target) bool {
	brief, cancel := context.WithTimeout(eventstore.FailFast(ctx), ownStreamTime)
	defer cancel()

	isRecorded, _ := g.cfg.HasPinRecord(brief, backup)
	isUnknown := brief.Err() != nil // a ledger that is only slow stops no op
	return isRecorded || isUnknown || g.recycled(ctx)[backup.Owner()] != nil
}

// adoptPin forwards a call that protects a backup, and makes it remove a pin's line. The protection is then the caller's, and stays when
// the guest's wait ends.
func (g *Gateway) adoptPin(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict, mayBePinned bool) {
	notes := c.Params.Get("notes")
	if !c.Params.Has("notes") {
		var err error
		notes, err = g.backupNotes(r, c)
		if err != nil && mayBePinned {
			refuseCaller(w, c, err) // otherwise the caller would rely on a protection that writ may lift
			return
		}
	}

	if own := retention.WithoutPin(notes); own != notes {
		c.Params["notes"] = []string{own}
		setForm(r, c)
	}
	g.forwardWrite(w, r, c, v, nil)
}

// keepPinLine forwards notes with a pin's line, if the backup already has that line.
func (g *Gateway) keepPinLine(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) {
	switch notes, err := g.backupNotes(r, c); {
	case err != nil:
		refuseCaller(w, c, err)
	case retention.AddsPin(notes, c.Params.Get("notes")):
		g.refuse(w, r, c, call.Verdict{Why: "notes: " + call.OwnLine})
	default:
		g.forwardWrite(w, r, c, v, nil)
	}
}

// backupNotes reads the notes of the backup that a call edits.
func (g *Gateway) backupNotes(r *http.Request, c call.Call) (string, error) {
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
		return "", errors.New("the host can't read the backup's notes, which show whether its protection is temporary")
	}
	return *backup.Notes, nil
}
