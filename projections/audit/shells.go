package audit

import (
	"regexp"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/change"
)

// A Shell is a shell on a node that passed the gateway without approval. Approved ones are ops.
type Shell struct {
	At      time.Time `json:"at"`
	User    string    `json:"user"`
	Address string    `json:"address"`
	Node    string    `json:"node"`

	id string // of its change
}

var shellPath = regexp.MustCompile(`^/nodes/([^/]+)/(?:termproxy|vncshell|spiceshell)$`)

// addShell lists a call if it opens a shell.
func (c *Changes) addShell(e change.Entry) {
	if m := shellPath.FindStringSubmatch(e.Call.Path); m != nil {
		from := change.Origin(e.Call.Address, e.Loaded().Call.ForwardedFor)
		c.Shells = append(c.Shells, Shell{At: e.At, User: SafeLine(e.Call.User), Address: SafeLine(from), Node: SafeLine(m[1]), id: e.ID})
	}
}

// dropRefusedShell removes a shell that the host has refused. Without an answer, it may have been opened.
func (c *Changes) dropRefusedShell(e change.Entry) {
	if e.Result.Status < 400 || e.Result.Status > 499 {
		return
	}
	c.Shells = slices.DeleteFunc(c.Shells, func(s Shell) bool { return s.id == e.ID })
}
