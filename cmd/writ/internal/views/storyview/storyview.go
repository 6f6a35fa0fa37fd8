// Package storyview indexes the facts about guests by VMID and name, so that a guest's story doesn't take a search of the ledger.
package storyview

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// factsKey precedes the position of a fact. The VMID 0 has the facts about all guests.
func factsKey(vmid string) string { return "f" + vmid + "/" }

// nameKey precedes each VMID that has had a name.
func nameKey(name string) string { return "n" + strconv.Quote(strings.ToLower(name)) }

// requestKey holds the VMID of a request, which its later events lack.
func requestKey(n op.Nonce) string { return "r" + string(n) }

// View is the projection that builds the view.
type View struct{}

// Name implements [projections.Projection].
func (View) Name() string { return "stories" }

// Format implements [projections.Projection].
func (View) Format() int { return 2 }

// Filter implements [projections.Projection].
func (View) Filter() eventstore.Filter { return audit.GuestStreams() }

// Apply implements [projections.Projection].
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) (err error) {
	f, found := audit.GuestFactOf(&e.Recorded, e.DecodeOp)
	vmid := []byte(strconv.Itoa(f.VMID))
	if found && f.VMID == 0 && !f.IsAboutAll() {
		vmid, found, err = view.Get(ctx, requestKey(f.Order))
	}
	if err != nil || !found {
		return err
	}
	if f.Type == request.TypeMade {
		view.Set(requestKey(f.Order), vmid)
	}
	if f.Name != "" {
		view.Set(nameKey(f.Name)+string(vmid), vmid)
	}
	if id := f.Identity; id != nil && id.Name != f.Name {
		view.Set(nameKey(id.Name)+string(vmid), vmid)
	}
	view.SetValue(fmt.Sprintf("%s%016x", factsKey(string(vmid)), f.Position), f)
	return nil
}

// Reader returns a function that reads the record of the guests that had a name or VMID.
func Reader(runner *projections.Runner) func(ctx context.Context, guest string) (*audit.GuestRecord, error) {
	return func(ctx context.Context, guest string) (record *audit.GuestRecord, err error) {
		err = runner.ReadCaughtUp(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
			record = audit.NewGuestRecord(guest)
			return read(ctx, view, strings.TrimSpace(guest), record)
		})
		return record, err
	}
}

func read(ctx context.Context, view projections.ViewReader, guest string, into *audit.GuestRecord) error {
	vmids := map[string]bool{"0": true}
	for _, vmid := range into.VMIDs() {
		vmids[strconv.Itoa(vmid)] = true
	}
	for e, err := range view.Scan(ctx, nameKey(guest)) {
		if err != nil {
			return err
		}
		vmids[string(e.Value)] = true
	}
	for vmid := range vmids {
		for e, err := range view.Scan(ctx, factsKey(vmid)) {
			var f audit.GuestFact
			if err == nil {
				err = op.Unmarshal(e.Value, &f)
			}
			if err != nil {
				return fmt.Errorf("read the view stories: %w", err)
			}
			into.Add(f)
		}
	}
	return nil
}
