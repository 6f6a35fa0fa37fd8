package executor

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Attempt is a checked announcement.
type Attempt struct {
	Announced *op.Launching

	Class   op.Class
	Request op.Request
	Target  op.Target
	Node    string   // that carries out the request
	Guest   op.Guest // zero if the target is none
	Seen    op.Observed

	TaskType, TaskID string // of the task that the request starts
	// ByRoot means that only root@pam may send the request, with a ticket instead of a token.
	ByRoot bool

	Token attemptToken

	// recheck holds the reads that precede a write to the guest's configuration. The write sends the digest from those reads. A
	// destroy from the recycle bin reads after its token has got its privilege. Marking a guest continues the op's look. The
	// field is nil for other launches.
	recheck *host.Look
	// waitedForToken is how long its token and rights took. It is only set for the Recheck that follows them.
	waitedForToken time.Duration
}

// tokenComment describes the attempt in a token's comment.
func (t Attempt) tokenComment() string {
	if t.Target.Guest != nil {
		return fmt.Sprintf("target=%s/%d", t.Guest.Type, t.Guest.VMID)
	}
	return "target=" + strings.ReplaceAll(t.Target.Key(), " ", "_")
}

// query returns the announced query, or an empty one if it is invalid.
func (t Attempt) query() url.Values {
	q, err := url.ParseQuery(t.Request.Query)
	if err != nil {
		return nil
	}
	return q
}

// archive returns the id of the observed backup.
func (t Attempt) archive() string {
	if t.Seen.Archive == nil {
		return ""
	}
	return t.Seen.Archive.ID
}

// snapshot returns the name of the observed snapshot.
func (t Attempt) snapshot() string {
	if t.Seen.Snapshot == nil {
		return ""
	}
	return t.Seen.Snapshot.Name
}

// attemptToken is an announced attempt's token, and whether this Host can revoke it.
type attemptToken struct {
	// Name is the name of the attempt's own token, or "" with a shared one.
	Name string
	// Untouchable is why this Host can't change the attempt's token, or "".
	Untouchable string
}

// tokenOf reads an announcement's credential. It doesn't depend on the present configuration.
func (h *Connection) tokenOf(l *op.Launching) (attemptToken, error) {
	user, name, _ := strings.Cut(l.Credential, "!")
	if !api.AttemptTokenForm.MatchString(name) {
		return attemptToken{}, nil
	}
	if want := access.TokenName(l.Nonce, l.Attempt); name != want {
		return attemptToken{}, fmt.Errorf("the announced credential %s is not that of attempt %d of this op",
			api.Clip(l.Credential), l.Attempt)
	}
	s := attemptToken{Name: name}
	switch {
	case h.Service == nil:
		s.Untouchable = "no service user is configured: give the password of " + user
	case h.Service.User != user:
		s.Untouchable = fmt.Sprintf("the service user is %s: "+
			"give the password of %s for as long as attempts of it are open", h.Service.User, user)
	}
	return s, nil
}
