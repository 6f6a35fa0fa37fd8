package gateway

import (
	"context"
	"crypto/sha256"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// MayOnGuest checks with the host that the sender of a request has a privilege on a guest. If not, the error is a *Refusal.
func (c *Callers) MayOnGuest(ctx context.Context, r *http.Request, vmid int, privilege string) error {
	return c.meets(ctx, r, needOnGuest(vmid, privilege))
}

// auditorFor is how long the answer of Audits is remembered: the host's page asks for its list of tasks every few seconds.
const auditorFor = time.Minute

// mostAudits limits the size of that cache.
const mostAudits = 1 << 16

// An audit is the question whether a credential may audit an object.
type audit struct {
	who               [sha256.Size]byte
	object, privilege string
}

type auditAnswer struct {
	may   bool
	until time.Time
}

// Audits reports whether the sender of a request may see a target: its guest, or else its storage or node.
func (c *Callers) Audits(ctx context.Context, r *http.Request, t op.Target) (bool, error) {
	object, privilege := "/nodes/"+t.Node, "Sys.Audit"
	switch storage, _, _ := strings.Cut(t.Volume, ":"); {
	case t.Owner() != 0:
		object, privilege = "/vms/"+strconv.Itoa(t.Owner()), "VM.Audit"
	case storage != "":
		object, privilege = "/storage/"+storage, "Datastore.Audit"
	}
	return c.holdsLately(ctx, r, object, privilege)
}

// holdsLately reports whether the sender of a request has a privilege to see an object. The answer can be as old as auditorFor.
func (c *Callers) holdsLately(ctx context.Context, r *http.Request, object, privilege string) (bool, error) {
	who, err := c.credentialOf(r.Header)
	if err != nil {
		return false, err
	}
	asked := audit{who.digest(), object, privilege}
	c.mu.Lock()
	known := c.audits[asked]
	c.mu.Unlock()
	if c.now().Before(known.until) {
		return known.may, nil
	}
	held, err := c.privilegesOf(ctx, who, object)
	if err != nil {
		return false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.audits == nil || len(c.audits) >= mostAudits {
		c.audits = make(map[audit]auditAnswer)
	}
	c.audits[asked] = auditAnswer{held[privilege], c.now().Add(auditorFor)}
	return held[privilege], nil
}
