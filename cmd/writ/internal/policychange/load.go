package policychange

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/restore"
)

// ReadForStart reads the policy file, and returns why no start or takeover may load it. The file is only nil if it can't be parsed.
func ReadForStart(c *config.Config, history gate.History, from leader.Provenance, now time.Time) (*config.PolicyFile, error) {
	file, err := config.ReadPolicy(c.Policy.Path)
	if err == nil {
		_, err = file.Compile(1)
	}
	if err == nil {
		err = CheckUndoIsSafe(c, file.Document)
	}
	if err != nil || len(history) == 0 {
		return file, err
	}
	on := gate.Occasion{Now: now, Agreed: WasAgreed(file, history[len(history)-1].Serial)}
	on.Retired = restore.RetiredKeys(slices.Collect(maps.Keys(from.Accepted)))
	if c.Store.Remote() { // an embedded ledger has only one instance, even if that has got another name
		on.Instance = c.Instance
	}
	return file, history.CheckLoad(file.Document, on)
}

// CheckUndoIsSafe rejects a policy with a recycle bin if the service couldn't fence its calls.
func CheckUndoIsSafe(c *config.Config, doc gate.PolicyDocument) error {
	if c.Host.Proxmox.User == "" && doc.HasUndo() {
		return errors.New("policy: undo needs a service user (host.proxmox.user): " +
			"without one, a lost call could destroy a guest that was kept")
	}
	return nil
}

// Inspect runs the checks of ReadForStart, and returns the findings for writ status and writ doctor.
func Inspect(c *config.Config, history gate.History, from leader.Provenance, now time.Time) attention.PolicyFile {
	file, err := ReadForStart(c, history, from, now)
	found := attention.PolicyFile{Path: c.Policy.Path, Rejected: err}
	if outdated, ok := errors.AsType[*gate.OutdatedError](err); ok {
		found.Outdated, found.Rejected = outdated.Why, nil
	}
	if file == nil {
		return found
	}
	found.Document = file.Document
	if n := len(history); n > 0 && !file.Document.SameAs(history[n-1].Policy) {
		found.Withdraws = file.Document.Withdraws(history[n-1].Policy, now)
	}
	return found
}
