package executor

import (
	"errors"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// checkAnnounced refuses an announcement that isn't exactly one request of this class by this attempt, on its target
// and with its credential.
func (x *executor) checkAnnounced(a host.Attempt, l *op.Launching) (Attempt, error) {
	t, err := x.announced(l)
	if err != nil {
		return Attempt{}, err
	}

	want, err := x.host.credentialFor(a)
	switch {
	case err != nil:
		return Attempt{}, err
	case l.OpID == "":
		return Attempt{}, errors.New("the announcement has no op id")
	case !l.Target.Equal(a.Intent.Target) || l.Class != a.Intent.Class:
		return Attempt{}, fmt.Errorf("%s of %s was announced, but the writ orders %s of %s",
			l.Class, l.Target, a.Intent.Class, a.Intent.Target)
	case l.Nonce != a.Nonce || l.Attempt != a.Number:
		return Attempt{}, fmt.Errorf("attempt %d was announced, this is attempt %d, or that of another op", l.Attempt, a.Number)
	case l.Credential != want:
		return Attempt{}, fmt.Errorf("%s was announced as the credential, this is %s", api.Clip(l.Credential), want)
	case l.Node != t.Node:
		return Attempt{}, fmt.Errorf("node %q was announced for a target that was observed on %s", api.Clip(l.Node), t.Node)
	}

	if err := x.driver.On(t.Target).Mutation(t).Check(); err != nil {
		return Attempt{}, fmt.Errorf("it is not a %s of %s: %w", l.Class, l.Target, err)
	}
	return t, nil
}

// announced reads an announcement of this class.
func (x *executor) announced(l *op.Launching) (Attempt, error) {
	if l != nil && l.Class != x.driver.Class {
		return Attempt{}, fmt.Errorf("class %q is not %s", api.Clip(string(l.Class)), x.driver.Class)
	}
	_, t, err := AnnouncedAttempt(l)
	return t, err
}

// AnnouncedAttempt returns the driver and the attempt of an announced launch.
func AnnouncedAttempt(l *op.Launching) (*Driver, Attempt, error) {
	if l == nil {
		return nil, Attempt{}, errors.New("nothing was announced")
	}
	d := DriverOf(l.Class)
	if d == nil {
		return nil, Attempt{}, fmt.Errorf("class %q is not carried out here", api.Clip(string(l.Class)))
	}
	if (l.Target.Guest != nil) != l.Class.ActsOnGuest() {
		return nil, Attempt{}, fmt.Errorf("read %s: class %s is not about such a target", l.Target, l.Class)
	}

	d = d.On(l.Target)
	t := Attempt{
		Announced: l, Class: l.Class, Request: l.Request, Target: l.Target, Node: l.Observed.Node, Seen: l.Observed,
		ByRoot: d.ByRoot,
	}
	if l.Target.Guest != nil {
		g, err := inventory.GuestOf(l.Target)
		if err != nil {
			return nil, Attempt{}, err
		}
		t.Guest = g
	}

	if err := matches(l.Observed, l.Target); err != nil {
		return nil, Attempt{}, err
	}
	t.TaskType, t.TaskID = taskOf(t)
	return d, t, nil
}
