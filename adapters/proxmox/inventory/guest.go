package inventory

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// FindGuest looks up type and node of the guest with a VMID, among those that the token may see. It is for
// people who only know the number. What they sign comes from ReadGuest.
func (cl *Cluster) FindGuest(ctx context.Context, vmid int) (op.Target, bool, error) {
	p, found, err := cl.FindVMID(ctx, vmid)
	if err != nil || !found {
		return op.Target{}, false, err
	}
	return op.Target{Node: p.Node, Guest: &p.Guest}, true, nil
}

// ReadGuest reads a guest, wherever it is now: its identity from a single read of its configuration, then its
// status and the state of the cluster as its node sees it. Found is false only if a quorate node says that
// there is no such guest.
func (cl *Cluster) ReadGuest(ctx context.Context, target op.Target) (op.Observed, error) {
	seen, _, err := cl.ReadGuestConfig(ctx, target)
	return seen, err
}

// ReadGuestConfig is ReadGuest, and also returns the configuration.
func (cl *Cluster) ReadGuestConfig(ctx context.Context, target op.Target) (op.Observed, GuestConfig, error) {
	none := GuestConfig{}
	g, err := GuestOf(target)
	if err != nil {
		return op.Observed{}, none, err
	}

	at, err := cl.Locate(ctx, target.Node, g)
	if err != nil {
		return op.Observed{}, none, fmt.Errorf("read %s: %w", target, err)
	}
	if !at.Found {
		seen, err := cl.noGuest(ctx)
		return seen, none, err
	}

	seen := at.Config.Seen
	node := cl.At(seen.Node) // the guest's own node must be quorate to carry out the request
	var state State
	err = Together(
		func() error { return cl.ReadStatus(ctx, g, &seen, false) },
		func() (err error) { state, err = cl.State(ctx, node); return err },
	)
	if err != nil {
		return op.Observed{}, none, fmt.Errorf("read %s: %w", target, err)
	}

	seen.Quorate, seen.NodeOnline = state.Quorate, state.Online[seen.Node]
	return seen, at.Config, nil
}

func (cl *Cluster) noGuest(ctx context.Context) (op.Observed, error) {
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return op.Observed{}, err
	}
	return op.Observed{Quorate: state.Quorate}, nil
}

// GuestOf returns the guest of a target, after checking its names, which go into paths.
func GuestOf(target op.Target) (op.Guest, error) {
	if target.Guest == nil {
		return op.Guest{}, fmt.Errorf("read %s: not a guest", target)
	}
	i := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: target.Node, Guest: target.Guest}} // any class would do
	if err := i.Check(); err != nil {
		return op.Guest{}, err
	}
	return *target.Guest, nil
}

// A Location is a guest's configuration and where it was read.
type Location struct {
	Found  bool
	Config GuestConfig
	Other  op.GuestType // of the guest that has the VMID instead, if not found
}

// Locate reads a guest's configuration. It tries the hinted node first, because guests seldom move, and then
// follows the cluster's list.
func (cl *Cluster) Locate(ctx context.Context, hint string, g op.Guest) (Location, error) {
	return cl.locate(ctx, hint, "", g)
}

// LocateFor is Locate for the guest of an op on a node. If that node doesn't show the guest, only its cluster may say where the guest
// is: see [Cluster.VMIDStatus].
func (cl *Cluster) LocateFor(ctx context.Context, node string, g op.Guest) (Location, error) {
	return cl.locate(ctx, node, node, g)
}

// locate only accepts the answers of a cluster that has a member, unless that name is empty.
func (cl *Cluster) locate(ctx context.Context, hint, member string, g op.Guest) (Location, error) {
	config, firstErr := cl.ReadConfig(ctx, hint, g)
	if firstErr == nil {
		return Location{Found: true, Config: config}, nil
	}
	if !IsNoGuest(firstErr, hint, g) && !api.Unanswered(firstErr) && !isUnknownNode(firstErr) {
		return Location{}, firstErr // such as 403
	}

	p, listed, err := cl.FindVMID(ctx, g.VMID)
	switch {
	case err != nil:
		return Location{}, errors.Join(firstErr, err)
	case !listed:
		return cl.confirmAbsence(ctx, member, g, firstErr)
	case p.Guest.Type != g.Type:
		// A VMID belongs to one guest only.
		return cl.confirmOther(ctx, member, p)
	case p.Node == hint:
		if IsNoGuest(firstErr, hint, g) {
			return Location{}, fmt.Errorf("it is moving or being removed; try again: %w", firstErr)
		}
		return Location{}, firstErr
	}

	if err := cl.confirmMove(ctx, member, p); err != nil {
		return Location{}, err
	}
	if config, err = cl.ReadConfig(ctx, p.Node, g); err != nil {
		return Location{}, err
	}
	return Location{Found: true, Config: config}, nil
}

// A hiddenGuestError means that the token may not see a guest that exists.
type hiddenGuestError struct {
	vmid  int
	cause error
}

func (e *hiddenGuestError) Error() string {
	return fmt.Sprintf("VMID %d is in use, but the token may not see by whom, give it VM.Audit on /vms/%d: %v", e.vmid, e.vmid, e.cause)
}

// IsHidden reports whether the token lacks the rights to read a guest.
func IsHidden(err error) bool {
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
		return true
	}
	_, hidden := errors.AsType[*hiddenGuestError](err)
	return hidden
}

// confirmAbsence checks that a guest which isn't listed doesn't exist.
func (cl *Cluster) confirmAbsence(ctx context.Context, member string, g op.Guest, cause error) (Location, error) {
	v, err := cl.VMIDStatus(ctx, member, g.VMID)
	switch {
	case err != nil:
		return Location{}, errors.Join(cause, err)
	case !v.Free:
		return Location{}, &hiddenGuestError{vmid: g.VMID, cause: cause}
	case !v.Quorate:
		return Location{}, fmt.Errorf("VMID %d seems free, but the node that says so has no quorum: %w", g.VMID, cause)
	}
	return Location{}, nil
}

// confirmMove checks that a guest's new node is in a cluster with a member, unless that name is empty.
func (cl *Cluster) confirmMove(ctx context.Context, member string, p Placement) error {
	if member == "" {
		return nil
	}

	state, err := cl.State(ctx, cl.At(p.Node))
	if err != nil {
		return err
	}
	return state.checkHas(member)
}

// confirmOther checks that a guest of another type has the VMID.
func (cl *Cluster) confirmOther(ctx context.Context, member string, p Placement) (Location, error) {
	v, err := cl.VMIDStatus(ctx, member, p.Guest.VMID)
	switch {
	case err != nil:
		return Location{}, err
	case v.Free || !v.Quorate:
		return Location{}, fmt.Errorf("VMID %d is being reassigned, or the cluster has no quorum; try again", p.Guest.VMID)
	}
	return Location{Other: p.Guest.Type}, nil
}

// ReadConfig reads a guest's configuration at one node.
func (cl *Cluster) ReadConfig(ctx context.Context, node string, g op.Guest) (GuestConfig, error) {
	return cl.ReadConfigOf(ctx, node, g, "", cl.ListOnce())
}

// ReadConfigOf reads one of a guest's configurations: as it will be after a restart (no query),
// as it is in force (?current=1), or of a snapshot (?snapshot=NAME).
func (cl *Cluster) ReadConfigOf(ctx context.Context, node string, g op.Guest, query string, list VolumeLister) (GuestConfig, error) {
	c, err := cl.readConfig(ctx, node, g, query)
	if err == nil {
		cl.findOwners(ctx, node, g, &c, list)
	}
	return c, err
}

// PeekConfig reads a guest's configuration with one request to the target's node. It lists no storage and asks no other node, so
// it lacks the status, and volumes whose names don't show their owner. It needs no login, so its fingerprint may lack a container's
// environment variables. Seen.Found is false if the guest isn't on that node.
func (cl *Cluster) PeekConfig(ctx context.Context, target op.Target) (GuestConfig, error) {
	g, err := GuestOf(target)
	if err != nil {
		return GuestConfig{}, err
	}
	r, err := cl.getConfig(ctx, target.Node, g, api.GuestPath(target.Node, g)+"/config")
	if IsNoGuest(err, target.Node, g) || isUnknownNode(err) {
		return GuestConfig{}, nil
	}

	var c GuestConfig
	if err == nil {
		c, err = ParseGuestConfig(target.Node, g, r)
	}
	if err != nil {
		return GuestConfig{}, fmt.Errorf("read %s: %w", target, err)
	}
	return c, nil
}

// ReadDigest reads the digest of a guest's configuration, which changes with any of its content.
func (cl *Cluster) ReadDigest(ctx context.Context, node string, g op.Guest) (string, error) {
	c, err := cl.readConfig(ctx, node, g, "")
	return c.Seen.Digest, err
}

func (cl *Cluster) readConfig(ctx context.Context, node string, g op.Guest, query string) (GuestConfig, error) {
	path := api.GuestPath(node, g) + "/config" + query
	r, byUser, err := cl.getWholeConfig(ctx, node, g, path)
	if err != nil {
		return GuestConfig{}, err
	}
	c, err := parseGuestConfig(node, g, r, byUser)
	if err != nil {
		return GuestConfig{}, fmt.Errorf("GET %s: %w", path, err)
	}
	if !byUser || c.Raw["env"] == nil {
		return c, nil
	}

	// Unless the host hides the variables, a fingerprint without them is from a time when the container had none.
	if hidden, err := cl.hidesEnvFromToken(ctx, node, path); hidden || err != nil {
		return c, err
	}
	return ParseGuestConfig(node, g, r)
}

// ReadStatus adds the guest's status. A paused machine counts as running, unless pauses is set.
func (cl *Cluster) ReadStatus(ctx context.Context, g op.Guest, seen *op.Observed, pauses bool) error {
	path := api.GuestPath(seen.Node, g) + "/status/current"
	var status struct {
		Status string     `json:"status"`
		Uptime api.Number `json:"uptime"`
		PID    api.Number `json:"pid"`
		QMP    string     `json:"qmpstatus"`
		HA     struct {
			Managed *api.Flag `json:"managed"`
		} `json:"ha"`
	}
	if err := cl.ReadNode(ctx, seen.Node, path, &status); err != nil {
		return err
	}
	if status.Status != "running" && status.Status != "stopped" {
		return fmt.Errorf("GET %s: status is %q, neither running nor stopped", path, api.Clip(status.Status))
	}
	if status.HA.Managed == nil {
		return fmt.Errorf("GET %s: the answer doesn't say whether HA manages the guest", path)
	}

	seen.Status = status.Status
	seen.HAManaged, seen.HAState = bool(*status.HA.Managed), ""
	if seen.HAManaged && seen.Status == "stopped" {
		var err error
		if seen.HAState, err = cl.requestedHAState(ctx, seen.Node, g); err != nil {
			return err
		}
	}

	seen.Uptime, seen.PID = 0, 0
	if seen.Status == "running" {
		seen.Uptime, seen.PID = max(0, int64(status.Uptime)), max(0, int64(status.PID))
		// Suspended means that the machine has put itself to sleep.
		if pauses && (status.QMP == "paused" || status.QMP == "suspended") {
			seen.Status = "paused"
		}
	}
	return nil
}

// NoConfigText is the host's error for a guest that isn't on a node.
func NoConfigText(node string, g op.Guest) string {
	folder := "qemu-server"
	if g.Type == op.LXC {
		folder = "lxc"
	}
	return fmt.Sprintf("Configuration file 'nodes/%s/%s/%d.conf' does not exist", node, folder, g.VMID)
}

// IsNoGuest reports whether the node said that it has no such guest.
func IsNoGuest(err error, node string, g op.Guest) bool {
	e := api.AsStatus(err)
	return e != nil && e.Status == http.StatusInternalServerError && e.Text() == NoConfigText(node, g)
}

// isUnknownNode reports whether the cluster has no node of that name any more.
func isUnknownNode(err error) bool {
	e := api.AsStatus(err)
	return e != nil && e.Status == http.StatusInternalServerError && api.MatchAny(unknownNode, e.Text())
}

var unknownNode = api.WholeTexts(`hostname lookup '[^'\n]*' failed - [^\n]*`)

// IsConfigConflict reports whether a write was refused because the configuration had changed.
func IsConfigConflict(err error) bool {
	e := api.AsStatus(err)
	if e == nil || e.Status != http.StatusInternalServerError {
		return false
	}
	return strings.HasPrefix(e.Text(), "checksum mismatch") || strings.HasPrefix(e.Text(), "detected modified configuration")
}

// MayHaveWritten reports whether the host has answered a write to a configuration with an error that can come after the write:
// 400 for a pending change that it can't apply, and 500 for a container whose device is missing. The configuration then decides.
func MayHaveWritten(err error) bool {
	e := api.AsStatus(err)
	if e == nil || IsConfigConflict(err) {
		return false
	}
	return e.Status == http.StatusBadRequest || e.Status == http.StatusInternalServerError
}
