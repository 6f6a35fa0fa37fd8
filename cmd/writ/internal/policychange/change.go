// Package policychange is the one way in which commands change the policy. The ledger knows which policy is in force. The file
// may be ahead of it, behind it or broken, so every change is compared with the ledger's policy.
//
// A command opens a change, edits it, shows its effect, asks for agreement, and applies it.
package policychange

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A Change is an edit of the policy that isn't in force yet. Edit it with Set and Add.
type Change struct {
	*yamledit.Draft

	opts    Options
	inForce *gate.Policy      // nil if there is none, or if it is unknown
	unknown error             // why the policy in force can't be read
	service *apiclient.Client // nil unless it is running
	shared  bool              // standbys may need a copy of the file
	leader  string            // the other instance that leads, if one is known

	onDisk  []byte // the file as it was read or last written; nil if it is missing
	isDraft bool   // the change builds on edits that aren't in force, and that the user hasn't agreed to
	// replaces means that the change builds on the policy in force instead of the file, which moves to aside.
	replaces bool
	aside    string
}

// Open begins a change of a configuration's policy, whether or not its service is running.
func Open(ctx context.Context, conf *config.Config, o Options) (*Change, error) {
	before, _ := files.Read(conf.Policy.Path, files.MaxYAMLBytes) // open reports the error
	inForce, service, unknown := readInForce(ctx, conf, o.Service)
	c, err := open(conf.Policy.Path, inForce, unknown, o)
	if err != nil {
		return nil, err
	}

	// Other commands may have put a newer policy in force meanwhile. Their file would then pass for a draft, and be moved aside.
	if c.replaces && !bytes.Equal(before, c.onDisk) {
		return nil, files.ChangedError(c.Path)
	}

	if unknown == nil { // otherwise the ledger has just failed, and a retirement must not wait for it again
		c.leader = findLeader(ctx, conf)
	}
	c.service, c.shared = service, conf.Store.Remote() && c.leader == ""
	return c, nil
}

// open is like Against, but the caller may have failed to read the policy in force.
func open(path string, inForce *gate.Policy, unknown error, o Options) (*Change, error) {
	c, err := Against(path, inForce, o)
	switch {
	case unknown == nil:
		return c, err
	case err != nil:
		// Don't fall back on a kept version: it may be older than the policy in force, and bring back a key.
		return nil, fmt.Errorf("%w\nCorrect the file, or let writ read the policy in force, and run this command again: %w", err, unknown)
	}
	// Missing evidence doesn't prove that the file is in force.
	c.unknown, c.isDraft = unknown, o.LoadDraft != Yes && !c.Document().IsTemplate()
	return c, nil
}

// Against begins a change for a caller that knows the policy in force, and runs no service. inForce is nil if there is none.
func Against(path string, inForce *gate.Policy, o Options) (c *Change, err error) {
	c = &Change{opts: o, inForce: inForce}
	if c.onDisk, err = files.Read(path, files.MaxYAMLBytes); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, broken := config.ReadPolicy(path)
	differs := inForce != nil && (broken != nil || !(file.Document.SameAs(inForce.Document()) || WasAgreed(file, inForce.Serial())))
	if differs && (o.LoadDraft == No || (o.Retires && o.LoadDraft != Yes)) {
		return c, c.replaceFile(path, inForce.Document())
	}
	if broken != nil && inForce != nil {
		return nil, fmt.Errorf("%w\nCorrect the file. To go on from the policy in force instead, add --%s no", broken, loadDraftFlag)
	}
	if broken != nil {
		return nil, broken
	}
	c.isDraft = differs && o.LoadDraft != Yes && !file.Document.IsTemplate() // as after a new installation on an old ledger
	c.Draft, err = yamledit.Read(path)
	return c, err
}

// InForce returns the policy in force. It is nil if there is none, or if it can't be read.
func (c *Change) InForce() *gate.Policy { return c.inForce }

// ReadError returns why the policy in force can't be read, or nil.
func (c *Change) ReadError() error { return c.unknown }

// Service returns the client of the service, or nil if that isn't running.
func (c *Change) Service() *apiclient.Client { return c.service }

// HasDraft reports whether the file has other edits that aren't in force, and that the user hasn't agreed to.
func (c *Change) HasDraft() bool { return c.isDraft }

// Document returns what the changed policy says. It may be invalid.
func (c *Change) Document() gate.PolicyDocument {
	file, err := config.ParsePolicy(c.Path, []byte(c.Text))
	if err != nil && c.Err == nil {
		c.Err = err
	}
	return file.Document
}

// Check returns the problems of the changed policy.
func (c *Change) Check() error {
	file, err := config.ParsePolicy(c.Path, []byte(c.Text))
	if err == nil {
		_, err = file.Compile(1)
	}
	return errors.Join(c.Err, err)
}

// Changed reports whether the file has to be written.
func (c *Change) Changed() bool { return c.replaces || c.Draft.Changed() }

// AddKey adds a key to a person, who may be new.
func (c *Change) AddKey(person string, key gate.Key) {
	entry := fmt.Sprintf("{key: %q, format: %s}", key.Key, key.Format)
	if len(key.Origins) > 0 {
		entry = config.KeyLine(key)
	}
	if len(c.Document().People) == 0 {
		c.Set(yamledit.Entry(person, yamledit.Entry("keys", yamledit.Entry(yamledit.End, entry))), "people")
		return
	}
	c.Add(entry, "people", person, "keys")
}

// Write replaces the file, and keeps both versions for auditors. It never leaves an invalid policy, with which the service
// wouldn't start. The service loads the file at its next start.
func (c *Change) Write() error {
	if !c.Changed() {
		return c.Err
	}
	if err := c.Check(); err != nil {
		return err
	}

	unlock, err := files.Lock(c.Path) // otherwise another command could write between the comparison and the replacement
	if err != nil {
		return err
	}
	defer unlock()

	if now, _ := files.Read(c.Path, files.MaxYAMLBytes); !bytes.Equal(now, c.onDisk) {
		return files.ChangedError(c.Path)
	}
	if err := errors.Join(c.noteAgreed(), c.noteRetired(clock.System{}.Now())); err != nil {
		return err
	}
	if err := c.moveAside(); err != nil {
		return err
	}
	if err := config.ReplacePolicy(c.Path, c.Bytes()); err != nil {
		return err
	}
	c.Before, c.onDisk, c.replaces = c.Text, c.Bytes(), false
	return nil
}

// Source returns the digest of the file, as it was read or last written. The service loads no other version.
func (c *Change) Source() op.Digest { return op.DigestOf(c.onDisk) }

// Apply writes the file and has the service load it. It returns the serial of the policy in force. The file is changed even if
// the service is down, so that it doesn't start with a lost key.
func (c *Change) Apply(ctx context.Context) (serial uint64, err error) {
	if err := c.Write(); err != nil {
		return 0, err
	}
	if serial, err = c.reload(ctx); err != nil {
		err = fmt.Errorf("%s has the change, but it is NOT in force: %w. Correct that, and run this command again", c.Path, err)
		return 0, cmp.Or(c.CheckLeads(), err)
	}
	forgetRetired(c.Path)
	return serial, nil
}

var errNotRunning = errors.New("no service listens on its socket, so start the service")

// reload uses the socket, because a signal wouldn't say whether the policy was loaded.
func (c *Change) reload(ctx context.Context) (serial uint64, err error) {
	switch {
	case c.service == nil && c.unknown != nil:
		return 0, c.unknown
	case c.service == nil:
		return 0, errNotRunning
	case c.isDraft:
		return 0, c.errDraft()
	}
	if err := c.service.Post(ctx, "/v1/policy/reload", map[string]op.Digest{"policy_sha256": c.Source()}, nil); err != nil {
		return 0, err
	}
	summary, err := c.service.Policy(ctx)
	return summary.Serial, err
}

// ConfirmPasskey adds the new passkey with a number to a person, and puts the change in force. A wrong number changes nothing,
// and returns a *route.Problem with the status 404.
func (c *Change) ConfirmPasskey(
	ctx context.Context, service *apiclient.Client, person, number string,
) (apiclient.ConfirmedPasskey, error) {
	if c.isDraft {
		return apiclient.ConfirmedPasskey{}, c.errDraft()
	}
	return service.ConfirmPasskey(ctx, c.Path, person, number, func(key gate.Key) (op.Digest, error) {
		c.AddKey(person, key)
		if c.Err != nil {
			return op.Digest{}, fmt.Errorf("%s has a layout that writ can't edit. "+
				"Add this to the keys of %s yourself:\n%s", c.Path, person, config.KeyLine(key))
		}
		err := c.Write()
		return c.Source(), err
	})
}
